"""Dumps a server's entire contents as JSON-compatible data, using only the S3 API."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from botocore.exceptions import ClientError, ResponseStreamingError

Dump = dict[str, Any]  # keyed by bucket name

OBJECT_HEADERS = (
    "ContentType", "CacheControl", "Metadata", "ETag", "ContentLength", "VersionId", "PartsCount", "LastModified",
    "ChecksumType", "ChecksumSHA256", "ChecksumCRC32", "ChecksumCRC32C", "ChecksumCRC64NVME",
    "ServerSideEncryption", "BucketKeyEnabled", "ObjectLockMode", "ObjectLockRetainUntilDate", "ObjectLockLegalHoldStatus",
)  # fmt: skip
READERS = 4  # threads
BUCKET_SETTINGS = (
    "acl", "policy", "tagging", "versioning", "ownership_controls", "location", "encryption", "lifecycle_configuration",
    "cors", "website", "logging", "accelerate_configuration", "request_payment",
)  # fmt: skip


def dump(s3: Any, *only: str, is_read: Callable[[str], bool] = bool) -> Dump:
    """Read all buckets, or those in `only`: settings, versions with a digest of their bytes, delete markers, uploads.

    `is_read` selects the keys whose versions are read. The other keys are only listed.
    """
    names = only or [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]
    found = {name: _bucket(s3, name, is_read) for name in names}
    return dict(json.loads(json.dumps(found, default=str)))


def differences(before: Any, now: Any, where: str = "") -> list[str]:
    """Describe everything in `before` that is missing or different in `now`. New fields in a response are allowed."""
    if isinstance(before, dict) and isinstance(now, dict):
        lost = [f"{where}/{name}: lost" for name in before if name not in now]
        kept = [name for name in before if name in now]
        return lost + [each for name in kept for each in differences(before[name], now[name], f"{where}/{name}")]
    if isinstance(before, list) and isinstance(now, list):
        if len(before) != len(now):
            return [f"{where}: {len(before)} entries before, {len(now)} now"]
        pairs = enumerate(zip(before, now, strict=True))
        return [each for index, (old, new) in pairs for each in differences(old, new, f"{where}/{index}")]
    return [] if before == now else [f"{where}: {before!r} before, {now!r} now"]


def _bucket(s3: Any, name: str, is_read: Callable[[str], bool]) -> Dump:
    versions, markers = [], []
    with ThreadPoolExecutor(READERS) as readers:
        for page in s3.get_paginator("list_object_versions").paginate(Bucket=name):
            chosen = [each for each in page.get("Versions", []) if is_read(each["Key"])]
            versions += readers.map(partial(_version, s3, name), chosen)
            markers += [[each["Key"], each["VersionId"], each["IsLatest"]] for each in page.get("DeleteMarkers", [])]
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=name)
    uploads = s3.list_multipart_uploads(Bucket=name).get("Uploads", [])
    settings = {setting: _ask(getattr(s3, f"get_bucket_{setting}"), Bucket=name) for setting in BUCKET_SETTINGS}
    return {
        "keys": [each["Key"] for page in pages for each in page.get("Contents", [])],
        "versions": versions,
        "markers": markers,
        "uploads": [_upload(s3, name, each) for each in uploads],
        "object_lock": _ask(s3.get_object_lock_configuration, Bucket=name),
        "public_access_block": _ask(s3.get_public_access_block, Bucket=name),
        **settings,
    }


def _version(s3: Any, bucket: str, listed: Any) -> Dump:
    where = {"Bucket": bucket, "Key": listed["Key"], "VersionId": listed["VersionId"]}
    about = {"key": listed["Key"], "id": listed["VersionId"], "latest": listed["IsLatest"]}
    got = _ask(s3.get_object, **where, ChecksumMode="ENABLED")
    try:
        content = got["Body"].read()
    except KeyError, ResponseStreamingError:
        return about  # rejected or truncated, so it differs from any dump that has the bytes
    return about | {
        "sha256": hashlib.sha256(content).hexdigest(),
        "headers": {name: got[name] for name in OBJECT_HEADERS if name in got},
        "tags": _ask(s3.get_object_tagging, **where).get("TagSet") if got.get("TagCount") else [],
        "acl": _ask(s3.get_object_acl, **where),
        "annotations": _annotations(s3, where),
    }


def _annotations(s3: Any, where: Dump) -> Dump:
    listed = _ask(s3.list_object_annotations, **where).get("Annotations", [])
    names = [each["AnnotationName"] for each in listed]
    return {
        name: s3.get_object_annotation(**where, AnnotationName=name)["AnnotationPayload"].read().decode()
        for name in names
    }


def _upload(s3: Any, bucket: str, listed: Any) -> Dump:
    parts = s3.list_parts(Bucket=bucket, Key=listed["Key"], UploadId=listed["UploadId"]).get("Parts", [])
    numbered = [[part["PartNumber"], part["Size"], part["ETag"]] for part in parts]
    return {"key": listed["Key"], "id": listed["UploadId"], "parts": numbered}


def _ask(call: Callable[..., Any], **arguments: Any) -> Dump:
    """Return the fields of a response, or the error code under the key `refused`."""
    try:
        answer = call(**arguments)
    except ClientError as error:
        return {"refused": error.response["Error"]["Code"]}
    return {name: value for name, value in answer.items() if name != "ResponseMetadata"}
