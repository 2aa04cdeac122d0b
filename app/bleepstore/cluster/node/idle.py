"""Lets an idle supervisor skip its steps while there are no requests and nothing changes.

A step is *idle* if it finds nothing wrong and nothing unfinished. While the supervisor skips steps, it only compares
cheap values that change with every vote or commit, such as the size and time of the Raft log. DESIGN.md lists the
resulting delays.
"""

from __future__ import annotations

import mmap
import time
from collections.abc import Callable
from typing import Final

GREET_EVERY_S: Final = 2.5  # an idle node greets the others in every third step
RECENT_S: Final = 5.0  # a request counts as recent for long enough that an idle node hears of it
SKIP_MAX_S: Final = 10.0
IDLE_STEPS: Final = 2  # the first step reads each voter's newest commit, and the second compares them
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


class StepSkipper:
    """Skips steps for up to SKIP_MAX_S, once IDLE_STEPS in a row were idle and their inputs have not changed."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._inputs: object = None
        self._idle_steps = self._idle_before = 0
        self._until_s = 0.0

    @property
    def is_skipping(self) -> bool:
        return self._idle_steps >= IDLE_STEPS and self._monotonic() < self._until_s

    def skips(self, inputs: object) -> bool:
        """Return whether to skip this step. Call it at the start of each step, with None to force the step to run."""
        if inputs is None or inputs != self._inputs:
            self._inputs, self._idle_steps = inputs, 0
        if self.is_skipping:
            return True
        self._idle_before, self._idle_steps = self._idle_steps, 0
        return False

    def found_idle(self) -> None:
        """Record that the current step has found nothing wrong and nothing unfinished."""
        self._idle_steps, self._until_s = self._idle_before + 1, self._monotonic() + SKIP_MAX_S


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
