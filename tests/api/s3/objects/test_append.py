"""Tests appends over HTTP: PutObject with x-amz-write-offset-bytes."""

from __future__ import annotations

import base64
import dataclasses
import subprocess
import sys
import zlib
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from bleepstore.domain.names import new_op_id, new_version_id
from bleepstore.domain.types import Completion, Content, Manifest, NewVersion, PartRun
from bleepstore.metadata.sqlite.store import SqliteStore
from tests import ROOT
from tests.api.s3.conftest import Crowd, ring
from tests.api.s3.naming import fresh_name, refusal
from tests.conftest import StartServer
from tests.support.data_files import blob_files
from tests.support.waiting import PATIENCE_S, attempts, let_pass

WRONG_OFFSET = (400, "InvalidWriteOffset")
LARGE = b"l" * 300_000
PARTS = 10_000


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    name = fresh_name("append")
    crowd.root.s3.create_bucket(Bucket=name)
    return name


def body(s3: Any, **named: Any) -> bytes:
    read: bytes = s3.get_object(**named)["Body"].read()
    return read


@pytest.mark.each_engine
@pytest.mark.each_backend
@pytest.mark.parametrize("first", [b"", b"small", LARGE], ids=["empty", "small", "large"])
def test_append_extends_the_object_and_keeps_its_metadata(crowd: Crowd, bucket: str, first: bytes) -> None:
    s3, named = crowd.root.s3, {"Bucket": bucket, "Key": "log"}
    s3.put_object(**named, Body=first, ContentType="text/x", Tagging="a=b", Metadata={"m": "1"})
    content, etags = first, set()
    for more in (b"one", LARGE, b"three"):
        answer = s3.put_object(**named, Body=more, WriteOffsetBytes=len(content))
        content += more
        etags.add(answer["ETag"])
        assert answer["Size"] == len(content)
        assert answer["ChecksumCRC32"] == base64.b64encode(zlib.crc32(content).to_bytes(4, "big")).decode()
        assert body(s3, **named) == content
        head = s3.head_object(**named)
        assert (head["ETag"], head["ContentLength"]) == (answer["ETag"], len(content))
        assert (head["ContentType"], head["Metadata"]) == ("text/x", {"m": "1"})
    assert len(etags) == 3
    assert s3.get_object_tagging(**named)["TagSet"] == [{"Key": "a", "Value": "b"}]
    middle = len(first) + 1
    assert body(s3, **named, Range=f"bytes={middle}-{middle + 4}") == content[middle : middle + 5]
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/log")
    s3.put_object(Bucket=bucket, Key="copy", Body=b"copy", WriteOffsetBytes=len(content))
    s3.put_object(**named, Body=b"log", WriteOffsetBytes=len(content))
    assert body(s3, **named) == content + b"log"
    assert body(s3, Bucket=bucket, Key="copy") == content + b"copy"
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


@pytest.mark.each_engine
def test_append_at_offset_0_creates_an_object_and_invalid_appends_are_rejected(crowd: Crowd, bucket: str) -> None:
    s3, named = crowd.root.s3, {"Bucket": bucket, "Key": "log"}
    assert refusal(s3.put_object, **named, Body=b"x", WriteOffsetBytes=1) == WRONG_OFFSET
    assert s3.put_object(**named, Body=b"one", WriteOffsetBytes=0, ContentType="text/x")["Size"] == 3
    for wrong in (0, 2, 4):
        assert refusal(s3.put_object, **named, Body=b"x", WriteOffsetBytes=wrong) == WRONG_OFFSET
    assert refusal(s3.put_object, **named, Body=b"", WriteOffsetBytes=3) == (400, "InvalidRequest")
    assert refusal(s3.put_object, **named, Body=b"x", WriteOffsetBytes=3, Metadata={"m": "1"}) == (
        400, "InvalidRequest",
    )  # fmt: skip
    assert refusal(s3.put_object, **named, Body=b"x", WriteOffsetBytes=3, IfMatch='"other"') == (
        412, "PreconditionFailed",
    )  # fmt: skip
    for text in ("", "-1", "x", "9" * 30):
        answer = crowd.request("PUT", f"/{bucket}/log", b"x", by=crowd.root, headers={"x-amz-write-offset-bytes": text})
        assert answer.code == "InvalidArgument"
    assert body(s3, **named) == b"one"


@pytest.mark.each_engine
@pytest.mark.each_backend
def test_append_extends_a_multipart_object(crowd: Crowd, bucket: str) -> None:
    s3, named = crowd.root.s3, {"Bucket": bucket, "Key": "log"}
    upload_id = s3.create_multipart_upload(**named)["UploadId"]
    bodies = [b"1" * (5 << 20), b"2"]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**named, UploadId=upload_id, PartNumber=n, Body=each)["ETag"]}
        for n, each in ((3, bodies[0]), (7, bodies[1]))
    ]
    complete = {**named, "UploadId": upload_id, "MultipartUpload": {"Parts": parts}}
    s3.complete_multipart_upload(**complete)
    size = sum(map(len, bodies))
    s3.put_object(**named, Body=b"3", WriteOffsetBytes=size)
    s3.put_object(**named, Body=b"4", WriteOffsetBytes=size + 1)
    assert body(s3, **named) == b"".join(bodies) + b"34"
    assert s3.get_object(**named, PartNumber=9)["Body"].read() == b"4"


@pytest.mark.each_engine
@pytest.mark.each_backend
def test_each_append_creates_a_version_in_a_versioned_bucket(crowd: Crowd, bucket: str) -> None:
    s3, named = crowd.root.s3, {"Bucket": bucket, "Key": "log"}
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    versions = [
        s3.put_object(**named, Body=each, WriteOffsetBytes=offset)["VersionId"]
        for offset, each in ((0, b"one"), (3, b"two"), (6, b"three"))
    ]
    assert [body(s3, **named, VersionId=each) for each in versions] == [b"one", b"onetwo", b"onetwothree"]
    s3.copy_object(**named, CopySource={**named, "VersionId": versions[1]})
    s3.put_object(**named, Body=b"!", WriteOffsetBytes=6)
    assert body(s3, **named) == b"onetwo!"
    assert body(s3, **named, VersionId=versions[2]) == b"onetwothree"


@pytest.mark.each_engine
@pytest.mark.each_backend
def test_concurrent_appends_neither_lose_nor_duplicate_data(crowd: Crowd, bucket: str) -> None:
    """Writers that retry with the new size lose no data and write no data twice."""
    s3, named = crowd.root.s3, {"Bucket": bucket, "Key": "log"}
    s3.put_object(**named, Body=b"")
    codes: set[str] = set()

    def write(number: int) -> None:
        for _ in range(1_000):
            size = s3.head_object(**named)["ContentLength"]
            try:
                s3.put_object(**named, Body=b"%04d," % number, WriteOffsetBytes=size)
            except s3.exceptions.ClientError as error:
                codes.add(error.response["Error"]["Code"])
            else:
                return
        raise AssertionError("no turn came")

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(write, range(12)))
    assert codes <= {"InvalidWriteOffset"}
    assert sorted(body(s3, **named).split(b",")[:-1]) == [b"%04d" % number for number in range(12)]


def test_append_without_read_permission_does_not_reveal_the_size(crowd: Crowd, bucket: str) -> None:
    crowd.root.s3.put_object(Bucket=bucket, Key="log", Body=b"one")
    policy = (
        '{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:PutObject", '
        f'"Principal": {{"AWS": "{crowd.bob.id}"}}, "Resource": "arn:aws:s3:::{bucket}/*"}}]}}'
    )
    crowd.root.s3.put_bucket_policy(Bucket=bucket, Policy=policy)
    for offset in (3, 4):
        assert refusal(crowd.bob.s3.put_object, Bucket=bucket, Key="log", Body=b"x", WriteOffsetBytes=offset) == (
            403, "AccessDenied",
        )  # fmt: skip


@pytest.mark.needs_sqlite
@pytest.mark.full
def test_append_beyond_10000_parts_is_rejected_until_the_object_is_copied(start_server: StartServer) -> None:
    server = start_server()
    s3, named = server.client(read_timeout=120), {"Bucket": "full", "Key": "log"}
    s3.create_bucket(Bucket="full")
    upload_id = s3.create_multipart_upload(**named)["UploadId"]
    s3.upload_part(**named, UploadId=upload_id, PartNumber=1, Body=b"x")
    metadata = SqliteStore.from_path(server.data_dir / "metadata.db")
    metadata.open()
    try:
        (part,) = metadata.parts(upload_id, 1, 1, 1)
        for number in range(2, PARTS + 1):  # all with the same byte
            metadata.put_part("full", "log", upload_id, dataclasses.replace(part, number=number), new_op_id())
        upload = metadata.upload("full", "log", upload_id)
        new = NewVersion(
            "full", "log", new_version_id(), upload.owner_id, upload.created_ms, PARTS, "e" * 32 + "-10000",
            Content(manifest=Manifest(upload_id, (PartRun(1, PARTS, 1),))),
            completes=Completion(upload_id, upload.revision),
        )  # fmt: skip
        metadata.publish(new, None, new_op_id())
    finally:
        metadata.close()
    assert refusal(s3.put_object, **named, Body=b"y", WriteOffsetBytes=PARTS) == (400, "TooManyParts")
    s3.copy_object(Bucket="full", Key="copy", CopySource="full/log")
    s3.put_object(Bucket="full", Key="copy", Body=b"y", WriteOffsetBytes=PARTS)
    assert body(s3, Bucket="full", Key="copy") == b"x" * PARTS + b"y"


@pytest.mark.ci
def test_append_extends_encrypted_objects(start_server: StartServer) -> None:
    server = start_server(
        environ={"BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false", "BLEEPSTORE_ENCRYPTION_KEYS": ring("master")}
    )
    s3 = server.client()
    s3.create_bucket(Bucket="sealed")
    customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    for kind in ({"ServerSideEncryption": "AES256"}, {"ServerSideEncryption": "aws:kms"}, customer):
        of_reads = customer if kind is customer else {}
        for first in (b"small", LARGE):
            named = {"Bucket": "sealed", "Key": fresh_name()}
            s3.put_object(**named, **kind, Body=first)
            content = first
            for more in (b"appended text", LARGE):
                s3.put_object(**named, **of_reads, Body=more, WriteOffsetBytes=len(content))
                content += more
            assert body(s3, **named, **of_reads) == content
    assert refusal(s3.put_object, **named, Body=b"x", WriteOffsetBytes=len(content))[0] == 400, "the key is missing"
    named["Key"] = "plain"
    s3.put_object(**named, Body=b"x")
    assert refusal(s3.put_object, **named, Body=b"x", WriteOffsetBytes=1, ServerSideEncryption="AES256") == (
        400, "EncryptionTypeMismatch",
    )  # fmt: skip
    stored = b"".join(path.read_bytes() for path in blob_files(server.data_dir))
    assert b"appended text" not in stored


@pytest.mark.ci
def test_appended_data_survives_a_kill(start_server: StartServer) -> None:
    server = start_server()
    s3, named = server.client(), {"Bucket": "killed", "Key": "log"}
    s3.create_bucket(Bucket="killed")
    content = b""
    for number in range(8):
        s3.put_object(**named, Body=b"%d" % number, WriteOffsetBytes=len(content))
        content += b"%d" % number
        if number % 4 == 3:
            server.restart()
            assert body(s3, **named) == content


@pytest.mark.beside_the_server
@pytest.mark.full
def test_sweep_keeps_shared_blobs_until_their_last_object_is_deleted(start_server: StartServer) -> None:
    """The test combines appends, copies and renames so that they share blobs in every possible way."""
    grace = ("--storage.garbage_grace_s", "1")
    server = start_server(*grace)
    s3 = server.client()

    def run(command: str) -> str:
        line = [sys.executable, "-m", "bleepstore", command, "--data-dir", str(server.data_dir), *grace]
        done = subprocess.run(
            line, cwd=ROOT, env=server.environment(), capture_output=True, text=True, timeout=PATIENCE_S
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    expected = {}
    for bucket, status in (("plain", None), ("versions", "Enabled"), ("suspended", "Suspended")):
        s3.create_bucket(Bucket=bucket)
        if status:
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})
        for key, first in (("blob", LARGE), ("inline", b"small")):
            content = first
            s3.put_object(Bucket=bucket, Key=key, Body=first)
            for more in (b"1", LARGE):
                s3.put_object(Bucket=bucket, Key=key, Body=more, WriteOffsetBytes=len(content))
                content += more
            s3.copy_object(Bucket=bucket, Key=f"{key}-copy", CopySource=f"{bucket}/{key}")
            s3.put_object(Bucket=bucket, Key=f"{key}-copy", Body=b"2", WriteOffsetBytes=len(content))
            s3.rename_object(Bucket=bucket, Key=f"{key}-renamed", RenameSource=key)
            s3.put_object(Bucket=bucket, Key=f"{key}-renamed", Body=b"3", WriteOffsetBytes=len(content))
            expected |= {(bucket, f"{key}-copy"): content + b"2", (bucket, f"{key}-renamed"): content + b"3"}
    for _ in range(3):  # one sweep can leave garbage for the next
        let_pass(1.1)  # the grace period
        run("sweep")
        run("fsck")
        assert {where: body(s3, Bucket=where[0], Key=where[1]) for where in expected} == expected
    for bucket in ("plain", "versions", "suspended"):
        listed = s3.list_object_versions(Bucket=bucket)
        for each in [*listed["Versions"], *listed.get("DeleteMarkers", ())]:
            s3.delete_object(Bucket=bucket, Key=each["Key"], VersionId=each["VersionId"])
    for _ in attempts(pause_s=1.1):
        run("sweep")
        left = blob_files(server.data_dir)
        if not left:
            return
    raise AssertionError(f"{len(left)} blobs are left")
