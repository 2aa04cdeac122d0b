"""What other programs, and bad disks, do to a writable origin between two scans."""

import io
import json
import os
import random
import tarfile
from unicodedata import normalize

import pytest
from botocore import UNSIGNED
from botocore.exceptions import BotoCoreError, ClientError

from tests.api.origins.conftest import behind, merging
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, spoil_download
from tests.support.origins import Attached, files_in, with_origins, writable, write_files
from tests.support.servers import boto_client

pytestmark = pytest.mark.ci

MIB = 1 << 20
LARGE = random.Random(1).randbytes(6 * MIB + 1)
SECRET = {"Tagging": "class=secret", "Metadata": {"key": "wrapped"}, "ContentEncoding": "gzip"}


@pytest.fixture(scope="module")
def unused(shared_server, tmp_path_factory):
    roots = {f"shared-{number}": tmp_path_factory.mktemp("origin") for number in range(20)}
    origins = {name: writable(root, exclude=["*.key"]) for name, root in roots.items()}
    server = shared_server(environ=with_origins(**origins))
    return ((Attached(server, name), root) for name, root in roots.items())


@pytest.fixture
def attach(unused):
    def attach(**files):
        bucket, root = next(unused)
        write_files(root, files)
        return bucket.attach(bucket.bucket), root

    return attach


@pytest.fixture
def at_service(start_server, server, bucket):
    """Yield a writable bucket whose origin is `bucket` on the shared server, and the proxy between them."""
    with FaultProxy(server.endpoint) as proxy:
        origin = behind(proxy, server, bucket) | {"writable": True}
        origin["aws"]["prefix"] = "in/"
        yield Attached(start_server(environ=with_origins(far=origin)), "near").attach("far"), proxy


def put_in_parts(bucket, key, body, **options):
    """The result has no digest of all its bytes, like most uploads of the AWS CLI."""
    s3, at = bucket.s3, {"Bucket": bucket.bucket, "Key": key}
    at["UploadId"] = s3.create_multipart_upload(**at, ChecksumAlgorithm="CRC32", **options)["UploadId"]
    parts = []
    for number, start in enumerate(range(0, len(body), 5 * MIB), 1):
        sent = s3.upload_part(**at, PartNumber=number, Body=body[start : start + 5 * MIB], ChecksumAlgorithm="CRC32")
        parts.append({"PartNumber": number, "ETag": sent["ETag"], "ChecksumCRC32": sent["ChecksumCRC32"]})
    s3.complete_multipart_upload(**at, MultipartUpload={"Parts": parts})


def flip_bit(path, offset):
    before, data = path.stat(), bytearray(path.read_bytes())
    data[offset] ^= 1
    path.write_bytes(data)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def assert_fails(bucket, key, **options):
    with pytest.raises((BotoCoreError, ClientError), match=r"InternalError|IncompleteRead|Connection"):
        bucket.get(key, **options)


def kept_of(bucket, key):
    head, tags = bucket.head(key), bucket.s3.get_object_tagging(Bucket=bucket.bucket, Key=key)["TagSet"]
    return head["ETag"], head["Metadata"], head.get("ContentEncoding"), tags


def test_every_kind_of_read_finds_a_file_that_no_scan_has_seen(attach):
    bucket, root = attach()
    s3, name = bucket.s3, bucket.bucket
    write_files(root, dict.fromkeys(("head", "a/get", "tags", "source", "null"), b"theirs"))
    assert bucket.head("head")["ContentLength"] == len(b"theirs")
    assert bucket.get("a/get") == bucket.get("null", VersionId="null") == b"theirs"
    s3.put_object_tagging(Bucket=name, Key="tags", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.copy_object(Bucket=name, Key="copy", CopySource=f"{name}/source")
    assert (root / "copy").read_bytes() == b"theirs"
    assert "NoSuchKey" in bucket.error("get_object", Key="missing")


def test_a_miss_finds_nothing_that_a_scan_would_skip(attach, tmp_path):
    bucket, root = attach()
    skipped = {
        "a/private.key": b"x", "a/.bleepstore/x": b"x", "export.jsonl": b'{"kind":"metadata","format":1}\n',
        "backup/bleepstore-backup.json": b"{}", "backup/objects/00/blob": b"x", "d/" * 65 + "deep": b"x",
        "cut/snapshots/2026-01-02T030405Z-abcd/metadata.txt": b"x", "cut/objects/00/blob": b"x",
    }  # fmt: skip
    write_files(root, skipped | {"table/metadata/v1.json": b"{}"})
    (root / "link").symlink_to(write_files(tmp_path, {"file": b"outside"}))
    for key in (*skipped, "link", "link/file", "a", "a/", "table//metadata/v1.json"):
        assert "NoSuchKey" in bucket.error("get_object", Key=key), key
    assert bucket.get("table/metadata/v1.json") == b"{}"
    bucket.run("scan")
    assert bucket.keys() == ["table/metadata/v1.json"]


def test_only_a_caller_who_could_learn_the_answer_makes_a_service_answer(at_service, s3, bucket):
    near, proxy = at_service
    s3.put_object(Bucket=bucket, Key="in/theirs", Body=b"theirs")
    s3.put_object(Bucket=bucket, Key="outside", Body=b"outside")
    stranger = Attached(near.server, "near")
    stranger.s3 = boto_client(near.server.endpoint, "unused", "unused", signature_version=UNSIGNED)
    assert "AccessDenied" in stranger.error("get_object", Key="theirs")
    assert "NoSuchKey" in near.error("get_object", Key="../outside")
    assert (proxy.count(contains="theirs"), proxy.count(contains="outside")) == (0, 0)
    public = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::near/*"}
    near.s3.put_bucket_policy(Bucket="near", Policy=json.dumps({"Statement": [public]}))
    assert stranger.get("theirs") == b"theirs"
    proxy.go_away()
    assert "ServiceUnavailable" in near.error("get_object", Key="unknown")


def test_a_key_that_a_service_would_merge_with_another_is_refused(at_service, s3, bucket):
    near, proxy = at_service
    near.put("Apart", b"one")
    near.put("apart", b"other")
    for fold, first, second in (
        (lambda name: normalize("NFC", name), "r\u00e9sum\u00e9", "re\u0301sume\u0301"),
        (lambda name: normalize("NFC", name), "cafe\u0301", "caf\u00e9"),
        (str.lower, "Report", "REPORT"),
    ):
        proxy.clear()
        proxy.add(Fault(merging(s3, bucket, fold), times=ALWAYS))
        near.put(first, b"first")
        assert "differs only in case or Unicode" in near.error("put_object", Key=second, Body=b"second")
        assert "differs only in case or Unicode" in near.error("delete_object", Key=second)
        assert "NoSuchKey" in near.error("get_object", Key=second)
        near.put(first, b"again")
        assert near.get(first) == b"again"
    proxy.clear()
    assert (near.get("Apart"), near.get("apart")) == (b"one", b"other")


@pytest.mark.parametrize("put", [Attached.put, put_in_parts])
def test_a_damaged_file_fails_its_ranges_and_its_download(attach, put):
    bucket, root = attach()
    for size_bytes in (1_000, 300_000, len(LARGE)):
        put(bucket, key := str(size_bytes), LARGE[:size_bytes])
        flip_bit(root / key, size_bytes - 10)
        assert_fails(bucket, key)
        assert_fails(bucket, key, Range="bytes=-20")
        assert_fails(bucket, key, Range="bytes=1-")
    assert bucket.get(key, Range="bytes=70000-3000000") == LARGE[70_000:3_000_001]
    assert "InternalError" in bucket.error("copy_object", Key="copy", CopySource=f"{bucket.bucket}/{key}")
    assert "origin.unreadable" in bucket.server.log()
    os.utime(root / "1000", (0, int((root / "1000").stat().st_mtime)))  # as tar does
    bucket.run("scan")
    assert_fails(bucket, "1000")
    flip_bit(root / "300000", 300_000 - 10)
    assert bucket.get("300000", Range="bytes=65535-65537") == LARGE[65_535:65_538]


def test_a_range_from_a_service_is_verified(at_service):
    near, proxy = at_service
    put_in_parts(near, "large", LARGE)
    assert near.get("large", Range="bytes=5-99999") == LARGE[5:100_000]
    proxy.add(Fault(spoil_download, "GET", ("/in/large",), times=ALWAYS))
    assert_fails(near, "large", Range="bytes=5-99999")


def test_a_file_keeps_its_row_while_its_bytes_are_the_same(attach):
    bucket, root = attach()
    bucket.put("scanned", b"figures", **SECRET)
    bucket.put("read", b"figures", **SECRET)
    bucket.put("tagged", b"figures", Metadata={"key": "wrapped"}, ContentEncoding="gzip")
    bucket.put("changed", b"figures", **SECRET)
    put_in_parts(bucket, "parts", LARGE, **SECRET)
    expected, of_parts = kept_of(bucket, "read"), kept_of(bucket, "parts")
    write_files(root, files_in(root) | {"changed": b"FIGURES"})
    assert (bucket.get("read"), kept_of(bucket, "read")) == (b"figures", expected)
    bucket.s3.put_object_tagging(Bucket=bucket.bucket, Key="tagged", Tagging={"TagSet": expected[-1]})
    bucket.run("scan")
    assert kept_of(bucket, "scanned") == kept_of(bucket, "tagged") == expected
    assert (kept_of(bucket, "parts"), kept_of(bucket, "changed")[1:]) == (of_parts, ({}, None, []))
    flip_bit(root / "parts", 0)
    assert_fails(bucket, "parts", Range="bytes=0-0")
    assert bucket.get("parts", Range="bytes=-1") == LARGE[-1:]


def test_tar_keeps_the_tags_of_a_file_without_a_checksum(attach):
    bucket, root = attach(theirs=b"figures")
    os.utime(root / "theirs", ns=(0, 1_600_000_000_123_456_789))
    bucket.run("scan")
    bucket.s3.put_object_tagging(Bucket=bucket.bucket, Key="theirs", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    expected = kept_of(bucket, "theirs")
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w", format=tarfile.GNU_FORMAT) as packed:
        packed.add(root / "theirs", "theirs")
    with tarfile.open(fileobj=io.BytesIO(archive.getvalue())) as packed:
        packed.extractall(root, filter="data")
    assert bucket.run("scan")["changed"] == 1
    assert kept_of(bucket, "theirs") == expected
    write_files(root, {"theirs": b"FIGURES"})
    assert kept_of(bucket, "theirs")[-1] == []
