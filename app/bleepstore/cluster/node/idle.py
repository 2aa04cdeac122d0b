"""Lets an idle supervisor *rest*: skip steps while there are no requests and nothing changes.

At rest, it only compares *signs*: cheap values, such as the size and time of the Raft log, that change with every vote
or commit. A step is *calm* if it finds nothing wrong and nothing unfinished. DESIGN.md lists the resulting delays.
"""

from __future__ import annotations

import mmap
import time
from collections.abc import Callable
from typing import Final

GREET_EVERY_S: Final = 2.5  # a node at rest greets the others in every third step
RECENT_S: Final = 5.0  # a request counts as recent for long enough that a resting node hears of it
REST_MAX_S: Final = 10.0
CALM_STEPS: Final = 2  # the first step reads each voter's newest commit, and the second compares them
WRITE_EVERY_S: Final = 5.0
IDLE_WRITE_EVERY_S: Final = 40.0  # with the write's timeout of 15 seconds, a hung disk is noticed within a minute


class Activity:
    """The time of the last client activity, in memory that is shared with all processes forked later."""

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
    """Skips steps for up to REST_MAX_S, once CALM_STEPS in a row were calm and the signs have not changed."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._signs: object = None
        self._calm_steps = self._calm_before = 0
        self._until_s = 0.0

    @property
    def is_resting(self) -> bool:
        return self._calm_steps >= CALM_STEPS and self._monotonic() < self._until_s

    def skips(self, signs: object) -> bool:
        """Return whether to skip this step. Call it at the start of each step, with None to force the step to run."""
        if signs is None or signs != self._signs:
            self._signs, self._calm_steps = signs, 0
        if self.is_resting:
            return True
        self._calm_before, self._calm_steps = self._calm_steps, 0
        return False

    def found_calm(self) -> None:
        """Record that the current step has found nothing wrong and nothing unfinished."""
        self._calm_steps, self._until_s = self._calm_before + 1, self._monotonic() + REST_MAX_S


class WritePace:
    """Schedules a synced write: within WRITE_EVERY_S of any activity, and otherwise every IDLE_WRITE_EVERY_S."""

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
