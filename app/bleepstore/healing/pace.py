"""Limits the rate at which one task heals blobs.

The scrub pauses between its batches. Healing must also pause within a batch, because it cannot stop in the middle of a
blob and continue later.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from typing import Final

BURST_S: Final = 1.0  # an idle task saves up for at most this long
BATCH_S: Final = 10  # a batch takes on what the rate allows in this time, so that it soon records its progress
BEAT_EVERY_S: Final = 60.0


class Pace:
    """The allowance of one task, which all of its threads share. A rate of 0 means no limit."""

    def __init__(
        self,
        bytes_per_s: int = 0,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], object] = time.sleep,
    ) -> None:
        self.batch_bytes = bytes_per_s * BATCH_S or math.inf
        self.spent_bytes = 0
        self._bytes_per_s = bytes_per_s
        self._monotonic, self._sleep = monotonic, sleep
        self._lock = threading.Lock()
        self._paid_s = self._beat_s = monotonic()

    def spend(self, size_bytes: int, beat: Callable[[], object]) -> None:
        """Block until the rate allows these bytes. While the task is held back, call `beat` every BEAT_EVERY_S."""
        if not self._bytes_per_s:
            return
        with self._lock:
            self.spent_bytes += size_bytes
            until_s = self._paid_s = max(self._paid_s, self._monotonic() - BURST_S) + size_bytes / self._bytes_per_s
        while (now_s := self._monotonic()) < until_s:
            if now_s - self._beat_s >= BEAT_EVERY_S:
                self._beat_s = now_s
                beat()
            self._sleep(min(until_s - now_s, BEAT_EVERY_S))
