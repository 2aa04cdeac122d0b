"""Runs migrations, and describes a bucket so that two services can be compared."""

from __future__ import annotations

import json
from hashlib import md5
from typing import Any

from tests.support.commands import command

SHOWN = (
    "ETag", "LastModified", "Metadata", "ContentType", "CacheControl", "ContentEncoding", "ContentDisposition",
    "ObjectLockMode", "ObjectLockRetainUntilDate", "ServerSideEncryption",
)  # fmt: skip


def keys_of(source: Any) -> dict[str, str]:
    return {"AWS_ACCESS_KEY_ID": source.access_key, "AWS_SECRET_ACCESS_KEY": source.secret_key}


def migrate(here: Any, source: Any, *flags: str, url: str = "", status: int = 0) -> Any:
    """Return the report, with the sums of its counts that are not 0, and its error messages."""
    out, err = command(here, "migrate", url or source.endpoint, "--json", *flags, status=status, **keys_of(source))
    report = json.loads(out)
    sums = {key: sum(each[key] for each in report["buckets"]) for key in ("copied", "updated", "deleted", "missing")}
    return report | {"counts": {key: count for key, count in sums.items() if count}, "errors": err}


def listed(s3: Any, bucket: str) -> list[Any]:
    """Return the versions and the delete markers, each in the listing's order."""
    found = s3.get_paginator("list_object_versions").paginate(Bucket=bucket).build_full_result()
    return [
        (each["Key"], each["VersionId"], each["IsLatest"], int(each["LastModified"].timestamp()), each.get("ETag"))
        for each in (*found.get("Versions", ()), *found.get("DeleteMarkers", ()))
    ]


def described(s3: Any, bucket: str) -> list[Any]:
    found = []
    for row in listed(s3, bucket):
        found.append(row)
        if row[-1]:
            version = {"Bucket": bucket, "Key": row[0], "VersionId": row[1]}
            got = s3.get_object(**version)
            tags = {each["Key"]: each["Value"] for each in s3.get_object_tagging(**version)["TagSet"]}
            is_held = got.get("ObjectLockLegalHoldStatus") == "ON"
            found.append((md5(got["Body"].read()).hexdigest(), tags, is_held, {key: got.get(key) for key in SHOWN}))
    return found


def put_parts(s3: Any, bucket: str, key: str, *sizes: int, **options: Any) -> None:
    upload = {"Bucket": bucket, "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **options)["UploadId"]
    parts = []
    for number, size in enumerate(sizes, 1):
        stored = s3.upload_part(**upload, PartNumber=number, Body=bytes([number]) * size)
        checksum = {"ChecksumCRC32": stored["ChecksumCRC32"]} if "ChecksumAlgorithm" in options else {}
        parts.append({"PartNumber": number, "ETag": stored["ETag"], **checksum})
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
