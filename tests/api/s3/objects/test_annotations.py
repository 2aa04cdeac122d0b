"""Tests object annotations over HTTP."""

from __future__ import annotations

import base64
import hashlib
import json
import subprocess
import zlib
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name, refusal
from tests.support.servers import RunningServer

MIB = 1 << 20


def put(s3: Any, bucket: str, name: str = "a", payload: bytes = b"text", **more: Any) -> Any:
    return s3.put_object_annotation(Bucket=bucket, Key="k", AnnotationName=name, AnnotationPayload=payload, **more)


def get(s3: Any, bucket: str, name: str = "a", **more: Any) -> bytes:
    body: bytes = s3.get_object_annotation(Bucket=bucket, Key="k", AnnotationName=name, **more)[
        "AnnotationPayload"
    ].read()
    return body


def names(s3: Any, bucket: str, key: str = "k", **more: Any) -> list[str]:
    return [
        each["AnnotationName"] for each in s3.list_object_annotations(Bucket=bucket, Key=key, **more)["Annotations"]
    ]


@pytest.mark.each_engine
def test_an_annotation_is_put_read_listed_replaced_and_deleted(s3: Any, bucket: str) -> None:
    before = s3.put_object(Bucket=bucket, Key="k", Body=b"body")
    earliest = s3.head_object(Bucket=bucket, Key="k")["LastModified"]
    text = '{"label": "Käse 日本"}'.encode()
    answer = put(s3, bucket, "ai.label", text)
    etag = f'"{hashlib.md5(text).hexdigest()}"'
    assert (answer["Key"], answer["AnnotationName"], answer["ETag"]) == ("k", "ai.label", etag)
    assert answer["ChecksumCRC32"] == base64.b64encode(zlib.crc32(text).to_bytes(4, "big")).decode()
    assert answer["ChecksumType"] == "FULL_OBJECT"
    found = s3.get_object_annotation(Bucket=bucket, Key="k", AnnotationName="ai.label", ChecksumMode="ENABLED")
    assert found["AnnotationPayload"].read() == text
    assert (found["ETag"], found["ContentLength"]) == (etag, len(text))
    assert found["ChecksumCRC32"] == answer["ChecksumCRC32"]
    assert "ObjectVersionId" not in found
    listed = s3.list_object_annotations(Bucket=bucket, Key="k")
    (entry,) = listed["Annotations"]
    assert (entry["AnnotationName"], entry["Size"], entry["ETag"]) == ("ai.label", len(text), etag)
    assert entry["ChecksumAlgorithm"] == ["CRC32"]
    s3.put_object(Bucket=bucket, Key="later", Body=b"")
    latest = s3.head_object(Bucket=bucket, Key="later")["LastModified"]
    assert earliest <= entry["LastModified"].replace(microsecond=0) <= latest
    assert (listed["Bucket"], listed["Key"], listed["AnnotationCount"]) == (bucket, "k", 1)
    put(s3, bucket, "ai.label", b"2")
    assert get(s3, bucket, "ai.label") == b"2"
    after = s3.head_object(Bucket=bucket, Key="k")
    assert after["ETag"] == before["ETag"]
    for _ in range(2):
        deleted = s3.delete_object_annotation(Bucket=bucket, Key="k", AnnotationName="ai.label")
        assert deleted["ResponseMetadata"]["HTTPStatusCode"] == 204
    assert refusal(get, s3=s3, bucket=bucket, name="ai.label") == (404, "NoSuchAnnotation")
    assert names(s3, bucket) == []


@pytest.mark.each_engine
def test_annotation_listing_pages_are_ordered_and_complete(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    wanted = sorted([*(f"n{number:02}" for number in range(7)), "é", "other"], key=str.encode)
    for name in reversed(wanted):
        put(s3, bucket, name)
    pages = list(
        s3.get_paginator("list_object_annotations").paginate(Bucket=bucket, Key="k", PaginationConfig={"PageSize": 2})
    )
    assert [each["AnnotationName"] for page in pages for each in page["Annotations"]] == wanted
    assert [page["AnnotationCount"] for page in pages] == [2, 2, 2, 2, 1]
    assert {page["MaxAnnotationResults"] for page in pages} == {2}
    assert names(s3, bucket, AnnotationPrefix="n0") == wanted[:7]
    assert names(s3, bucket, AnnotationPrefix="n00") == ["n00"]
    bad = {"s3": s3, "bucket": bucket}
    assert refusal(names, **bad, AnnotationPrefix="a/b") == (400, "InvalidPrefix")
    assert refusal(names, **bad, ContinuationToken="?") == (400, "InvalidArgument")


@pytest.mark.each_engine
def test_payload_must_be_non_empty_utf8_within_the_size_limit(server: RunningServer, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    largest = b"x" * (MIB - 2) + "é".encode()
    put(s3, bucket, "largest", largest)
    assert get(s3, bucket, "largest") == largest
    for payload, code in ((b"", 400), (b"\xff\xfe", 415), (largest[:-1], 415)):
        assert refusal(put, s3=s3, bucket=bucket, name="bad", payload=payload)[0] == code
    reply = raw.announce(server, "PUT", f"/{bucket}/k?annotation&annotationName=bad", len(largest) + 1)
    assert (reply.status, reply.code) == (400, "EntityTooLarge")
    assert refusal(put, s3=s3, bucket=bucket, payload=b"\xff") == (415, "UnsupportedMediaType")
    assert refusal(put, s3=s3, bucket=bucket, ChecksumCRC32="AAAAAA==") == (400, "BadDigest")
    assert names(s3, bucket) == ["largest"]


@pytest.mark.parametrize(
    ("name", "code"),
    [
        ("", "InvalidAnnotationName"),
        ("a b", "InvalidAnnotationName"),
        ("a/b", "InvalidAnnotationName"),
        ("a\0", "InvalidAnnotationName"),
        ("AwsX", "InvalidAnnotationName"),
        ("s3.x", "InvalidAnnotationName"),
        ("é" * 257, "AnnotationNameTooLong"),
    ],
)
def test_invalid_annotation_names_are_rejected(s3: Any, bucket: str, name: str, code: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    assert refusal(put, s3=s3, bucket=bucket, name=name) == (400, code)
    put(s3, bucket, "é" * 256)
    assert names(s3, bucket) == ["é" * 256]


@pytest.mark.each_engine
def test_annotation_operations_on_a_missing_object_return_no_such_key(s3: Any, bucket: str) -> None:
    for call in (put, get, names):
        assert refusal(call, s3=s3, bucket=bucket) == (404, "NoSuchKey")
    missing = {"Bucket": bucket, "Key": "k", "AnnotationName": "a"}
    assert refusal(s3.delete_object_annotation, **missing) == (404, "NoSuchKey")


@pytest.mark.each_engine
def test_object_if_match_is_compared_with_the_objects_etag(s3: Any, bucket: str) -> None:
    etag = s3.put_object(Bucket=bucket, Key="k", Body=b"1")["ETag"]
    put(s3, bucket, ObjectIfMatch=etag)
    s3.put_object(Bucket=bucket, Key="k", Body=b"2")
    failed = (412, "PreconditionFailed")
    assert refusal(put, s3=s3, bucket=bucket, ObjectIfMatch=etag) == failed
    put(s3, bucket)
    named = {"Bucket": bucket, "Key": "k", "AnnotationName": "a"}
    assert refusal(s3.delete_object_annotation, **named, ObjectIfMatch=etag) == failed
    assert names(s3, bucket) == ["a"]


@pytest.mark.each_engine
def test_each_version_has_its_own_annotations(s3: Any, bucket: str) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    old, new = (s3.put_object(Bucket=bucket, Key="k", Body=body)["VersionId"] for body in (b"1", b"2"))
    assert put(s3, bucket, "old", VersionId=old)["ObjectVersionId"] == old
    assert put(s3, bucket, "new")["ObjectVersionId"] == new
    assert names(s3, bucket) == ["new"]
    assert names(s3, bucket, VersionId=old) == ["old"]
    assert get(s3, bucket, "old", VersionId=old) == b"text"
    s3.delete_object(Bucket=bucket, Key="k", VersionId=new)
    assert names(s3, bucket) == ["old"]
    s3.delete_object(Bucket=bucket, Key="k")
    assert refusal(names, s3=s3, bucket=bucket) == (404, "NoSuchKey")
    assert names(s3, bucket, VersionId=old) == ["old"]


# -- encryption --------------------------------------------------------------------------------------------------


@pytest.mark.needs_sqlite
def test_annotations_use_their_objects_encryption(encrypting: RunningServer) -> None:
    s3, bucket = encrypting.client(), fresh_name()
    s3.create_bucket(Bucket=bucket)
    secret, open_text = b"a secret annotation " * 5_000, b"an open annotation"
    s3.put_object(Bucket=bucket, Key="k", Body=b"", ServerSideEncryption="AES256")
    assert put(s3, bucket, payload=secret)["ServerSideEncryption"] == "AES256"
    assert s3.get_object_annotation(Bucket=bucket, Key="k", AnnotationName="a")["ServerSideEncryption"] == "AES256"
    assert get(s3, bucket) == secret
    s3.put_object(Bucket=bucket, Key="open", Body=b"")
    s3.put_object_annotation(Bucket=bucket, Key="open", AnnotationName="a", AnnotationPayload=open_text)
    stored = b"".join(path.read_bytes() for path in encrypting.data_dir.glob("metadata.db*") if path.is_file())
    assert open_text in stored
    assert secret[:20] not in stored


def test_sse_c_object_cannot_have_annotations(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    assert refusal(put, s3=s3, bucket=bucket) == (400, "InvalidRequest")
    assert refusal(get, s3=s3, bucket=bucket) == (404, "NoSuchAnnotation")
    assert names(s3, bucket) == []


# -- permissions -------------------------------------------------------------------------------------------------


@pytest.mark.each_engine
def test_a_lock_protects_annotations_from_deletion(crowd: Crowd) -> None:
    s3, bucket = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    until = datetime.now(UTC) + timedelta(days=1)
    s3.put_object(Bucket=bucket, Key="k", Body=b"", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until)
    put(s3, bucket)
    target = f"/{bucket}/k?annotation&annotationName=a"
    assert crowd.request("DELETE", target, by=crowd.root).code == "AccessDenied"
    assert names(s3, bucket) == ["a"]
    bypass = {"x-amz-bypass-governance-retention": "true"}
    assert crowd.request("DELETE", target, by=crowd.root, headers=bypass).status == 204
    assert names(s3, bucket) == []


def test_only_the_owner_may_access_annotations_unless_a_policy_allows_others(crowd: Crowd) -> None:
    alice, bob, bucket = crowd.alice.s3, crowd.bob.s3, fresh_name()
    alice.create_bucket(Bucket=bucket)
    alice.put_object(Bucket=bucket, Key="k", Body=b"")
    put(alice, bucket)
    denied = (403, "AccessDenied")
    named = {"Bucket": bucket, "Key": "k", "AnnotationName": "a"}
    for call in (put, get, names):
        assert refusal(call, s3=bob, bucket=bucket) == denied
    assert refusal(bob.delete_object_annotation, **named) == denied
    statement = {
        "Effect": "Allow",
        "Principal": {"CanonicalUser": crowd.bob.id},
        "Action": ["s3:GetObjectAnnotation", "s3:PutObjectAnnotation"],
        "Resource": f"arn:aws:s3:::{bucket}/*",
    }
    policy = {"Version": "2012-10-17", "Statement": [statement]}
    alice.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    put(bob, bucket, payload=b"bob's")
    assert get(bob, bucket) == b"bob's"
    assert refusal(bob.delete_object_annotation, **named) == denied
    assert refusal(names, s3=bob, bucket=bucket) == denied
    statement["Action"] = ["s3:ListObjectAnnotations"]
    alice.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    assert names(bob, bucket) == ["a"]
    assert refusal(get, s3=bob, bucket=bucket) == denied


# -- storage -----------------------------------------------------------------------------------------------------


@pytest.mark.ci
def test_annotations_survive_a_kill(tmp_path: Any) -> None:
    server = RunningServer(tmp_path / "data")
    try:
        s3 = server.start().client()
        s3.create_bucket(Bucket="kept")
        s3.put_object(Bucket="kept", Key="k", Body=b"")
        put(s3, "kept", payload=b"x" * MIB)
        server.kill9()
        assert get(server.start().client(), "kept") == b"x" * MIB
    finally:
        server.kill9()


@pytest.mark.needs_sqlite
@pytest.mark.full
def test_annotations_survive_backup_and_restore(tmp_path: Any) -> None:
    server = RunningServer(tmp_path / "data")

    def run(*arguments: str) -> None:
        command = [*server.command()[:3], *arguments]
        done = subprocess.run(
            command, env=server.environment(), capture_output=True, text=True, timeout=120, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr

    try:
        s3 = server.start().client()
        s3.create_bucket(Bucket="kept")
        s3.put_object(Bucket="kept", Key="k", Body=b"")
        put(s3, "kept", payload=b"x" * MIB)
        run("backup", "--data-dir", str(server.data_dir), str(tmp_path / "backup"))
        server.kill9()
        server.data_dir = tmp_path / "restored"
        run("restore", "--data-dir", str(server.data_dir), str(tmp_path / "backup"))
        run("fsck", "--data-dir", str(server.data_dir))
        assert get(server.start().client(), "kept") == b"x" * MIB
    finally:
        server.kill9()
