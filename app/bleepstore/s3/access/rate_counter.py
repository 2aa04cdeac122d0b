"""Count how often users or addresses do something, in memory that all workers share.

Each name has a slot of two numbers: the hash of the name, and the time until which its requests are accounted for. A
request moves this time on by the interval that the rate allows it. When the time lies too far ahead of the clock, the
name has to wait. So a slot needs no timer, and one that was not used for a while is as good as free.

There are no locks. If two workers count for one name in the same microsecond, one of the counts may be lost. If more
names are active than there are slots, the one that has been quiet for longest loses its count. Both only let a few more
requests through.
"""

from __future__ import annotations

import mmap
from typing import Final

SLOTS: Final = 16_384
NEIGHBOURS: Final = 8  # slots that a name may have
_MASK: Final = SLOTS - 1
_BYTES: Final = 8  # of each number


class Rate:
    """Make it before the fork: workers inherit the memory, and the secret with which Python hashes names."""

    def __init__(self, count: int, per_s: float) -> None:
        """Allow `count` requests at once, and as many again in each following `per_s` seconds, spread evenly."""
        memory = memoryview(mmap.mmap(-1, 2 * SLOTS * _BYTES))  # pages that are never used take no memory
        self._hashes = memory[: SLOTS * _BYTES].cast("q")
        self._times = memory[SLOTS * _BYTES :].cast("d")
        self._step_s = per_s / count
        self._ahead_max_s = per_s - self._step_s / 2  # half a step more than needed, because sums are rounded

    def take(self, name: str, now_s: float, count_max: int = 1) -> int:
        """Count up to `count_max` requests, as many as the rate allows, and return their number.

        `now_s` is a monotonic time.
        """
        slot = self._find(hash(name))
        until_s = max(self._times[slot], now_s)
        room_s = self._ahead_max_s - (until_s - now_s)
        if room_s < 0:
            return 0
        taken = min(count_max, 1 + int(room_s / self._step_s))
        self._times[slot] = until_s + taken * self._step_s
        return taken

    def wait_s(self, name: str, now_s: float) -> float:
        """Return the seconds until `take` will allow the next request, if nobody else takes it before."""
        return max(0.0, self._times[self._find(hash(name))] - now_s - self._ahead_max_s)

    def _find(self, hashed: int) -> int:
        """Return the slot of a name. A new name takes the one of its neighbours that has been quiet for longest."""
        if self._hashes[hashed & _MASK] == hashed:
            return hashed & _MASK
        slots = [(hashed + step) & _MASK for step in range(NEIGHBOURS)]
        for slot in slots:
            if self._hashes[slot] == hashed:
                return slot
        slot = min(slots, key=self._times.__getitem__)
        self._times[slot] = 0.0
        self._hashes[slot] = hashed
        return slot
