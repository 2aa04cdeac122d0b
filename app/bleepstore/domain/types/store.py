"""Data types for buckets and for the store as a whole: garbage, the change log, usage and health."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import field
from typing import NamedTuple

from bleepstore.util.frozen import frozen_dataclass


class Versioning(enum.StrEnum):
    UNVERSIONED = ""
    ENABLED = "Enabled"
    SUSPENDED = "Suspended"


@frozen_dataclass
class Bucket:
    """A bucket and its configuration.

    A bucket's `id` is never reused, so the metadata of a deleted bucket cannot appear in a new bucket of the same name.

    The field `documents` holds the bucket's configuration documents, as the strings that were passed to `put_document`.
    Its keys are the kinds of configuration ("acl", "ownership_controls", "tagging", "policy", …).

    The field `generation` increases with every change to the bucket or its configuration.
    """

    id: int
    name: str
    owner_id: str
    region: str
    created_ms: int
    versioning: Versioning = Versioning.UNVERSIONED
    generation: int = 0
    documents: Mapping[str, str] = field(default_factory=dict)


@frozen_dataclass
class NewBucket:
    name: str
    owner_id: str
    region: str
    created_ms: int
    documents: Mapping[str, str] = field(default_factory=dict)
    versioning: Versioning = Versioning.UNVERSIONED


class GarbageKind(enum.StrEnum):
    BLOB = "blob"  # a blob that lost a reference
    MANIFEST = "manifest"  # the parts of an upload that was aborted, or whose object lost a reference
    UNLISTED = "unlisted"  # parts that CompleteMultipartUpload left out of its list
    BUCKET = "bucket"  # pending uploads of a deleted bucket


@frozen_dataclass
class Garbage:
    id: int
    kind: GarbageKind
    ref: str  # a BlobRef, an upload id, or a bucket's id
    created_ms: int


@frozen_dataclass
class Change:
    """An entry in the change log. Each entry describes one committed metadata write.

    A metadata engine keeps this log only if it is needed, for one of two reasons:

    * A consumer has registered to read the log.
    * The engine uses the log to recognise a retried write, by checking whether the write's `op_id` is already there.
    """

    sequence: int
    op_id: str
    kind: str  # "publish", "remove", "update_version", "create_bucket", …
    bucket: str
    key: str
    version_id: str
    committed_ms: int


class FeedPositions(NamedTuple):
    """The change log's last sequence number, and the number that each registered consumer has acknowledged."""

    head: int
    consumers: Mapping[str, int]


@frozen_dataclass
class BucketUsage:
    """A bucket's usage and quota. Delete markers are not counted.

    `objects` counts current objects. `versions` and `size_bytes` cover both current and noncurrent versions.
    `uploads` counts the unfinished multipart uploads. Their parts are in `upload_bytes`, and not in `size_bytes`.
    """

    bucket: str
    objects: int
    versions: int
    size_bytes: int
    max_bytes: int | None = None
    max_objects: int | None = None
    uploads: int = 0
    upload_bytes: int = 0

    @property
    def noncurrent_versions(self) -> int:
        return self.versions - self.objects


@frozen_dataclass
class Usage:
    """The total usage of all buckets at one point in time. `largest` is ordered by the bytes of versions and parts."""

    buckets: int
    uploads_open: int
    objects: int
    versions: int
    size_bytes: int
    largest: tuple[BucketUsage, ...] = ()
    upload_bytes: int = 0
    trash_bytes: Mapping[str, int] = field(default_factory=dict)  # by bucket, largest first; see `core.buckets.usage`


@frozen_dataclass
class Health:
    """The health that a component reports. `detail` is meant for operators and must not contain secrets."""

    ok: bool
    detail: str = ""
