"""Buckets with an origin, where they meet other S3 features."""

import json
import os
import random
import secrets
import shutil
from contextlib import closing
from itertools import islice
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest

from bleepstore.domain.config.names import FIRST_SCAN, ORIGIN
from bleepstore.domain.events import Event
from bleepstore.events.queue.envelope import type_of
from tests.api.s3 import notified, raw, report_files
from tests.support import replication, select
from tests.support.commands import command
from tests.support.jobs import Jobs, generated, outcome
from tests.support.origins import Attached, assert_serves, with_origins, write_files
from tests.support.replication import ON
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.reliability.aftermath import sweep

pytestmark = pytest.mark.ci

FILES = {"in/large": random.Random(1).randbytes(300_000), "in/table.csv": b"a,1\nb,2\n"}
ENCRYPTED = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
COLD = {"Filter": {"ObjectSizeGreaterThan": 1}, "Transitions": [{"Days": 30, "StorageClass": "GLACIER_IR"}], **ON}


@pytest.fixture(scope="module")
def gateway(tmp_path_factory):
    folder = tmp_path_factory.mktemp("features")
    local = {"backend": "local", "garbage_grace_s": 0}  # or the sweep would delete nothing
    backends = {name: local | {"local": {"root_dir": str(folder / name)}} for name in ("cold", "other")}
    backends["cold"]["storage_class"] = "GLACIER_IR"
    environ = with_origins(nas=write_files(folder / "nas", {})) | {"BLEEPSTORE_STORAGE_BACKENDS": json.dumps(backends)}
    server = RunningServer(folder / "data", environ=environ)
    yield server.start()
    server.kill9()


@pytest.fixture
def root(gateway):
    shutil.rmtree(gateway.data_dir.parent / "nas", ignore_errors=True)
    return write_files(gateway.data_dir.parent / "nas", FILES)


@pytest.fixture
def following(gateway, root):
    return Attached(gateway, f"test-{secrets.token_hex(8)}").attach("nas")


@pytest.fixture
def taken(following):
    following.run("take-over")
    return following


@pytest.fixture
def other(gateway):
    return replication.versioned(gateway.client())


def status_of(url):
    with pytest.raises(HTTPError) as caught:
        urlopen(url)
    with closing(caught.value):
        return caught.value.code


def test_an_unfinished_index_gives_no_partial_answer_and_no_events(gateway, root, other):
    shutil.rmtree(root)
    site = Attached(gateway, "indexing")
    site.call("PUT", origin="nas", scan_every_s=0)
    for operation in ("list_objects", "list_objects_v2", "list_object_versions"):
        assert "ServiceUnavailable: The bucket indexing is still indexing" in site.error(operation)
    assert "still indexing" in site.error("get_object", Key="key")
    assert "still indexing" in Attached(gateway, other).error("copy_object", Key="key", CopySource="indexing/key")
    site.s3.head_bucket(Bucket=site.bucket)
    for action, path in (("s3:GetObject", "/key"), ("s3:ListBucket", "?bleepstore-archive=tar")):
        assert status_of(f"{gateway.endpoint}/indexing{path}") == 403
        resources = ["arn:aws:s3:::indexing", "arn:aws:s3:::indexing/*"]
        allowed = {"Effect": "Allow", "Principal": "*", "Action": action, "Resource": resources}
        site.s3.put_bucket_policy(Bucket=site.bucket, Policy=json.dumps({"Statement": [allowed]}))
        assert status_of(f"{gateway.endpoint}/indexing{path}") == 503
    report_files.put_inventory(site.s3, site.bucket, other)
    assert "still indexing" in "".join(command(gateway, "admin", "reports", "run", site.bucket, "all", status=1))
    assert replication.keys(site.s3, other) == []

    with notified.listening(gateway, site.bucket, notified.CREATED, notified.REMOVED) as response:
        write_files(root.with_name("mounted"), FILES).rename(root)
        site.run("scan")
        site.attach("nas", copy="all").wait_for(lambda status: status["uncopied"] == 0)
        write_files(root, {"new": b"new"})
        site.run("scan")
        (root / "in/large").unlink()
        site.run("scan")
        heard = notified.summary(list(islice(notified.heard(response), 2)))
    assert heard == [("s3:ObjectCreated:Put", "new"), ("s3:ObjectRemoved:Delete", "in/large")]


def test_the_queue_gets_no_event_of_the_first_scan():
    changes = (Event(1, "id", "publish", "bucket", "key", "null", 0, each) for each in (FIRST_SCAN, ORIGIN))
    assert list(map(type_of, changes)) == ["", "object.created"]


def test_a_following_bucket_refuses_writes_with_the_reason(gateway, following, other):
    why, name = "read-only, because it follows an origin", following.bucket
    for operation in ("put_object", "delete_object", "create_multipart_upload", "delete_object_tagging"):
        assert f"AccessDenied: The bucket is {why}" in following.error(operation, Key="in/large")
    assert why in following.error("delete_objects", Delete={"Objects": [{"Key": "in/large"}]})
    assert why in following.error("rename_object", Key="new", RenameSource="in/large")
    assert why in command(gateway, "mv", f"{name}/in/", f"{name}/out/", status=1)[1]
    assert f"`bleepstore admin origin discard {name}`" in following.error("delete_bucket")
    with closing(raw.connect(gateway)) as connection:  # the body is never sent
        headers = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD", "content-length": "9999999", "expect": "100-continue"}
        connection.request("PUT", f"/{name}/new", headers=raw.signed(gateway, "PUT", f"/{name}/new", headers))
        assert why.encode() in connection.getresponse().read()

    source, logs = Attached(gateway, other), {"LoggingEnabled": {"TargetBucket": name, "TargetPrefix": ""}}
    assert why in source.error("put_bucket_logging", BucketLoggingStatus=logs)
    with pytest.raises(source.s3.exceptions.ClientError, match=why):
        report_files.put_inventory(source.s3, other, name)
    with pytest.raises(source.s3.exceptions.ClientError, match=why):
        replication.put_rules(source.s3, other, replication.rule(f"arn:aws:s3:::{name}"))
    following.assert_serves(FILES)


def test_settings_wait_for_the_state_that_makes_them_safe(following):
    site, s3, at = following.attach("nas", copy="on-read"), following.s3, {"Bucket": following.bucket}
    lock, encryption = (
        {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled"}},
        {"ServerSideEncryptionConfiguration": ENCRYPTED},
    )
    s3.put_bucket_tagging(**at, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.put_bucket_website(**at, WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
    assert "take-over" in site.error("put_bucket_versioning", VersioningConfiguration=ON)
    assert "take-over" in site.error("put_bucket_lifecycle_configuration", LifecycleConfiguration={"Rules": [COLD]})
    site.run("take-over")
    s3.put_bucket_versioning(**at, VersioningConfiguration=ON)
    assert "origin detach" in site.error("put_object_lock_configuration", **lock)
    assert "--copy never" in site.error("put_bucket_encryption", **encryption)
    site.run("detach")
    s3.put_object_lock_configuration(**at, **lock)
    s3.put_bucket_encryption(**at, **encryption)


def test_copies_follow_a_changed_file_and_outlive_the_origin(gateway, following, root, other):
    s3, source, jobs = following.s3, f"{following.bucket}/in/large", Jobs(gateway)
    job = {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{other}"}}
    assert outcome(jobs.run(job, ManifestGenerator=generated(following.bucket))) == ("Complete", 2, 0)
    write_files(root, {"in/large": b"second"})
    s3.copy_object(Bucket=other, Key="copy", CopySource=source)
    write_files(root, {"in/large": b"third"})
    upload = {"Bucket": other, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    etag = s3.upload_part_copy(**upload, PartNumber=1, CopySource=source)["CopyPartResult"]["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    shutil.rmtree(root)
    assert_serves(s3, other, FILES | {"copy": b"second", "parts": b"third"})


def test_select_follows_a_changed_file(following, root):
    select.require_select()
    write_files(root, {"in/table.csv": b"c,3\n"})
    assert select.records(select.select(following.s3, following.bucket, Key="in/table.csv")) == b"c,3\n"


def test_an_object_is_one_part(following):
    at = {"Bucket": following.bucket, "Key": "in/large"}
    assert following.get("in/large", PartNumber=1, ChecksumMode="ENABLED") == FILES["in/large"]
    found = following.s3.get_object_attributes(**at, ObjectAttributes=["ETag", "Checksum", "ObjectParts"])
    assert found["ETag"].endswith("-1")
    assert "ObjectParts" not in found


@pytest.mark.parametrize("is_detached", [False, True])
def test_objects_can_be_encrypted_in_place(taken, root, is_detached):
    if is_detached:
        taken.run("detach")
    taken.s3.put_bucket_encryption(Bucket=taken.bucket, ServerSideEncryptionConfiguration=ENCRYPTED)
    for key in FILES:
        copy = taken.s3.copy_object(Bucket=taken.bucket, Key=key, CopySource=f"{taken.bucket}/{key}")
        assert copy["ServerSideEncryption"] == "AES256"
    taken.run("detach")
    shutil.rmtree(root)
    taken.assert_serves(FILES)


@pytest.mark.full
@pytest.mark.parametrize("is_detached", [False, True])
def test_appended_objects_outlive_the_origin(gateway, taken, root, is_detached):
    if is_detached:
        taken.run("detach")
    for key, content in FILES.items():
        taken.s3.put_object(Bucket=taken.bucket, Key=key, Body=b"more", WriteOffsetBytes=len(content))
    shutil.rmtree(root)
    sweep(gateway)
    taken.assert_serves({key: content + b"more" for key, content in FILES.items()})
    command(gateway, "fsck")


@pytest.mark.parametrize("is_versioned", [False, True])
def test_renamed_objects_outlive_the_origin(gateway, taken, root, is_versioned):
    if is_versioned:
        taken.s3.put_bucket_versioning(Bucket=taken.bucket, VersioningConfiguration=ON)
    taken.s3.rename_object(Bucket=taken.bucket, Key="renamed", RenameSource="in/large")
    command(gateway, "mv", f"{taken.bucket}/in/", f"{taken.bucket}/out/")
    shutil.rmtree(root)
    taken.assert_serves({"renamed": FILES["in/large"], "out/table.csv": FILES["in/table.csv"]})


def test_mv_names_an_object_that_the_origin_has_lost(gateway, taken, root):
    (root / "in/large").unlink()
    assert "in/large stays" in command(gateway, "mv", f"{taken.bucket}/in/", f"{taken.bucket}/out/", status=1)[0]
    assert taken.keys() == ["in/large", "out/table.csv"]


def test_move_bucket_says_what_it_skips(gateway, following, root):
    assert "skipped 2 objects with 300" in command(gateway, "move-bucket", following.bucket, "other")[0]
    following.attach("nas", copy="all").wait_for(lambda status: status["uncopied"] == 0)
    assert {each.read_bytes() for each in root.parent.glob("other/blobs/*/*/*")} == set(FILES.values())


def test_a_transition_passes_young_and_lost_objects(gateway, root):
    write_files(root, {"a-lost": b"lost", "b-young": b"young"})
    os.utime(root / "b-young")
    os.utime(root / "in/large", (0, 0))
    site = Attached(gateway, "aging").attach("nas")
    site.run("take-over")
    (root / "a-lost").unlink()
    site.s3.put_bucket_lifecycle_configuration(Bucket="aging", LifecycleConfiguration={"Rules": [COLD]})
    gateway.restart()  # which starts a round

    def cold():
        listed = site.s3.list_objects_v2(Bucket="aging")["Contents"]
        return {each["Key"] for each in listed if each["StorageClass"] == "GLACIER_IR"}

    wait_until(lambda: cold() == FILES.keys(), "the transitions")
    shutil.rmtree(root)
    assert {key: site.get(key) for key in FILES} == FILES
