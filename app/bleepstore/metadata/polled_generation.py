"""Detects changes made on other machines, by polling a change counter (the *generation*) on the database server.

Each process keeps a local copy of the counter. While the copy is in use, it is refreshed every REFRESH_S seconds. A
copy is valid for LIFETIME_S seconds, counted from the start of the query that fetched it.

A process that changes the counter waits LIFETIME_S seconds before it acknowledges the change. By then, every copy of
the old value has expired. Only durations matter, so the machines' clocks need not agree.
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
    """Keeps a local copy of a shared counter up to date by polling it.

    The callback `read` fetches the counter and may block. It therefore runs in a background thread, which the method
    `value` starts on demand.
    """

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
        """Return a number that identifies the current generation, without blocking.

        Callers take an odd number to mean "do not cache". While the local copy of the counter is valid, the result is
        twice its value, and so is even. Once the copy has expired, the result is the odd constant UNKNOWN.
        """
        now_s = self._used_s = self._monotonic()
        if not self._is_running:
            self._start()
        return self._number if now_s < self._until_s else UNKNOWN

    def change(self, commit: Callable[[], bool]) -> bool:
        """Call the function `commit`, which tries to change the shared counter, and return whether it succeeded.

        After a successful change, wait LIFETIME_S seconds before returning, so that no process still uses the old
        value.
        """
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
