"""Large objects whose bytes depend on their position, so that a range from a wrong offset is noticed."""

from __future__ import annotations

from typing import Any

BUCKET = "ranges"
PART_BYTES = 5 << 20
SIZES = {"inline": 9_000, "blob": 300_001, "large": (2 << 20) + 7, "parts": PART_BYTES + 150_003}
_RUN_BYTES = 4_096  # the text changes this often, and so still compresses well


def fill_ranges(s3: Any) -> None:
    s3.create_bucket(Bucket=BUCKET)
    for key in ("inline", "blob", "large"):
        s3.put_object(Bucket=BUCKET, Key=key, Body=_content(key))
    upload, content, parts = {"Bucket": BUCKET, "Key": "parts"}, _content("parts"), []
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    for number, body in enumerate((content[:PART_BYTES], content[PART_BYTES:]), start=1):
        parts.append({"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]})
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def assert_ranges(s3: Any) -> None:
    """Read ranges in the middle, at both ends and across the parts. Call this before any whole read."""
    for key, size in SIZES.items():
        content = _content(key)
        for start, end in ((size // 2, size // 2 + 999), (0, 1), (size - 1, size), (max(size - 200_000, 3), size - 5)):
            found = s3.get_object(Bucket=BUCKET, Key=key, Range=f"bytes={start}-{end - 1}")["Body"].read()
            assert found == content[start:end], f"{key}: wrong bytes from {start} to {end}"


def _content(key: str) -> bytes:
    runs = range(SIZES[key] // _RUN_BYTES + 1)
    return b"".join(f"{key:7}{number:8}\n".encode() * (_RUN_BYTES // 16) for number in runs)[: SIZES[key]]
