"""Data types for buckets and for the store as a whole: garbage, the change log, usage and health."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field


class Versioning(enum.StrEnum):
    UNVERSIONED = ""
    ENABLED = "Enabled"
    SUSPENDED = "Suspended"


@dataclass(frozen=True, slots=True)
class Bucket:
    """`id` is never reused, so rows of a deleted bucket cannot appear in a new one of the same name.

    `documents` are the bucket's configurations by kind ("acl", "ownership_controls", "tagging", "policy", …), each as
    the text given to `put_document`. `generation` grows with every change to the bucket or its documents.
    """

    id: int
    name: str
    owner_id: str
    region: str
    created_ms: int
    versioning: Versioning = Versioning.UNVERSIONED
    generation: int = 0
    documents: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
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
    UNLISTED = "unlisted"  # parts that a Complete left out of its list
    BUCKET = "bucket"  # pending uploads of a deleted bucket


@dataclass(frozen=True, slots=True)
class Garbage:
    id: int
    kind: GarbageKind
    ref: str  # a BlobRef, an upload id, or a bucket's id
    created_ms: int


@dataclass(frozen=True, slots=True)
class Change:
    """One committed mutation. Written only while there is a consumer, or if the engine needs `op_id` for retries."""

    sequence: int
    op_id: str
    kind: str  # "publish", "remove", "update_version", "create_bucket", …
    bucket: str
    key: str
    version_id: str
    committed_ms: int


@dataclass(frozen=True, slots=True)
class BucketUsage:
    """`objects` counts current objects, `versions` also noncurrent ones. Delete markers are not counted.

    `size_bytes` is the size of all these versions. The limits are those of the bucket's quota.
    """

    bucket: str
    objects: int
    versions: int
    size_bytes: int
    max_bytes: int | None = None
    max_objects: int | None = None


@dataclass(frozen=True, slots=True)
class Usage:
    """The contents of all buckets together at one moment, and of the largest buckets, those with most bytes first."""

    buckets: int
    uploads_open: int
    objects: int
    versions: int
    size_bytes: int
    largest: tuple[BucketUsage, ...] = ()


@dataclass(frozen=True, slots=True)
class Health:
    """The state of one component, as it reports it. `detail` is for an operator and holds no secret."""

    ok: bool
    detail: str = ""
