"""A pool of reusable, page-aligned buffers for writing files.

Direct I/O requires page-aligned memory. Buffers are reused because a new buffer causes page faults, which take longer
than filling the buffer with data.
"""

from __future__ import annotations

import mmap

BUFFER_BYTES = 1 << 20
FREE_MAX = 8  # maximum number of unused buffers kept for reuse
SCARCE_ABOVE = 24  # above this many buffers in use, idle writers release theirs


class Buffers:
    """The buffer pool of one backend in one process. Thread-safe; each buffer has one user at a time."""

    def __init__(self) -> None:
        self._free: list[memoryview] = []
        # The `id`s of the buffers in use. Unlike a counter, a set can be updated by several threads without a lock.
        self._lent: set[int] = set()

    @property
    def lent(self) -> int:
        return len(self._lent)

    @property
    def are_scarce(self) -> bool:
        return len(self._lent) > SCARCE_ABOVE

    def take(self) -> memoryview:
        """Return a page-aligned buffer of BUFFER_BYTES. Its content is undefined."""
        try:
            buffer = self._free.pop()
        except IndexError:
            buffer = memoryview(mmap.mmap(-1, BUFFER_BYTES, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS))
        self._lent.add(id(buffer))
        return buffer

    def give_back(self, buffer: memoryview) -> None:
        self._lent.discard(id(buffer))
        if len(self._free) < FREE_MAX:
            self._free.append(buffer)

    def lose(self, buffer: memoryview) -> None:
        """Stop counting a buffer as in use, but do not return it to the pool.

        Call this instead of `give_back` if another thread may still be writing to the buffer.
        """
        self._lent.discard(id(buffer))
