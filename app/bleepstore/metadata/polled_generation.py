"""A local copy of a generation counter that several machines share through a database server.

While the counter is in use, each process polls it every REFRESH_S. A value is trusted for LIFETIME_S from the start of
the read. A change is acknowledged only after LIFETIME_S, when no process trusts the old value any more. Only durations
matter, so the machines' clocks need not agree.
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
IDLE_S: Final = 10.0  # polling stops when `value` has not been called for this long
STOP_MAX_S: Final = 1.0  # how long `stop` waits for a read in progress
UNKNOWN: Final = 1  # an odd generation forbids caching (`MetadataStore.identities_generation`)


class PolledGeneration:
    """Polls a shared counter. `read` fetches it and may block, so it runs in a thread that `value` starts."""

    def __init__(self, read: Callable[[], int], monotonic: Callable[[], float] = time.monotonic) -> None:
        self._read = read
        self._monotonic = monotonic
        self._number = UNKNOWN
        self._until_s = self._used_s = monotonic()
        self._lock = Lock()
        self._is_running = False
        self._stopped = Event()
        self._reading = Lock()

    def value(self) -> int:
        """Return the counter times two (always even), or UNKNOWN if the local copy has expired. Never blocks."""
        now_s = self._used_s = self._monotonic()
        if not self._is_running:
            self._start()
        return self._number if now_s < self._until_s else UNKNOWN

    def change(self, commit: Callable[[], bool]) -> bool:
        """Call `commit`, which changes the counter, and return its result once every process has noticed the change."""
        self._until_s = self._monotonic()
        is_done = commit()
        if is_done:
            runtime.sleep(LIFETIME_S)
        return is_done

    def stop(self) -> None:
        """Stop polling, so that the caller can close its connections. From then on, `value` returns UNKNOWN.

        Waits up to STOP_MAX_S for a read in progress.
        """
        self._stopped.set()
        if self._reading.acquire(timeout=STOP_MAX_S):
            self._reading.release()
        self._until_s = self._monotonic()

    def _start(self) -> None:
        with self._lock:
            if not self._is_running and not self._stopped.is_set():
                self._is_running = True
                runtime.start_thread(self._poll)

    def _poll(self) -> None:
        while not self._stopped.is_set() and self._monotonic() - self._used_s < IDLE_S:
            with self._reading, suppress(Exception):  # if the server is unavailable, the local copy expires
                self._refresh()
            self._stopped.wait(REFRESH_S)
        self._is_running = False

    def _refresh(self) -> None:
        if not self._stopped.is_set():
            began_s = self._monotonic()
            self._number, self._until_s = self._read() * 2, began_s + LIFETIME_S


__all__ = ["LIFETIME_S", "UNKNOWN", "PolledGeneration"]
