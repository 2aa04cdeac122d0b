"""Finds the buckets that need an origin, and fetches bytes from it. A server without origins must not import this."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Final

from bleepstore.core import iterate
from bleepstore.core.hooks import OriginAccess
from bleepstore.core.store import Store
from bleepstore.domain.config.names import ORIGIN
from bleepstore.domain.config.origins import Attachment, State, attachment_of
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.types import Bucket, Version

BUCKETS_PAGE: Final = 100


def attached_buckets(store: Store, after: str = "") -> Iterator[tuple[Bucket, Attachment]]:
    """Yield the buckets that have an origin and are not detached, ordered by name."""
    for name in iterate.names(partial(store.metadata.configured, ORIGIN), BUCKETS_PAGE, after):
        with suppress(NoSuchBucket):
            attachment = attachment_of(bucket := store.metadata.bucket(name))
            if attachment is not None and attachment.state is not State.DETACHED:
                yield bucket, attachment


def copied_in(store: Store, version: Version) -> Version | None:
    """Fetch an uncopied version's bytes (I19). Return its new row, or None if it has changed. Raises: S3Error."""
    store.features[OriginAccess].copy_in(store, version)
    now = store.metadata.look_up(version.bucket, version.key, version.version_id).version
    return now if now and now.sequence == version.sequence and not now.content.origin_ref else None
