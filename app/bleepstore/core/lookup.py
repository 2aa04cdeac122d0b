"""Metadata lookups that the request pipeline needs before it can authorise a request."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING

from bleepstore.core.hooks import OriginAccess, WriteThrough
from bleepstore.core.store import Store
from bleepstore.domain.config.names import ORIGIN, READ_ONLY
from bleepstore.domain.errors import BucketReadOnly, NoSuchBucket, S3NotImplemented
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import NULL_VERSION, Bucket, Lookup, Version
from bleepstore.metadata import properties
from bleepstore.metadata.base import (
    LOOK_UPS_MAX,
    MetadataStore,
    MetadataUnavailable as MetadataUnavailable,  # noqa: PLC0414 - for s3
    OutcomeUnknown as OutcomeUnknown,  # noqa: PLC0414 - for s3
)
from bleepstore.metadata.features.consistency import ASSUMED_BUCKET as ASSUMED_BUCKET, NEEDS_CURRENT as NEEDS_CURRENT  # noqa: PLC0414 - for s3
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.buckets import origin_rules
else:
    origin_rules = LazyModule("bleepstore.core.buckets.origin_rules")


def bucket(store: Store, name: str) -> Bucket:
    """Return the bucket with this name. Raises: NoSuchBucket."""
    return store.metadata.bucket(name)


def find_bucket(metadata: MetadataStore, name: str) -> Bucket | None:
    """Return the bucket with this name, or None."""
    with suppress(NoSuchBucket):
        return metadata.bucket(name)
    return None


def last_seen_bucket(store: Store, name: str) -> Bucket | None:
    """Return a bucket that a write may assume without reading it (ASSUMED_BUCKET), or None."""
    return store.metadata.last_seen_bucket(name)


def version(store: Store, bucket_name: str, key: str, version_id: str | None, *, with_bytes: bool = False) -> Lookup:
    """Return a bucket and one version of an object, both read from the same snapshot of the metadata.

    If `version_id` is None, the current version is returned. If `with_bytes` is set and the object is stored inline,
    the version includes the object's bytes. Raises: NoSuchBucket.
    """
    return _as_served(store, store.metadata.look_up(bucket_name, key, version_id, inline=with_bytes))


def version_at_once(store: Store, bucket_name: str, key: str, with_bytes: bool) -> Lookup | None:
    """Return the result of `version` for the current version, or None if that would wait or fail."""
    found = store.metadata.look_up_at_once(bucket_name, key, inline=with_bytes)
    return found if found is None or ORIGIN not in found.bucket.documents else _as_served(store, found)


def current_versions(
    store: Store, bucket_name: str, keys: Iterable[str], *, with_bytes: bool
) -> Iterator[tuple[str, Lookup]]:
    """Yield each key with the result of `version`, looking up to LOOK_UPS_MAX keys ahead. Raises: NoSuchBucket."""
    rest = iter(keys)
    wanted = list(islice(rest, LOOK_UPS_MAX))
    while wanted:
        found = store.metadata.look_up_many(bucket_name, wanted, inline=with_bytes)
        yield from zip(wanted, (_as_served(store, each) for each in found), strict=False)
        wanted = [*wanted[len(found) :], *islice(rest, len(found))]


def is_hidden(store: Store, found: Bucket, row: Version) -> bool:
    """Return whether a row has a name that its bucket's origin excludes. Clients must not learn of it."""
    return rules_of(found).attachment is not None and store.features[OriginAccess].hides(found, row)


def require_fresh(store: Store, found: Bucket, row: Version) -> None:
    """Call this before describing an object without reading its bytes, which would notice a change in the origin.

    Raises: ServiceUnavailable; BlobMissing, after which the key may have a new row.
    """
    if rules_of(found).may_be_stale(row):
        store.features[OriginAccess].require_unchanged(store, found, row)


def store_id(store: Store) -> str | None:
    """Return the id by which a client recognises this store under any address."""
    return properties.STORE_ID.text(store.metadata)


def require_indexed(found: Bucket) -> None:
    """Call this before listing a bucket, or reporting a key as missing. Raises: ServiceUnavailable."""
    rules_of(found).require_complete()


def write_through(store: Store, found: Bucket) -> WriteThrough | None:
    """Return what changes the objects of a bucket with a writable origin, and None for any other bucket."""
    return store.features[OriginAccess].write_through(store, found) if ORIGIN in found.documents else None


def ask_origin(store: Store, missed: Lookup, key: str, version_id: str | None) -> Lookup:
    """Repeat a lookup that has found no version, if a writable origin has an object that no scan has seen yet.

    A client that finds no object may go on to write one. Raises: ServiceUnavailable.
    """
    origin = write_through(store, missed.bucket) if version_id in (None, NULL_VERSION) else None
    if origin is None or not origin.index(key):
        return missed
    return version(store, missed.bucket.name, key, version_id, with_bytes=True)


def require_writable(store: Store, found: Bucket, what: str | None) -> None:
    """Fail fast if the commit would reject a change to the bucket's objects (I7).

    `what` names the change, or is None if it can be written through to an origin.
    Raises: BucketReadOnly, S3NotImplemented.
    """
    if READ_ONLY not in found.documents:
        return
    if write_through(store, found) is None:
        refuse_read_only(found)
    if what is not None:
        raise S3NotImplemented(f"A bucket with a writable origin does not support {what}.")


def refuse_read_only(found: Bucket) -> None:
    if READ_ONLY in found.documents:
        raise BucketReadOnly(f"The bucket is read-only, because {found.documents[READ_ONLY]}.")


def _as_served(store: Store, found: Lookup) -> Lookup:
    if found.version is not None and is_hidden(store, found.bucket, found.version):
        return Lookup(found.bucket, None)
    return found
