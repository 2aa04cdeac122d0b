"""A rate limiter for users or client addresses, kept in memory that all workers share.

Each user or address is identified by a name and has a slot with two numbers: the hash of the name and a timestamp. Each
request moves the timestamp forward by one interval, for example by 0.1 s at a limit of 10 requests per second. Requests
are rejected while the timestamp is too far ahead of the clock. The clock catches up by itself, so slots need no timers,
and a slot whose timestamp is in the past can be reused for another name.

There are no locks. If two workers count the same name in the same microsecond, one count may be lost. If more names are
active than there are slots, the name that has been idle longest loses its count. In both cases, a few extra requests
get through.
"""

from __future__ import annotations

import mmap
from typing import Final

SLOTS: Final = 16_384
NEIGHBOURS: Final = 8  # the number of consecutive slots that are searched for a name
_MASK: Final = SLOTS - 1
_BYTES: Final = 8  # the size of each hash and timestamp


class RateCounter:
    """Enforces one rate limit separately for each user or address.

    Create the counter before the workers are forked, so that they share its memory and Python's hash seed.
    """

    def __init__(self, count: int, per_s: float) -> None:
        """Allow a burst of `count` requests, and a sustained rate of `count` requests every `per_s` seconds."""
        memory = memoryview(mmap.mmap(-1, 2 * SLOTS * _BYTES))  # untouched pages use no memory
        self._hashes = memory[: SLOTS * _BYTES].cast("q")
        self._times = memory[SLOTS * _BYTES :].cast("d")
        self._step_s = per_s / count
        self._ahead_max_s = per_s - self._step_s / 2  # includes half a step of slack for rounding errors

    def take(self, name: str, now_s: float) -> bool:
        """Count a request of the user or address `name`, unless it is over its limit. Return whether it was counted.

        `now_s` is the current time on a monotonic clock.
        """
        slot = self._find(hash(name))
        until_s = max(self._times[slot], now_s)
        if until_s - now_s > self._ahead_max_s:
            return False
        self._times[slot] = until_s + self._step_s
        return True

    def wait_s(self, name: str, now_s: float) -> float:
        """Return the seconds until `take` will allow another request for this name."""
        return max(0.0, self._times[self._find(hash(name))] - now_s - self._ahead_max_s)

    def _find(self, hashed: int) -> int:
        """Return the index of the hash table slot that tracks a user or address, given the hash of its name.

        Search NEIGHBOURS consecutive slots, starting at the position that the hash selects. If the name is not found,
        reset the slot among them that has been idle longest, and assign that slot to the name.
        """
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
