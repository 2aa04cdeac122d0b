"""Writes every kind of object in every versioning state, and reads them all back. See cross/.

A feature that stores objects in a new way must add a function to KINDS, and add its visible properties to `_read`.
"""

from __future__ import annotations

import hashlib
import random
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from typing import Any

from tests.support.waiting import wait_until
from tests.system.released.dump import OBJECT_HEADERS

FOLDER = "in/"  # the prefix of all keys
COLD = "GLACIER"
BLOB_BYTES = 70_000  # too large to be stored inline by any engine
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
LASTING = (
    *(name for name in OBJECT_HEADERS if name not in ("VersionId", "LastModified")),
    "StorageClass", "TagCount", "BucketKeyEnabled",
)  # fmt: skip
CURRENT = "current"

# In each of a bucket's versioning states, all kinds are written once, under the same keys.
BUCKETS = {"unversioned": [None], "versioned": ["Enabled"], "suspended": ["Enabled", "Suspended"]}

Held = dict[tuple[str, str, str], dict[str, Any]]  # keyed by bucket, key, and version id, upload id or CURRENT


class Writer:
    """Writes the objects of one kind. Their keys begin with the name of the kind."""

    def __init__(self, s3: Any, bucket: str, kind: str, seed: str) -> None:
        self.s3, self.bucket, self.kind = s3, bucket, kind
        self._random = random.Random(f"{bucket} {kind} {seed}")

    def at(self, name: str = "") -> dict[str, str]:
        return {"Bucket": self.bucket, "Key": f"{FOLDER}{self.kind}/{name}"}

    def put(self, name: str = "", size_bytes: int = BLOB_BYTES, **more: Any) -> Any:
        return self.s3.put_object(**self.at(name), Body=self._random.randbytes(size_bytes), **more)

    def append(self, name: str = "", times: int = 1) -> Any:
        for _ in range(times):
            answer = self.put(name, 10, WriteOffsetBytes=self.s3.head_object(**self.at(name))["ContentLength"])
        return answer

    def copy(self, source: dict[str, str], name: str) -> None:
        self.s3.copy_object(**self.at(name), CopySource=source)

    def upload(self, sizes: list[int], listed: list[int], **more: Any) -> None:
        """Upload parts. If `listed` is not empty, complete the upload with those parts."""
        upload = {**self.at(), "UploadId": self.s3.create_multipart_upload(**self.at(), **more)["UploadId"]}
        sent = [
            self.s3.upload_part(**upload, PartNumber=number, Body=self._random.randbytes(size_bytes))
            for number, size_bytes in enumerate(sizes, 1)
        ]
        if listed:
            parts = [{"PartNumber": number, "ETag": sent[number - 1]["ETag"]} for number in listed]
            self.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def inline(new: Writer) -> None:
    new.put(size_bytes=100, Metadata={"a": "b"}, Tagging="k=v")


def blob(new: Writer) -> None:
    new.put()
    new.put("deleted")
    new.s3.delete_object(**new.at("deleted"))


def multipart(new: Writer) -> None:
    new.upload([5 << 20, 10, 20], listed=[1, 3])


def unfinished(new: Writer) -> None:
    new.upload([10, 20], listed=[])


def appended(new: Writer) -> None:
    """Append to an object.

    If it has versions, delete the newest and append again, so that no manifest has all parts.
    """
    new.put(size_bytes=100)
    newest = new.append(times=2).get("VersionId", "null")
    if newest != "null":
        new.copy(new.at(), "z-branch")
        new.s3.delete_object(**new.at(), VersionId=newest)
        new.append()


def copied(new: Writer) -> None:
    """Copy an object between appends. The copy "early" has fewer parts than its source, and is listed before it."""
    new.put("source")
    new.copy(new.at("source"), "blob")
    new.append("source")
    new.copy(new.at("source"), "early")
    new.append("source")


def copied_from_a_deleted_bucket(new: Writer) -> None:
    other = Writer(new.s3, "deleted", new.kind, new.bucket)
    new.s3.create_bucket(Bucket=other.bucket)
    other.put()
    for name in ("a", "b"):
        other.append()
        new.copy(other.at(), name)
    new.s3.delete_object(**other.at())
    new.s3.delete_bucket(Bucket=other.bucket)


def encrypted(new: Writer) -> None:
    new.put("inline", 100, ServerSideEncryption="AES256")
    new.put("customer", **CUSTOMER)
    assert new.put("bucket-key", 100, ServerSideEncryption="aws:kms", BucketKeyEnabled=True)["BucketKeyEnabled"]
    new.upload([BLOB_BYTES], listed=[1], ServerSideEncryption="AES256")
    new.append()


def locked(new: Writer) -> None:
    if new.bucket == "versioned":  # the only state that allows locks
        new.put(ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=datetime(2120, 1, 1, tzinfo=UTC))
        new.append(times=2)
        new.put("held", ObjectLockLegalHoldStatus="ON")


def renamed(new: Writer) -> None:
    new.put("old")
    new.append("old")
    new.s3.rename_object(**new.at("new"), RenameSource=new.at("old")["Key"])
    new.append("new")


def annotated(new: Writer) -> None:
    new.put()
    new.s3.put_object_annotation(**new.at(), AnnotationName="note", AnnotationPayload=b"text")
    new.append()


def transitioned(new: Writer) -> None:
    """Write the objects that `fill` then transitions with a lifecycle rule."""
    new.put("blob")
    new.put()
    new.append(times=2)


KINDS: tuple[Callable[[Writer], None], ...] = (
    inline, blob, multipart, unfinished, appended, copied, copied_from_a_deleted_bucket, encrypted, locked, renamed,
    annotated, transitioned,
)  # fmt: skip


def fill(s3: Any) -> None:
    """Write all kinds of object.

    The server needs a master key, a backend for the class COLD and short lifecycle days.
    """
    for bucket, states in BUCKETS.items():
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == "versioned")
        for state in states:
            if state is not None:
                s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": state})
            for kind in KINDS:
                kind(Writer(s3, bucket, kind.__name__, str(state)))
    transition(s3, f"{FOLDER}transitioned/")


def transition(s3: Any, prefix: str) -> None:
    rule = {
        "Filter": {"And": {"Prefix": prefix, "ObjectSizeGreaterThan": 1}},
        "Transitions": [{"Days": 1, "StorageClass": COLD}],
        "NoncurrentVersionTransitions": [{"NoncurrentDays": 1, "StorageClass": COLD}],
    }
    apply_rule(s3, rule, lambda each: each["Key"].startswith(prefix) and each["StorageClass"] != COLD)


def apply_rule(s3: Any, rule: dict[str, Any], is_due: Callable[[Any], bool]) -> None:
    """Apply a lifecycle rule to all buckets until `is_due` is false for every listed version."""
    for bucket in BUCKETS:
        rules = {"Rules": [{"ID": "rule", "Status": "Enabled", **rule}]}
        s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=rules)
    wait_until(lambda: not any(is_due(each) for bucket in BUCKETS for each in versions(s3, bucket)), "the rule's work")
    for bucket in BUCKETS:
        s3.delete_bucket_lifecycle(Bucket=bucket)


def read_all(s3: Any, buckets: Iterable[str] = BUCKETS) -> Held:
    """Read every version and the parts of every upload. A null version counts only as the current object."""
    held: Held = {}
    for bucket in buckets:
        for listed in versions(s3, bucket):
            key, version_id = listed["Key"], listed["VersionId"]
            found = _read(s3, {"Bucket": bucket, "Key": key, "VersionId": version_id})
            if key.endswith("/uncopied"):  # it gains a checksum when a tool copies it from its origin
                found = {name: value for name, value in found.items() if "checksum" not in name.lower()}
            if listed["IsLatest"]:
                held[bucket, key, CURRENT] = found
            if version_id != "null":
                held[bucket, key, version_id] = found
        for upload in s3.list_multipart_uploads(Bucket=bucket).get("Uploads", []):
            parts = s3.list_parts(Bucket=bucket, Key=upload["Key"], UploadId=upload["UploadId"])["Parts"]
            held[bucket, upload["Key"], upload["UploadId"]] = {"parts": parts}
    return held


def versions(s3: Any, bucket: str) -> list[Any]:
    page = s3.list_object_versions(Bucket=bucket)
    assert not page["IsTruncated"]
    return list(page["Versions"])


def _read(s3: Any, where: dict[str, str]) -> dict[str, Any]:
    got = s3.get_object(**where, ChecksumMode="ENABLED", **(CUSTOMER if where["Key"].endswith("customer") else {}))
    found = {"sha256": hashlib.sha256(got["Body"].read()).hexdigest(), **{name: got.get(name) for name in LASTING}}
    if "/annotated/" in where["Key"]:
        found["note"] = s3.get_object_annotation(**where, AnnotationName="note")["AnnotationPayload"].read()
    return found
