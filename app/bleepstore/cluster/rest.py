"""Lets a supervisor do less while there are no requests and nothing changes. DESIGN.md has the resulting delays."""

from __future__ import annotations

import mmap
import time
from collections.abc import Callable
from typing import Final

GREET_EVERY_S: Final = 2.5  # a node at rest greets the others in every third step
RECENT_S: Final = 5.0  # long enough for such a node to hear of one request
REST_MAX_S: Final = 10.0
CALM_STEPS: Final = 2  # the first step reads each voter's newest commit, and the second compares them
WRITE_EVERY_S: Final = 5.0
IDLE_WRITE_EVERY_S: Final = 40.0  # a hung disk gets 15 seconds more, and must be noticed within a minute


class Activity:
    """When a worker last had a client. The memory is shared with the processes that are forked afterwards."""

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self.monotonic = monotonic
        self._noted_s = memoryview(mmap.mmap(-1, 8)).cast("d")
        self.note()

    def note(self) -> None:
        self._noted_s[0] = self.monotonic()

    @property
    def is_recent(self) -> bool:
        return self.monotonic() - self._noted_s[0] < RECENT_S


class Rest:
    """Skips the steps that would find what the last ones found."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._signs: object = None
        self._calm_steps = self._calm_before = 0
        self._until_s = 0.0

    @property
    def is_resting(self) -> bool:
        return self._calm_steps >= CALM_STEPS and self._monotonic() < self._until_s

    def skips(self, signs: object) -> bool:
        """Begin a step. `signs` are cheap facts that change when there is work, or None if the step must run."""
        if signs is None or signs != self._signs:
            self._signs, self._calm_steps = signs, 0
        if self.is_resting:
            return True
        self._calm_before, self._calm_steps = self._calm_steps, 0
        return False

    def found_calm(self) -> None:
        """End a step that has found nothing wrong and nothing unfinished."""
        self._calm_steps, self._until_s = self._calm_before + 1, self._monotonic() + REST_MAX_S


class WritePace:
    """Schedules a synced write: within WRITE_EVERY_S of any news, and otherwise every IDLE_WRITE_EVERY_S."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self.is_owed = False
        self._earliest_s = self._latest_s = 0.0

    def is_due(self, *, has_news: bool) -> bool:
        self.is_owed |= has_news
        return self._monotonic() >= (self._earliest_s if self.is_owed else self._latest_s)

    def begin(self) -> None:
        now_s = self._monotonic()
        self.is_owed, self._earliest_s, self._latest_s = False, now_s + WRITE_EVERY_S, now_s + IDLE_WRITE_EVERY_S

    def retry_after(self, pause_s: float) -> None:
        self._earliest_s = self._latest_s = self._monotonic() + pause_s
