"""Real Garage and SeaweedFS as sources, and sources that list or send something else than they store."""

from __future__ import annotations

import gzip
import random
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from bleepstore.migration import inventory
from bleepstore.migration.report import Report
from bleepstore.migration.service import Service
from bleepstore.s3_client.client import Client
from loadtests.support import peers
from tests.support.comparer import assert_alike
from tests.support.components import WITH_CONDA, require
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer
from tests.system.migration.sides import ENABLED, MIB, client_of, migrate, noted, put_parts, refusal, rewrite

pytestmark = pytest.mark.full

TYPED = {"ContentType": "text/plain"}


@pytest.fixture(scope="module")
def garage(tmp_path_factory):
    with peers.garage(tmp_path_factory.mktemp("garage"), require("garage", how=WITH_CONDA)) as server:
        yield server.signer


@pytest.mark.parametrize("name", ["garage", "seaweedfs"])
def test_a_whole_move_needs_no_skip(request, here, name):
    source = request.getfixturevalue(name)
    old = client_of(source)
    old.create_bucket(Bucket="plain")
    cors = [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"], "MaxAgeSeconds": 9}]
    old.put_bucket_cors(Bucket="plain", CORSConfiguration={"CORSRules": cors})
    for key, size in {"a b+%41é": 1, "empty": 0, "run/1": 1, "run-2/1": 1, "run.txt": 1, "large": 9 * MIB}.items():
        old.put_object(Bucket="plain", Key=key, Body=b"x" * size, Metadata={"a": "b"}, Tagging="c=d", **TYPED)
    old.put_object(Bucket="plain", Key="packed", Body=gzip.compress(bytes(999)), ContentEncoding="gzip", **TYPED)
    put_parts(old, "plain", "parts", 9 * MIB, 7, ChecksumAlgorithm="CRC32", **TYPED)
    put_parts(old, "plain", "whole", 5 * MIB, 7, ChecksumAlgorithm="CRC32", ChecksumType="FULL_OBJECT", **TYPED)
    report = migrate(here, source, "--bucket=plain")
    assert (report["counts"], noted(report, "")) == ({"copied": 9}, [source.endpoint])
    assert here.client().get_bucket_cors(Bucket="plain")["CORSRules"] == cors
    assert migrate(here, source, "--bucket=plain")["counts"] == {}
    old.put_object(Bucket="plain", Key="run/1", Body=b"x", Metadata={"a": "new"}, **TYPED)
    old.delete_object(Bucket="plain", Key="run.txt")
    assert migrate(here, source, "--bucket=plain", "--delete")["counts"] == {"copied": 1, "deleted": 1}


def test_seaweedfs_drops_versions_between_pages_and_calls_old_ones_the_latest(seaweedfs, here):
    old, new = client_of(seaweedfs), here.client()
    old.create_bucket(Bucket="history")
    old.put_object(Bucket="history", Key="early", Body=bytes(9 * MIB))
    old.put_bucket_versioning(Bucket="history", VersioningConfiguration=ENABLED)
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda n: old.put_object(Bucket="history", Key=f"run/{n:04}", Body=b"x"), range(1_010)))
    for key in ("early", "run-2/deleted"):
        for body in (b"1", b"2"):
            old.put_object(Bucket="history", Key=key, Body=body)
    old.delete_object(Bucket="history", Key="run-2/deleted")
    assert migrate(here, seaweedfs, "--bucket=history", compares=False)["counts"] == {"copied": 1_016}
    for prefix in ("early", "run-2/", "run/099", "run/1"):  # the source lists these completely
        assert_alike(old, "history", new, "history", ("IsLatest", "VersionId"), prefix=prefix)
    assert migrate(here, seaweedfs, "--bucket=history", "--delete", "--skip=recheck", compares=False)["counts"] == {}


def test_a_bucket_of_seaweedfs_that_exceeds_a_page_is_listed_by_folder(seaweedfs, monkeypatch, tmp_path):
    old, keys = client_of(seaweedfs), ["run-2/1", "run.txt", "run/1", "run/2", "run/x/1", "run/x/2"]
    old.create_bucket(Bucket="folders")
    old.put_bucket_versioning(Bucket="folders", VersioningConfiguration=ENABLED)
    for key in keys:
        old.put_object(Bucket="folders", Key=key, Body=b"x")
        old.delete_object(Bucket="folders", Key=key)
    monkeypatch.setattr(inventory, "LARGE_PAGE_VERSIONS", 5)
    with closing(Client(seaweedfs.endpoint, "", peers.REGION, seaweedfs.access_key, seaweedfs.secret_key)) as client:
        found = inventory.Inventory(Service("the source", client).bucket("folders"), Report(is_dry=True))
        assert [(each[0].key, len(each)) for each in found.histories((), str(tmp_path))] == [(key, 2) for key in keys]


def test_a_listing_that_drops_keys_or_breaks_off_is_not_believed(start_server, here):
    source = start_server()
    old = source.client()
    old.create_bucket(Bucket="history", ObjectLockEnabledForBucket=True)
    for key in ("a", "b/dropped", "b/dropped"):
        old.put_object(Bucket="history", Key=key)

    def drop(exchange, head, body):
        dropped = re.sub(rb"<Version><Key>[^<]*dropped.*?</Version>", b"", body)
        return head, body if "dropped" in exchange.target else dropped

    with FaultProxy(source.endpoint) as proxy:
        endless = b"<ListVersionsResult><IsTruncated>true</IsTruncated></ListVersionsResult>"
        proxy.add(Fault(answer(200, endless), "GET", ("versions=",)))
        assert "does not say where it continues" in migrate(here, source, url=proxy.url, status=1)["errors"]
        proxy.add(Fault(rewrite(drop), "GET", ("versions=",), times=ALWAYS))
        assert "leaves out b/dropped" in migrate(here, source, url=proxy.url, status=1)["errors"]
    assert_alike(old, "history", here.client(), "history")


def test_the_listing_of_buckets_is_read_to_its_last_page(minio, old, here, proxy):
    def paged(exchange, head, body):
        is_second = "continuation-token=next" in exchange.target
        body = re.sub(rb"<Bucket><Name>%b<.*?</Bucket>" % (b"locked" if is_second else b"plain"), b"", body)
        token = b"" if is_second else b"<ContinuationToken>next</ContinuationToken>"
        return head, body.replace(b"</Buckets>", b"</Buckets>" + token)

    proxy.add(Fault(rewrite(paged), "GET", times=2))
    migrate(here, minio, url=proxy.url)
    assert [each["Name"] for each in here.client().list_buckets()["Buckets"]] == ["locked", "plain"]


def test_keys_that_minio_hides_can_be_named_and_their_copies_are_not_deleted(minio, old, here, tmp_path):
    new, hidden = here.client(), "photo/thumb é"
    for bucket in ("plain", "locked"):
        for key in ("photo", hidden):
            old.put_object(Bucket=bucket, Key=key, Body=b"1", Tagging="a=b")
    assert "--keys" in migrate(here, minio)["warnings"][0]
    (tmp_path / "keys.txt").write_text(f"plain/{hidden}\r\n\r\nlocked/{hidden}\r\nplain/absent", "utf-8-sig")
    report = migrate(here, minio, "--keys=keys.txt")
    assert (noted(report, "no such"), noted(report, "only the current")) == (["plain/absent"], [f"locked/{hidden}"])
    for flags in (["--keys=keys.txt"], []):
        assert migrate(here, minio, "--delete", *flags)["counts"] == {}
    for bucket in ("plain", "locked"):
        assert_alike(old, bucket, new, bucket, ["VersionId"], keys=[hidden])
    old.put_object(Bucket="plain", Key=hidden, Body=b"2")
    assert "name it in --keys" in migrate(here, minio, "--delete", status=1)["errors"]
    old.delete_object(Bucket="locked", Key=hidden)
    assert "delete the key here" in migrate(here, minio, "--delete", "--keys=keys.txt", status=1)["errors"]
    new.delete_object(Bucket="locked", Key=hidden)
    migrate(here, minio, "--delete", "--keys=keys.txt")
    (tmp_path / "keys.txt").write_text(hidden, "utf-16")
    assert "line 1: expected BUCKET/KEY" in refusal(here, minio, "--keys=keys.txt")


def test_a_source_that_transcodes_gzip_gives_the_stored_bytes(minio, old, here, proxy):
    for key, body in {"small": bytes(999), "large": random.Random(0).randbytes(2 * MIB)}.items():
        old.put_object(Bucket="plain", Key=key, Body=gzip.compress(body), ContentEncoding="gzip")
    old.put_object(Bucket="plain", Key="text", Body=bytes(999))

    def transcode(exchange, head, body):
        header = b"\r\nContent-Encoding: gzip"
        if (header in head) == ("gzip" in exchange.header("accept-encoding")):
            return head, body
        return (head.replace(header, b""), gzip.decompress(body)) if header in head else (head, gzip.compress(body))

    proxy.add(Fault(rewrite(transcode), "GET", ("/plain/",), times=ALWAYS))
    assert migrate(here, minio, url=proxy.url)["counts"] == {"copied": 3}
