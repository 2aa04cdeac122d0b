"""Replication and migration of an origin's objects, whose ETags are no MD5s, and replication towards an origin."""

import os
import random
import shutil

import pytest

from bleepstore.domain.types import Version
from bleepstore.replication import pieces
from loadtests.support import peers
from tests.support import comparer, replication
from tests.support.commands import command
from tests.support.components import require
from tests.support.damage import put_damaged
from tests.support.data_files import blob_files
from tests.support.origins import Attached, assert_serves, with_origins, write_files
from tests.support.replication import ON, Site, put_rules, rule, versioned
from tests.support.servers import boto_client
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

FILES = {"large": random.Random(1).randbytes(1_500_000), "from-1970": b"small", "empty": b""}


@pytest.fixture
def far(start_server):
    return Site(start_server(environ=replication.settings()))


def started(start_server, origin):
    return Site(start_server(environ=with_origins(old=origin) | replication.settings()))


def as_origin(server, bucket):
    keys = {"access_key_id": server.access_key, "secret_access_key": server.secret_key}
    place = {"bucket": bucket, "endpoint_url": server.endpoint, "use_path_style": True, "region": "us-east-1"}
    return {"backend": "aws", "aws": place | keys}


def migrate(source, target):
    login = {"AWS_ACCESS_KEY_ID": source.access_key, "AWS_SECRET_ACCESS_KEY": source.secret_key}
    for _ in range(2):
        command(target, "migrate", source.endpoint, **login)


def copy_everywhere(here, far, *, is_detached):
    """Migrate and replicate the origin's objects. Return each copy's client and bucket."""
    photos = Attached(here.server, "photos").attach("old")
    photos.run("take-over")
    if is_detached:
        photos.run("detach")
    migrate(here.server, far.server)
    here.s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration=ON)
    local, remote = versioned(here.s3), versioned(far.s3)
    arns = enumerate((f"arn:aws:s3:::{local}", here.add_target("photos", far, remote)))
    put_rules(here.s3, "photos", *(rule(arn, ID=str(n), Priority=n, ExistingObjectReplication=ON) for n, arn in arns))
    here.settle("photos")
    here.resync("photos")
    assert "replication.failed" not in here.server.log()
    copies = (here.s3, local), (far.s3, remote), (far.s3, "photos")
    for copy in copies:
        comparer.assert_alike(here.s3, "photos", *copy)
    far.s3.copy_object(Bucket=versioned(far.s3), Key="copy", CopySource=f"{remote}/large")
    for each in (here, far):
        command(each.server, "fsck")
    return copies


@pytest.mark.parametrize("is_detached", [False, True])
def test_files_are_replicated_and_migrated(start_server, far, tmp_path, is_detached):
    root = write_files(tmp_path / "nas", FILES)
    os.utime(root / "from-1970", (0, 0))
    copies = copy_everywhere(started(start_server, root), far, is_detached=is_detached)
    shutil.rmtree(root)
    for copy in copies:
        assert_serves(*copy, FILES)


@pytest.mark.parametrize("is_detached", [False, True])
def test_objects_that_had_parts_are_replicated_and_migrated(start_server, far, is_detached):
    old = versioned(far.s3)
    for offset in range(3):
        far.s3.put_object(Bucket=old, Key="large", Body=b"x", WriteOffsetBytes=offset)
    far.s3.put_object(Bucket=old, Key="random", Body=b"y", ServerSideEncryption="aws:kms", ChecksumAlgorithm="SHA256")
    for copy in copy_everywhere(started(start_server, as_origin(far.server, old)), far, is_detached=is_detached):
        assert_serves(*copy, {"large": b"xxx", "random": b"y"})


def test_files_are_replicated_to_an_ordinary_service(start_server, tmp_path, tmp_path_factory):
    here = started(start_server, write_files(tmp_path / "nas", FILES))
    Attached(here.server, "photos").attach("old").run("take-over")
    here.s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration=ON)
    with peers.minio(tmp_path_factory.mktemp("minio"), require("minio")) as minio:
        service = replication.Service(minio.signer.endpoint, minio.signer.access_key, minio.signer.secret_key)
        remote = versioned(s3 := boto_client(*service))
        arn = here.add_target("photos", here, remote, **service._asdict())
        put_rules(here.s3, "photos", rule(arn, ExistingObjectReplication=ON))
        here.settle("photos")
        here.resync("photos")
        assert "replication.failed" not in here.server.log()
        comparer.assert_alike(here.s3, "photos", s3, remote, (*comparer.IDS_AND_TIMES, "ETag"))


@pytest.mark.parametrize("cut", [pieces.replica, pieces.ordinary])
def test_a_blob_of_more_than_5_gib_is_sent_in_parts(cut):
    version = Version("bucket", "key", "null", 1, True, False, "", 0, size_bytes=(1 << 40) + 1, etag=f"{'0' * 32}-1")
    parts = cut(None, version)
    assert [each.number for each in parts] == list(range(1, 10_001))
    assert sum(each.size_bytes for each in parts) == version.size_bytes


def test_nothing_is_replicated_to_an_origin_until_it_is_detached(start_server, far):
    old, why = versioned(far.s3), "origin of the bucket photos"
    far.s3.put_object(Bucket=old, Key="key", Body=b"the only copy")
    here = started(start_server, as_origin(far.server, old))
    source = versioned(here.s3)
    put_rules(here.s3, source, earlier := rule(here.add_target(source, far, old)))
    here.settle(source)
    photos = Attached(here.server, "photos").attach("old")
    photos.run("take-over")

    for endpoint in (far.server.endpoint, far.server.endpoint.replace("127.0.0.1", "localhost")):
        assert why in str(here.ask_for_target("photos", far, old, endpoint=endpoint).body)
    with pytest.raises(here.s3.exceptions.ClientError, match=why):
        put_rules(here.s3, source, earlier)
    namesake = Site(start_server(environ=replication.settings()))
    migrate(far.server, namesake.server)
    here.add_target("photos", namesake, old)

    here.s3.put_object(Bucket=source, Key="key", Body=b"newer")
    wait_until(lambda: why in str(here.status(source)), "the refusal")
    photos.run("detach")
    here.settle(source)
    photos.assert_serves({"key": b"the only copy"})
    assert_serves(far.s3, old, {"key": b"newer"})


def test_no_copy_gives_an_origins_damage_a_fresh_checksum(start_server):
    far = start_server("--storage.verify_reads", "never")
    old, content = versioned(far.client()), FILES["large"]
    put_damaged(far.client(), far.data_dir, Bucket=old, Key="key", Body=content)
    photos = Attached(started(start_server, as_origin(far, old)).server, "photos").attach("old")
    photos.run("take-over")
    assert "does not match" in photos.error("copy_object", Key="copy", CopySource="photos/key")
    assert "does not match" in photos.error("rename_object", Key="renamed", RenameSource="key")
    assert "does not match" in photos.error("put_object", Key="key", Body=b"x", WriteOffsetBytes=len(content))
    assert "could not be copied" in photos.refusal("detach")
    assert blob_files(photos.server.data_dir) == set()
