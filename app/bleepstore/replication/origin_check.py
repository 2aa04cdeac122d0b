"""Keeps replicas out of a bucket that is an origin here. They could supersede the only copy of an object's bytes."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from itertools import islice
from typing import Final
from urllib.parse import urlsplit

from bleepstore.core.buckets.origin_rules import attached_buckets
from bleepstore.core.store import Store
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import REPLICA, Bucket, VersionQuery
from bleepstore.replication.destination import Found
from bleepstore.s3_client.errors import Rejected

WITNESSES_MAX: Final = 4

Head = Callable[[str], Found | None]  # describes a key's current object at the target

_LOCATION: Final = re.compile(r"(s3|gs)://([^/]+)/(.*?)(?: at (https?://\S+))?", re.DOTALL)  # `origin_location`
_CLOUDS: Final = {"s3": "amazonaws.com", "gs": "googleapis.com"}  # each has one namespace under many addresses


def require_no_origin(store: Store, endpoint: str, name: str, head: Head = lambda _: None) -> None:
    """Raise Rejected if the remote bucket is the origin of a bucket that is not detached."""
    for bucket, attachment in attached_buckets(store):
        found = _LOCATION.fullmatch(attachment.location)
        if found is None or found[2] != name:
            continue
        if prefix_at(attachment.location, endpoint, name) is not None or _has_originals(store, bucket, found[3], head):
            raise Rejected(f"it is the origin of the bucket {bucket.name}, which must be detached first")


def prefix_at(location: str, endpoint: str, name: str) -> str | None:
    """Return an origin's prefix if its location is in the bucket `name` at this endpoint."""
    found = _LOCATION.fullmatch(location)
    if found is None or found[2] != name:
        return None
    return found[3] if (_service(found[4]) if found[4] else _CLOUDS[found[1]]) == _service(endpoint) else None


def _service(url: str) -> str:
    parts = urlsplit(url)
    host, port = parts.hostname or "", None if parts.port in (80, 443) else parts.port
    host = "localhost" if host in ("127.0.0.1", "::1") else host
    return next((each for each in _CLOUDS.values() if host.endswith(f".{each}")), f"{host}:{port}")


def _has_originals(store: Store, bucket: Bucket, prefix: str, head: Head) -> bool:
    """Recognise the origin under another address (I12). A copy has another time, or is marked as a replica."""
    with suppress(NoSuchBucket, Rejected):  # the target's key may only be allowed to write
        rows = store.metadata.list_versions(VersionQuery(bucket.name)).entries
        for row in islice((each for each in rows if rules_of(bucket).has_origins_date(each)), WITNESSES_MAX):
            found, wanted = head(prefix + row.key), (row.size_bytes, row.modified_ms // 1_000)
            if found and found.status != REPLICA and (found.size_bytes, found.modified_s) == wanted:
                return True
    return False
