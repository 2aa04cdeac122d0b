"""Writes one blob to a local file, bypassing the page cache where possible.

Whole pages are written with direct I/O, normally 1 MiB at a time. Direct I/O cannot write a partial page, so the last
bytes of the file go through the page cache.

Uploaded data is seldom read again soon. Direct I/O avoids a copy, the allocation of cache pages, and a writeback that a
later fsync would have to wait for. If the file system does not support direct I/O, all writes use the cache.
"""

from __future__ import annotations

import os
from typing import Protocol

from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import RoomWriter
from bleepstore.storage.buffers import BUFFER_BYTES, Buffers
from bleepstore.storage.local import files
from bleepstore.util import syscalls

ALLOCATE_MIN_BYTES = 4 << 20  # for smaller files, preallocating costs more than it saves
PAGE_BYTES = 4_096


class Directory(Protocol):
    """The attributes and methods of `LocalStorage` that a blob writer needs."""

    buffers: Buffers
    writes_directly: bool  # set to False when the file system rejects direct I/O

    def require_space(self, size_bytes: int) -> None:
        """Raise SlowDown if there is not enough free space."""

    def move_in(self, temporary: str, ref: BlobRef) -> None:
        """Rename the finished temporary file to the permanent path of the blob `ref`."""


class LocalWriter(RoomWriter):
    """Writes one blob. Only one thread at a time may use it."""

    def __init__(self, storage: Directory, ref: BlobRef, temporary: str, fd: int, size_hint: int) -> None:
        """Create a writer for the empty file at the path `temporary`. `fd` is a writable descriptor of that file.

        If the constructor raises OSError, it has closed and deleted the file.
        """
        self._storage = storage
        self._ref = ref
        self._temporary = temporary
        self._size_bytes = 0  # bytes written to the file
        self._allocated_bytes = 0
        self._is_done = False
        self._buffer: memoryview | None = None
        self._buffered_bytes = 0  # bytes in the buffer, not yet written to the file
        self._remainder = b""  # unwritten bytes (less than a page), kept here while the writer has no buffer
        self._fd = fd
        self._is_direct = storage.writes_directly and self._enable_direct()
        if size_hint >= ALLOCATE_MIN_BYTES:
            self._allocate(size_hint)

    def room(self) -> memoryview:
        self._open_fd()
        buffer = self._buffer
        if buffer is None:
            buffer = self._buffer = self._storage.buffers.take()
            self._buffered_bytes = len(self._remainder)
            buffer[: self._buffered_bytes] = self._remainder
            self._remainder = b""
        return buffer[self._buffered_bytes :]

    def wrote(self, count: int) -> None:
        """Record that the caller has put `count` bytes into the buffer that `room()` returned.

        If the buffer is then full, write it to the file.

        Raises: SlowDown if the disk is full; ServiceUnavailable if the disk fails.
        """
        self._buffered_bytes += count
        if self._buffered_bytes == BUFFER_BYTES:
            self._flush(self._buffered_bytes)

    def pause(self) -> None:
        """Release the write buffer to the shared pool while the client is idle, so that other writers can use it.

        If the buffer holds data, it is flushed and released only when the pool is running low.

        Raises: SlowDown if the disk is full; ServiceUnavailable if the disk fails.
        """
        buffer = self._buffer
        if buffer is None or (self._buffered_bytes and not self._storage.buffers.are_scarce):
            return
        self._flush(self._buffered_bytes - self._buffered_bytes % PAGE_BYTES)
        self._remainder = bytes(buffer[: self._buffered_bytes])
        self._give_back()

    def commit(self) -> BlobRef:
        fd = self._open_fd()
        with files.as_s3_errors():
            self._write_rest(fd)
            if self._allocated_bytes > self._size_bytes:
                os.ftruncate(fd, self._size_bytes)
            syscalls.fsync(fd)  # never retried: after a failed fsync, the kernel no longer knows which pages were dirty
            self._close()
            self._storage.move_in(self._temporary, self._ref)
        self._is_done = True
        return self._ref

    def discard(self) -> None:
        if self._is_done:
            return
        self._is_done = True
        buffer, self._buffer = self._buffer, None
        if buffer is not None:
            # Do not reuse the buffer: another thread may still be filling it.
            self._storage.buffers.lose(buffer)
        try:
            self._close()
            os.unlink(self._temporary)
        except OSError:
            pass  # the original error matters more; `clean_up` deletes the file after this process exits

    # -- the buffer ----------------------------------------------------------------------------------------------

    def _flush(self, count: int) -> None:
        """Write the first `count` buffered bytes (whole pages), and move the remainder to the start of the buffer."""
        buffer, fd = self._buffer, self._open_fd()
        if buffer is None or not count:
            return
        with files.as_s3_errors():
            if self._size_bytes + count > self._allocated_bytes:
                self._storage.require_space(0)
            self._write_all(fd, buffer[:count])
        rest = self._buffered_bytes - count
        buffer[:rest] = buffer[count : self._buffered_bytes]
        self._buffered_bytes = rest

    def _write_rest(self, fd: int) -> None:
        self._flush(self._buffered_bytes - self._buffered_bytes % PAGE_BYTES)
        rest = self._remainder if self._buffer is None else self._buffer[: self._buffered_bytes]
        if rest:
            self._storage.require_space(0)
            if self._is_direct:
                self._disable_direct(fd)
            self._write_all(fd, rest)
        self._give_back()

    def _write_all(self, fd: int, left: bytes | memoryview) -> None:
        left = memoryview(left)
        while left:
            try:
                written = os.write(fd, left)
            except OSError as error:
                if not self._is_direct or error.errno not in files.DIRECT_UNSUPPORTED:
                    raise
                self._fall_back_to_cache(fd)
                continue
            self._size_bytes += written
            left = left[written:]

    def _give_back(self) -> None:
        buffer, self._buffer, self._buffered_bytes = self._buffer, None, 0
        if buffer is not None:
            self._storage.buffers.give_back(buffer)

    # -- the file ------------------------------------------------------------------------------------------------

    def _enable_direct(self) -> bool:
        try:
            files.set_direct(self._fd, is_direct=True)
        except OSError:
            self._storage.writes_directly = False
        return self._storage.writes_directly

    def _fall_back_to_cache(self, fd: int) -> None:
        """Stop using direct I/O for this file, because the file system rejected it.

        If the first write was rejected, disable direct I/O for later files too.
        """
        if not self._size_bytes:
            self._storage.writes_directly = False
        self._disable_direct(fd)

    def _disable_direct(self, fd: int) -> None:
        self._is_direct = False
        files.set_direct(fd, is_direct=False)

    def _allocate(self, size_hint: int) -> None:
        try:
            self._allocated_bytes = syscalls.allocate(self._fd, size_hint)
        except BaseException:
            self.discard()
            raise

    def _open_fd(self) -> int:
        if self._fd < 0:
            raise ValueError("this writer is closed")
        return self._fd

    def _close(self) -> None:
        fd, self._fd = self._fd, -1
        if fd >= 0:
            os.close(fd)
