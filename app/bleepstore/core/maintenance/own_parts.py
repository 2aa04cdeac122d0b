"""Gives a bucket its own part rows before it moves a multipart object that other buckets share.

A move changes a part's row, and CopyObject, forks and replication let versions in several buckets use the same rows.
Only the rows are copied here. They refer to the same blobs, which then move like any shared blob.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress

from bleepstore import runtime
from bleepstore.core.iterate import parts_of
from bleepstore.core.lifecycle.rules import versions_of
from bleepstore.core.objects.copies import is_on
from bleepstore.core.store import Store
from bleepstore.domain.names import new_upload_id
from bleepstore.domain.types import Part, Version
from bleepstore.metadata.base import BlobCondemned, MetadataStore
from bleepstore.storage.base import ObjectStorage

UNUSED_KEEP_MS = 3_600_000  # after this time, the sweep may delete copied rows that no version has begun to use


def with_own_parts(store: Store, version: Version, target: ObjectStorage) -> Version:
    """Return the version with the content that is to move to `target`.

    After a concurrent change, its parts may still be shared. `Row.exchange` then refuses to move them.
    """
    if version.content.manifest is None:
        return version
    version = _read_again(store.metadata, version)  # it may have got its own parts with another version of its key
    assert version.content.manifest is not None
    upload_id = version.content.manifest.upload_id
    # The parts have moved with an object's first copy. For its other copies, `shares_parts` would read them all again.
    if is_on(store, target, version.content) or not store.metadata.shares_parts(version.bucket, upload_id):
        return version
    with suppress(BlobCondemned):
        _unshare(store, version, upload_id)
    return _read_again(store.metadata, version)


def _unshare(store: Store, version: Version, old_id: str) -> None:
    """Give one copy of the rows to all versions of the key that use them, of which appends can make thousands."""
    metadata, new_id = store.metadata, new_upload_id(store.now_ms())
    numbers = set[int]()
    for _, used in _users(metadata, version, old_id):
        numbers |= used
    if not numbers:
        return
    metadata.copy_parts(version, sorted(numbers), new_id, store.now_ms() + UNUSED_KEEP_MS)
    # If the old rows still have these blobs, the sweep cannot have deleted any, however long the copying took.
    if _parts(metadata, new_id, numbers) == _parts(metadata, old_id, numbers):
        for each, used in _users(metadata, version, old_id):
            if used <= numbers:  # otherwise it was appended to meanwhile
                metadata.move_manifest(each, new_id, store.now_ms())


def _users(metadata: MetadataStore, version: Version, upload_id: str) -> Iterator[tuple[Version, set[int]]]:
    """Yield the versions of the same key that use the upload, each with its part numbers."""
    for each in runtime.paced(versions_of(metadata, version.bucket, version.key)):
        if (manifest := each.content.manifest) is not None and manifest.upload_id == upload_id:
            yield each, {n for run in manifest.runs for n in range(run.first_number, run.first_number + run.count)}


def _parts(metadata: MetadataStore, upload_id: str, numbers: Collection[int]) -> list[Part]:
    return [part for part in parts_of(metadata, upload_id) if part.number in numbers]


def _read_again(metadata: MetadataStore, version: Version) -> Version:
    now = metadata.look_up(version.bucket, version.key, version.version_id).version
    return version._replace(content=now.content) if now is not None and now.sequence == version.sequence else version
