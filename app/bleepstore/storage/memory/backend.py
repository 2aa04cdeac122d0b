"""Stores blobs in memory, for tests and for stores that can afford to lose data.

Only one process can use the blobs. An optional snapshot file preserves them across restarts.
"""

from __future__ import annotations

import itertools
import secrets
import threading
import time
from collections.abc import Callable, Iterator
from typing import Self

from bleepstore.config import Config
from bleepstore.config.kinds import chosen
from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef, Body, Health
from bleepstore.storage.base import BlobInfo, BlobWriter, ObjectStorage
from bleepstore.storage.memory.snapshot import READ_BYTES, Blob, Chunks, PeriodicSaver, Snapshot

SIZE_MAX_BYTES = 1 << 30
CHUNK_BYTES = READ_BYTES  # size of a blob's chunks; the last one may be shorter
GARBAGE_GRACE_S = 60  # after looking up an object, a reader has this long to open the blobs of its later parts


class MemoryStorage(ObjectStorage):
    """The `memory` backend. `size_max_bytes` limits the total size of all blobs, including unfinished ones.

    If `snapshot_path` is set, the blobs are saved to that file every `snapshot_interval_s` if anything has changed, and
    `open` loads them. Changes since the last snapshot are lost when the process exits.
    """

    name = "memory"
    has_checksums = True  # in its snapshot, which is the only copy outside memory
    shared = False

    def __init__(
        self,
        *,
        size_max_bytes: int = SIZE_MAX_BYTES,
        garbage_grace_s: int = GARBAGE_GRACE_S,
        snapshot_path: str | None = None,
        snapshot_interval_s: float = 60,
        now_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
    ) -> None:
        self.garbage_grace_s = garbage_grace_s
        self._size_max_bytes = size_max_bytes
        self._now_ms = now_ms
        self._mutex = threading.Lock()
        self._blobs: dict[BlobRef, tuple[Chunks, int]] = {}
        self._used_bytes = 0
        self._changes = self._saved_changes = 0
        self.keeps_mark = snapshot_path is not None
        self._snapshot = None if snapshot_path is None else Snapshot(snapshot_path)
        self._is_loaded = False
        self._saving = threading.Lock()  # one snapshot at a time, so that the last one written is the newest
        self._snapshot_interval_s = snapshot_interval_s
        self._saver: PeriodicSaver | None = None

    @classmethod
    def from_config(cls, config: Config) -> Self:
        grace, memory = config.storage.garbage_grace_s, config.storage.memory
        return cls(
            size_max_bytes=memory.max_size_bytes,
            garbage_grace_s=chosen(grace, GARBAGE_GRACE_S),
            snapshot_path=memory.snapshot_path if memory.persistence else None,
            snapshot_interval_s=memory.snapshot_interval_s,
        )

    def open(self) -> None:
        """Load the snapshot file, if there is one, and start writing periodic snapshots.

        Raises: ServiceUnavailable if the snapshot file is damaged or unreadable.
        """
        snapshot = self._snapshot
        if snapshot is None or self._saver is not None:
            return
        snapshot.open()
        if self._is_loaded:
            self._saved_changes = -1  # force a new snapshot: the file may have changed while the backend was closed
        else:
            self._load(snapshot)
        self._saver = PeriodicSaver(self.save, self._snapshot_interval_s)

    def close(self) -> None:
        """Stop writing snapshots. The blobs stay in memory for as long as this object exists.

        No final snapshot is written, because the server is crash-only: it is stopped by being killed.
        """
        saver, self._saver = self._saver, None
        if saver is not None:
            saver.stop()
        if self._snapshot is not None:
            self._snapshot.close()

    def save(self) -> bool:
        """Write a snapshot if anything has changed since the last one. Return whether a snapshot was written.

        Raises: SlowDown, ServiceUnavailable.
        """
        with self._saving:
            if self._snapshot is None or self._changes == self._saved_changes:
                return False
            self._save(self._snapshot)
            return True

    def read_mark(self) -> bytes | None:
        return None if self._snapshot is None else self._snapshot.read_mark()

    def write_mark(self, mark: bytes) -> None:
        if self._snapshot is None:
            return
        with self._saving:
            if not self._snapshot.exists():
                self._save(self._snapshot)
            self._snapshot.write_mark(mark)

    def is_current(self) -> bool:
        return self._snapshot is None or self._snapshot.is_current()

    def check(self) -> Health:
        try:
            if self._snapshot is not None:
                self._snapshot.require()
        except ServiceUnavailable as error:
            return Health(ok=False, detail=error.message)
        is_full = self._used_bytes >= self._size_max_bytes
        return Health(ok=not is_full, detail="the storage is full" if is_full else "")

    def create(self, size_hint: int | None = None) -> MemoryWriter:
        if self._used_bytes + max(size_hint or 0, 1) > self._size_max_bytes:
            raise _full()
        return MemoryWriter(self, BlobRef(secrets.token_hex(16)))

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> MemoryWriter:
        self.create(size_hint)
        return MemoryWriter(self, ref)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        blob = self._blobs.get(ref) or self._unloaded(ref)
        if blob is None:
            raise BlobMissing(f"blob {ref} is missing")
        chunks = blob[0]
        size_bytes = sum(map(len, chunks))
        end = size_bytes if length is None else start + length
        if not 0 <= start <= end <= size_bytes:
            raise InternalError(f"blob {ref} has {size_bytes} bytes, asked for [{start}, {end})")
        if start == end:
            return b""
        first, last = start // CHUNK_BYTES, (end - 1) // CHUNK_BYTES
        if first == last:
            return chunks[first][start % CHUNK_BYTES : (end - 1) % CHUNK_BYTES + 1]
        return _iter_range(chunks, start, end)

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        return self.read(ref, start, length) if ref in self._blobs else None

    def delete(self, ref: BlobRef) -> None:
        with self._mutex:
            chunks, _ = self._blobs.pop(ref, ((), 0))
            self._used_bytes -= sum(map(len, chunks))
            self._changes += 1

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        with self._mutex:
            blobs = list(self._blobs.items())
        unloaded = ((ref, (chunks, modified_ms)) for ref, chunks, modified_ms in self._unloaded_blobs())
        for ref, (chunks, modified_ms) in itertools.chain(blobs, unloaded):
            if modified_ms < before_ms:
                yield BlobInfo(ref, sum(map(len, chunks)), modified_ms)

    def clean_up(self) -> int:
        return 0  # unfinished blobs exist only in memory, so a dead process leaves none

    # -- the snapshot --------------------------------------------------------------------------------------------

    def _load(self, snapshot: Snapshot) -> None:
        """Load all blobs from the snapshot. If this raises ServiceUnavailable, no blob has been loaded."""
        blobs = {ref: (chunks, modified_ms) for ref, chunks, modified_ms in snapshot.read()}
        with self._mutex:
            self._blobs |= blobs
            self._used_bytes += sum(len(chunk) for chunks, _ in blobs.values() for chunk in chunks)
            self._is_loaded = True

    def _save(self, snapshot: Snapshot) -> None:
        with self._mutex:
            changes, blobs = self._changes, list(self._blobs.items())
        snapshot.write((ref, chunks, at_ms) for ref, (chunks, at_ms) in blobs)
        self._saved_changes = changes

    def _unloaded_blobs(self) -> Iterator[Blob]:
        """Yield the blobs in the snapshot file, so that they can be read before `open` has been called.

        Yield nothing if the blobs have already been loaded into memory, or if no snapshot file is configured.
        """
        return iter(()) if self._is_loaded or self._snapshot is None else self._snapshot.read()

    def _unloaded(self, wanted: BlobRef) -> tuple[Chunks, int] | None:
        for ref, chunks, modified_ms in self._unloaded_blobs():
            if ref == wanted:
                return chunks, modified_ms
        return None

    # -- for the writer ------------------------------------------------------------------------------------------

    def take(self, size_bytes: int) -> None:
        """Reserve memory for a writer. Raises: SlowDown if that would exceed the limit."""
        with self._mutex:
            if self._used_bytes + size_bytes > self._size_max_bytes:
                raise _full()
            self._used_bytes += size_bytes

    def give_back(self, size_bytes: int) -> None:
        with self._mutex:
            self._used_bytes -= size_bytes

    def keep(self, ref: BlobRef, chunks: Chunks) -> BlobRef:
        with self._mutex:
            self._blobs[ref] = (chunks, self._now_ms())
            self._changes += 1
        return ref


class MemoryWriter(BlobWriter):
    def __init__(self, storage: MemoryStorage, ref: BlobRef) -> None:
        self._storage = storage
        self._ref = ref
        self._chunks: list[bytes] = []
        self._last = bytearray()
        self._size_bytes = 0
        self._is_open = True

    def write(self, chunk: bytes | memoryview) -> None:
        self._require_open()
        self._storage.take(len(chunk))
        self._size_bytes += len(chunk)
        left = memoryview(chunk)
        while left:
            count = min(len(left), CHUNK_BYTES - len(self._last))
            self._last += left[:count]
            left = left[count:]
            if len(self._last) == CHUNK_BYTES:
                self._chunks.append(bytes(self._last))
                self._last = bytearray()

    def commit(self) -> BlobRef:
        self._require_open()
        self._is_open = False
        if self._last:
            self._chunks.append(bytes(self._last))
        return self._storage.keep(self._ref, self._chunks)

    def discard(self) -> None:
        if self._is_open:
            self._is_open = False
            self._chunks, self._last = [], bytearray()
            self._storage.give_back(self._size_bytes)

    def _require_open(self) -> None:
        if not self._is_open:
            raise ValueError("this writer is closed")


def _iter_range(chunks: Chunks, start: int, end: int) -> Iterator[bytes]:
    """Yield the bytes [start, end). The iterator keeps the chunks alive even if the blob is deleted."""
    while start < end:
        stop = min(end, (start // CHUNK_BYTES + 1) * CHUNK_BYTES)
        at = start % CHUNK_BYTES
        yield chunks[start // CHUNK_BYTES][at : at + stop - start]
        start = stop


def _full() -> SlowDown:
    return SlowDown("The storage is full. Please free space, or try again later.")
