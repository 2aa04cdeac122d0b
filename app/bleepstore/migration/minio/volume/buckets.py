"""Reads a bucket's settings from .minio.sys/buckets/BUCKET/.metadata.bin.

That object is two format numbers of two bytes each, and a MessagePack map with S3's own XML and JSON documents.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from bleepstore.migration.minio.volume.documents import from_msgpack
from bleepstore.migration.minio.volume.obstacles import UNKNOWN_FORMATS, Obstacle, parsing

QUOTA: Final = "quota"

_FORMAT: Final = b"\1\0\1\0"
_SUBRESOURCES: Final = {
    "PolicyConfigJSON": "policy",
    "NotificationConfigXML": "notification",
    "LifecycleConfigXML": "lifecycle",
    "ObjectLockConfigXML": "object-lock",
    "VersioningConfigXML": "versioning",
    "EncryptionConfigXML": "encryption",
    "TaggingConfigXML": "tagging",
    "QuotaConfigJSON": QUOTA,
    "ReplicationConfigXML": "replication",
}
_TARGETS: Final = "BucketTargets"  # these matter only to the replication rules, which name them
_LOCKED: Final = {
    "object-lock": b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>",
    "versioning": b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
}


class Bucket(NamedTuple):
    created_ms: int
    documents: dict[str, bytes]  # by S3's sub-resource


def key_of_settings(bucket: str) -> str:
    return f"buckets/{bucket}/.metadata.bin"


def parse(stored: bytes) -> Bucket:
    """Raises: Obstacle, also for an unknown setting, which could be a restriction."""
    if not stored.startswith(_FORMAT):
        raise Obstacle("its settings have an unknown format", UNKNOWN_FORMATS)
    with parsing("the file with its settings"):
        fields = from_msgpack(stored[len(_FORMAT) :])
        given = {name: value for name, value in fields.items() if isinstance(value, bytes) and value}
        if unknown := [name for name in given if name not in _SUBRESOURCES and not name.startswith(_TARGETS)]:
            raise Obstacle(f"it has the unknown setting {unknown[0]}", UNKNOWN_FORMATS)
        documents = {_SUBRESOURCES[name]: value for name, value in given.items() if name in _SUBRESOURCES}
        time = fields["Created"].data  # seconds in eight bytes, and nanoseconds in four
        created_ms = max(int.from_bytes(time[:8], signed=True), 0) * 1_000 + int.from_bytes(time[8:12]) // 1_000_000
        return Bucket(min(created_ms, 1 << 43), (_LOCKED if fields.get("LockEnabled") else {}) | documents)
