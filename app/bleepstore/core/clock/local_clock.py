"""A process's estimate of the store's clock (store_clock.py), which gives requests the time without any I/O."""

from __future__ import annotations

import time
from collections.abc import Callable


class LocalClock:
    """One process's estimate of the store's clock, extrapolated from the last reading with the monotonic clock.

    If the wall clock is wrong, a period such as a retention period may start late or end late, but never early. If
    `is_trusted` is True, the operator vouches for the wall clock, and it is used as the store's date.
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
        """Update the estimate from a reading of the store's clock, taken at the monotonic time `monotonic_ms`.

        `date_ms` is the store's date at that time, and `floor_ms` is the earliest timestamp that a new row may get.
        """
        self._date_ms, self._floor_ms = date_ms - monotonic_ms, floor_ms - monotonic_ms

    def stamp_ms(self) -> int:
        """Return the timestamp for a new row: the wall-clock time, or the earliest allowed time if that is later."""
        wall_ms, floor_ms = self.wall_ms(), self.monotonic() * 1_000 + self._floor_ms
        return wall_ms if wall_ms >= floor_ms else int(floor_ms)

    def date_ms(self) -> int:
        """Return a lower bound for the true current time, or 0 if the store's clock has not been read yet."""
        if self.is_trusted:
            return self.wall_ms()
        if self._date_ms is None:
            return 0
        return min(self.wall_ms(), int(self.monotonic() * 1_000) + self._date_ms)


__all__ = ["LocalClock"]
