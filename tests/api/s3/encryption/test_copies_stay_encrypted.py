"""A server that has a master key but no default never stores the copy of an encrypted object in plain."""

from __future__ import annotations

import secrets
from typing import Any

import pytest

from tests.api.iam.conftest import code_of
from tests.api.s3.conftest import customer_key
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support.plain_bytes import found_in_plain
from tests.support.servers import RunningServer

pytestmark = [pytest.mark.each_backend, pytest.mark.each_engine]

PART_BYTES = 5 << 20
CUSTOMER = customer_key(b"k")
KINDS = {"s3": {"ServerSideEncryption": "AES256"}, "kms": {"ServerSideEncryption": "aws:kms"}, "customer": CUSTOMER}
OPEN_SOURCE = {f"CopySource{name}": value for name, value in CUSTOMER.items()}


@pytest.fixture
def s3(encrypting: RunningServer) -> Any:
    return encrypting.client()


@pytest.fixture
def bucket(s3: Any) -> str:
    s3.create_bucket(Bucket=(name := fresh_name()))
    return name


def begin(s3: Any, bucket: str, **options: str) -> dict[str, str]:
    where = {"Bucket": bucket, "Key": "copy"}
    return where | {"UploadId": s3.create_multipart_upload(**where, **options)["UploadId"]}


def copy_part(s3: Any, upload: dict[str, str], number: int, source: str, **options: str) -> dict[str, Any]:
    copied = s3.upload_part_copy(**upload, PartNumber=number, CopySource=f"{upload['Bucket']}/{source}", **options)
    return {"PartNumber": number, "ETag": copied["CopyPartResult"]["ETag"]}


def stored(s3: Any, bucket: str, key: str = "copy") -> tuple[str | None, bytes]:
    found = s3.get_object(Bucket=bucket, Key=key)
    return found.get("ServerSideEncryption"), found["Body"].read()


@pytest.mark.parametrize("kind", KINDS)
def test_a_copy_that_names_no_encryption_gets_sse_s3(s3: Any, bucket: str, kind: str) -> None:
    body, opening = secrets.token_bytes(100_000), OPEN_SOURCE if kind == "customer" else {}
    s3.put_object(Bucket=bucket, Key="source", Body=body, **KINDS[kind])
    copied = s3.copy_object(Bucket=bucket, Key="whole", CopySource=f"{bucket}/source", **opening)
    upload = begin(s3, bucket)
    listed = {"Parts": [copy_part(s3, upload, 1, "source", **opening)]}
    completed = s3.complete_multipart_upload(**upload, MultipartUpload=listed)
    assert copied["ServerSideEncryption"] == completed["ServerSideEncryption"] == "AES256"
    assert stored(s3, bucket, "whole") == stored(s3, bucket) == ("AES256", body)


def test_a_copy_of_a_plain_object_stays_plain(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="source", Body=b"plain")
    s3.copy_object(Bucket=bucket, Key="whole", CopySource=f"{bucket}/source")
    upload = begin(s3, bucket)
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [copy_part(s3, upload, 1, "source")]})
    assert stored(s3, bucket, "whole") == stored(s3, bucket) == (None, b"plain")


def test_an_upload_with_plain_and_encrypted_parts_stays_one_upload(s3: Any, bucket: str) -> None:
    first, second = secrets.token_bytes(PART_BYTES), secrets.token_bytes(PART_BYTES)
    s3.put_object(Bucket=bucket, Key="source", Body=second, ServerSideEncryption="AES256")
    upload = begin(s3, bucket, Tagging="a=b", ContentType="text/plain")

    def send(number: int, body: bytes) -> dict[str, Any]:
        sent = s3.upload_part(**upload, PartNumber=number, Body=body, ChecksumAlgorithm="SHA256")
        return {"PartNumber": number, "ETag": sent["ETag"], "ChecksumSHA256": sent["ChecksumSHA256"]}

    send(2, b"replaced by the copy")
    parts = [send(1, first), copy_part(s3, upload, 2, "source"), send(3, b"")]
    pages = s3.get_paginator("list_parts").paginate(**upload, PaginationConfig={"PageSize": 1})
    assert [[part["ETag"] for part in page["Parts"]] for page in pages] == [[part["ETag"]] for part in parts]
    assert [each["UploadId"] for each in s3.list_multipart_uploads(Bucket=bucket)["Uploads"]] == [upload["UploadId"]]
    wrong = {"Parts": [parts[0], {"PartNumber": 2, "ETag": parts[0]["ETag"]}]}
    assert code_of(s3.complete_multipart_upload, **upload, MultipartUpload=wrong) == "InvalidPart"

    once, again = (s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}) for _ in range(2))
    assert (once["ETag"], "AES256") == (again["ETag"], again["ServerSideEncryption"])
    assert stored(s3, bucket) == ("AES256", first + second)
    described = s3.get_object(Bucket=bucket, Key="copy", Range="bytes=0-0")
    assert (described["TagCount"], described["ContentType"]) == (1, "text/plain")
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
    assert code_of(s3.abort_multipart_upload, **upload) == "NoSuchUpload"


def test_an_abort_also_ends_the_encrypted_parts(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="source", Body=b"secret", ServerSideEncryption="AES256")
    upload = begin(s3, bucket)
    listed = {"Parts": [copy_part(s3, upload, 1, "source")]}
    twin = upload | {"UploadId": upload["UploadId"][:-4] + "-sse"}
    assert s3.list_parts(**twin)["Parts"]
    s3.abort_multipart_upload(**upload)
    assert code_of(s3.complete_multipart_upload, **upload, MultipartUpload=listed) == "NoSuchUpload"
    assert code_of(s3.list_parts, **twin) == "NoSuchUpload"


@pytest.mark.ci
def test_a_managed_copy_leaves_no_plain_bytes_on_the_disk(start_server: StartServer, encrypting: RunningServer) -> None:
    """As `aws s3 mv` does, boto3 copies a large object in parts, and sends no encryption header."""
    server = start_server("--storage.backend", "local", environ=encrypting.environ)
    s3, bodies = server.client(), {"small": secrets.token_bytes(100_000), "large": secrets.token_bytes(9 << 20)}
    s3.create_bucket(Bucket="data")
    for key, body in bodies.items():
        s3.put_object(Bucket="data", Key=key, Body=body, ServerSideEncryption="AES256")
        s3.copy({"Bucket": "data", "Key": key}, "data", f"moved/{key}")
        assert stored(s3, "data", f"moved/{key}") == ("AES256", body)
    s3.put_object(Bucket="data", Key="plain", Body=(plain := secrets.token_bytes(100_000)))
    assert found_in_plain(server.data_dir, bodies | {"plain": plain}) == {"plain"}
