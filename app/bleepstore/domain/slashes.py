"""MinIO's rule for slashes in keys: leading ones are dropped, and doubled ones are refused. Source: specs/slashes.md."""

from __future__ import annotations

from typing import Final

from bleepstore.domain.errors import InvalidObjectName
from bleepstore.domain.types import Bucket

DOCUMENT: Final = "slashes"  # key in `Bucket.documents`; only the buckets that have it follow the rule
MINIO: Final = "minio"  # the text of that document, and of the store's property


def affects(bucket: Bucket, key: str) -> bool:
    """Return whether the bucket would store this key under another name, or refuse it."""
    return DOCUMENT in bucket.documents and (key[:1] == "/" or "//" in key)


def require_exact(bucket: Bucket, key: str) -> None:
    """Call this before a copy, or the server's own work, creates a key. Raises: InvalidObjectName."""
    if affects(bucket, key):
        raise refusal(bucket, key)


def refusal(bucket: Bucket, key: str) -> InvalidObjectName:
    return InvalidObjectName(
        f"The key {key!r} has a leading or doubled slash. As in MinIO, the bucket {bucket.name} stores no such key.",
        Key=key,
    )
