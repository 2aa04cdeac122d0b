"""A process's estimate of the store's clock (store_clock.py), which gives requests the time without any I/O."""

from __future__ import annotations

import time
from collections.abc import Callable


class LocalClock:
    """One process's estimate of the store's clock: the last reading, plus the monotonic time that has passed since.

    The estimate errs on the safe side. If the wall clock is wrong, a period such as an object's retention period may
    start or end late, but never early.

    The parameter `is_trusted` means that the operator vouches for the wall clock. The wall clock is then used directly
    as the store's date.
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
        """Update this process's estimate of the store's clock from a new reading of that clock.

        The parameter `monotonic_ms` is the monotonic time at which the reading was taken. At that time, the store's
        date was `date_ms`, and the earliest timestamp allowed for a new metadata row was `floor_ms`.
        """
        self._date_ms, self._floor_ms = date_ms - monotonic_ms, floor_ms - monotonic_ms

    def stamp_ms(self) -> int:
        """Return the timestamp for a new metadata row.

        This is normally the wall-clock time. If the wall clock is too far behind the store's clock, the result is
        instead the earliest timestamp that the store's clock allows.
        """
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
