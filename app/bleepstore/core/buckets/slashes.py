"""Decides which buckets treat slashes as MinIO does, and finds the key that a client means. Source: specs/slashes.md.

The store's property only decides what new buckets get. Each bucket keeps its own rule in a document, so the rule stays
with the keys wherever the bucket is imported, restored or forked.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from bleepstore.config.model import Config
from bleepstore.core import iterate
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config.names import FORK, ORIGIN
from bleepstore.domain.names import new_op_id
from bleepstore.domain.slashes import DOCUMENT, MINIO, affects, meaning
from bleepstore.domain.types import Bucket, VersionQuery
from bleepstore.metadata import properties
from bleepstore.metadata.base import LOOK_UPS_MAX


def adopt_at_start(config: Config, store: Store) -> None:
    """Give the rule to a take-over, or to a new store of `bleepstore server`."""
    if config.is_taking_over:
        adopt(store)
    elif config.is_like_minio:
        adopt_if_new(store)


def adopt_if_new(store: Store) -> None:
    """Give the rule to a store that has no buckets and has never been served. Call this before its session begins."""
    metadata = store.metadata
    if properties.SESSION.text(metadata) and not metadata.is_volatile:
        return
    if not (store.mode.refusal(Effect.CHANGE) or any(iterate.bucket_names(metadata))):
        properties.SLASHES.update(metadata, lambda _: MINIO)


def adopt(store: Store) -> None:
    """Give the rule to the store of a take-over, including the buckets that an earlier release has begun to copy."""
    metadata = store.metadata
    properties.SLASHES.update(metadata, lambda _: MINIO)
    for name in iterate.bucket_names(metadata):
        if DOCUMENT not in metadata.bucket(name).documents:
            metadata.put_document(name, DOCUMENT, MINIO, new_op_id())


def for_new_bucket(store: Store, documents: Mapping[str, str]) -> dict[str, str]:
    """Return what to add to a new bucket's documents. An origin's keys are literal, and a fork has its source's rule."""
    is_ordinary = ORIGIN not in documents and FORK not in documents
    return {DOCUMENT: MINIO} if is_ordinary and properties.SLASHES.read(store.metadata) else {}


def resolve(store: Store, bucket: Bucket, key: str) -> str | None:
    """Return the key that a client means by `key`, or None if the bucket refuses it. Raises: NoSuchBucket."""
    return resolve_all(store, bucket, [key]).get(key, key) if affects(bucket, key) else key


def resolve_folder(store: Store, bucket: Bucket, prefix: str) -> str | None:
    """Like `resolve`, for a folder. It means itself if a stored key begins with it."""
    if not affects(bucket, prefix) or store.metadata.list_versions(VersionQuery(bucket.name, prefix, limit=1)).entries:
        return prefix
    return meaning(prefix) if prefix.strip("/") else ""


def resolve_all(store: Store, bucket: Bucket, keys: Sequence[str]) -> dict[str, str | None]:
    """Return the result of `resolve` for those keys that it changes.

    A key that is stored as it is spelled means itself. Earlier releases do not know the rule, and may have written it.
    """
    rest = [key for key in keys if affects(bucket, key)] if DOCUMENT in bucket.documents else []
    changed: dict[str, str | None] = {}
    while rest:
        found = store.metadata.look_up_many(bucket.name, rest[:LOOK_UPS_MAX], inline=False)
        changed |= {key: meaning(key) for key, each in zip(rest, found, strict=False) if each.version is None}
        rest = rest[len(found) :]
    return changed
