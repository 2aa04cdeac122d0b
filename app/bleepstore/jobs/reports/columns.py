"""The columns of an inventory: their names, their types, and how their values follow from a version."""

from __future__ import annotations

import base64
import enum
import json
import re
from collections.abc import Callable, Sequence
from functools import partial
from operator import attrgetter
from typing import Any, Final, NamedTuple

from bleepstore import runtime
from bleepstore.auth.authz.resource import is_enforced
from bleepstore.core.lifecycle import rules as lifecycle
from bleepstore.core.objects.versions import owner_id
from bleepstore.core.store import Store
from bleepstore.domain.acl import Acl, GranteeType, private
from bleepstore.domain.config.lifecycle import DOCUMENT as LIFECYCLE_DOCUMENT
from bleepstore.domain.config.reports import OPTIONAL_FIELDS, Configuration
from bleepstore.domain.encryption import BUCKET_KEY, SSE_C, SSE_KMS, SSE_S3
from bleepstore.domain.types import NULL_VERSION, Bucket, Version
from bleepstore.util.callbacks import do_nothing
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, parsed_bytes, sized_cache

_ENCRYPTION: Final = {SSE_S3: "SSE-S3", SSE_KMS: "SSE-KMS", SSE_C: "SSE-C"}
_VERSION_FIELDS: Final = ("VersionId", "IsLatest", "IsDeleteMarker")
# A delete marker has a value only in these columns.
_OF_MARKERS: Final = frozenset(
    {"Bucket", "Key", *_VERSION_FIELDS, "LastModifiedDate", "ReplicationStatus", "ObjectOwner"}
)


class Type(enum.Enum):
    NAME = enum.auto()  # text that a client chose, and that a reader must be able to restore exactly
    TEXT = enum.auto()
    BOOLEAN = enum.auto()
    NUMBER = enum.auto()
    TIME = enum.auto()  # milliseconds since the epoch


class Column(NamedTuple):
    """A column. `read` returns a value of the column's type, or None if the version has none."""

    name: str
    type: Type
    read: Callable[[Version], Any]

    def values(self, versions: Sequence[Version]) -> list[Any]:
        read = self.read
        if self.name in _OF_MARKERS:
            return list(map(read, versions))
        return [None if each.is_delete_marker else read(each) for each in versions]

    @property
    def parquet_name(self) -> str:
        return re.sub(r"(?<=.)(?=[A-Z])", "_", self.name).lower()

    @property
    def is_required(self) -> bool:
        return self.name in ("Bucket", "Key")


def columns_of(store: Store, bucket: Bucket, configuration: Configuration) -> list[Column]:
    """Return an inventory's columns, in AWS's order."""
    names = ["Bucket", "Key", *(_VERSION_FIELDS if configuration.has_all_versions else ())]
    names += [name for name in OPTIONAL_FIELDS if name in configuration.fields]
    known = readers(store, bucket)
    return [Column(name, *known[name]) for name in names]


def readers(store: Store, bucket: Bucket) -> dict[str, tuple[Type, Callable[[Version], Any]]]:
    """Return the type and the `read` function of every column, by name."""
    unencrypted = "SSE-S3" if store.encrypted_at_rest else "NOT-SSE"
    has_acls, has_rules, pace = not is_enforced(bucket), LIFECYCLE_DOCUMENT in bucket.documents, runtime.Yielder()

    def acl(version: Version) -> str:
        return _encoded_acl((version.owner_id, version.acl) if has_acls else (bucket.owner_id, None))

    def expires_ms(version: Version) -> int | None:
        if not (has_rules and version.is_current):
            return None
        pace.pause()  # a bucket may have a thousand rules
        verdict = lifecycle.expiration(
            store, bucket, version.key, version.size_bytes, version.tags, version.modified_ms
        )
        return None if verdict is None else verdict.due_ms

    return {
        "Bucket": (Type.TEXT, attrgetter("bucket")),
        "Key": (Type.NAME, attrgetter("key")),
        "VersionId": (Type.NAME, lambda each: None if each.version_id == NULL_VERSION else each.version_id),
        "IsLatest": (Type.BOOLEAN, attrgetter("is_current")),
        "IsDeleteMarker": (Type.BOOLEAN, attrgetter("is_delete_marker")),
        "Size": (Type.NUMBER, attrgetter("size_bytes")),
        "LastModifiedDate": (Type.TIME, lambda each: each.modified_ms // 1_000 * 1_000),  # as in listings
        "ETag": (Type.TEXT, attrgetter("etag")),
        "StorageClass": (Type.TEXT, attrgetter("storage_class")),
        "IsMultipartUploaded": (Type.BOOLEAN, lambda each: "-" in each.etag),
        "ReplicationStatus": (Type.TEXT, lambda each: each.attributes.replication_status or None),
        "EncryptionStatus": (
            Type.TEXT,
            lambda each: _ENCRYPTION[each.encryption.kind] if each.encryption else unencrypted,
        ),
        "ObjectLockRetainUntilDate": (Type.TIME, lambda each: each.lock.until_ms if each.lock else None),
        "ObjectLockMode": (Type.TEXT, lambda each: each.lock.mode if each.lock else None),
        "ObjectLockLegalHoldStatus": (Type.TEXT, lambda each: "ON" if each.lock and each.lock.legal_hold else "OFF"),
        "BucketKeyStatus": (Type.TEXT, _bucket_key_status),
        "ChecksumAlgorithm": (Type.TEXT, attrgetter("checksum_algorithm")),
        "ObjectAccessControlList": (Type.TEXT, acl),
        "ObjectOwner": (Type.TEXT, partial(owner_id, bucket)),
        "LifecycleExpirationDate": (Type.TIME, expires_ms),
        # This server has neither Intelligent-Tiering nor event holds.
        "IntelligentTieringAccessTier": (Type.TEXT, do_nothing),
        "IntelligentTieringReferenceDate": (Type.TIME, do_nothing),
        "ObjectLockEventHoldStatus": (Type.TEXT, do_nothing),
        "ObjectLockEventHoldDuration": (Type.NUMBER, do_nothing),
    }


def _bucket_key_status(version: Version) -> str:
    return "ENABLED" if version.encryption and (BUCKET_KEY, "true") in version.attributes.headers else "DISABLED"


@sized_cache(DOCUMENTS_MAX_BYTES, lambda owned: parsed_bytes(repr(owned)))
def _encoded_acl(owned: tuple[str, Acl | None]) -> str:
    """Return an owner's ACL as JSON in base64. Source: "Working with the Object ACL field", AWS S3 user guide."""
    owner, acl = owned
    grants = [
        {
            "uri" if grant.type is GranteeType.GROUP else "canonicalId": grant.grantee,
            "type": grant.type.value,
            "permission": grant.permission.value,
        }
        for grant in (acl or private(owner)).grants
    ]
    text = json.dumps({"version": "2022-11-10", "status": "AVAILABLE", "grants": grants}, separators=(",", ":"))
    return base64.b64encode(text.encode()).decode()
