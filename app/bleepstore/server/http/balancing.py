"""Balances connections across workers, using a connection count per worker in shared memory.

The workers share one listener, so the kernel wakes all of them and the first one accepts everything that is waiting. To
prevent that, a busy worker lets workers with fewer connections accept first.
"""

from __future__ import annotations

import mmap
from collections.abc import Iterable

SLOTS_MAX = 64
_FREE = 1 << 29  # more connections than any worker has
_BYTES = 8  # per slot


class ConnectionBalancer:
    """An array in shared memory that holds each worker's connection count.

    The master process creates the array before the first fork. It assigns each worker an index (a "slot"), and frees
    the slot when the worker exits.
    """

    def __init__(self) -> None:
        self._held = memoryview(mmap.mmap(-1, SLOTS_MAX * _BYTES)).cast("q")
        for slot in range(SLOTS_MAX):
            self._held[slot] = _FREE

    def take(self, taken: Iterable[int]) -> int:
        """Assign a new worker the lowest counter slot that no other worker uses, and return that slot.

        The parameter `taken` lists the slots of the other workers. Raises: ValueError if no slot is free.
        """
        slot = min(set(range(SLOTS_MAX)).difference(taken))
        self._held[slot] = 0
        return slot

    def give_back(self, slot: int) -> None:
        self._held[slot] = _FREE

    def note(self, slot: int, connections: int) -> None:
        self._held[slot] = connections

    def is_ahead(self, slot: int) -> bool:
        """Return whether the worker in `slot` has noticeably more connections than some other worker.

        Its count must exceed the other worker's count by more than one eighth.
        """
        fewest = min(self._held)
        return fewest + fewest // 8 < self._held[slot]
