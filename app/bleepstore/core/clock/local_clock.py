"""Lets a request read the current time without any I/O.

To guard against wrong system clocks, the store keeps its own clock in the metadata (store_clock.py). This module
extrapolates from the last reading of that clock.
"""

from __future__ import annotations

import time
from collections.abc import Callable


class LocalClock:
    """One process's estimate of the time on the store's clock.

    The store's clock is kept in the metadata, to guard against wrong wall clocks. The estimate is the last reading of
    that clock plus the monotonic time that has elapsed since.

    Two methods use the estimate to limit the effect of a wrong wall clock. `stamp_ms()` keeps new timestamps from being
    too early, and `date_ms()` keeps expiry checks from running ahead. A wrong wall clock can therefore lengthen an
    object's retention period, but cannot shorten it.

    If `is_trusted` is true, the operator vouches for the wall clock, and `date_ms()` simply returns the wall-clock
    time.
    """

    def __init__(
        self, wall_ms: Callable[[], int], monotonic: Callable[[], float] = time.monotonic, *, is_trusted: bool = False
    ) -> None:
        self.is_trusted = is_trusted
        self.wall_ms = wall_ms
        self.monotonic = monotonic
        # The two values below are stored as offsets from the monotonic clock.
        self._floor_ms = 0
        self._date_ms: int | None = None

    def set(self, monotonic_ms: int, date_ms: int, floor_ms: int) -> None:
        """Record a new reading of the store's clock. Later times are extrapolated from this reading.

        * `monotonic_ms`: this machine's monotonic time when the reading was taken.
        * `date_ms`: the time that the store's clock showed.
        * `floor_ms`: the earliest timestamp that `stamp_ms()` may return at that moment.
        """
        self._date_ms, self._floor_ms = date_ms - monotonic_ms, floor_ms - monotonic_ms

    def stamp_ms(self) -> int:
        """Return the timestamp for a new metadata row. This is normally the wall-clock time.

        If the wall clock has fallen too far behind, for example because it was set back, return the earliest allowed
        timestamp instead. That is the `floor_ms` from the last call to `set()`, plus the monotonic time elapsed since.
        """
        wall_ms, floor_ms = self.wall_ms(), self.monotonic() * 1_000 + self._floor_ms
        return wall_ms if wall_ms >= floor_ms else int(floor_ms)

    def date_ms(self) -> int:
        """Return the earlier of the wall-clock time and the store's estimated time, so that nothing expires too soon.

        If the wall clock is trusted (`is_trusted`), always return the wall-clock time. Otherwise, return 0 until
        `set()` has supplied a reading of the store's clock.
        """
        if self.is_trusted:
            return self.wall_ms()
        if self._date_ms is None:
            return 0
        return min(self.wall_ms(), int(self.monotonic() * 1_000) + self._date_ms)
