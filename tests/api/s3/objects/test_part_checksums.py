"""Tests the checksums of individual parts, as returned by GET and HEAD with partNumber or a range."""

from __future__ import annotations

import base64
import hashlib
from typing import Any

import pytest

pytestmark = [pytest.mark.each_backend, pytest.mark.each_engine]

PARTS = {1: b"a" * (5 << 20), 3: b"the last one"}


def sha256(content: bytes) -> str:
    return base64.b64encode(hashlib.sha256(content).digest()).decode()


def put_parts(s3: Any, bucket: str, algorithm: str, type_: str) -> dict[int, str]:
    """Upload PARTS as the object "k", and return the checksum that the server reported for each part."""
    target = {"Bucket": bucket, "Key": "k"}
    created = s3.create_multipart_upload(**target, ChecksumAlgorithm=algorithm, ChecksumType=type_)
    target["UploadId"] = created["UploadId"]
    name = f"Checksum{algorithm}"
    listed = []
    for number, content in PARTS.items():
        part = s3.upload_part(**target, PartNumber=number, Body=content, ChecksumAlgorithm=algorithm)
        listed.append({"PartNumber": number, "ETag": part["ETag"], name: part[name]})
    s3.complete_multipart_upload(**target, MultipartUpload={"Parts": listed})
    return {part["PartNumber"]: part[name] for part in listed}


@pytest.mark.parametrize("read", ["get_object", "head_object"])
def test_part_has_its_own_checksum_and_the_objects_checksum_type(s3: Any, bucket: str, read: str) -> None:
    """A part has no checksum type of its own. The type says how the parts' checksums combine into the object's."""
    put_parts(s3, bucket, "SHA256", "COMPOSITE")
    for number, content in PARTS.items():
        answer = getattr(s3, read)(Bucket=bucket, Key="k", PartNumber=number, ChecksumMode="ENABLED")
        assert (answer["ChecksumSHA256"], answer["ChecksumType"]) == (sha256(content), "COMPOSITE")


@pytest.mark.parametrize("type_", ["COMPOSITE", "FULL_OBJECT"])
def test_object_and_parts_report_the_uploads_checksum_type(s3: Any, bucket: str, type_: str) -> None:
    checksums = put_parts(s3, bucket, "CRC32", type_)
    assert s3.head_object(Bucket=bucket, Key="k", ChecksumMode="ENABLED")["ChecksumType"] == type_
    for number, checksum in checksums.items():
        answer = s3.head_object(Bucket=bucket, Key="k", PartNumber=number, ChecksumMode="ENABLED")
        assert (answer["ChecksumCRC32"], answer["ChecksumType"]) == (checksum, type_)


@pytest.mark.parametrize("read", ["get_object", "head_object"])
def test_a_range_has_a_checksum_only_if_it_is_exactly_one_part(s3: Any, bucket: str, read: str) -> None:
    def shown(span: str, key: str = "k") -> str | None:
        answer = getattr(s3, read)(Bucket=bucket, Key=key, Range=f"bytes={span}", ChecksumMode="ENABLED")
        return answer.get("ChecksumSHA256")

    checksums, size = put_parts(s3, bucket, "SHA256", "COMPOSITE"), len(PARTS[1])
    assert shown(f"0-{size - 1}") == checksums[1]
    assert shown(f"{size}-") == shown(f"{size}-{2 * size}") == shown(f"-{len(PARTS[3])}") == checksums[3]
    assert [shown(span) for span in ("0-", f"0-{size - 2}", f"0-{size}", f"1-{size}", "-1")] == [None] * 5
    s3.put_object(Bucket=bucket, Key="one", Body=b"whole", ChecksumAlgorithm="SHA256")
    assert [shown(span, "one") for span in ("0-", "0-3", "1-")] == [sha256(b"whole"), None, None]
    assert "ChecksumSHA256" not in s3.head_object(Bucket=bucket, Key="k", Range=f"bytes={size}-")
