"""Memory for parts on their way to a storage service. Its size is limited for each back end and worker.

A writer that waits for its client reports this (`rest`). If another writer then needs memory, the one that has rested
longest moves its bytes to an unnamed file in the directory for temporary files. So a client that pauses does not keep
others from writing, and no disk is used while there is enough memory.
"""

from __future__ import annotations

import mmap
import threading
import time
from collections.abc import Callable
from typing import Protocol

from bleepstore.domain.errors import SlowDown

PART_BYTES = 8 << 20  # S3 needs at least 5 MiB, other services multiples of 256 KiB; 10,000 parts are 78 GiB
CAPACITY_BYTES = PART_BYTES + (1 << 16)  # a writer holds this much before it knows that there is more than one part
PARTS_MAX = 8
WAIT_MAX_S = 10.0
FREE_MAX = 2  # unused buffers of CAPACITY_BYTES that are kept for the next writers


class Resting(Protocol):
    def spill(self) -> None:
        """Move the held bytes to a file and give the memory back, unless this writer is working again.

        Raises: OSError.
        """


class PartMemory:
    """One per back end and process. Thread-safe."""

    def __init__(
        self,
        limit_bytes: int = PARTS_MAX * CAPACITY_BYTES,
        *,
        wait_max_s: float = WAIT_MAX_S,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._limit_bytes = limit_bytes
        self._wait_max_s = wait_max_s
        self._monotonic = monotonic
        self._changed = threading.Condition()
        self._used_bytes = 0
        self._resting: dict[int, Resting] = {}  # by `id`; the one that has rested longest comes first
        self._free: list[memoryview] = []

    @property
    def used_bytes(self) -> int:
        return self._used_bytes

    def take(self, size_bytes: int) -> memoryview:
        """Return memory with undefined content, and wait for it if necessary. Raises: SlowDown.

        The caller must not hold any memory yet, because writers could then wait for each other.
        """
        deadline_s = self._monotonic() + self._wait_max_s
        while True:
            buffer = self.take_at_once(size_bytes)
            if buffer is not None:
                return buffer
            with self._changed:
                left_s = deadline_s - self._monotonic()
                if left_s <= 0:
                    raise SlowDown("The storage service accepts data too slowly. Please reduce your request rate.")
                if not self._resting and self._used_bytes + size_bytes > self._limit_bytes:
                    self._changed.wait(left_s)

    def take_at_once(self, size_bytes: int) -> memoryview | None:
        """Do the same as `take` without waiting.

        None if no memory is free and no resting writer can give up its own.
        """
        while not self._claim(size_bytes):
            with self._changed:
                if not self._resting:
                    return None
                victim = self._resting.pop(next(iter(self._resting)))
            try:
                victim.spill()
            except OSError:
                pass  # no room for a file either: that writer keeps its bytes until its client goes on
        try:
            return self._make(size_bytes)
        except BaseException:
            self._return(size_bytes)
            raise

    def give_back(self, buffer: memoryview) -> None:
        """Take back a buffer that nobody uses any more."""
        if len(buffer) == CAPACITY_BYTES and len(self._free) < FREE_MAX:
            self._free.append(buffer)
        self._return(len(buffer))

    def lose(self, buffer: memoryview) -> None:
        """Take back a buffer that another thread may still be using. It is not reused."""
        self._return(len(buffer))

    def rest(self, writer: Resting) -> None:
        """Note that a writer holds memory while it waits for its client."""
        with self._changed:
            self._resting[id(writer)] = writer
            self._changed.notify_all()

    def wake(self, writer: Resting) -> None:
        with self._changed:
            self._resting.pop(id(writer), None)

    def _claim(self, size_bytes: int) -> bool:
        with self._changed:
            has_room = self._used_bytes + size_bytes <= self._limit_bytes
            if has_room:
                self._used_bytes += size_bytes
            return has_room

    def _make(self, size_bytes: int) -> memoryview:
        if size_bytes == CAPACITY_BYTES:
            try:
                return self._free.pop()
            except IndexError:
                pass
        return mapped(size_bytes)

    def _return(self, size_bytes: int) -> None:
        with self._changed:
            self._used_bytes -= size_bytes
            self._changed.notify_all()


def mapped(size_bytes: int) -> memoryview:
    """Return memory outside the heap.

    When it is released, the system gets it back at once, whichever thread used it.
    """
    return memoryview(mmap.mmap(-1, size_bytes, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS))
