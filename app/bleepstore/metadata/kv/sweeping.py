"""The metadata side of garbage collection in a key-value store: marks unused blobs for deletion ("condemns" them).

The garbage collector then deletes those blobs from storage. An upload with many parts is processed in *slices*: groups
of blobs that are small enough for one commit.

See layout.py for how a blob or upload is condemned when several buckets may share it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from heapq import merge
from itertools import islice

from bleepstore.domain.types import BlobRef, Garbage, GarbageKind, UploadState
from bleepstore.metadata.base import GARBAGE_SLICE_MAX
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.garbage_check import GarbageCheck
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.rows import (
    Age,
    load,
    load_content,
    load_part,
    load_ref_count,
    load_upload,
)
from bleepstore.metadata.kv.shared_blobs import Verdict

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


class Sweeping(GarbageCheck):
    def garbage(self, before_ms: int, limit: int) -> Sequence[Garbage]:
        lists = [self._garbage_in(bucket_id, before_ms, limit) for bucket_id in self._scope_ids()]
        found = []
        for _, id_ in islice(merge(*lists), max(limit, 0)):
            item = self._item(id_)
            if item is not None:
                found.append(Garbage(id_, item.kind, item.ref, item.age[0]))
        return found

    def _garbage_in(self, bucket_id: int, before_ms: int, limit: int) -> list[Age]:
        tag = layout.GARBAGE_BY_AGE
        end = tag + layout.number(max(before_ms, 0))
        rows = self._keyspace.scan(layout.bucket_scope(bucket_id), tag, end, limit)
        return [(int.from_bytes(key[1:9], "big"), int.from_bytes(key[9:], "big")) for key, _ in rows]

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
            verdict = self._condemn_content(layout.upload_content(item.ref), item.age, now_ms)
            if verdict is Verdict.IN_USE:
                self._finish(item)
                return []
        return self._condemn_parts(item, now_ms)

    def _condemn_blob(self, item: GarbageItem, now_ms: int) -> list[BlobRef]:
        if self._condemn_content(layout.blob_content(item.ref), item.age, now_ms) is Verdict.CONDEMNED:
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
        blobs: list[BlobRef] = []
        for key, _ in self._keyspace.scan(scope, tag, layout.prefix_end(tag), GARBAGE_SLICE_MAX):
            ref = key[len(tag) :].decode()
            if self._condemn_content(layout.blob_content(ref), item.age, now_ms) is Verdict.CONDEMNED:
                blobs.append(BlobRef(ref))
            else:
                self._remove_from_slice(item, ref)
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

        One commit deletes the parts' rows and records the slice. The caller then marks the blobs for deletion one at a
        time.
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
        for blob in blobs:
            self._remove_from_slice(item, blob)

    def _remove_from_slice(self, item: GarbageItem, ref: str) -> None:
        """Remove the blob `ref` from the garbage item's slice (its current batch of blobs to delete).

        Call this when the blob has been deleted or has turned out to be in use.
        """

        def attempt() -> None:
            tx = self._in(layout.bucket_scope(item.home))
            self._clear_garbage(tx, layout.blob_content(ref), item.age)
            tx.delete(layout.SLICE + layout.number(item.id) + ref.encode())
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
            blob
            for blob in self.unreferenced(blobs)
            if self._condemn_content(layout.blob_content(blob), None, now_ms) is Verdict.CONDEMNED
        ]

    def unreferenced(self, blobs: Sequence[BlobRef]) -> Sequence[BlobRef]:
        contents = [(blob, layout.blob_content(blob)) for blob in blobs]
        return [blob for blob, content in contents if not self._is_in_use(self._content(content), content, None)]

    def expire_condemned(self, before_ms: int, limit: int) -> int:
        count = 0
        for scope in layout.content_scopes():
            end = layout.CONDEMNED + layout.number(max(before_ms, 0))
            for key, _ in self._keyspace.scan(scope, layout.CONDEMNED, end, limit - count):
                self._retried(partial(self._expire, scope, key))
                count += 1
        return count

    def _expire(self, scope: bytes, key: bytes) -> None:
        content = key[9:]
        tx = self._in(scope)
        value = tx.get(content)
        for holder in load_content(value).holders if value else ():
            self._lift_fence(holder, content)
        tx.delete(content)
        tx.delete(key)
        tx.commit()
