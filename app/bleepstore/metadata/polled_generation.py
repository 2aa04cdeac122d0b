"""A number that several machines share, and that each of them knows without asking.

While somebody asks for the number, the process reads it again every REFRESH_S. It trusts what it has read for LIFETIME_S
from the beginning of the read. A change of the number is acknowledged only after LIFETIME_S, when no process
still trusts the old one. Only the length of that time counts, so the machines' clocks need not agree.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from threading import Event, Lock
from typing import Final

from bleepstore import runtime

REFRESH_S: Final = 0.25
LIFETIME_S: Final = 1.0
IDLE_S: Final = 10.0  # without a question for so long, the process stops reading
STOP_MAX_S: Final = 1.0  # how long a stop waits for a read that is under way
UNKNOWN: Final = 1  # odd: what was read must not be cached (`MetadataStore.identities_generation`)


class Watched:
    """`read` returns the number. It may wait, and is called in a thread of its own, which `value` starts."""

    def __init__(self, read: Callable[[], int], monotonic: Callable[[], float] = time.monotonic) -> None:
        self._read = read
        self._monotonic = monotonic
        self._number = UNKNOWN
        self._until_s = self._asked_s = monotonic()
        self._lock = Lock()
        self._is_running = False
        self._stopped = Event()
        self._reading = Lock()

    def value(self) -> int:
        """Return twice the number, or UNKNOWN if it may have changed. Never waits."""
        now_s = self._asked_s = self._monotonic()
        if not self._is_running:
            self._start()
        return self._number if now_s < self._until_s else UNKNOWN

    def change(self, commit: Callable[[], bool]) -> bool:
        """Call `commit`, which changes the number, and return its result when every process has noticed."""
        self._until_s = self._monotonic()
        is_done = commit()
        if is_done:
            runtime.sleep(LIFETIME_S)
        return is_done

    def stop(self) -> None:
        """Stop reading, so that the caller can close the connections. The number stays unknown from now on.

        Waits up to STOP_MAX_S for a read that is under way.
        """
        self._stopped.set()
        if self._reading.acquire(timeout=STOP_MAX_S):
            self._reading.release()
        self._until_s = self._monotonic()

    def _start(self) -> None:
        with self._lock:
            if not self._is_running and not self._stopped.is_set():
                self._is_running = True
                runtime.start_thread(self._watch)

    def _watch(self) -> None:
        while not self._stopped.is_set() and self._monotonic() - self._asked_s < IDLE_S:
            with self._reading, suppress(Exception):  # the server is away: nothing is trusted until it answers
                self._refresh()
            self._stopped.wait(REFRESH_S)
        self._is_running = False

    def _refresh(self) -> None:
        if not self._stopped.is_set():
            began_s = self._monotonic()
            self._number, self._until_s = self._read() * 2, began_s + LIFETIME_S


__all__ = ["LIFETIME_S", "UNKNOWN", "Watched"]
