"""MinIO's rule for leading and doubled slashes in keys. Source: specs/slashes.md."""

from __future__ import annotations

import re
from typing import Final

from bleepstore.domain.errors import InvalidObjectName
from bleepstore.domain.types import Bucket

DOCUMENT: Final = "slashes"  # key in `Bucket.documents`; only the buckets that have it follow the rule
MINIO: Final = "minio"  # the text of that document, and of the store's property


def affects(bucket: Bucket, key: str) -> bool:
    """Return whether the bucket would store this key under another name, or refuse it."""
    return DOCUMENT in bucket.documents and (key[:1] == "/" or "//" in key)


def cleaned(key: str) -> str:
    """Return the key without leading slashes, and with each further run of slashes merged into one."""
    return re.sub("//+", "/", key).removeprefix("/")


def meaning(key: str) -> str | None:
    """Return what an affected key means, or None if it is refused. MinIO cleans only keys that begin with a slash."""
    return (cleaned(key) or None) if key[:1] == "/" else None


def require_exact(bucket: Bucket, key: str) -> None:
    """Call this before a copy, or the server's own work, creates a key. Raises: InvalidObjectName."""
    if affects(bucket, key):
        raise refusal(bucket, key)


def refusal(bucket: Bucket, key: str) -> InvalidObjectName:
    return InvalidObjectName(
        f"The key {key!r} has a leading or doubled slash. As in MinIO, the bucket {bucket.name} stores no such key.",
        Key=key,
    )
