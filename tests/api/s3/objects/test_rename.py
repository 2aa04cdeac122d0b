"""Tests RenameObject over HTTP, with boto3."""

from __future__ import annotations

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name, refusal

pytestmark = pytest.mark.each_engine


FAILED = (412, "PreconditionFailed")
DENIED = (403, "AccessDenied")
ABSENT = (404, "NoSuchKey")
SMALL, LARGE = b"small", b"l" * 400_000  # stored inline, and in a blob
PART_BYTES = 5 << 20


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    name = fresh_name("rename")
    crowd.root.s3.create_bucket(Bucket=name)
    return name


def keys(s3: Any, bucket: str) -> list[str]:
    return [each["Key"] for each in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


def body(s3: Any, bucket: str, key: str) -> bytes:
    read: bytes = s3.get_object(Bucket=bucket, Key=key)["Body"].read()
    return read


@pytest.mark.each_backend
@pytest.mark.parametrize("content", [SMALL, LARGE], ids=["small", "large"])
def test_renamed_object_keeps_its_body_metadata_and_tags(crowd: Crowd, bucket: str, content: bytes) -> None:
    s3, source = crowd.root.s3, {"Bucket": bucket, "Key": "a b/ü+%"}
    s3.put_object(
        **source, Body=content, ContentType="text/x", Metadata={"m": "1"}, Tagging="t=2", StorageClass="STANDARD_IA",
        ChecksumAlgorithm="SHA256",
    )  # fmt: skip
    before = s3.head_object(**source, ChecksumMode="ENABLED")
    s3.rename_object(Bucket=bucket, Key="new/ä", RenameSource="a%20b/%C3%BC%2B%25")
    after = s3.head_object(Bucket=bucket, Key="new/ä", ChecksumMode="ENABLED")
    assert after.pop("LastModified") >= before.pop("LastModified")
    for answer in (before, after):
        del answer["ResponseMetadata"]
    assert after == before
    assert s3.get_object_tagging(Bucket=bucket, Key="new/ä")["TagSet"] == [{"Key": "t", "Value": "2"}]
    assert body(s3, bucket, "new/ä") == content
    assert keys(s3, bucket) == ["new/ä"]
    assert refusal(s3.get_object, **source) == ABSENT


@pytest.mark.each_backend
def test_renamed_multipart_object_keeps_its_parts(crowd: Crowd, bucket: str) -> None:
    s3, named = crowd.root.s3, {"Bucket": bucket, "Key": "old"}
    upload_id = s3.create_multipart_upload(**named)["UploadId"]
    bodies = [b"1" * PART_BYTES, b"2"]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**named, UploadId=upload_id, PartNumber=n, Body=each)["ETag"]}
        for n, each in enumerate(bodies, 1)
    ]
    s3.complete_multipart_upload(**named, UploadId=upload_id, MultipartUpload={"Parts": parts})
    s3.rename_object(Bucket=bucket, Key="new", RenameSource=f"/{bucket}/old")
    assert s3.get_object(Bucket=bucket, Key="new", PartNumber=2)["Body"].read() == b"2"
    assert body(s3, bucket, "new") == b"".join(bodies)


def test_rename_in_a_versioned_bucket_keeps_the_old_versions(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.root.s3
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    old = s3.put_object(Bucket=bucket, Key="old", Body=SMALL)["VersionId"]
    replaced = s3.put_object(Bucket=bucket, Key="new", Body=LARGE)["VersionId"]
    answer = s3.rename_object(Bucket=bucket, Key="new", RenameSource="old")
    version_id = answer["ResponseMetadata"]["HTTPHeaders"]["x-amz-version-id"]
    listed = s3.list_object_versions(Bucket=bucket)
    assert [(each["Key"], each["VersionId"], each["IsLatest"]) for each in listed["Versions"]] == [
        ("new", version_id, True), ("new", replaced, False), ("old", old, False),
    ]  # fmt: skip
    assert [each["Key"] for each in listed["DeleteMarkers"]] == ["old"]
    assert body(s3, bucket, "new") == SMALL
    assert s3.get_object(Bucket=bucket, Key="old", VersionId=old)["Body"].read() == SMALL


def test_rename_checks_source_and_destination_conditions(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.root.s3
    old = s3.put_object(Bucket=bucket, Key="old", Body=b"old")["ETag"]
    new = s3.put_object(Bucket=bucket, Key="new", Body=b"new")["ETag"]
    named = {"Bucket": bucket, "Key": "new", "RenameSource": "old"}
    past, future = (datetime.now(UTC) + timedelta(days=days) for days in (-1, 1))
    for failing in (
        {"DestinationIfNoneMatch": "*"}, {"DestinationIfMatch": old}, {"DestinationIfModifiedSince": future},
        {"DestinationIfUnmodifiedSince": past}, {"SourceIfMatch": new}, {"SourceIfNoneMatch": old},
        {"SourceIfNoneMatch": "*"}, {"SourceIfModifiedSince": future}, {"SourceIfUnmodifiedSince": past},
    ):  # fmt: skip
        assert refusal(s3.rename_object, **named, **failing) == FAILED, failing
    assert refusal(s3.rename_object, **{**named, "Key": "free"}, DestinationIfMatch="*") == ABSENT
    failed = crowd.request(
        "PUT", f"/{bucket}/new?renameObject", by=crowd.root,
        headers={"x-amz-rename-source": "old", "x-amz-rename-source-if-match": new, "if-match": new},
    )  # fmt: skip
    assert failed.text("Condition") == "x-amz-rename-source-if-match"
    assert keys(s3, bucket) == ["new", "old"]
    s3.rename_object(
        **named, DestinationIfMatch=new, DestinationIfModifiedSince=past, SourceIfMatch=old, SourceIfModifiedSince=past
    )
    assert body(s3, bucket, "new") == b"old"


def test_a_repeated_request_is_recognised_by_its_token(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.root.s3
    s3.put_object(Bucket=bucket, Key="old", Body=b"1")
    request = {"Bucket": bucket, "Key": "new", "RenameSource": "old", "ClientToken": "t" * 64}
    s3.rename_object(**request)
    s3.rename_object(**request)
    s3.put_object(Bucket=bucket, Key="old", Body=b"2")
    s3.rename_object(**request)
    assert (body(s3, bucket, "new"), body(s3, bucket, "old")) == (b"1", b"2")
    other = {**request, "Key": "other"}
    assert refusal(s3.rename_object, **other) == (400, "IdempotencyParameterMismatch")
    assert refusal(s3.rename_object, **{**request, "ClientToken": "t" * 65}) == (400, "InvalidArgument")


def test_invalid_rename_requests_are_rejected(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.root.s3
    s3.put_object(Bucket=bucket, Key="k", Body=b"1")
    assert refusal(s3.rename_object, Bucket=bucket, Key="k", RenameSource="k") == (400, "InvalidRequest")
    assert refusal(s3.rename_object, Bucket=bucket, Key="k", RenameSource="absent") == ABSENT
    for source, code in (("", "InvalidArgument"), ("%FF", "InvalidArgument"), ("x" * 1_025, "KeyTooLongError")):
        answer = crowd.request(
            "PUT", f"/{bucket}/new?renameObject", by=crowd.root, headers={"x-amz-rename-source": source}
        )
        assert (answer.status, answer.code) == (400, code)
    assert crowd.request("PUT", f"/{bucket}/new?renameObject", by=crowd.root).code == "InvalidRequest"
    assert keys(s3, bucket) == ["k"]


def test_rename_needs_get_delete_and_put_permissions(crowd: Crowd, bucket: str) -> None:
    s3, bob = crowd.root.s3, crowd.bob.s3
    actions = ["s3:GetObject", "s3:DeleteObject", "s3:PutObject"]
    for missing in (*actions, None):
        s3.put_object(Bucket=bucket, Key="from/k", Body=b"1")
        statements = [
            {
                "Effect": "Allow", "Principal": {"AWS": crowd.bob.id}, "Action": action,
                "Resource": f"arn:aws:s3:::{bucket}/{'to' if action == 's3:PutObject' else 'from'}/*",
            }
            for action in actions if action != missing
        ]  # fmt: skip
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))
        request = {"Bucket": bucket, "Key": "to/k", "RenameSource": "from/k", "ClientToken": str(missing)}
        if missing:
            assert refusal(bob.rename_object, **request) == DENIED
        else:
            bob.rename_object(**request)
            bob.rename_object(**request)
            assert refusal(bob.rename_object, **{**request, "ClientToken": "x"}) == DENIED, "absent, but who asks?"
    assert keys(s3, bucket) == ["to/k"]


@pytest.mark.ci
@pytest.mark.parametrize("rounds", [8, pytest.param(30, marks=pytest.mark.full)])
def test_listing_during_a_rename_shows_exactly_one_of_the_two_keys(crowd: Crowd, bucket: str, rounds: int) -> None:
    s3 = crowd.root.s3
    s3.put_object(Bucket=bucket, Key="a", Body=LARGE)
    is_done = threading.Event()

    def look() -> set[tuple[str, ...]]:
        seen = set()
        while not is_done.is_set():
            seen.add(tuple(keys(s3, bucket)))
        return seen

    with ThreadPoolExecutor(3) as pool:
        looks = [pool.submit(look) for _ in range(3)]
        try:
            for _ in range(rounds):
                s3.rename_object(Bucket=bucket, Key="b", RenameSource="a")
                assert body(s3, bucket, "b") == LARGE
                assert refusal(s3.get_object, Bucket=bucket, Key="a") == ABSENT
                s3.rename_object(Bucket=bucket, Key="a", RenameSource="b")
        finally:
            is_done.set()
    assert set.union(*(each.result() for each in looks)) <= {("a",), ("b",)}


def test_exactly_one_concurrent_rename_of_an_object_succeeds(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.root.s3
    s3.put_object(Bucket=bucket, Key="old", Body=b"1")

    def rename(number: int) -> str:
        try:
            s3.rename_object(Bucket=bucket, Key=f"new-{number}", RenameSource="old")
        except s3.exceptions.ClientError as error:
            code: str = error.response["Error"]["Code"]
            return code
        return ""

    with ThreadPoolExecutor(10) as pool:
        codes = list(pool.map(rename, range(10)))
    assert sorted(codes) == ["", *["NoSuchKey"] * 9]
    assert keys(s3, bucket) == [f"new-{codes.index('')}"]
