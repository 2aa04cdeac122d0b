"""Count answers that are repeated from memory, each with a single addition before it is sent.

Such an answer takes about 20 us of processor time in all, of which an addition to mapped memory takes 0.13 us. So one
number holds what a request adds: 1 for the request itself, and its seconds as a fraction. All answers in a record have
the same size, so their bytes are a product.

A few times a second, `settle` splits this number into a count and seconds, before the fraction reaches 1 or loses
digits. That takes several steps. Between any two of them another process may read the record, or a signal may end this
process. So a record has these values:

    0 ended         how often it was settled; equal to `begun` unless it is being settled now
    1 packed        requests + their seconds x PACKED_PER_S, since it was last settled
    2 count         requests that were settled
    3 seconds       the seconds of those requests
    4 new count     the next values of `count` and `seconds`, which include `packed`;
    5 new seconds   written before `begun` is increased
    6 begun         how often a settling was begun

Readers take the values in this order. If `ended` and `begun` are equal, nothing was settled in between, and values 1 to
3 are valid. Otherwise the new count and the new seconds are.
"""

from __future__ import annotations

from math import floor
from typing import Final

from bleepstore.observe.metrics.families import DURATION_BUCKETS_S
from bleepstore.observe.metrics.mmap_values import Cells, Key

REPEAT: Final = "repeat"
# Records of a process: one for each set of labels and size. Further answers are counted like all other requests.
RECORDS_MAX: Final = 1_024
# Slower answers are counted like all other requests. So all in a record are in the first bucket of durations.
QUICK_S: Final = DURATION_BUCKETS_S[0]
PACKED_PER_S: Final = 1 / 256  # half a million requests of QUICK_S do not add up to 1
SETTLED_FROM: Final = 4_096  # requests in `packed`; records with fewer are not settled yet

ENDED, PACKED, COUNT, SECONDS, NEW_COUNT, NEW_SECONDS, BEGUN, WIDTH = range(8)


class Repeats:
    """The records of one process. Only for the thread of its hub."""

    def __init__(self, cells: Cells) -> None:
        self._cells = cells
        self._values = cells.values
        self._places: dict[Key, int] = {}

    def place(self, *key: str | int) -> int | None:
        """Return where to add `1 + seconds * PACKED_PER_S` for each answer that took at most QUICK_S.

        None means that there are RECORDS_MAX records already. The last element of the key is the answer's size.
        """
        found = self._places.get(key)
        if found is None and len(self._places) < RECORDS_MAX:
            found = self._places[key] = self._cells.place((REPEAT, *key), WIDTH) + PACKED
            self._repair(found - PACKED)
        return found

    def settle(self) -> None:
        for place in self._places.values():
            if self._values[place] >= SETTLED_FROM:
                self._settle(place - PACKED)

    def _settle(self, base: int) -> None:
        values = self._values
        count, seconds = taken_apart(list(values[base : base + WIDTH]))
        values[base + NEW_COUNT], values[base + NEW_SECONDS] = count, seconds
        values[base + BEGUN] += 1.0
        self._finish(base)

    def _repair(self, base: int) -> None:
        """Finish the settling that a predecessor had begun when it was killed."""
        if self._values[base + ENDED] != self._values[base + BEGUN]:
            self._finish(base)

    def _finish(self, base: int) -> None:
        values = self._values
        values[base + COUNT], values[base + SECONDS] = values[base + NEW_COUNT], values[base + NEW_SECONDS]
        values[base + PACKED] = 0.0
        values[base + ENDED] = values[base + BEGUN]


def taken_apart(values: list[float]) -> tuple[float, float]:
    """Return the number of requests in a record, and their seconds."""
    if values[ENDED] != values[BEGUN]:
        return values[NEW_COUNT], values[NEW_SECONDS]
    packed = values[PACKED]
    count = floor(packed)
    return values[COUNT] + count, values[SECONDS] + (packed - count) / PACKED_PER_S
