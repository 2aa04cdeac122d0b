"""Paces the restarts of a child process."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

FIRST_S: Final = 0.25
PAUSE_MAX_S: Final = 10.0
STABLE_S: Final = 30.0  # after a run of this length, the next pause is the shortest again


class BackOff:
    """Doubles the pause after each run that ends early."""

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._pause_s = 0.0
        self._started_s = self._due_s = monotonic()

    @property
    def is_due(self) -> bool:
        return self._monotonic() >= self._due_s

    def started(self) -> None:
        self._started_s = self._monotonic()

    def failed(self) -> float:
        """Record that the process has ended unexpectedly, and return the seconds until it may start again."""
        now_s = self._monotonic()
        was_stable = now_s - self._started_s >= STABLE_S
        self._pause_s = FIRST_S if was_stable else min(max(FIRST_S, 2 * self._pause_s), PAUSE_MAX_S)
        self._due_s = now_s + self._pause_s
        return self._pause_s
