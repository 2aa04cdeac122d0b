"""What one protocol writes, the other reads."""

from __future__ import annotations

import hashlib
import random
import zlib
from datetime import UTC
from typing import Any

import pytest

from bleepstore.domain import archives
from tests.support.grpc_client import MIB, Client
from tests.support.servers import RunningServer
from tests.system.server.grpc_api.conftest import fails, logged, status_of, unfinished_upload

pytestmark = pytest.mark.ci

ODD_KEYS = [
    "..", "../other/x", "a//b", "/a", "%2Fa", "dir/", "é/日本語/🙂", "?acl", "a?versionId=null", "%", "%41", "a+b c", "#x",
    "line\r\nx-amz-acl: public-read", "<&>", "\x01", "nul\0", "n\0l", "é" * 512, "ARCHIVE-IS-INCOMPLETE.txt",
]  # fmt: skip


@pytest.mark.parametrize("size", [0, 1, MIB, 5 * MIB + 3])
def test_each_protocol_reads_what_the_other_wrote(client: Client, s3: Any, bucket: str, size: int) -> None:
    data, attributes = random.Random(size).randbytes(size), {"content_type": "a/b", "metadata": {"my_key": "x,  y"}}
    stored = client.using({"cache-control": "no-store"}).put(bucket, "grpc", data, attributes=attributes)
    read = s3.get_object(Bucket=bucket, Key="grpc")
    assert (read["Body"].read(), read["ContentType"], read["Metadata"]) == (data, *attributes.values())
    assert "ContentEncoding" not in read
    info = client.call("HeadObject", bucket=bucket, key="grpc").info
    assert stored.etag == info.etag == hashlib.md5(data).hexdigest()
    assert (info.size_bytes, info.last_modified.ToDatetime(UTC)) == (size, read["LastModified"])
    assert info.headers == {"cache-control": "no-store"}

    s3.put_object(Bucket=bucket, Key="s3", Body=data, ContentType="a/b", Metadata=attributes["metadata"])
    first, *others = client.call("GetObject", bucket=bucket, key="s3")
    assert first.data + b"".join(each.data for each in others) == data
    assert [each.offset for each in others] == list(range(MIB, size, MIB))
    assert first.info.attributes == info.attributes
    assert (first.info.checksum.algorithm, first.info.checksum.digest) == ("CRC32", zlib.crc32(data).to_bytes(4))


def test_buckets_are_created_listed_in_pages_and_deleted(client: Client, s3: Any, bucket: str) -> None:
    other = f"{bucket}-2"
    client.call("CreateBucket", bucket=other)
    first = client.call("ListBuckets", prefix=bucket, max_buckets=1)
    last = client.call("ListBuckets", prefix=bucket, continuation_token=first.next_continuation_token)
    assert [each.name for each in (*first.buckets, *last.buckets)] == [bucket, other]
    assert not last.next_continuation_token
    s3.put_object(Bucket=other, Key="k")
    with fails("FAILED_PRECONDITION", "BucketNotEmpty"):
        client.call("DeleteBucket", bucket=other)
    client.call("DeleteObject", bucket=other, key="k")
    with fails("NOT_FOUND", "NoSuchKey"):
        client.call("HeadObject", bucket=other, key="k")
    client.call("DeleteBucket", bucket=other)
    with fails("NOT_FOUND", "NoSuchBucket", "does not exist"):
        client.call("HeadObject", bucket=other, key="k")


def test_objects_are_listed_in_pages(client: Client, bucket: str) -> None:
    for key in ("p&/a", "p&/b", "p&/c d/1", "p&/c d/2", "q"):
        etag = client.put(bucket, key).etag
    query = {"bucket": bucket, "prefix": "p&/", "delimiter": "/", "max_keys": 1}
    first = client.call("ListObjects", **query, start_after="p&/a")
    assert [(each.key, each.size_bytes, each.etag) for each in first.objects] == [("p&/b", 4, etag)]
    last = client.call("ListObjects", **query, continuation_token=first.next_continuation_token)
    assert (last.common_prefixes, last.next_continuation_token) == (["p&/c d/"], "")


def test_ranges(client: Client, bucket: str) -> None:
    client.put(bucket, "k", b"0123456789")
    for offset, length, data in ((0, 1, b"0"), (2, 3, b"234"), (7, 0, b"789"), (8, 2**64 - 1, b"89"), (-2, 0, b"89")):
        (read,) = client.call("GetObject", bucket=bucket, key="k", range={"offset": offset, "length": length})
        assert (read.data, read.offset, read.info.size_bytes) == (data, offset % 10, 10)
        assert not read.info.HasField("checksum")
    with fails("OUT_OF_RANGE", "InvalidRange"):
        client.get(bucket, "k", range={"offset": 10})
    with fails("INVALID_ARGUMENT", "InvalidArgument", "takes no length"):
        client.get(bucket, "k", range={"offset": -2, "length": 1})


def test_conditions(client: Client, bucket: str) -> None:
    etag = client.put(bucket, "k", conditions={"if_none_match": "*"}).etag
    copy = {"bucket": bucket, "key": "k", "source_bucket": bucket, "source_key": "k", "attributes": {}}
    for action in (
        lambda: client.put(bucket, "k", conditions={"if_none_match": "*"}),
        lambda: client.get(bucket, "k", conditions={"if_match": "0"}),
        lambda: client.call("HeadObject", bucket=bucket, key="k", conditions={"if_match": "0"}),
        lambda: client.call("DeleteObject", bucket=bucket, key="k", if_match="0"),
        lambda: client.call("CopyObject", **copy, conditions={"if_match": "0"}),
        lambda: client.call("CopyObject", **copy, source_conditions={"if_none_match": etag}),
    ):
        with fails("FAILED_PRECONDITION", "PreconditionFailed"):
            action()
    with fails("FAILED_PRECONDITION", "NotModified"):
        client.get(bucket, "k", conditions={"if_none_match": etag})
    client.put(bucket, "k", conditions={"if_match": etag})


def test_versions_and_copies(client: Client, s3: Any, bucket: str) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    old = client.put(bucket, "k", b"old", attributes={"content_type": "a/old"})
    assert client.call("DeleteObject", bucket=bucket, key="k").delete_marker
    assert client.get(bucket, "k", version_id=old.version_id) == b"old"
    source = {"source_bucket": bucket, "source_key": "k", "source_version_id": old.version_id}
    for attributes, content_type in ((None, "a/old"), ({"content_type": "a/new"}, "a/new")):
        copied = client.call("CopyObject", bucket=bucket, key="copy", attributes=attributes, **source)
        head = s3.head_object(Bucket=bucket, Key="copy")
        assert (copied.etag, head["VersionId"], head["ContentType"]) == (old.etag, copied.version_id, content_type)


def test_odd_keys_stay_data(client: Client, s3: Any, bucket: str) -> None:
    for key in ODD_KEYS:
        with fails("NOT_FOUND", "NoSuchKey"):
            client.get(bucket, key)
        client.put(bucket, key, key.encode())
        client.call("CopyObject", bucket=bucket, key="copy", source_bucket=bucket, source_key=key)
        assert client.get(bucket, key) == client.get(bucket, "copy") == key.encode()
    expected = sorted([*ODD_KEYS, "copy"])
    assert [each["Key"] for each in s3.list_objects_v2(Bucket=bucket)["Contents"]] == expected
    assert [each.key for each in client.call("ListObjects", bucket=bucket).objects] == expected
    assert client.batch(bucket, ODD_KEYS) == [(key, key.encode()) for key in ODD_KEYS]


def test_an_empty_key_does_not_address_the_bucket(client: Client, bucket: str) -> None:
    with fails("INVALID_ARGUMENT", "InvalidArgument", "must not be empty"):
        client.call("DeleteObject", bucket=bucket)


def test_metadata_reads_back_unchanged_or_is_rejected(client: Client, bucket: str) -> None:
    metadata = {"a": "café 日本語 " * 20 + "à", "b": "=?UTF-8?b?YQ==?=", "c": "=?UTF-8?b?/w==?=", "d": "", "e": "%0A"}
    metadata |= {"surrogate": "=?UTF-8?q?a?= =?utf-7?q?+2AA-?=", "lines": "a\x85b\u2028c\u2029"}
    client.put(bucket, "k", attributes={"metadata": metadata})
    assert client.call("HeadObject", bucket=bucket, key="k").info.attributes.metadata == metadata
    for wrong in (
        {"a": "1\r\nx-amz-acl: public-read"},
        {"a: 1\r\nb": "2"},
        {"a": " 1"},
        {"é": "1"},
        {"a": "", "A": ""},
    ):
        with fails("INVALID_ARGUMENT", "InvalidArgument"):
            client.put(bucket, "k", attributes={"metadata": wrong})
    with fails("INVALID_ARGUMENT", "MetadataTooLarge"):
        client.put(bucket, "k", attributes={"metadata": {"a": "x" * 3_000}})
    with fails("INVALID_ARGUMENT", "RequestHeaderSectionTooLarge"):
        client.put(bucket, "k", attributes={"metadata": {"a": "x" * 3 * MIB}})


@pytest.mark.parametrize("is_streamed", [False, True])
def test_checksums_are_verified_and_stored(client: Client, bucket: str, is_streamed: bool) -> None:
    digest = hashlib.sha256(b"data").digest()

    def upload(data: bytes) -> Any:
        first = {"header": {"bucket": bucket, "key": "k", "checksum_algorithm": "SHA256"}, "data": data}
        last = {"finish": True, "checksum_digest": digest}
        return client.upload(first, {}, last) if is_streamed else client.upload(first | last)

    assert upload(b"data").checksum.digest == digest
    with fails("DATA_LOSS", "BadDigest"):
        upload(b"date")
    assert client.get(bucket, "k") == b"data"


@pytest.mark.parametrize(
    ("header", "rest", "code", "text"),
    [
        ({}, [{"data": b"abc"}], "IncompleteBody", "without a message that has finish"),
        ({"size_bytes": 0}, [], "IncompleteBody", "without a message that has finish"),
        ({"size_bytes": 3}, [{"data": b"abc"}], "IncompleteBody", "without a message that has finish"),
        ({"size_bytes": 4}, [{"data": b"abc", "finish": True}], "IncompleteBody", "size_bytes is 4, but 3"),
        ({"size_bytes": 1}, [{"data": b"a"}, {"data": b"b"}], "IncompleteBody", "size_bytes is 1, but 2"),
        ({}, [{"header": {}, "finish": True}], "InvalidArgument", "Only the first"),
        ({}, [{"checksum_digest": b"1234"}], "InvalidArgument", "Only the last"),
        ({}, [{"checksum_digest": b"1234", "finish": True}], "InvalidArgument", "needs a checksum_algorithm"),
        ({"checksum_algorithm": "CRC32"}, [{"finish": True}], "InvalidArgument", "of 4 bytes"),
        ({"checksum_algorithm": "mode"}, [{"finish": True}], "InvalidArgument", "must be one of CRC32"),
    ],
)
def test_a_faulty_stream_stores_nothing(
    client: Client, bucket: str, header: dict[str, Any], rest: list[Any], code: str, text: str
) -> None:
    with fails("INVALID_ARGUMENT", code, text):
        client.upload({"header": {"bucket": bucket, "key": "k", **header}}, *rest)
    assert not client.call("ListObjects", bucket=bucket).objects


def test_unusable_messages_are_rejected(client: Client, bucket: str) -> None:
    with fails("INVALID_ARGUMENT", "InvalidArgument", "no message"):
        client.upload()
    with fails("INVALID_ARGUMENT", "InvalidArgument", "must have a header"):
        client.upload({"finish": True})
    with fails("INVALID_ARGUMENT", "InvalidArgument", "not a HeadObjectRequest"):
        client.channel.unary_unary("/bleepstore.v1.ObjectStore/HeadObject")(b"\xff")
    too_large = {"header": {"bucket": bucket, "key": "k"}, "data": bytes(4 * MIB), "finish": True}
    assert status_of(lambda: client.upload(too_large)) == "RESOURCE_EXHAUSTED"


@pytest.mark.parametrize("how", ["cancelled", "disconnected"])
def test_a_broken_stream_stores_nothing(client: Client, server: RunningServer, s3: Any, bucket: str, how: str) -> None:
    with unfinished_upload(client, bucket, "k") as (call, _):
        (call.cancel if how == "cancelled" else client.channel.close)()
        assert logged(server, "request.finished", bucket=bucket, operation="PutObject")["status"] == 400
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


def test_a_batch_keeps_the_order_of_its_keys(client: Client, bucket: str) -> None:
    sizes = {"empty": 0, "é/": 0, "block": 512, "small": 4_097, "whole": MIB, "large": 5 * MIB + 1}
    objects = {key: random.Random(size).randbytes(size) for key, size in sizes.items()}
    for key, data in objects.items():
        client.put(bucket, key, data)
    keys = [*objects, *["small"] * 1_200, *reversed(objects)]
    assert client.batch(bucket, keys) == [(key, objects[key]) for key in keys]


def test_a_batch_names_or_skips_a_missing_key(client: Client, bucket: str) -> None:
    client.put(bucket, "%2Fa")  # in an archive, the key "/a" has this name too
    with fails("NOT_FOUND", "NoSuchKey", "Key: /a"):
        client.batch(bucket, ["%2Fa", "/a"])
    assert client.batch(bucket, ["x", "/a", "%2Fa", "y"], skip_unreadable=True) == [("%2Fa", b"data")]
    for count in (0, 10_001):
        with fails("INVALID_ARGUMENT", "InvalidArgument", "1 to 10000 keys"):
            client.batch(bucket, ["k"] * count)


def test_an_archive_is_repacked_wherever_its_pieces_end() -> None:
    from bleepstore.grpc_api.batch import Repacker

    def header(key: str, size: int) -> bytes:
        return archives.tar_header(archives.ArchiveMember(archives.member_name(key, size), size, 0))

    archive = b"".join(header(key, 3) + b"abc" + archives.tar_padding(3) for key in ODD_KEYS)
    repacker = Repacker([*ODD_KEYS, "huge"])
    chunks = [chunk for byte in archive for chunk in repacker.feed(bytes([byte])).chunks]
    assert [(each.key, each.data) for each in chunks] == [(key, b"abc") for key in ODD_KEYS]
    chunks = repacker.feed(header("huge", 1 << 40) + bytes(2 * MIB + 1)).chunks  # its size needs a pax header
    assert [(each.size_bytes, each.offset) for each in chunks] == [(1 << 40, 0), (1 << 40, MIB)]
