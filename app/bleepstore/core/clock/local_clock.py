"""A process's estimate of the store's clock (store_clock.py) between readings. Requests use it without I/O."""

from __future__ import annotations

import time
from collections.abc import Callable


class LocalClock:
    """A clock that stays safe if the wall clock is wrong: periods may start late and end late, but never early.

    If `is_trusted`, the operator vouches for the wall clock, and it serves as the store's date.
    """

    def __init__(
        self, wall_ms: Callable[[], int], monotonic: Callable[[], float] = time.monotonic, *, is_trusted: bool = False
    ) -> None:
        self.is_trusted = is_trusted
        self.wall_ms = wall_ms
        self.monotonic = monotonic
        # Both values are offsets from the monotonic clock.
        self._floor_ms = 0
        self._date_ms: int | None = None

    def set(self, monotonic_ms: int, date_ms: int, floor_ms: int) -> None:
        """Record the store's date and the earliest allowed timestamp (`floor_ms`), both as of `monotonic_ms`."""
        self._date_ms, self._floor_ms = date_ms - monotonic_ms, floor_ms - monotonic_ms

    def stamp_ms(self) -> int:
        """Return the timestamp for a new row: the wall-clock time, or the earliest allowed time if that is later."""
        wall_ms, floor_ms = self.wall_ms(), self.monotonic() * 1_000 + self._floor_ms
        return wall_ms if wall_ms >= floor_ms else int(floor_ms)

    def date_ms(self) -> int:
        """Return a date that has certainly been reached. It is 0 until the store's clock has been read."""
        if self.is_trusted:
            return self.wall_ms()
        if self._date_ms is None:
            return 0
        return min(self.wall_ms(), int(self.monotonic() * 1_000) + self._date_ms)


__all__ = ["LocalClock"]
