"""Counters, histograms and gauges. Each process keeps their values in its own memory-mapped file (mmap_values.py).

Only one thread at a time may update a given value.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Callable
from typing import Final

from bleepstore.observe.metrics import families
from bleepstore.observe.metrics.families import Family
from bleepstore.observe.metrics.mmap_values import Key, MmapValues

Add = Callable[[float], None]

VITALS_EVERY_S: Final = 0.25
LAG_KEPT_S: Final = 15.0  # the maximum lag is reported for at least this long, and for at most twice as long
LIVE_GAUGES: Final = (families.S3_IN_FLIGHT, families.SQLITE_QUEUE, families.HUB_LAG)
HUB_LAG_WIDTH: Final = 2  # two values: the lag in seconds, and the time at which it was written


def adder(mmap_values: MmapValues, family: Family, *labels: str) -> Add:
    values, offset = mmap_values.values, mmap_values.offset(_key(family, labels), 1)

    def add(amount: float) -> None:
        values[offset] += amount

    return add


def setter(mmap_values: MmapValues, family: Family, *labels: str) -> Add:
    values, offset = mmap_values.values, mmap_values.offset(_key(family, labels), 1)

    def set_to(value: float) -> None:
        values[offset] = value

    return set_to


def observer(mmap_values: MmapValues, family: Family, *labels: str) -> Add:
    """Return a function that records one observation in a histogram. It increments a bucket and adds to the sum."""
    bounds, width = family.buckets, len(family.buckets) + 2
    values, offset = mmap_values.values, mmap_values.offset(_key(family, labels), width)
    total = offset + width - 1

    def observe(value: float) -> None:
        values[offset + bisect_left(bounds, value)] += 1.0
        values[total] += value

    return observe


def _key(family: Family, labels: tuple[str, ...]) -> Key:
    return (family.name, *labels)


class Series:
    """A metric with labels. Calling it with label values returns a function that updates that time series.

    A Series can be constructed before the process forks, because it does not touch the process's metrics file until it
    is first called. Each update function is created on first use and then cached.
    """

    def __init__(self, mmap_values: Callable[[], MmapValues], make: Callable[..., Add], family: Family) -> None:
        self._mmap_values = mmap_values
        self._make = make
        self._family = family
        self._functions: dict[tuple[str, ...], Add] = {}

    def __call__(self, *labels: str) -> Add:
        """Return the function that updates the time series with these label values.

        The label values must come from a bounded set, because each combination is cached.
        """
        function = self._functions.get(labels)
        if function is None:
            function = self._functions[labels] = self._make(self._mmap_values(), self._family, *labels)
        return function


class SqliteMetrics:
    """Metrics of the SQLite engine. Use it only from the engine's writer thread."""

    def __init__(self, mmap_values: Callable[[], MmapValues]) -> None:
        self._commit_seconds = Series(mmap_values, observer, families.SQLITE_COMMIT)
        self._batch = Series(mmap_values, observer, families.SQLITE_BATCH)
        self._busy = Series(mmap_values, adder, families.SQLITE_BUSY)
        self._checkpoint_seconds = Series(mmap_values, observer, families.SQLITE_CHECKPOINT)

    def committed(self, writes: int, seconds: float) -> None:
        self._batch()(writes)
        self._commit_seconds()(seconds)

    def busy(self) -> None:
        self._busy()(1)

    def checkpointed(self, seconds: float) -> None:
        self._checkpoint_seconds()(seconds)


class BackgroundMetrics:
    """Metrics of one background task. Use it only from the greenlet or thread that runs the task."""

    def __init__(
        self, mmap_values: Callable[[], MmapValues], task: str, wall_clock_s: Callable[[], float] = time.time
    ) -> None:
        self._task = task
        self._wall_clock_s = wall_clock_s
        self._runs = Series(mmap_values, adder, families.BACKGROUND_RUNS)
        self._actions = Series(mmap_values, adder, families.BACKGROUND_ACTIONS)
        self._last = Series(mmap_values, setter, families.BACKGROUND_LAST)
        self._seconds = Series(mmap_values, observer, families.BACKGROUND_DURATION)

    def ran(self, seconds: float) -> None:
        """Record a successful run."""
        self._runs(self._task, "ok")(1)
        self._seconds(self._task)(seconds)
        self._last(self._task)(self._wall_clock_s())

    def failed(self) -> None:
        self._runs(self._task, "failed")(1)

    def did(self, action: str, count: int) -> None:
        """Add `count` to the number of times that the background task has performed `action`.

        `action` becomes a metric label, so it must come from a small, fixed set of names.
        """
        self._actions(self._task, action)(count)


class Vitals:
    """Samples two gauges a few times a second: the event loop's lag, and the number of queued metadata writes."""

    def __init__(
        self,
        mmap_values: MmapValues,
        queue_depth: Callable[[], int],
        sleep: Callable[[float], object],
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        """Create the sampler. `queue_depth()` returns the number of writes that are waiting for the metadata engine."""
        self._values = mmap_values.values
        self._lag = mmap_values.offset((families.HUB_LAG.name,), HUB_LAG_WIDTH)
        self._set_depth = setter(mmap_values, families.SQLITE_QUEUE)
        self._queue_depth = queue_depth
        self._sleep = sleep
        self._monotonic = monotonic
        self._worst_s, self._worst_before_s = 0.0, 0.0
        self._window_start_s = self._values[self._lag + 1] = monotonic()

    def run_forever(self) -> None:
        while True:
            self.sample()

    def sample(self) -> None:
        """Take one sample: sleep for a fixed interval, and record how much later than requested this greenlet woke up.

        That delay is the lag of the gevent hub. The number of queued metadata writes is recorded too.
        """
        began_s = self._monotonic()
        self._sleep(VITALS_EVERY_S)
        now_s = self._monotonic()
        self._worst_s = max(self._worst_s, now_s - began_s - VITALS_EVERY_S)
        self._values[self._lag] = max(self._worst_s, self._worst_before_s)
        self._values[self._lag + 1] = now_s
        self._set_depth(self._queue_depth())
        if now_s - self._window_start_s >= LAG_KEPT_S:
            self._worst_before_s, self._worst_s, self._window_start_s = self._worst_s, 0.0, now_s


def lag_at(now_s: float, lag_s: float, written_s: float) -> float:
    """Return a worker's event loop lag at the time `now_s`. The worker last reported `lag_s`, at the time `written_s`.

    A worker whose event loop is blocked cannot report anything, so a late report also counts as lag. For example, if
    the next report is 3 seconds overdue, the result is 3 or `lag_s`, whichever is greater.
    """
    return max(lag_s, now_s - written_s - VITALS_EVERY_S) if written_s else 0.0


def reset_live(mmap_values: MmapValues) -> None:
    """Reset the gauges that show a worker's current state, such as its requests in flight.

    A new worker takes over the counter file of the worker that it replaces. Without the reset, these gauges would keep
    showing the old worker's values.
    """
    for family in LIVE_GAUGES:
        width = HUB_LAG_WIDTH if family is families.HUB_LAG else 1
        offset = mmap_values.offset(_key(family, ()), width)
        for index in range(offset, offset + width):
            mmap_values.values[index] = 0.0
