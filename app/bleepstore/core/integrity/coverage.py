"""Decides which blobs get block checksums, and when."""

from __future__ import annotations

from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.core.hooks import InheritedBlobs
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.blocks import BlockHasher
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import BlobSink

# A smaller blob gets its checksums at its first range, because their commit would add noticeably to its upload.
WRITTEN_ABOVE_BYTES: Final = 4 << 20


def lacks_checksums(store: Store, storage: BlobSink) -> bool:
    """Return whether a backend may return damaged bytes."""
    return not storage.has_checksums or needs_scrub(store, storage)


def needs_scrub(store: Store, storage: BlobSink) -> bool:
    """Return whether a backend is on the store's own disks, and only the rows can reveal damage to its blobs."""
    if not storage.heals:
        return storage.needs_scrub
    inherited = store.features.get(InheritedBlobs)
    return storage.needs_scrub or (inherited is not None and inherited.is_possible)


def hasher_for(store: Store, storage: BlobSink, size_bytes: int | None) -> BlockHasher | None:
    """Return a hasher for a blob that is about to be written, or None if the blob gets no checksums now."""
    may_be_large = size_bytes is None or size_bytes > WRITTEN_ABOVE_BYTES
    return BlockHasher() if may_be_large and lacks_checksums(store, storage) else None


def record(store: Store, ref: BlobRef, blocks: BlockHasher, *, is_new: bool = False) -> None:
    """Keep the block checksums of a blob that has matched its digest. A read-only store keeps them in memory."""
    metadata = None if store.mode.refusal(Effect.CHANGE) else store.metadata
    store.verified.records.save(metadata, ref, blocks.checksums(), is_new=is_new)


def record_upload(store: Store, ref: BlobRef, blocks: BlockHasher) -> None:
    """Record a new blob's checksums. A worker does not wait, so that they can share a group commit with the publish."""
    save = partial(record, store, ref, blocks, is_new=True)
    if runtime.own_hub() is None:
        save()
    else:
        runtime.spawn(save)
