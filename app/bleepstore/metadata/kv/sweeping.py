"""The metadata side of garbage collection in a key-value store: marks unused blobs for deletion ("condemns" them).

The garbage collector then deletes those blobs from storage. An upload with many parts is processed in *slices*: groups
of blobs that are small enough for one commit.

See layout.py for how a blob or upload is condemned when several buckets may share it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import groupby, islice

from bleepstore.domain.types import BlobRef, Garbage, GarbageKind, UploadState
from bleepstore.metadata.base import GARBAGE_SLICE_MAX
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.garbage_queue import GarbageQueue
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.rows import (
    Age,
    load,
    load_content,
    load_part,
    load_ref_count,
    load_upload,
)

# Parts per slice. For each part, the commit writes a part row, a reference count and a slice row, all within BATCH_MAX.
PARTS_SLICE = min(25, GARBAGE_SLICE_MAX)


@dataclass(frozen=True, slots=True)
class GarbageItem:
    """An entry in the garbage queue. It names data that may be unused, such as a blob or an upload's parts.

    For the parts of an upload, the field `home` is the id of the bucket that stores those parts.
    """

    kind: GarbageKind
    ref: str
    age: Age
    home: int

    @property
    def id(self) -> int:
        return self.age[1]


class Sweeping(GarbageQueue):
    def _item(self, garbage_id: int) -> GarbageItem | None:
        bucket_id = layout.bucket_of(garbage_id)
        value = self._value(layout.bucket_scope(bucket_id), layout.GARBAGE + layout.number(garbage_id))
        if value is None:
            return None
        kind, ref, created_ms = load(value)
        home = bucket_id
        if kind in (GarbageKind.MANIFEST, GarbageKind.UNLISTED):
            home = self._content(layout.upload_content(ref)).home or bucket_id
        return GarbageItem(GarbageKind(kind), ref, (created_ms, garbage_id), home)

    # -- many garbage items --------------------------------------------------------------------------------------

    def condemn_each(self, pieces: Sequence[Garbage], now_ms: int) -> Mapping[Garbage, Sequence[BlobRef]]:
        if self._keyspace.is_remote and not self._keyspace.reads_many:
            return {}  # every read is a round trip, so concurrent calls of `condemn` are faster
        found: dict[Garbage, Sequence[BlobRef]] = {}
        for bucket_id, blobs in _blobs_by_bucket(pieces):
            suspects = self._sample(bucket_id)  # `spare` must look at these first
            ages = {content: (each.created_ms, each.id) for content, each in blobs.items() if content not in suspects}
            for content in self._condemn_unshared(bucket_id, ages, now_ms):
                found[blobs[content]] = [BlobRef(blobs[content].ref)]
        return found

    def forget_each(self, deleted: Mapping[Garbage, Sequence[BlobRef]]) -> None:
        for bucket_id, blobs in _blobs_by_bucket([piece for piece, refs in deleted.items() if piece.ref in refs]):
            self._retried(partial(self._finish_blobs, bucket_id, blobs))
            self._retire(bucket_id)

    def _finish_blobs(self, bucket_id: int, blobs: Mapping[bytes, Garbage]) -> None:
        scope = layout.bucket_scope(bucket_id)
        for tx, keys in self._in_chunks(((scope, layout.REF_COUNT + content) for content in blobs), rows_each=3):
            for key in keys:
                age = blobs[key[1:]].created_ms, blobs[key[1:]].id
                self._drop_garbage(tx, age)
                self._clear_garbage(tx, key[1:], age)
            tx.commit()

    # -- one garbage item ----------------------------------------------------------------------------------------

    def spare(self, piece: Garbage) -> bool:
        bucket_id = layout.bucket_of(piece.id)
        if piece.kind is GarbageKind.BLOB:
            return self._spare_content(layout.blob_content(piece.ref), bucket_id)
        if piece.kind is GarbageKind.MANIFEST:
            return self._spare_content(layout.upload_content(piece.ref), bucket_id)
        found = self._item(piece.id) if piece.kind is GarbageKind.UNLISTED else None
        if found is None or not self._uses_unlisted(found.ref, found.home, self._listed(found)):
            return False
        self._finish(found)  # any parts that really are unlisted are deleted with the upload's last version
        return True

    def condemn(self, garbage_id: int, now_ms: int) -> Sequence[BlobRef]:
        item = self._item(garbage_id)
        if item is None:
            return []
        if item.kind is GarbageKind.BLOB:
            return self._condemn_blob(item, now_ms)
        if item.kind is GarbageKind.MANIFEST:
            is_condemned = self._condemn_content(layout.upload_content(item.ref), item.age, now_ms)
            if not is_condemned:
                self._finish(item)
                return []
        return self._condemn_parts(item, now_ms)

    def _condemn_blob(self, item: GarbageItem, now_ms: int) -> list[BlobRef]:
        if self._condemn_content(layout.blob_content(item.ref), item.age, now_ms):
            return [BlobRef(item.ref)]
        self._finish(item)
        return []

    def _condemn_parts(self, item: GarbageItem, now_ms: int) -> list[BlobRef]:
        """Mark the next slice (batch of blobs) for deletion, and return its blobs.

        The garbage item covers one or more multipart uploads, and each blob holds one part. If the previous slice still
        has blobs to delete, return those instead. When no parts are left, remove the item from the garbage queue and
        return an empty list.
        """
        while True:
            blobs = self._condemn_slice(item, now_ms)
            if blobs:
                return blobs
            upload_id = self._next_upload(item, now_ms)
            if upload_id is None:
                self._finish(item)
                return []
            self._retried(partial(self._start_slice, item, upload_id))

    def _condemn_slice(self, item: GarbageItem, now_ms: int) -> list[BlobRef]:
        scope, tag = layout.bucket_scope(item.home), layout.SLICE + layout.number(item.id)
        rows = self._keyspace.scan(scope, tag, layout.prefix_end(tag), GARBAGE_SLICE_MAX)
        refs = {layout.blob_content(ref): ref for ref in (BlobRef(key[len(tag) :].decode()) for key, _ in rows)}
        condemned = self._condemn_unshared(item.home, dict.fromkeys(refs, item.age), now_ms)
        blobs: list[BlobRef] = []
        for content, ref in refs.items():
            if content in condemned or self._condemn_content(content, item.age, now_ms):
                blobs.append(ref)
            else:
                self._remove_from_slice(item, [ref])
        return blobs

    def _next_upload(self, item: GarbageItem, now_ms: int) -> str | None:
        """Return the id of the upload whose parts should be deleted next, or None if `item` has no parts left.

        Most garbage items cover one upload, but the item for a deleted bucket covers all of that bucket's open uploads.
        """
        if item.kind is not GarbageKind.BUCKET:
            return item.ref if self._parts_left(item, item.ref, 1) else None
        scope = layout.bucket_scope(item.home)
        for _, entry in self._under(scope, layout.OPEN_BY_KEY, page=PARTS_SLICE):
            upload_id = entry.value.decode()
            self._condemn_content(layout.upload_content(upload_id), item.age, now_ms)
            if self._parts_left(item, upload_id, 1):
                return upload_id
            self._remove_upload(item.home, upload_id)
        return None

    def _parts_left(self, item: GarbageItem, upload_id: str, limit: int) -> list[tuple[bytes, bytes]]:
        """Return up to `limit` of the garbage item's remaining parts, as (row key, value)."""
        scope = layout.bucket_scope(item.home)
        rows: Iterator[tuple[bytes, bytes]] = (
            (key, entry.value)
            for key, entry in self._walk(scope, *layout.parts_between(upload_id, 1, layout.PART_NUMBER_MAX))
        )
        if item.kind is GarbageKind.UNLISTED:
            listed = self._listed(item)
            rows = (row for row in rows if load_part(row[1]).number not in listed)
        return list(islice(rows, limit))

    def _listed(self, item: GarbageItem) -> frozenset[int]:
        value = self._value(layout.bucket_scope(item.home), layout.UPLOAD + item.ref.encode())
        completed = load_upload(value, "").upload.completed if value else None
        runs = completed.runs if completed else ()
        return frozenset(n for run in runs for n in range(run.first_number, run.first_number + run.count))

    def _start_slice(self, item: GarbageItem, upload_id: str) -> None:
        """Take the next few parts of a multipart upload, and record their blobs as a slice (a batch to delete).

        One commit deletes the parts' rows and records the slice. The caller then marks the blobs for deletion.
        """
        tx = self._in(layout.bucket_scope(item.home))
        for key, value in self._parts_left(item, upload_id, PARTS_SLICE):
            if tx.get(key) != value:
                raise Conflict
            tx.delete(key)
            content = layout.blob_content(load_part(value).blob)
            ref_count = load_ref_count(tx.get(layout.REF_COUNT + content))
            garbage = ref_count.garbage
            if ref_count.count == 1:
                garbage = item.age
                tx.put(layout.SLICE + layout.number(item.id) + content[1:], b"")
            self._put_ref_count(tx, content, dataclasses.replace(ref_count, count=ref_count.count - 1, garbage=garbage))
        tx.commit()

    # -- finished garbage ----------------------------------------------------------------------------------------

    def forget(self, garbage_id: int, blobs: Sequence[BlobRef]) -> None:
        item = self._item(garbage_id)
        if item is None:
            return
        if item.kind is GarbageKind.BLOB:
            if item.ref in blobs:
                self._finish(item)
            return
        self._remove_from_slice(item, blobs)

    def _remove_from_slice(self, item: GarbageItem, refs: Sequence[BlobRef]) -> None:
        """Remove blobs from the garbage item's slice, once they have been deleted or have turned out to be in use."""

        def attempt() -> None:
            scope = layout.bucket_scope(item.home)
            for tx, keys in self._in_chunks(((scope, layout.REF_COUNT + layout.blob_content(ref)) for ref in refs), 2):
                for content in (key[1:] for key in keys):
                    self._clear_garbage(tx, content, item.age)
                    tx.delete(layout.SLICE + layout.number(item.id) + content[1:])
                tx.commit()

        self._retried(attempt)

    def _finish(self, item: GarbageItem) -> None:
        """Remove an item from the garbage queue, once the garbage collector has no more work to do for it.

        If the item covers an upload whose parts were marked for deletion, also delete the upload's record.
        """

        def attempt() -> None:
            tx = self._in(layout.bucket_scope(layout.bucket_of(item.id)))
            self._drop_garbage(tx, item.age)
            if item.kind is GarbageKind.BLOB:
                self._clear_garbage(tx, layout.blob_content(item.ref), item.age)
            if item.kind is GarbageKind.MANIFEST:
                self._clear_garbage(tx, layout.upload_content(item.ref), item.age)
            tx.commit()

        if item.kind is GarbageKind.MANIFEST:
            content = self._content(layout.upload_content(item.ref))
            if content.condemned_ms is not None:
                self._remove_upload(item.home, item.ref)
        self._retried(attempt)
        for bucket_id in {item.home, layout.bucket_of(item.id)}:
            self._retire(bucket_id)

    def _clear_garbage(self, tx: Transaction, content: bytes, age: Age) -> None:
        """Clear the `garbage` field in the reference count of `content` (a blob or an upload's parts).

        The field identifies an item in the garbage queue by the pair (creation time, id). It is cleared only if it
        equals the pair given in `age`.
        """
        ref_count = load_ref_count(tx.get(layout.REF_COUNT + content))
        # The field was set when the count dropped to zero and the content was queued.
        if ref_count.garbage == age:
            self._put_ref_count(tx, content, dataclasses.replace(ref_count, garbage=None))

    def _remove_upload(self, bucket_id: int, upload_id: str) -> None:
        def attempt() -> None:
            tx = self._in(layout.bucket_scope(bucket_id))
            value = tx.get(layout.UPLOAD + upload_id.encode())
            if value is not None:
                upload = load_upload(value, "").upload
                tx.delete(layout.UPLOAD + upload_id.encode())
                if upload.state is UploadState.OPEN:
                    for index in layout.open_upload(upload.key, upload.created_ms, upload_id):
                        tx.delete(index)
                tx.commit()

        self._retried(attempt)

    # -- orphans -------------------------------------------------------------------------------------------------

    def condemn_orphans(self, blobs: Sequence[BlobRef], now_ms: int) -> Sequence[BlobRef]:
        return [
            blob for blob in self.unreferenced(blobs) if self._condemn_content(layout.blob_content(blob), None, now_ms)
        ]

    def unreferenced(self, blobs: Sequence[BlobRef]) -> Sequence[BlobRef]:
        contents = [(blob, layout.blob_content(blob)) for blob in blobs]
        return [blob for blob, content in contents if not self._is_in_use(self._content(content), content, None)]

    def expire_condemned(self, before_ms: int, limit: int) -> int:
        count, end = 0, layout.CONDEMNED + layout.number(max(before_ms, 0))
        for scope in layout.content_scopes():
            keys = [key for key, _ in self._keyspace.scan(scope, layout.CONDEMNED, end, limit - count)]
            self._retried(partial(self._expire, scope, keys))
            count += len(keys)
        return count

    def _expire(self, scope: bytes, keys: Sequence[bytes]) -> None:
        by_content = {key[9:]: key for key in keys}
        for tx, contents in self._in_chunks(((scope, content) for content in by_content), rows_each=2):
            rows = {content: load_content(value) for content in contents if (value := tx.get(content))}
            self._lift_each_fence([(holder, content) for content, row in rows.items() for holder in row.holders])
            for content in contents:
                tx.delete(content)
                tx.delete(by_content[content])
            tx.commit()


def _blobs_by_bucket(pieces: Collection[Garbage]) -> Iterator[tuple[int, dict[bytes, Garbage]]]:
    """Group the items that name a single blob by their bucket's id, and key each group by content item."""
    blobs = sorted((each for each in pieces if each.kind is GarbageKind.BLOB), key=lambda each: each.id)
    for bucket_id, some in groupby(blobs, lambda each: layout.bucket_of(each.id)):
        yield bucket_id, {layout.blob_content(each.ref): each for each in some}
