"""Tests multipart uploads over HTTP.

Covers repeated or invalid completions, other users, and input that must not be ignored.
"""

from __future__ import annotations

import base64
import zlib
from typing import Any

import pytest

from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd, Person
from tests.api.s3.naming import fresh_name, refusal

pytestmark = pytest.mark.each_engine

PART = b"one part"
ZEROS = "0" * 32
MINIO_JAVA = "MinIO (Linux; amd64) minio-java/8.5.17"


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    name = fresh_name("uploads")
    crowd.alice.s3.create_bucket(Bucket=name)
    return name


def complete(
    crowd: Crowd, by: Person | None, bucket: str, upload_id: str, etag: str, extra: str = "", **options: Any
) -> raw.Reply:
    body = f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag>{extra}</Part></CompleteMultipartUpload>"
    return crowd.request("POST", f"/{bucket}/key?uploadId={upload_id}", body.encode(), by=by, **options)


def raw_upload(crowd: Crowd, by: Person | None, bucket: str) -> str:
    """Start an upload without a checksum algorithm. boto3 would add one automatically."""
    return crowd.request("POST", f"/{bucket}/key?uploads", by=by).text("UploadId")


def upload_raw(crowd: Crowd, by: Person | None, bucket: str, upload_id: str, **options: Any) -> raw.Reply:
    return crowd.request("PUT", f"/{bucket}/key?partNumber=1&uploadId={upload_id}", PART, by=by, **options)


@pytest.mark.each_backend
def test_repeated_completion_succeeds_only_with_the_same_part_list(crowd: Crowd, bucket: str) -> None:
    upload_id = raw_upload(crowd, crowd.alice, bucket)
    etag = upload_raw(crowd, crowd.alice, bucket, upload_id).headers["etag"]
    first = complete(crowd, crowd.alice, bucket, upload_id, etag)
    again = complete(crowd, crowd.alice, bucket, upload_id, etag, headers={"if-none-match": "*"})
    assert (first.status, again.status) == (200, 200)
    assert first.text("ETag") == again.text("ETag")
    for wrong in (ZEROS, "not hexadecimal", "", "é"):
        assert complete(crowd, crowd.alice, bucket, upload_id, wrong).code in ("NoSuchUpload", "MalformedXML")


@pytest.mark.each_backend
def test_listed_part_checksum_is_verified_even_if_the_upload_has_no_algorithm(crowd: Crowd, bucket: str) -> None:
    crc32 = base64.b64encode(zlib.crc32(PART).to_bytes(4, "big")).decode()
    upload_id = raw_upload(crowd, crowd.alice, bucket)
    part = upload_raw(crowd, crowd.alice, bucket, upload_id, headers={"x-amz-checksum-crc32": crc32})
    etag = part.headers["etag"]
    for wrong in ("<ChecksumCRC32>AAAAAA==</ChecksumCRC32>", f"<ChecksumCRC32C>{crc32}</ChecksumCRC32C>"):
        assert complete(crowd, crowd.alice, bucket, upload_id, etag, wrong).code == "InvalidPart"
    done = complete(crowd, crowd.alice, bucket, upload_id, etag, f"<ChecksumCRC32>{crc32}</ChecksumCRC32>")
    assert (done.status, done.text("ChecksumCRC32"), done.text("ChecksumType")) == (200, crc32, "FULL_OBJECT")


@pytest.mark.each_backend
def test_parts_of_different_algorithms_make_an_object_without_a_checksum(crowd: Crowd, bucket: str) -> None:
    crc32 = base64.b64encode(zlib.crc32(PART).to_bytes(4, "big")).decode()
    large = bytes(5 << 20)
    upload_id = raw_upload(crowd, crowd.alice, bucket)
    target = f"/{bucket}/key?uploadId={upload_id}&partNumber="
    etags = [
        crowd.request("PUT", f"{target}1", large, by=crowd.alice).headers["etag"],
        crowd.request("PUT", f"{target}2", PART, by=crowd.alice, headers={"x-amz-checksum-crc32": crc32}).headers[
            "etag"
        ],
    ]
    listed = "".join(
        f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>" for number, etag in enumerate(etags, 1)
    )
    body = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
    done = crowd.request("POST", f"/{bucket}/key?uploadId={upload_id}", body, by=crowd.alice)
    assert (done.status, b"Checksum" in done.body) == (200, False)
    assert crowd.request("GET", f"/{bucket}/key", by=crowd.alice).body == large + PART


def test_only_the_initiator_and_the_bucket_owner_may_continue_an_upload(crowd: Crowd, bucket: str) -> None:
    crowd.alice.s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    upload_id = raw_upload(crowd, crowd.bob, bucket)
    etag = upload_raw(crowd, crowd.bob, bucket, upload_id).headers["etag"]
    for stranger in (crowd.root, None):
        assert upload_raw(crowd, stranger, bucket, upload_id).code == "AccessDenied"
        assert complete(crowd, stranger, bucket, upload_id, etag).code == "AccessDenied"
        for method in ("GET", "DELETE"):
            refused = crowd.request(method, f"/{bucket}/key?uploadId={upload_id}", by=stranger)
            assert refused.code == "AccessDenied"
    assert upload_raw(crowd, crowd.alice, bucket, upload_id).status == 200
    assert complete(crowd, crowd.bob, bucket, upload_id, etag).status == 200


def test_unknown_checksum_algorithm_is_rejected_even_on_requests_without_a_body(crowd: Crowd, bucket: str) -> None:
    crowd.alice.s3.put_object(Bucket=bucket, Key="key", Body=b"x")
    headers = {"x-amz-checksum-crc16": "AAA="}
    create = crowd.request("POST", f"/{bucket}/key?uploads", by=crowd.alice, headers=headers)
    copy = crowd.request(
        "PUT", f"/{bucket}/copy", by=crowd.alice, headers={**headers, "x-amz-copy-source": f"/{bucket}/key"}
    )
    put = crowd.request("PUT", f"/{bucket}/put", b"x", by=crowd.alice, headers={"x-amz-checksum-algorithm": "FOO"})
    assert [answer.code for answer in (create, copy, put)] == ["InvalidRequest"] * 3
    assert refusal(crowd.alice.s3.head_object, Bucket=bucket, Key="copy")[0] == 404


def test_incomplete_sse_c_headers_are_rejected_on_writes(crowd: Crowd, bucket: str) -> None:
    upload_id = raw_upload(crowd, crowd.alice, bucket)
    etag = upload_raw(crowd, crowd.alice, bucket, upload_id).headers["etag"]
    headers = {"x-amz-server-side-encryption-customer-algorithm": "AES256"}
    for method, target, body in (
        ("PUT", f"/{bucket}/key?partNumber=1&uploadId={upload_id}", PART),
        ("POST", f"/{bucket}/key?uploads", b""),
        ("PUT", f"/{bucket}/other", b"x"),
    ):
        assert crowd.request(method, target, body, by=crowd.alice, headers=headers).code == "InvalidArgument"
    assert complete(crowd, crowd.alice, bucket, upload_id, etag).status == 200


def test_upload_pages_continue_after_uploads_that_were_aborted(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    for _ in range(5):
        s3.create_multipart_upload(Bucket=bucket, Key="key")
    ids = [each["UploadId"] for each in s3.list_multipart_uploads(Bucket=bucket)["Uploads"]]  # in listing order
    first = s3.list_multipart_uploads(Bucket=bucket, MaxUploads=2)
    for upload in first["Uploads"]:
        s3.abort_multipart_upload(Bucket=bucket, Key="key", UploadId=upload["UploadId"])
    markers = {"KeyMarker": first["NextKeyMarker"], "UploadIdMarker": first["NextUploadIdMarker"]}
    rest = s3.list_multipart_uploads(Bucket=bucket, **markers)["Uploads"]
    assert [each["UploadId"] for each in rest] == ids[2:]


def test_max_parts_0_returns_an_empty_untruncated_page(crowd: Crowd, bucket: str) -> None:
    upload_id = raw_upload(crowd, crowd.alice, bucket)
    upload_raw(crowd, crowd.alice, bucket, upload_id)
    page = crowd.request("GET", f"/{bucket}/key?uploadId={upload_id}&max-parts=0", by=crowd.alice)
    assert (page.status, page.text("IsTruncated"), page.text("Part/PartNumber")) == (200, "false", "")


def test_version_id_is_ignored_on_bucket_and_service_requests(crowd: Crowd, bucket: str) -> None:
    for target in (f"/{bucket}?list-type=2&versionId=", "/?versionId=nonsense"):
        assert crowd.request("GET", target, by=crowd.alice).status == 200


def test_failed_condition_error_names_the_header_or_the_missing_key(crowd: Crowd, bucket: str) -> None:
    crowd.alice.s3.put_object(Bucket=bucket, Key="key", Body=b"x")
    for method, key, header, value, code, field, named in (
        ("PUT", "key", "if-none-match", "*", "PreconditionFailed", "Condition", "If-None-Match"),
        ("PUT", "key", "if-match", f'"{ZEROS}"', "PreconditionFailed", "Condition", "If-Match"),
        ("DELETE", "key", "if-match", f'"{ZEROS}"', "PreconditionFailed", "Condition", "If-Match"),
        ("PUT", "absent", "if-match", "*", "NoSuchKey", "Key", "absent"),
        ("DELETE", "absent", "if-match", "*", "NoSuchKey", "Key", "absent"),
    ):
        refused = crowd.request(method, f"/{bucket}/{key}", by=crowd.alice, headers={header: value})
        assert (refused.code, refused.text(field)) == (code, named)


def test_the_last_page_of_parts_and_of_uploads_has_next_markers(crowd: Crowd, bucket: str) -> None:
    """minio-java 8.5 cannot read a page of parts without one."""
    s3 = crowd.alice.s3
    empty = s3.list_multipart_uploads(Bucket=bucket)
    assert (empty["NextKeyMarker"], empty["NextUploadIdMarker"]) == ("", "")
    upload_id = raw_upload(crowd, crowd.alice, bucket)
    last = s3.list_multipart_uploads(Bucket=bucket)
    assert (last["IsTruncated"], last["NextKeyMarker"], last["NextUploadIdMarker"]) == (False, "key", upload_id)

    upload = {"Bucket": bucket, "Key": "key", "UploadId": upload_id}
    s3.upload_part(**upload, PartNumber=3, Body=PART)
    assert s3.list_parts(**upload)["NextPartNumberMarker"] == 3
    assert s3.list_parts(**upload, PartNumberMarker=3)["NextPartNumberMarker"] == 0


@pytest.mark.parametrize(
    ("agent", "algorithm", "has_checksum"),
    [(MINIO_JAVA, "", False), (MINIO_JAVA, "CRC64NVME", True), ("MinIO (linux; amd64) minio-go/v7.0.90", "", True)],
)
def test_only_minio_java_gets_no_checksum_that_it_did_not_ask_for(
    crowd: Crowd, bucket: str, agent: str, algorithm: str, has_checksum: bool
) -> None:
    asked = {"x-amz-checksum-algorithm": algorithm} if algorithm else {}
    upload_id = crowd.request("POST", f"/{bucket}/key?uploads", by=crowd.alice, headers=asked).text("UploadId")
    etag = upload_raw(crowd, crowd.alice, bucket, upload_id).headers["etag"]
    result = complete(crowd, crowd.alice, bucket, upload_id, etag, headers={"user-agent": agent}).xml
    names = [each.tag.removeprefix(raw.NAMESPACE) for each in result]
    assert names == ["Location", "Bucket", "Key", "ETag", *(["ChecksumCRC64NVME", "ChecksumType"] * has_checksum)]
    assert "ChecksumCRC64NVME" in crowd.alice.s3.head_object(Bucket=bucket, Key="key", ChecksumMode="ENABLED")


def test_only_an_aborted_upload_can_be_aborted_again(crowd: Crowd, bucket: str) -> None:
    """Hadoop's S3A expects the repetition to succeed."""

    def abort(upload_id: str, key: str = "key") -> tuple[int, str]:
        reply = crowd.request("DELETE", f"/{bucket}/{key}?uploadId={upload_id}", by=crowd.alice)
        return reply.status, reply.code

    aborted, completed = (raw_upload(crowd, crowd.alice, bucket) for _ in range(2))
    etag = upload_raw(crowd, crowd.alice, bucket, completed).headers["etag"]
    assert complete(crowd, crowd.alice, bucket, completed, etag).status == 200
    assert [abort(aborted) for _ in range(3)] == [(204, "")] * 3
    assert abort(aborted, "other") == abort(completed) == abort(aborted[::-1]) == (404, "NoSuchUpload")
    assert upload_raw(crowd, crowd.alice, bucket, aborted).code == "NoSuchUpload"
    crowd.alice.s3.delete_object(Bucket=bucket, Key="key")
    assert abort(completed) == (404, "NoSuchUpload")


def test_an_abort_can_be_repeated_only_by_those_who_could_abort_the_upload(crowd: Crowd, bucket: str) -> None:
    def abort(by: Person, upload_id: str) -> int:
        return crowd.request("DELETE", f"/{bucket}/key?uploadId={upload_id}", by=by).status

    crowd.alice.s3.put_bucket_acl(Bucket=bucket, GrantWrite=f"id={crowd.bob.id}")
    of_alice, of_bob = raw_upload(crowd, crowd.alice, bucket), raw_upload(crowd, crowd.bob, bucket)
    assert [abort(crowd.alice, of_alice), abort(crowd.bob, of_alice)] == [204, 404]
    crowd.alice.s3.put_bucket_acl(Bucket=bucket, ACL="private")
    assert [abort(by, of_bob) for by in (crowd.bob, crowd.bob, crowd.alice)] == [204, 204, 204]
    assert abort(crowd.bob, of_alice) == 403
