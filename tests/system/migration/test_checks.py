"""Single checks of a migration: the file of further keys, the two addresses, and the quirks of other services."""

from __future__ import annotations

import re
from contextlib import closing
from hashlib import md5

import pytest

from bleepstore.config import DEFAULT_SECRET_KEY, ConfigError
from bleepstore.migration.further_keys import read_further_keys
from bleepstore.migration.inventory import Inventory
from bleepstore.migration.report import Report
from bleepstore.migration.service import Service
from bleepstore.migration.transfer import BUFFERED_MAX_BYTES, Transfer
from bleepstore.migration.versions import read_stored
from bleepstore.s3_client.client import Client
from bleepstore.s3_client.errors import Rejected
from loadtests.support import peers
from tests.api.s3.naming import fresh_name
from tests.support.commands import command, signing_with
from tests.support.comparer import assert_alike
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, receive_body
from tests.system.migration.sides import (
    ENABLED,
    MIB,
    client_of,
    destination,
    keys_of,
    migrate,
    put_parts,
    refusal,
    rewrite,
)


class Source:
    """A new bucket, as boto3 and as a migration see it."""

    def __init__(self, signer, client):
        self.s3, self.name = client_of(signer), fresh_name()
        self.s3.create_bucket(Bucket=self.name)
        self.bucket = Service("the source", client).bucket(self.name)
        self.inventory = Inventory(self.bucket, Report(is_dry=True))

    def put(self, key, body=b"x"):
        self.s3.put_object(Bucket=self.name, Key=key, Body=body)

    def histories(self):
        return list(self.inventory.histories((), None))


@pytest.fixture
def weed(seaweedfs):
    with closing(Client(seaweedfs.endpoint, "", peers.REGION, seaweedfs.access_key, seaweedfs.secret_key)) as client:
        yield Source(seaweedfs, client)


def test_further_keys_keep_their_spaces_and_may_be_urls(tmp_path):
    (file := tmp_path / "keys").write_text("abc/a/b \r\n \r\ns3://abc/é", "utf-8-sig")
    assert read_further_keys(str(file), ["abc"]) == {"abc": ["a/b ", "é"]}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_further_keys_are_read_as_editors_and_spreadsheets_save_them(tmp_path, encoding, end):
    lines = ["# hidden keys", "\t abc/é", '"abc/a,""b""" ', '""', "\ufeffabc/joined", "/abc/#c,d"]
    (file := tmp_path / "keys").write_bytes(end.join(lines).encode(encoding))
    assert read_further_keys(str(file), ["abc"]) == {"abc": ["é", 'a,"b"', "joined", "#c,d"]}


@pytest.mark.parametrize("line", ["abc/", "other/key", "abc,key", '"abc/key","12"'])
def test_a_further_key_needs_a_known_bucket_and_a_name(tmp_path, line):
    (file := tmp_path / "keys").write_text(f"abc/key\n{line}")
    with pytest.raises(ConfigError, match="line 2: expected BUCKET/KEY"):
        read_further_keys(str(file), ["abc"])


@pytest.mark.full
@pytest.mark.parametrize("tells_id", [True, False])
def test_two_addresses_must_be_of_one_server(minio, here, start_server, tells_id):
    other = start_server()
    with FaultProxy(other.endpoint) as proxy:
        if not tells_id:  # a release before 0.13 is known only by its buckets
            other.client().create_bucket(Bucket="elsewhere")
            proxy.add(Fault(rewrite(lambda _, head, body: (re.sub(rb"x-bleepstore-store:.*\n", b"", head), body))))
        assert "different servers" in refusal(here, minio, *destination(here, proxy.url))


@pytest.mark.full
def test_only_default_keys_that_the_destination_rejects_get_a_hint(minio, here):
    def said(**environ):
        return "".join(command(here, "migrate", minio.endpoint, status=1, **keys_of(minio) | environ))

    defaults = signing_with("bleepstore", DEFAULT_SECRET_KEY)
    assert "default keys. If the server has a configuration file, name it with --config" in said(**defaults)
    assert "default keys" not in said(**signing_with("other", "another-secret-0123456789"))
    assert "default keys" not in said(**defaults, AWS_ACCESS_KEY_ID="unknown-at-the-source")


@pytest.mark.full
def test_the_null_version_of_seaweedfs_is_noncurrent_and_readable(weed):
    weed.put("k", bytes(9 * MIB))
    weed.s3.put_bucket_versioning(Bucket=weed.name, VersioningConfiguration=ENABLED)
    weed.put("k")
    (versions,) = weed.histories()
    assert [(each.size_bytes, each.is_latest) for each in versions] == [(9 * MIB, False), (1, True)]
    assert read_stored(weed.bucket, versions[0]).status == 200


@pytest.mark.full
def test_the_keys_of_seaweedfs_are_sorted(weed):
    keys = ["run-2/1", "run.txt", "run/1"]
    for key in keys:
        weed.put(key)
    assert [versions[0].key for versions in weed.histories()] == keys


@pytest.mark.full
def test_a_folder_of_seaweedfs_is_not_taken_for_an_object(weed):
    weed.put("folder/k")
    ((listed,),) = weed.histories()
    assert weed.inventory.still_has(listed)
    assert not weed.inventory.still_has(listed._replace(key="folder/"))


@pytest.mark.full
def test_an_object_that_was_overwritten_after_the_listing_is_not_read(weed):
    weed.put("k", bytes(BUFFERED_MAX_BYTES + 1))
    ((listed,),) = weed.histories()
    transfer = Transfer(weed.bucket, None, None, listed, None)
    weed.put("k", b"y" * listed.size_bytes)
    with pytest.raises(Rejected, match="differs from the listing"):
        transfer._digest(0, 1)
    with pytest.raises(Rejected, match="differs from the listing"):
        read_stored(weed.bucket, listed)


@pytest.mark.full
def test_the_multipart_etag_of_an_early_garage_is_accepted(minio, old, here, proxy):
    """It hashed the parts' digests as hexadecimal text. The Garage that the tests install no longer does."""
    put_parts(old, "plain", "k", 1, ChecksumAlgorithm="CRC32")
    part = md5(b"\x01")
    etags = [md5(each).hexdigest().encode() for each in (part.digest(), part.hexdigest().encode())]

    def as_garage(exchange):
        with exchange.forward(exchange.body()) as upstream:
            head, rest = exchange.answer_head(upstream)
            exchange.client.sendall(b"".join([head, rest, *receive_body(upstream, head, rest)]).replace(*etags))

    proxy.add(Fault(as_garage, times=ALWAYS))
    assert migrate(here, minio, url=proxy.url, compares=False)["counts"] == {"copied": 1}
    assert_alike(old, "plain", here.client(), "plain", ["ETag"])


@pytest.mark.parametrize("variables", [{"BLEEPSTORE_TRASH_KEEP": "7d"}])
def test_a_bucket_with_the_name_of_a_trash_is_named_and_the_others_are_copied(minio, old, here):
    old.create_bucket(Bucket="plain--trash")
    for bucket in ("plain", "plain--trash"):
        old.put_object(Bucket=bucket, Key=f"of-{bucket}", Body=b"x")
    for _ in range(2):  # the second time, a trash has that name
        assert re.search("plain--trash.*reserved for the trash", migrate(here, minio, status=1)["errors"])
        assert_alike(old, "plain", here.client(), "plain")
        here.client().put_object(Bucket="plain", Key="lost")
        here.client().delete_object(Bucket="plain", Key="lost")
    assert [each["Key"] for each in here.client().list_objects_v2(Bucket="plain--trash")["Contents"]] == ["lost"]
