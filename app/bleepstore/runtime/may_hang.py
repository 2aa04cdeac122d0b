"""Runs functions that may hang, such as calls to a failing disk, so that their callers wait only for a bounded time.

The threads are daemon threads, unlike those of `concurrent.futures`, so a hung call cannot prevent the process from
exiting. Every wait here blocks its thread, so never wait in the gevent hub's thread.
"""

from __future__ import annotations

import errno
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence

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
        """Wait for a request to be served. The time limit counts from `since_s`, or from an earlier run's start."""
        with self._changed:
            until_s = min(since_s, self._began_s or since_s) + wait_max_s
            return self._changed.wait_for(lambda: self._served >= request, until_s - time.monotonic())

    def join(self, wait_max_s: float) -> None:
        """Wait until no run is in progress, but no longer than `wait_max_s` from now."""
        with self._changed:
            self._changed.wait_for(lambda: not self.is_running, wait_max_s)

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


class TimeLimit:
    """Makes calls to one disk, each in a thread of its own. Thread-safe.

    While a call that has exceeded the limit is still running, new calls fail at once. A hung disk therefore holds few
    threads, and a late call cannot undo the work of one that began after it had been given up.
    """

    def __init__(self, limit_s: float) -> None:
        self._limit_s = limit_s
        self._overdue: set[threading.Event] = set()

    def call[T](self, function: Callable[[], T]) -> T:
        """Return the function's result. Raises: its exception, or TimeoutError."""
        ended = threading.Event()

        def run(_: None) -> T:
            try:
                return function()
            finally:
                ended.set()

        self._overdue.difference_update([each for each in self._overdue.copy() if each.is_set()])
        if not self._overdue:
            if results := in_parallel(run, [None], timeout_s=self._limit_s):
                return results[None]
            self._overdue.add(ended)
        raise TimeoutError(errno.ETIMEDOUT, f"No answer for more than {self._limit_s:g} s")


def run_all(jobs: Iterable[Job], wait_max_s: float) -> list[bool]:
    """Run the jobs at the same time, and return for each whether it finished within `wait_max_s`."""
    since_s = time.monotonic()
    requests = [(job, job.request()) for job in jobs]
    return [job.wait(request, since_s, wait_max_s) for job, request in requests]


def in_parallel[T, R](
    function: Callable[[T], R], items: Sequence[T], threads_max: int | None = None, timeout_s: float | None = None
) -> dict[T, R]:
    """Return the function's result for each item, except for the calls that have not finished within `timeout_s`.

    Raises: the first exception of any call. No further call is started after an exception.
    """
    waiting = deque(items)
    results: dict[T, R] = {}
    errors: list[BaseException] = []

    def work() -> None:
        while not errors:
            try:
                item = waiting.popleft()
            except IndexError:
                return
            try:
                results[item] = function(item)
            except BaseException as error:
                errors.append(error)

    threads = [threading.Thread(target=work, daemon=True) for _ in items[:threads_max]]
    for thread in threads:
        thread.start()
    until_s = None if timeout_s is None else time.monotonic() + timeout_s
    for thread in threads:
        thread.join(None if until_s is None else max(until_s - time.monotonic(), 0))
    if errors:
        raise errors[0]
    return {item: results[item] for item in items if item in results}
