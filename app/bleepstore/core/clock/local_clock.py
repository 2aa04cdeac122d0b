"""Gives requests the time without any I/O, by extrapolating from the last reading of the store's clock.

The store's clock (store_clock.py) is a clock kept in the metadata, as a safeguard against wrong system clocks.
"""

from __future__ import annotations

import time
from collections.abc import Callable


class LocalClock:
    """One process's estimate of the store's clock, which is kept in the metadata to guard against wrong wall clocks.

    The estimate is the last reading of that clock, plus the monotonic time that has passed since. It errs on the safe
    side: if the wall clock is wrong, an object's retention period, for example, may start or end late, but never early.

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
        """Record a new reading of the shared clock that is kept in the metadata. Later times are extrapolated from it.

        * `monotonic_ms`: this machine's monotonic time when the reading was taken.
        * `date_ms`: the time that the shared clock showed.
        * `floor_ms`: the earliest timestamp that `stamp_ms()` may return at that moment.
        """
        self._date_ms, self._floor_ms = date_ms - monotonic_ms, floor_ms - monotonic_ms

    def stamp_ms(self) -> int:
        """Return the timestamp for a new metadata row: the wall-clock time, but no earlier than a lower limit.

        The limit is the `floor_ms` last passed to `set()`, plus the monotonic time that has passed since. It takes
        effect if the wall clock has fallen too far behind, for example because it was set back.
        """
        wall_ms, floor_ms = self.wall_ms(), self.monotonic() * 1_000 + self._floor_ms
        return wall_ms if wall_ms >= floor_ms else int(floor_ms)

    def date_ms(self) -> int:
        """Return the current time, erring on the early side. Return 0 if `set()` has not supplied a clock reading yet.

        If the wall clock is trusted (`is_trusted`), always return the wall-clock time.
        """
        if self.is_trusted:
            return self.wall_ms()
        if self._date_ms is None:
            return 0
        return min(self.wall_ms(), int(self.monotonic() * 1_000) + self._date_ms)


__all__ = ["LocalClock"]
