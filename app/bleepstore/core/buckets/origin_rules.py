"""What other features must observe in a bucket with an origin (docs/origins.md).

A server without origins must not import this. Use `lookup.origin_rules`, and only if a bucket has the document ORIGIN.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from bleepstore.core.store import Store
from bleepstore.domain.config.names import ORIGIN
from bleepstore.domain.config.origins import Attachment, Copy, State, attachment_of
from bleepstore.domain.errors import InvalidBucketState, NoSuchBucket, ServiceUnavailable
from bleepstore.domain.types import NULL_VERSION, Bucket, Version

BUCKETS_PAGE: Final = 100


def attached_buckets(store: Store, after: str = "") -> Iterator[tuple[Bucket, Attachment]]:
    """Yield the buckets that have an origin and are not detached, ordered by name."""
    while names := store.metadata.configured(ORIGIN, after, BUCKETS_PAGE):
        for name in names:
            with suppress(NoSuchBucket):
                attachment = attachment_of(bucket := store.metadata.bucket(name))
                if attachment is not None and attachment.state is not State.DETACHED:
                    yield bucket, attachment
        after = names[-1]


def require_indexed(bucket: Bucket) -> None:
    if (found := attachment_of(bucket)) and found.state is State.INDEXING:
        raise ServiceUnavailable(f"The bucket {bucket.name} is still indexing its origin. Try again later.")


def require_deletable(bucket: Bucket) -> None:
    if (found := attachment_of(bucket)) and found.is_scanned:
        raise InvalidBucketState(
            f"The bucket follows an origin. To delete it, run `bleepstore admin origin discard {bucket.name}`."
        )


def require_taken_over(bucket: Bucket, setting: str) -> None:
    if (found := attachment_of(bucket)) and found.is_scanned:
        raise InvalidBucketState(
            f"A bucket that follows an origin cannot have {setting}. "
            f"Run `bleepstore admin origin take-over {bucket.name}` first."
        )


def require_lockable(bucket: Bucket) -> None:
    if (found := attachment_of(bucket)) and found.state is not State.DETACHED:
        raise InvalidBucketState(
            f"Object Lock cannot protect the bytes in the bucket's origin. "
            f"Run `bleepstore admin origin detach {bucket.name}` first."
        )


def require_no_plain_copies(bucket: Bucket) -> None:
    if (found := attachment_of(bucket)) and found.state is not State.DETACHED and found.copy is not Copy.NEVER:
        raise InvalidBucketState(
            "The bucket copies objects from its origin, and these copies would not be encrypted. Attach it again with "
            f"--copy never, or run `bleepstore admin origin detach {bucket.name}` first."
        )


def has_origins_date(bucket: Bucket, version: Version) -> bool:
    """Return whether a scan has written the version, as far as its row tells."""
    found = attachment_of(bucket)
    if found is None or version.version_id != NULL_VERSION or version.is_delete_marker:
        return False
    newest_ms = found.taken_over.newest_ms if found.taken_over else 0
    return bool(found.is_scanned or version.content.origin_ref or version.modified_ms <= newest_ms)


def copied_in(store: Store, version: Version) -> Version | None:
    """Fetch an uncopied version's bytes (I19). Return its new row, or None if it has changed. Raises: S3Error."""
    store.origins().copy_in(store, version)
    now = store.metadata.look_up(version.bucket, version.key, version.version_id).version
    return now if now and now.sequence == version.sequence and not now.content.origin_ref else None
