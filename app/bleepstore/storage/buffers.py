"""A pool of reusable, page-aligned buffers for writing files.

Direct I/O requires page-aligned memory. Buffers are reused because a new buffer causes page faults, which take longer
than filling the buffer with data.
"""

from __future__ import annotations

import mmap
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from bleepstore.runtime.transfer_memory import BUDGET

BUFFER_BYTES = 1 << 20
FREE_MAX = 8  # maximum number of unused buffers kept for reuse
KEEP_S = 2.0  # a buffer that has been unused for this long is released when another one is given back
SCARCE_ABOVE = 24  # buffers in use; above this, or if the memory for transfers is tight, idle writers release theirs


class Buffers:
    """The buffer pool of one backend in one process. Thread-safe; each buffer has one user at a time."""

    def __init__(self, monotonic: Callable[[], float] = time.monotonic, size_bytes: int = BUFFER_BYTES) -> None:
        self._size_bytes = size_bytes
        self._monotonic = monotonic
        self._free: deque[tuple[float, memoryview]] = deque(maxlen=FREE_MAX)  # each with the time of its return
        # The `id`s of the buffers in use. Unlike a counter, a set can be updated by several threads without a lock.
        self._lent: set[int] = set()

    @property
    def lent(self) -> int:
        return len(self._lent)

    @property
    def are_scarce(self) -> bool:
        return len(self._lent) > SCARCE_ABOVE or BUDGET.is_tight()

    def take(self) -> memoryview:
        """Return a page-aligned buffer. Its content is undefined."""
        try:
            _, buffer = self._free.pop()
        except IndexError:
            buffer = memoryview(mmap.mmap(-1, self._size_bytes, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS))
        self._lent.add(id(buffer))
        return buffer

    def give_back(self, buffer: memoryview) -> None:
        self._lent.discard(id(buffer))
        now_s = self._monotonic()
        self._free.append((now_s, buffer))
        with suppress(IndexError):  # other threads have taken all buffers
            while self._free[0][0] < now_s - KEEP_S:
                self._free.popleft()

    def lose(self, buffer: memoryview) -> None:
        """Stop counting a buffer as in use, but do not return it to the pool.

        Call this instead of `give_back` if another thread may still be writing to the buffer.
        """
        self._lent.discard(id(buffer))
