"""Tests every kind of encryption over HTTP, with inline, large and multipart objects, copies and ranges."""

from __future__ import annotations

import base64
import hashlib
import itertools
import os
import secrets
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.api.s3.conftest import Crowd, ring
from tests.api.s3.encryption.commands import command
from tests.api.s3.endpoint import own_server_only
from tests.api.s3.naming import fresh_name
from tests.support.cases import ci_except
from tests.support.servers import RunningServer, boto_client
from tests.system.reliability.aftermath import without_progress

MIB = 1 << 20
CUSTOMERS = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
OTHERS = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "o" * 32}
KINDS: dict[str, dict[str, str]] = {
    "none": {},
    "s3": {"ServerSideEncryption": "AES256"},
    "kms": {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "second"},
    "customer": CUSTOMERS,
}
SIZES = {"empty": 0, "inline": 1_000, "frame": 65_536, "blob": 3 * MIB + 17, "parts": 11 * MIB + 5}


@pytest.fixture(scope="module")
def s3(encrypting: RunningServer) -> Any:
    return encrypting.client()


def code(call: Any, *args: Any, **options: Any) -> str:
    with pytest.raises(ClientError) as caught:
        call(*args, **options)
    found: str = caught.value.response["Error"]["Code"]
    return found


def key_for_reading(kind: str) -> dict[str, str]:
    return CUSTOMERS if kind == "customer" else {}


def upload(s3: Any, bucket: str, key: str, data: bytes, kind: str) -> dict[str, Any]:
    """Upload the data in three parts."""
    id_ = s3.create_multipart_upload(Bucket=bucket, Key=key, **KINDS[kind])["UploadId"]
    named = {"Bucket": bucket, "Key": key, "UploadId": id_, **key_for_reading(kind)}
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(PartNumber=number, Body=data[at : at + 5 * MIB], **named)["ETag"]}
        for number, at in enumerate(range(0, len(data), 5 * MIB), start=1)
    ]
    answer: dict[str, Any] = s3.complete_multipart_upload(MultipartUpload={"Parts": parts}, **named)
    return answer


def put(s3: Any, bucket: str, key: str, data: bytes, kind: str, size: str) -> dict[str, Any]:
    if size == "parts":
        return upload(s3, bucket, key, data, kind)
    answer: dict[str, Any] = s3.put_object(Bucket=bucket, Key=key, Body=data, **KINDS[kind])
    return answer


@pytest.mark.each_backend
@pytest.mark.parametrize("size", ci_except(SIZES, "empty", "inline", "frame", "blob"))
@pytest.mark.parametrize("kind", KINDS)
def test_objects_round_trip_with_every_kind_of_encryption(s3: Any, bucket: str, kind: str, size: str) -> None:
    data = secrets.token_bytes(SIZES[size])
    answer = put(s3, bucket, "k", data, kind, size)
    reading = {"Bucket": bucket, "Key": "k", **key_for_reading(kind)}
    found = s3.get_object(**reading)
    assert found["Body"].read() == data
    assert found["ContentLength"] == len(data)
    for each in (answer, found, s3.head_object(**reading)):
        assert each.get("ServerSideEncryption") == KINDS[kind].get("ServerSideEncryption")
        assert each.get("SSEKMSKeyId") == KINDS[kind].get("SSEKMSKeyId")
        assert each["ETag"] == answer["ETag"]
    if size != "parts":
        assert (answer["ETag"].strip('"') == hashlib.md5(data).hexdigest()) == (kind in ("none", "s3"))
    for start, end in (
        (0, 0),
        (65_535, 65_536),
        (65_530, 200_000),
        (len(data) // 2, len(data) - 1),
        (5 * MIB - 3, 5 * MIB + 3),
    ):
        if end < len(data):
            part = s3.get_object(Range=f"bytes={start}-{end}", **reading)
            assert part["Body"].read() == data[start : end + 1]
    if size == "parts":
        assert s3.get_object(PartNumber=2, **reading)["Body"].read() == data[5 * MIB : 10 * MIB]


# `make test` copies large objects with each kind once as the source and once as the target, and once within a kind.
CYCLE = {*itertools.pairwise([*KINDS, "none"]), ("s3", "s3")}
COPIES = [
    pytest.param(size, *pair, marks=() if size == "inline" or pair in CYCLE else pytest.mark.full)
    for size in ("inline", "blob", "parts")
    for pair in itertools.product(KINDS, KINDS)
]


@pytest.mark.ci
@pytest.mark.parametrize(("size", "source", "target"), COPIES)
def test_objects_can_be_copied_between_all_kinds_of_encryption(
    s3: Any, bucket: str, source: str, target: str, size: str
) -> None:
    data = secrets.token_bytes(SIZES[size])
    put(s3, bucket, "k", data, source, size)
    from_customer = {f"CopySource{name}": value for name, value in key_for_reading(source).items()}
    copy = {"Bucket": bucket, "CopySource": f"{bucket}/k", **from_customer, **KINDS[target]}
    s3.copy_object(Key="copy", **copy)
    s3.delete_object(Bucket=bucket, Key="k")
    reading = {"Bucket": bucket, **key_for_reading(target)}
    found = s3.get_object(Key="copy", **reading)
    assert found["Body"].read() == data
    expected = "s3" if target == "none" and source != "none" else target
    assert found.get("ServerSideEncryption") == KINDS[expected].get("ServerSideEncryption")
    if size == "blob":
        id_ = s3.create_multipart_upload(Bucket=bucket, Key="part", **KINDS[target])["UploadId"]
        copy |= {"CopySource": f"{bucket}/copy"} | {
            f"CopySource{name}": value for name, value in key_for_reading(target).items()
        }
        copy = {name: value for name, value in copy.items() if name not in ("ServerSideEncryption", "SSEKMSKeyId")}
        if target != "customer":
            copy = {name: value for name, value in copy.items() if not name.startswith("CopySourceSSE")}
        part = s3.upload_part_copy(
            Key="part", UploadId=id_, PartNumber=1, CopySourceRange="bytes=70000-2000000", **copy
        )
        parts = {"Parts": [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]}
        s3.complete_multipart_upload(Key="part", UploadId=id_, MultipartUpload=parts, **reading)
        assert s3.get_object(Key="part", **reading)["Body"].read() == data[70_000:2_000_001]


@pytest.mark.each_backend
def test_sse_c_requests_need_exactly_the_objects_key(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"secret", **CUSTOMERS)
    s3.put_object(Bucket=bucket, Key="plain", Body=b"plain")
    for read in (s3.get_object, s3.head_object):
        assert code(read, Bucket=bucket, Key="k") in ("InvalidRequest", "400")
        assert code(read, Bucket=bucket, Key="k", **OTHERS) in ("AccessDenied", "403")
        assert code(read, Bucket=bucket, Key="plain", **CUSTOMERS) in ("InvalidRequest", "400")
    assert code(s3.copy_object, Bucket=bucket, Key="c", CopySource=f"{bucket}/k") == "InvalidRequest"
    id_ = s3.create_multipart_upload(Bucket=bucket, Key="u", **CUSTOMERS)["UploadId"]
    part = {"Bucket": bucket, "Key": "u", "UploadId": id_, "PartNumber": 1, "Body": b"x"}
    assert code(s3.upload_part, **part) == "InvalidRequest"
    assert code(s3.upload_part, **part, **OTHERS) == "AccessDenied"


@pytest.mark.parametrize(
    ("wish", "refusal"),
    [
        ({"ServerSideEncryption": "DES"}, "InvalidArgument"),
        ({"ServerSideEncryption": "aws:kms:dsse"}, "NotImplemented"),
        ({"ServerSideEncryption": "AES256", **CUSTOMERS}, "InvalidArgument"),
        ({"ServerSideEncryption": "AES256", "SSEKMSKeyId": "first"}, "InvalidArgument"),
        ({"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "absent"}, "KMS.NotFoundException"),
        ({"ServerSideEncryption": "aws:kms", "SSEKMSEncryptionContext": "e"}, "InvalidArgument"),
        ({"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "short"}, "InvalidArgument"),
        ({**CUSTOMERS, "SSECustomerKeyMD5": base64.b64encode(bytes(16)).decode()}, "InvalidArgument"),
        ({**CUSTOMERS, "SSECustomerKeyMD5": "é"}, "InvalidArgument"),
    ],
)
def test_invalid_encryption_headers_are_rejected(s3: Any, bucket: str, wish: dict[str, str], refusal: str) -> None:
    assert code(s3.put_object, Bucket=bucket, Key="k", Body=b"k", **wish) == refusal
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket)


def test_bucket_default_encryption_applies_to_new_objects(s3: Any, bucket: str) -> None:
    assert code(s3.get_bucket_encryption, Bucket=bucket) == "ServerSideEncryptionConfigurationNotFoundError"
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "second"}
    rule = {"ApplyServerSideEncryptionByDefault": default, "BucketKeyEnabled": True,
            "BlockedEncryptionTypes": {"EncryptionType": ["SSE-C"]}}  # fmt: skip
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    assert s3.get_bucket_encryption(Bucket=bucket)["ServerSideEncryptionConfiguration"]["Rules"] == [rule]
    assert s3.put_object(Bucket=bucket, Key="k", Body=b"k")["SSEKMSKeyId"] == "second"
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"k"
    assert (
        s3.put_object(Bucket=bucket, Key="own", Body=b"k", ServerSideEncryption="AES256")["ServerSideEncryption"]
        == "AES256"
    )
    assert code(s3.put_object, Bucket=bucket, Key="c", Body=b"k", **CUSTOMERS) == "AccessDenied"
    s3.delete_bucket_encryption(Bucket=bucket)
    assert "ServerSideEncryption" not in s3.put_object(Bucket=bucket, Key="k", Body=b"k")


@pytest.mark.parametrize("wish", [KINDS["s3"], KINDS["kms"]], ids=["s3", "kms"])
@own_server_only
def test_without_master_keys_only_sse_c_is_available(crowd: Crowd, wish: dict[str, str]) -> None:
    s3, name = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=name)
    assert code(s3.put_object, Bucket=name, Key="k", Body=b"k", **wish) == "NotImplemented"
    assert code(s3.create_multipart_upload, Bucket=name, Key="k", **wish) == "NotImplemented"
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    default = {"Rules": [rule]}
    assert code(s3.put_bucket_encryption, Bucket=name, ServerSideEncryptionConfiguration=default) == "NotImplemented"
    s3.put_object(Bucket=name, Key="k", Body=b"k", **CUSTOMERS)
    assert s3.get_object(Bucket=name, Key="k", **CUSTOMERS)["Body"].read() == b"k"


# -- data on disk ------------------------------------------------------------------------------------------------

PLAIN = b"the plain text of an object " * 40


def on_disk(data_dir: Path) -> Iterator[bytes]:
    for path in data_dir.rglob("*"):
        if path.is_file():
            yield path.read_bytes()


@pytest.fixture
def own(tmp_path: Path) -> Iterator[RunningServer]:
    """A dedicated server that encrypts all objects by default."""
    environ = {"BLEEPSTORE_ENCRYPTION_KEYS": ring("first"), "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "true"}
    running = RunningServer(tmp_path / "data", environ=environ)
    try:
        yield running.start()
    finally:
        running.kill9()


@pytest.mark.ci
@pytest.mark.needs_sqlite
def test_no_plaintext_is_on_disk_and_fsck_and_backup_need_no_keys(own: RunningServer, tmp_path: Path) -> None:
    s3 = boto_client(own.endpoint, own.access_key, own.secret_key)
    s3.create_bucket(Bucket="b-ucket")
    s3.put_object(Bucket="b-ucket", Key="inline", Body=PLAIN)
    s3.put_object(Bucket="b-ucket", Key="blob", Body=PLAIN * 1_000)
    upload(s3, "b-ucket", "parts", PLAIN * 8_000, "none")
    own.terminate()
    assert not any(PLAIN[:28] in content for content in on_disk(own.data_dir))
    checked = command(own, "fsck")
    warning = "fsck: warning: the master key first is not in encryption.keys. Versions that need it: 3\n"
    assert (checked.returncode, without_progress(checked.stderr)) == (0, warning)
    saved = command(own, "backup", str(tmp_path / "backup"))
    assert saved.returncode == 0, saved.stderr
    assert not any(PLAIN[:28] in content for content in on_disk(tmp_path / "backup"))
    assert command(own, "restore", str(tmp_path / "backup"), "--verify").returncode == 0
    (blob,) = (
        path for path in own.data_dir.rglob("objects/blobs/**/*") if path.is_file() and path.stat().st_size == 1_120_288
    )
    with open(blob, "r+b") as file:
        file.seek(100_000)
        (byte,) = file.read(1)
        file.seek(100_000)
        file.write(bytes([byte ^ 1]))
    assert "CRC64NVME" in command(own, "fsck").stdout
    own.start()
    assert s3.get_object(Bucket="b-ucket", Key="inline")["Body"].read() == PLAIN
    with pytest.raises(ClientError, match="The encrypted bytes of the object are damaged"):
        s3.get_object(Bucket="b-ucket", Key="blob")


@pytest.mark.full
def test_objects_stay_readable_after_key_rotation_until_their_master_key_is_removed(own: RunningServer) -> None:
    s3 = boto_client(own.endpoint, own.access_key, own.secret_key)
    s3.create_bucket(Bucket="b-ucket")
    s3.put_object(Bucket="b-ucket", Key="old", Body=PLAIN)
    own.terminate()
    own.environ = {**own.environ, "BLEEPSTORE_ENCRYPTION_KEYS": ring("second", "first")}
    own.start()
    s3.put_object(Bucket="b-ucket", Key="new", Body=PLAIN)
    assert s3.get_object(Bucket="b-ucket", Key="old")["Body"].read() == PLAIN
    own.terminate()
    own.environ = {
        **own.environ,
        "BLEEPSTORE_ENCRYPTION_KEYS": ring("second"),
        "BLEEPSTORE_ENCRYPTION_LOST_KEYS": "first",
    }
    own.start()
    assert s3.get_object(Bucket="b-ucket", Key="new")["Body"].read() == PLAIN
    with pytest.raises(ClientError, match="no master key first"):
        s3.get_object(Bucket="b-ucket", Key="old")


@pytest.mark.full
def test_encrypted_objects_are_readable_after_a_kill_during_uploads(own: RunningServer) -> None:
    s3 = boto_client(own.endpoint, own.access_key, own.secret_key)
    s3.create_bucket(Bucket="b-ucket")
    acknowledged: dict[str, bytes] = {}

    def write(number: int) -> None:
        data = os.urandom(300_000 + number)
        try:
            s3.put_object(Bucket="b-ucket", Key=str(number), Body=data)
        except Exception:  # the server is gone
            return
        acknowledged[str(number)] = data

    for begin in (0, 100):
        with ThreadPoolExecutor(8) as pool:
            done = [pool.submit(write, number) for number in range(begin, begin + 60)]
            done[25].result()
            own.kill9()
        own.start()
    for key, data in acknowledged.items():
        assert s3.get_object(Bucket="b-ucket", Key=key)["Body"].read() == data
    listed = s3.list_objects_v2(Bucket="b-ucket")["Contents"]
    assert acknowledged.keys() <= {each["Key"] for each in listed}
    assert all(len(s3.get_object(Bucket="b-ucket", Key=each["Key"])["Body"].read()) == each["Size"] for each in listed)
