"""Runs a function that may hang, such as a call to a failing disk, so that its callers wait only for a bounded time."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterable

from bleepstore import runtime


class Job:
    """Runs a function in a thread on request. At most one run is in progress, so a hung disk holds only one thread."""

    def __init__(self, function: Callable[[], object]) -> None:
        self._function = function
        self._changed = threading.Condition()
        self._requested = 0  # the number of requests so far
        self._served = 0  # the number of requests that were made before the last finished run began
        self._began_s: float | None = None

    @property
    def is_running(self) -> bool:
        return self._began_s is not None

    def request(self) -> int:
        """Ask for a run that begins after this call, and return the number to pass to `wait`."""
        with self._changed:
            self._requested += 1
            if self._began_s is None:
                runtime.start_thread(self._run)
                self._began_s = time.monotonic()
            return self._requested

    def wait(self, request: int, since_s: float, wait_max_s: float) -> bool:
        """Return whether a request was served within `wait_max_s` of `since_s`, or of the start of an older run."""
        with self._changed:
            until_s = min(since_s, self._began_s or since_s) + wait_max_s
            return self._changed.wait_for(lambda: self._served >= request, until_s - time.monotonic())

    def _run(self) -> None:
        with self._changed:
            serving = self._requested
        try:
            self._function()
        finally:
            with self._changed:
                self._served, self._began_s = serving, None
                self._changed.notify_all()
                if self._requested > serving:
                    self.request()


def run_all(jobs: Iterable[Job], wait_max_s: float) -> list[bool]:
    """Run the jobs at the same time, and return for each whether it finished within `wait_max_s`."""
    since_s = time.monotonic()
    requests = [(job, job.request()) for job in jobs]
    return [job.wait(request, since_s, wait_max_s) for job, request in requests]
