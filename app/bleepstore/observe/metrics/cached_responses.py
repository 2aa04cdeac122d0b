"""Keeps the request metrics for responses served from the response cache.

A cached response takes only about 20 us of CPU time, so every addition to a counter in mapped memory (0.13 us) is
noticeable. To need one addition per response instead of two, this module packs the request count and the total duration
into one floating-point number. For example, three requests that took 0.001 seconds in total are stored as
`3 + 0.001 * PACKED_PER_S`.

There is one *record* of counters for each combination of metric labels and response size. Bytes need no counter,
because their total is the record's request count times its response size.

A record stays consistent even if another process reads it during an update, or if the updating process is killed.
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

# The indexes of a record's fields. To *settle* a record is to move the contents of PACKED into COUNT and SECONDS.
#   ENDED        number of finished settlements
#   PACKED       requests since the last settlement (integer part) and their scaled duration (fractional part)
#   COUNT        number of requests up to the last settlement
#   SECONDS      total duration of those requests
#   NEW_COUNT    the value that COUNT will have after the settlement in progress
#   NEW_SECONDS  the value that SECONDS will have after the settlement in progress
#   BEGUN        number of started settlements
ENDED, PACKED, COUNT, SECONDS, NEW_COUNT, NEW_SECONDS, BEGUN, WIDTH = range(8)


class CachedResponseCounts:
    """Counts the responses that one process serves from its response cache.

    Use it only in the thread that runs gevent's event loop.
    """

    def __init__(self, mmap_values: MmapValues) -> None:
        self._mmap_values = mmap_values
        self._values = mmap_values.values
        self._offsets: dict[Key, int] = {}

    def offset(self, *key: str | int) -> int | None:
        """Return the offset in mapped memory of the counter for `key`.

        `key` is a combination of metric labels and response size. Return None if `key` has no counter yet and the limit
        of RECORDS_MAX counters has been reached.

        The counter holds both the number of responses and their total duration. To count a response, add
        `1 + seconds * PACKED_PER_S` before sending it, where `seconds` is the time taken to prepare the response. Use
        the counter only if `seconds` is at most QUICK_S.
        """
        found = self._offsets.get(key)
        if found is None and len(self._offsets) < RECORDS_MAX:
            found = self._offsets[key] = self._mmap_values.offset((REPEAT, *key), WIDTH) + PACKED
            self._repair(found - PACKED)
        return found

    def settle(self) -> None:
        # Runs a few times a second, to reset PACKED before its fractional part reaches 1 or loses precision.
        for offset in self._offsets.values():
            if self._values[offset] >= SETTLE_THRESHOLD:
                self._settle(offset - PACKED)

    def _settle(self, base: int) -> None:
        values = self._values
        count, seconds = unpack_record(list(values[base : base + WIDTH]))
        # Write the new totals first. Once BEGUN is incremented, readers and `_repair()` rely on them.
        values[base + NEW_COUNT], values[base + NEW_SECONDS] = count, seconds
        values[base + BEGUN] += 1.0
        self._finish(base)

    def _repair(self, base: int) -> None:
        """Finish settling the record at offset `base`, if a previous worker was killed in the middle of `_settle()`."""
        if self._values[base + ENDED] != self._values[base + BEGUN]:
            self._finish(base)

    def _finish(self, base: int) -> None:
        values = self._values
        values[base + COUNT], values[base + SECONDS] = values[base + NEW_COUNT], values[base + NEW_SECONDS]
        values[base + PACKED] = 0.0
        values[base + ENDED] = values[base + BEGUN]


def unpack_record(values: list[float]) -> tuple[float, float]:
    """Return the number of requests and their total duration in seconds, given the values of one record.

    The values must have been read from mapped memory in index order, so that a concurrent update can be detected.
    """
    if values[ENDED] != values[BEGUN]:
        # A settlement overlapped the read or was interrupted, so PACKED, COUNT and SECONDS may be inconsistent.
        return values[NEW_COUNT], values[NEW_SECONDS]
    packed = values[PACKED]
    count = floor(packed)
    return values[COUNT] + count, values[SECONDS] + (packed - count) / PACKED_PER_S
