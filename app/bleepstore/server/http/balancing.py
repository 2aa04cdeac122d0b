"""The number of connections that each worker holds, in memory that all workers share.

With one listener the kernel wakes every worker, and the first one accepts all that is waiting: of sixteen connections
one worker got sixteen and the other none. So a worker that holds more than another one lets that one accept first.
"""

from __future__ import annotations

import mmap
from collections.abc import Iterable

SLOTS_MAX = 64
_NOBODY = -1
_BYTES = 8  # of one slot


class Shares:
    """Created by the master before the first fork. The master gives each worker a slot and takes it back at the end."""

    def __init__(self) -> None:
        self._held = memoryview(mmap.mmap(-1, SLOTS_MAX * _BYTES)).cast("q")
        for slot in range(SLOTS_MAX):
            self._held[slot] = _NOBODY

    def take(self, taken: Iterable[int]) -> int:
        """Return the lowest slot that is not in `taken`. Raises: ValueError if there is none."""
        slot = min(set(range(SLOTS_MAX)).difference(taken))
        self._held[slot] = 0
        return slot

    def give_back(self, slot: int) -> None:
        self._held[slot] = _NOBODY

    def note(self, slot: int, connections: int) -> None:
        self._held[slot] = connections

    def is_ahead(self, slot: int) -> bool:
        """Return whether another worker holds fewer connections. A difference of up to an eighth does not count."""
        held = self._held
        ours = held[slot]
        return any(theirs >= 0 and theirs + theirs // 8 < ours for theirs in held)
