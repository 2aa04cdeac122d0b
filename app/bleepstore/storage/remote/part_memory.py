"""Memory for upload parts that are waiting to be sent to a storage service.

Each worker has a separate memory limit for each backend. It is lower while the memory for transfers is tight.

A writer that is waiting for its client marks itself idle. If another writer needs memory, the writer that has been idle
longest spills its bytes to an unnamed temporary file. A paused client therefore cannot block other uploads, and no disk
is used while there is enough memory.
"""

from __future__ import annotations

import mmap
import threading
import time
from typing import Protocol

from bleepstore.domain.errors import SlowDown
from bleepstore.runtime.transfer_memory import BUDGET, Share

# S3 requires parts of at least 5 MiB, and other services require multiples of 256 KiB. At this size, 10,000 parts hold
# 78 GiB.
PART_BYTES = 8 << 20
# A writer buffers this much before it concludes that the blob needs more than one part.
CAPACITY_BYTES = PART_BYTES + (1 << 16)
PARTS_MAX = 8
TIGHT_PARTS_MAX = 2  # one part can be sent while another fills
WAIT_MAX_S = 10.0
FREE_MAX = 2  # maximum number of unused full-size buffers kept for reuse


class IdleWriter(Protocol):
    def spill(self) -> None:
        """Free memory for another writer: move the buffered bytes to a temporary file and release the buffer.

        The pool calls this on a writer that has marked itself idle. If the writer has resumed since then, the call does
        nothing. Raises: OSError.
        """


class PartMemory:
    """A thread-safe pool of buffers for upload parts, with a memory limit. Each backend has one pool per process."""

    def __init__(self, limit_bytes: int = PARTS_MAX * CAPACITY_BYTES, *, wait_max_s: float = WAIT_MAX_S) -> None:
        self._limit_bytes = limit_bytes
        self._wait_max_s = wait_max_s
        self._changed = threading.Condition()
        self._share = Share()
        self._idle: dict[int, IdleWriter] = {}  # keyed by `id`, longest idle first
        self._free: list[memoryview] = []

    @property
    def used_bytes(self) -> int:
        return self._share.size_bytes

    def take(self, size_bytes: int) -> memoryview:
        """Return a buffer with undefined content, waiting for memory if necessary. Raises: SlowDown.

        The caller must not already hold a buffer. Otherwise writers could deadlock, each waiting for another's memory.
        """
        deadline_s = time.monotonic() + self._wait_max_s
        while True:
            buffer = self.take_at_once(size_bytes)
            if buffer is not None:
                return buffer
            with self._changed:
                left_s = deadline_s - time.monotonic()
                if left_s <= 0:
                    raise SlowDown("The storage service accepts data too slowly. Please reduce your request rate.")
                if not self._idle and not self._has_room(size_bytes):
                    self._changed.wait(left_s)

    def take_at_once(self, size_bytes: int) -> memoryview | None:
        """Return a buffer without waiting, or None if there is not enough memory.

        If necessary, this first frees memory by making idle uploads move their buffered bytes to disk.
        """
        while not self._claim(size_bytes):
            with self._changed:
                if not self._idle:
                    return None
                victim = self._idle.pop(next(iter(self._idle)))
            try:
                victim.spill()
            except OSError:
                pass  # the disk is full too, so the idle writer keeps its buffer until its client resumes
        try:
            return self._make(size_bytes)
        except BaseException:
            self._return(size_bytes)
            raise

    def give_back(self, buffer: memoryview) -> None:
        """Release a buffer that is no longer in use."""
        if len(buffer) == CAPACITY_BYTES and len(self._free) < FREE_MAX:
            self._free.append(buffer)
        self._return(len(buffer))

    def lose(self, buffer: memoryview) -> None:
        """Stop counting a buffer against the pool's memory limit, and never reuse the buffer.

        Call this instead of `give_back()` if another thread may still be using the buffer.
        """
        self._return(len(buffer))

    def mark_idle(self, writer: IdleWriter) -> None:
        """Record that a writer is waiting for its client, so that the pool may reclaim its buffer with `spill()`."""
        with self._changed:
            self._idle[id(writer)] = writer
            self._changed.notify_all()

    def mark_active(self, writer: IdleWriter) -> None:
        with self._changed:
            self._idle.pop(id(writer), None)

    def _claim(self, size_bytes: int) -> bool:
        with self._changed:
            has_room = self._has_room(size_bytes)
            if has_room:
                self._share.resize(self.used_bytes + size_bytes)
            return has_room

    def _has_room(self, size_bytes: int) -> bool:
        total = self.used_bytes + size_bytes
        return total <= self._limit_bytes and (total <= TIGHT_PARTS_MAX * CAPACITY_BYTES or not BUDGET.is_tight())

    def _make(self, size_bytes: int) -> memoryview:
        if size_bytes == CAPACITY_BYTES:
            try:
                return self._free.pop()
            except IndexError:
                pass
        return mapped(size_bytes)

    def _return(self, size_bytes: int) -> None:
        with self._changed:
            self._share.resize(self.used_bytes - size_bytes)
            self._changed.notify_all()


def mapped(size_bytes: int) -> memoryview:
    """Allocate a buffer with mmap, so that its memory returns to the operating system as soon as it is released.

    Unlike memory from malloc, mapped memory is returned no matter which thread has used it.
    """
    return memoryview(mmap.mmap(-1, size_bytes, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS))
