"""The buffers in which uploads collect stripes. A few large uploads get larger ones, and so call the disks less often."""

from __future__ import annotations

from typing import Final

from bleepstore.runtime.transfer_memory import BUDGET, LARGE_BYTES, Share
from bleepstore.storage.buffers import BUFFER_BYTES, Buffers

DOUBLE_BYTES: Final = 2 * BUFFER_BYTES  # a larger buffer gains nothing, because it leaves the processor's caches
DOUBLES_MAX: Final = 4  # in one process
EXTRA_BYTES: Final = 5 * BUFFER_BYTES  # the buffer's second half, and that of two pieces with as much parity as data


class WriteBuffers:
    """Like `Buffers`, with two sizes. Thread-safe."""

    def __init__(self) -> None:
        self.ordinary = Buffers()
        self._doubles = Buffers(size_bytes=DOUBLE_BYTES)
        self._shares: dict[int, Share] = {}  # by the `id` of a double buffer

    def take(self, size_hint: int | None) -> memoryview:
        if (size_hint or 0) <= DOUBLE_BYTES or self._doubles.lent >= DOUBLES_MAX or BUDGET.chunk_bytes() < LARGE_BYTES:
            return self.ordinary.take()
        buffer = self._doubles.take()
        self._shares[id(buffer)] = Share(EXTRA_BYTES)
        return buffer

    def give_back(self, buffer: memoryview) -> None:
        self._release(buffer).give_back(buffer)

    def lose(self, buffer: memoryview) -> None:
        self._release(buffer).lose(buffer)

    def _release(self, buffer: memoryview) -> Buffers:
        """Stop counting a buffer against the memory for transfers, and return its pool."""
        return self._doubles if self._shares.pop(id(buffer), None) else self.ordinary
