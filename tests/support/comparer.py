"""Compares two buckets as an ordinary client sees them. Tests call this wherever the product calls a copy complete.

It uses only boto3 clients and none of the product's code, so it cannot share a fault with what it checks.

`ignore` names what a copy need not keep: fields such as "VersionId", "LastModified", "ETag" or "Tags", and HISTORY to
compare current objects only.
"""

import hashlib
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from typing import Any

from botocore.exceptions import ClientError

HISTORY = "History"
IDS_AND_TIMES = ("VersionId", "LastModified")
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}  # opens the keys that end in "customer"
HEADERS = (
    "ETag", "ContentType", "CacheControl", "ContentEncoding", "ContentDisposition", "ContentLanguage", "ExpiresString",
    "WebsiteRedirectLocation", "ServerSideEncryption", "ObjectLockMode", "ObjectLockRetainUntilDate",
)  # fmt: skip
SHOWN_MAX = 20

Fields = dict[str, Any]
Snapshot = dict[str, list[Fields]]


def assert_alike(
    left_s3: Any, left_bucket: str, right_s3: Any, right_bucket: str, ignore: Collection[str] = (), **options: Any
) -> None:
    assert_holds(right_s3, right_bucket, snapshot(left_s3, left_bucket, **options), ignore, **options)


def assert_holds(s3: Any, bucket: str, expected: Snapshot, ignore: Collection[str] = (), **options: Any) -> None:
    """Assert that a bucket has exactly what the snapshot `expected` has."""
    found = list(_differences(expected, snapshot(s3, bucket, **options), ignore))
    assert not found, f"{bucket} differs in {len(found)} places:\n" + "\n".join(found[:SHOWN_MAX])


def differences(
    left_s3: Any, left_bucket: str, right_s3: Any, right_bucket: str, ignore: Collection[str] = (), **options: Any
) -> list[str]:
    """Return a sentence for each difference."""
    left, right = snapshot(left_s3, left_bucket, **options), snapshot(right_s3, right_bucket, **options)
    return list(_differences(left, right, ignore))


def snapshot(s3: Any, bucket: str, *, prefix: str = "", keys: Collection[str] = ()) -> Snapshot:
    """Return each key's objects and then its delete markers, both newest first, with all that a client can read.

    No single listing is trusted: the keys come from both listings and from `keys`, and a read without a version id
    decides which object is current.
    """
    listed = _versions(s3, bucket, prefix)
    for key in {*keys, *(each["Key"] for each in _pages(s3, "list_objects_v2", bucket, prefix).get("Contents", ()))}:
        if key not in listed:
            listed[key] = _versions(s3, bucket, key)[key]
    return {key: found for key in sorted(listed) if (found := _describe_key(s3, bucket, key, listed[key]))}


def _pages(s3: Any, operation: str, bucket: str, prefix: str) -> Any:
    return s3.get_paginator(operation).paginate(Bucket=bucket, Prefix=prefix).build_full_result()


def _versions(s3: Any, bucket: str, prefix: str) -> Snapshot:
    listing, by_key = _unless(501, _pages, s3, "list_object_versions", bucket, prefix), defaultdict(list)
    for each in (*listing.get("Versions", ()), *listing.get("DeleteMarkers", ())):
        by_key[each["Key"]].append(each)
    return by_key


def _describe_key(s3: Any, bucket: str, key: str, listed: list[Fields]) -> list[Fields]:
    current = _unless(404, _read, s3, Bucket=bucket, Key=key)
    if current and [each["VersionId"] for each in listed] in ([], ["null"]):
        return [current | {"VersionId": "null", "IsLatest": True, "IsServed": True}]
    found = []
    for each in listed:
        is_served = each["VersionId"] == current.get("VersionId")
        if "ETag" not in each:
            version = {"DeleteMarker": True, "LastModified": int(each["LastModified"].timestamp())}
        else:
            version = current if is_served else _read(s3, Bucket=bucket, Key=key, VersionId=each["VersionId"])
        found.append(version | {"VersionId": each["VersionId"], "IsLatest": each["IsLatest"], "IsServed": is_served})
    return found


def _read(s3: Any, **where: str) -> Fields:
    got = s3.get_object(**where, **(CUSTOMER if where["Key"].endswith("customer") else {}))
    digest = hashlib.sha256()
    for chunk in got["Body"].iter_chunks(1 << 20):
        digest.update(chunk)
    tags = _unless(501, s3.get_object_tagging, **where).get("TagSet", ())
    return {name: got.get(name) for name in HEADERS} | {
        "VersionId": got.get("VersionId", "null"),
        "LastModified": int(got["LastModified"].timestamp()),
        "Bytes": digest.hexdigest(),
        "Metadata": {name.lower(): value for name, value in got["Metadata"].items()},
        "Tags": {each["Key"]: each["Value"] for each in tags},
        "LegalHold": got.get("ObjectLockLegalHoldStatus") == "ON",
    }


def _unless(status: int, call: Callable[..., Fields], *arguments: Any, **options: Any) -> Fields:
    try:
        return call(*arguments, **options)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] != status:
            raise
        return {}


def _differences(left: Snapshot, right: Snapshot, ignore: Collection[str]) -> Iterator[str]:
    for key in sorted({*left, *right}):
        ours, theirs = (
            [each for each in side.get(key, ()) if each["IsServed"] or HISTORY not in ignore] for side in (left, right)
        )
        if len(ours) != len(theirs):
            yield f"{key!r} has {len(ours)} versions on the left, and {len(theirs)} on the right"
            continue
        for one, other in zip(ours, theirs, strict=True):
            for name in sorted({*one, *other} - set(ignore)):
                if one.get(name) != other.get(name):
                    yield f"{key!r} ({one['VersionId']}): {name} is {one.get(name)!r} and {other.get(name)!r}"
