"""The SQL side of garbage collection: marks unused blobs for deletion ("condemns" them), one batch at a time."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from bleepstore.domain.multipart import PART_NUMBER_MAX
from bleepstore.domain.types import BlobRef, Garbage, GarbageKind
from bleepstore.metadata.base import GARBAGE_BATCH_MAX, GARBAGE_SLICE_MAX
from bleepstore.metadata.sql import garbage
from bleepstore.metadata.sql.mutation import Mutation, Read, Value
from bleepstore.metadata.sql.writing import SqlWrites

MANIFESTS_MAX = 100  # versions that `spare` checks for references to an upload's unlisted parts


class SqlSweeping(SqlWrites):
    def garbage(self, before_ms: int, limit: int) -> Sequence[Garbage]:
        found = self._read(garbage.READ_GARBAGE, {"before_ms": before_ms, "limit": limit})
        return [Garbage(id_, GarbageKind(kind), ref, created_ms) for id_, kind, ref, created_ms in found]

    def count_garbage(self, before_ms: int, limit: int) -> int:
        return int(self._opened.scan_rows(garbage.COUNT_GARBAGE, {"before_ms": before_ms, "limit": limit})[0][0])

    def spare(self, piece: Garbage) -> bool:
        """Cancel a queued deletion that would destroy parts of a live object. Return whether it was cancelled.

        Only deletions of *unlisted* parts need this safeguard. Those are parts that a client uploaded but left out of
        CompleteMultipartUpload. Garbage collection deletes every part that is missing from the upload's part list,
        without looking at object versions. If that list were wrong, it could delete a part that a version still uses.
        """
        # For a single blob or a whole upload, garbage collection itself checks that no version uses the data.
        if piece.kind is not GarbageKind.UNLISTED:
            return False
        # After appends, several versions can share one upload. An append only adds parts, so it is enough to read the
        # newest few versions: they use every part that the older ones use.
        used = _numbers_in(self._read(garbage.VERSION_RUNS, {"upload_id": piece.ref, "limit": MANIFESTS_MAX}))
        if used <= _numbers_in(self._read(garbage.UPLOAD_RUNS, {"upload_id": piece.ref})):
            return False
        # If some parts really are unlisted, they are deleted with the other parts, once no version uses the upload.
        return bool(self._write_rows(garbage.DROP_UNLISTED_ENTRY, {"id": piece.id}))

    def condemn(self, garbage_id: int, now_ms: int) -> list[BlobRef]:
        """Mark the next batch of blobs for deletion, and return them. The caller may then delete them from storage.

        `garbage_id` identifies an entry in the garbage collection queue, which may cover many blobs. An empty result
        means that the entry has no blobs left and has been removed from the queue.
        """
        blobs: list[BlobRef] = []
        while not blobs:
            entry = self._read(garbage.READ_GARBAGE_ENTRY, {"id": garbage_id})
            if not entry:
                break
            kind, ref = entry[0]
            # The candidates are read outside the write transaction, which then decides which of them may be deleted.
            mutation, params = _next_batch(self._read, GarbageKind(kind), ref)
            rows = self._write_rows(mutation, {**params, "id": garbage_id, "now_ms": now_ms})
            blobs = [BlobRef(row[0]) for row in rows]
        return blobs

    def condemn_each(self, pieces: Sequence[Garbage], now_ms: int) -> dict[Garbage, list[BlobRef]]:
        """Condemn single blobs and the unshared parts of manifests, in one commit. Return the blobs by entry."""
        by_id = {entry.id: entry for entry in pieces if entry.kind in (GarbageKind.BLOB, GarbageKind.MANIFEST)}
        found: dict[Garbage, list[BlobRef]] = {}
        if by_id:
            named = {**_batch(by_id.values()), "now_ms": now_ms, "limit": GARBAGE_BATCH_MAX}
            for id_, blob in self._write_rows(garbage.CONDEMN_EACH, named):
                found.setdefault(by_id[id_], []).extend([blob] if blob else ())
        return found

    def forget(self, garbage_id: int, blobs: Sequence[BlobRef]) -> None:
        self.write(garbage.FORGET, {"id": garbage_id, "blobs": json.dumps(blobs)})

    def forget_each(self, deleted: Mapping[Garbage, Sequence[BlobRef]]) -> None:
        if blobs := [blob for each in deleted.values() for blob in each]:
            self.write(garbage.FORGET_EACH, {**_batch(deleted), "blobs": json.dumps(blobs)})

    def postpone_garbage(self, contents: Sequence[tuple[GarbageKind, str]], now_ms: int) -> None:
        named: dict[str, Value] = {"contents": json.dumps(contents), "now_ms": now_ms}
        if self._read(garbage.READ_POSTPONABLE, named):
            self.write(garbage.POSTPONE, named)

    def condemn_orphans(self, blobs: Sequence[BlobRef], now_ms: int) -> Sequence[BlobRef]:
        found = self._write_rows(garbage.CONDEMN_ORPHANS, {"blobs": json.dumps(blobs), "now_ms": now_ms})
        return [BlobRef(row[0]) for row in found]

    def unreferenced(self, blobs: Sequence[BlobRef]) -> Sequence[BlobRef]:
        return [BlobRef(row[0]) for row in self._read(garbage.UNREFERENCED, {"blobs": json.dumps(blobs)})]

    def expire_condemned(self, before_ms: int, limit: int) -> int:
        return len(self._write_rows(garbage.EXPIRE_CONDEMNED, {"before_ms": before_ms, "limit": limit}))


def _batch(entries: Collection[Garbage]) -> dict[str, Value]:
    return {"ids": json.dumps([each.id for each in entries]), "latest_ms": max(each.created_ms for each in entries)}


def _next_batch(read: Read, kind: GarbageKind, ref: str) -> tuple[Mutation, dict[str, Value]]:
    if kind is GarbageKind.BLOB:
        return garbage.CONDEMN_BLOB, {}
    if kind is GarbageKind.MANIFEST:
        return garbage.CONDEMN_MANIFEST, {"upload_id": ref, "numbers": _numbers(read, ref)}
    if kind is GarbageKind.UNLISTED:
        return garbage.CONDEMN_UNLISTED, {"upload_id": ref, "numbers": _unlisted(read, ref)}
    pending = read(garbage.PENDING_UPLOAD, {"bucket_id": int(ref)})
    upload_id = pending[0][0] if pending else None
    return garbage.CONDEMN_PENDING, {
        "bucket_id": int(ref),
        "upload_id": upload_id,
        "numbers": "[]" if upload_id is None else _numbers(read, upload_id),
        "limit": GARBAGE_SLICE_MAX,
    }


def _numbers(read: Read, upload_id: str) -> str:
    rows = read(garbage.PART_NUMBERS, {"upload_id": upload_id, "limit": GARBAGE_SLICE_MAX})
    return json.dumps([row[0] for row in rows])


def _unlisted(read: Read, upload_id: str) -> str:
    """Find a batch of parts that were uploaded but left out of the completed object.

    Return their part numbers as a JSON array. A completed upload's parts and part list never change, so the result
    cannot become outdated.
    """
    listed = _numbers_in(read(garbage.UPLOAD_RUNS, {"upload_id": upload_id}))
    rows = read(garbage.PART_NUMBERS, {"upload_id": upload_id, "limit": PART_NUMBER_MAX})
    return json.dumps([row[0] for row in rows if row[0] not in listed][:GARBAGE_SLICE_MAX])


def _numbers_in(rows: Sequence[Any]) -> set[int]:
    """Return the set of part numbers that these database rows list.

    Each row has one column, a JSON array of ranges of consecutive parts. A range has the form [first, count, ...], so
    [5, 3, ...] stands for parts 5, 6 and 7.
    """
    numbers: set[int] = set()
    for runs in {row[0] for row in rows}:
        for first, count, _ in json.loads(runs):
            numbers.update(range(first, first + count))
    return numbers
