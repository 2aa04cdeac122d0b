"""Writes a blob into the database file of the SQLite storage backend. Only the current chunk is kept in memory."""

from __future__ import annotations

import contextlib
from typing import Protocol

from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import RoomWriter
from bleepstore.storage.sqlite.database import CHUNK_BYTES


class Chunks(Protocol):
    """The methods of `SqliteStorage` that a writer uses to store its chunks."""

    def require_space(self, size_bytes: int) -> None: ...

    def begin(self, ref: BlobRef, chunk: memoryview) -> int: ...

    def go_on(self, blob_id: int, number: int, chunk: memoryview) -> None: ...

    def finish(self, ref: BlobRef, blob_id: int | None, number: int, rest: memoryview, size_bytes: int) -> None: ...

    def remove(self, blob_id: int) -> None: ...


class SqliteWriter(RoomWriter):
    """Writes one blob, chunk by chunk. Only one thread may use it at a time."""

    def __init__(self, storage: Chunks, ref: BlobRef) -> None:
        self._storage = storage
        self._ref = ref
        self._blob_id: int | None = None  # known once a chunk is stored
        self._number = 0  # the number of the chunk in memory
        # The kernel allocates the buffer's pages only when they are written, so a short blob uses little memory.
        self._buffer: memoryview | None = None
        self._held = 0
        self._is_open = True

    def room(self) -> memoryview:
        self._require_open()
        if self._buffer is None:
            self._buffer = memoryview(bytearray(CHUNK_BYTES))
        return self._buffer[self._held :]

    def wrote(self, count: int) -> None:
        """Append `count` bytes to the blob. The caller has put them at the start of the buffer from `room()`.

        Bytes are collected in memory, and written to the database once they fill a chunk.

        Raises: SlowDown if the file cannot grow; ServiceUnavailable if the disk fails.
        """
        self._require_open()
        self._held += count
        if self._held == CHUNK_BYTES and self._buffer is not None:
            self._storage.require_space(CHUNK_BYTES)
            if self._blob_id is None:
                self._blob_id = self._storage.begin(self._ref, self._buffer)
            else:
                self._storage.go_on(self._blob_id, self._number, self._buffer)
            self._number += 1
            self._held = 0

    def commit(self) -> BlobRef:
        self._require_open()
        rest = memoryview(b"") if self._buffer is None else self._buffer[: self._held]
        size_bytes = self._number * CHUNK_BYTES + self._held
        self._storage.require_space(self._held)
        self._storage.finish(self._ref, self._blob_id, self._number, rest, size_bytes)
        self._is_open, self._buffer = False, None
        return self._ref

    def discard(self) -> None:
        if not self._is_open:
            return
        self._is_open, self._buffer = False, None
        if self._blob_id is not None:
            # Do not mask the original error. `clean_up` removes the chunks after this process has ended.
            with contextlib.suppress(S3Error):
                self._storage.remove(self._blob_id)

    def _require_open(self) -> None:
        if not self._is_open:
            raise ValueError("this writer is closed")
