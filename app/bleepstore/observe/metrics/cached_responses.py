"""Keeps the request metrics for responses served from the response cache, at the cost of one addition per response.

A cached response takes only about 20 us of CPU time, so even one addition to a counter in mapped memory (0.13 us) is
noticeable. The request count and the total duration are therefore packed into one floating-point number. Before its
response is sent, each request adds 1 to the integer part, and its scaled duration to the fractional part.

There is one *record* of counters for each combination of metric labels and response size. Bytes therefore need no
counter: their total is the record's count times its response size.

The packed number must be reset before its fractional part reaches 1 or loses precision. The method `settle()`, which
runs a few times a second, unpacks the number into separate totals for the count and the seconds. This is called a
*settlement*.

A settlement takes several steps. Between any two steps, another process may read the record, or a signal may kill this
process. To stay consistent at every step, a record has these values:

    0 ended         number of finished settlements; equal to `begun` unless one is in progress
    1 packed        requests + their seconds x PACKED_PER_S, since the last settlement
    2 count         settled requests
    3 seconds       total duration of the settled requests
    4 new count     the next values of `count` and `seconds`, which include `packed`;
    5 new seconds   both are written before `begun` is incremented
    6 begun         number of started settlements

Readers load the values in this order. If `ended` equals `begun`, no settlement overlapped the read, and values 1 to 3
are valid. Otherwise values 4 and 5 are valid.
"""

from __future__ import annotations

from math import floor
from typing import Final

from bleepstore.observe.metrics.families import DURATION_BUCKETS_S
from bleepstore.observe.metrics.mmap_values import Key, MmapValues

REPEAT: Final = "repeat"
# Each process has one record per combination of labels and size. Beyond this limit, cached responses are counted like
# other requests.
RECORDS_MAX: Final = 1_024
# Slower responses are counted like other requests, so every response in a record falls in the first duration bucket.
QUICK_S: Final = DURATION_BUCKETS_S[0]
PACKED_PER_S: Final = 1 / 256  # scales durations, so that half a million requests of QUICK_S add up to less than 1
SETTLE_THRESHOLD: Final = 4_096  # a record is settled once `packed` holds this many requests

ENDED, PACKED, COUNT, SECONDS, NEW_COUNT, NEW_SECONDS, BEGUN, WIDTH = range(8)


class CachedResponseCounts:
    """Counts the responses that one process serves from its response cache.

    Use it only in the thread that runs gevent's event loop.
    """

    def __init__(self, cells: MmapValues) -> None:
        self._cells = cells
        self._values = cells.values
        self._offsets: dict[Key, int] = {}

    def offset(self, *key: str | int) -> int | None:
        """Return the offset in mapped memory of the counter for one kind of cached response.

        The parameter `key` consists of the metric labels and the response's size. Return None if the key is new and
        there are already RECORDS_MAX counter records.

        The counter packs the number of responses and their total duration into one value. To count a response that took
        at most QUICK_S seconds, add `1 + seconds * PACKED_PER_S` to that value.
        """
        found = self._offsets.get(key)
        if found is None and len(self._offsets) < RECORDS_MAX:
            found = self._offsets[key] = self._cells.offset((REPEAT, *key), WIDTH) + PACKED
            self._repair(found - PACKED)
        return found

    def settle(self) -> None:
        for offset in self._offsets.values():
            if self._values[offset] >= SETTLE_THRESHOLD:
                self._settle(offset - PACKED)

    def _settle(self, base: int) -> None:
        values = self._values
        count, seconds = unpack_record(list(values[base : base + WIDTH]))
        values[base + NEW_COUNT], values[base + NEW_SECONDS] = count, seconds
        values[base + BEGUN] += 1.0
        self._finish(base)

    def _repair(self, base: int) -> None:
        """Finish updating the group of counters at offset `base`, if a killed worker left it half updated.

        `_settle()` takes several steps to unpack a combined counter into a request count and a total duration. If a
        worker is killed between those steps, the next worker to use the counters completes them here.
        """
        if self._values[base + ENDED] != self._values[base + BEGUN]:
            self._finish(base)

    def _finish(self, base: int) -> None:
        values = self._values
        values[base + COUNT], values[base + SECONDS] = values[base + NEW_COUNT], values[base + NEW_SECONDS]
        values[base + PACKED] = 0.0
        values[base + ENDED] = values[base + BEGUN]


def unpack_record(values: list[float]) -> tuple[float, float]:
    """Return the number of requests and their total duration in seconds, given one group of raw counter values."""
    if values[ENDED] != values[BEGUN]:
        return values[NEW_COUNT], values[NEW_SECONDS]
    packed = values[PACKED]
    count = floor(packed)
    return values[COUNT] + count, values[SECONDS] + (packed - count) / PACKED_PER_S
