"""The S3 requests and errors of each minute of the last hour, for the console's charts.

As a minute begins, each worker writes its totals into a ring in its own counter file. Any worker can read all rings,
including those of dead workers. The minutes are those of the monotonic clock, which a machine's processes share.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from itertools import pairwise
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.observe.metrics import worker_files
from bleepstore.observe.metrics.mmap_values import Key, MmapValues, read
from bleepstore.observe.metrics.requests import DURATIONS, STREAMED, WHOLE

MINUTE_S: Final = 60
MINUTES: Final = 60
# The ring is three records of MINUTES values. The minute is written last and read first, and is 0 in an unused slot.
_RING: Final = (("history", "minute"), ("history", "requests"), ("history", "errors"))

Records = Iterable[tuple[Key, list[float]]]


class Counts(NamedTuple):
    requests: int
    errors: int


def is_charted(operation: str) -> bool:
    return bool(operation) and not operation.startswith("Console")


def is_error(status: int) -> bool:
    return status >= 400 and status != 404  # clients often ask what exists


def record_forever(own: MmapValues) -> None:
    while True:
        record(own, time.monotonic())
        runtime.sleep(MINUTE_S - time.monotonic() % MINUTE_S)


def record(own: MmapValues, now_s: float) -> None:
    """Note the totals with which this minute begins, unless that is done. The first minute begins with zero."""
    minute, (totals, noted) = _minute(now_s), _summarise(own.read())
    if minute not in noted:
        at_minute, at_requests, at_errors = (own.offset(key, MINUTES) + minute % MINUTES for key in _RING)
        own.values[at_requests], own.values[at_errors] = map(float, totals if noted else (0, 0))
        own.values[at_minute] = float(minute)


def all_workers(own: MmapValues) -> list[Records]:
    directory = worker_files.directory()
    return [own.read()] if directory is None else [read(path) for _, path in worker_files.counter_files(directory)]


def last_hour(workers: Iterable[Records], now_s: float) -> list[Counts]:
    """Return the counts of each minute, beginning with the current, unfinished one."""
    requests, errors = [0] * MINUTES, [0] * MINUTES
    for totals, noted in map(_summarise, workers):
        readings = [totals]
        for age in range(MINUTES):  # if a minute is missing, the file had no worker then, and its totals stood still
            readings.append(noted.get(_minute(now_s) - age, readings[-1]))
        for age, (end, start) in enumerate(pairwise(readings)):
            requests[age] += max(0, end.requests - start.requests)
            errors[age] += max(0, end.errors - start.errors)
    return list(map(Counts, requests, errors))


def _minute(now_s: float) -> int:
    return int(now_s // MINUTE_S) + 1


def _summarise(records: Records) -> tuple[Counts, dict[int, Counts]]:
    """Return a worker's current totals, and those that it has noted, by minute."""
    requests, errors, ring = 0, 0, {}
    for key, values in runtime.paced(records):
        if key in _RING:
            ring[key] = [int(each) for each in values]
        elif key[0] in (WHOLE, STREAMED) and is_charted(str(key[1])):
            count = int(sum(values[:DURATIONS]))
            requests += count
            errors += count if is_error(int(key[4])) else 0
    slots = zip(*(ring.get(key, ()) for key in _RING), strict=False)
    return Counts(requests, errors), {minute: Counts(*totals) for minute, *totals in slots if minute}
