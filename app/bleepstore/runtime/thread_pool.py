"""The native threads behind `runtime.Threads`.

gevent's own pool creates a watcher and two result objects for each job, and wakes the caller through several
callbacks. Here a job is one ticket, and one wake-up of the hub delivers all results that are ready.
"""

from __future__ import annotations

import _queue
import _thread
from collections.abc import Callable
from math import inf
from typing import Any

from bleepstore.runtime.gevent_hub import GeventHub
from bleepstore.runtime.work_queue import Ticket

Job = Ticket[Callable[[], Any] | None, Any]  # the item is None once the job has started or was cancelled


class ThreadPool:
    """Runs jobs in order, in up to `threads_max` threads that start on demand. Use it only in the hub's thread."""

    def __init__(self, gevent: GeventHub, threads_max: int) -> None:
        self._gevent = gevent
        self._threads_max = threads_max
        self._threads = 0
        self._queue: _queue.SimpleQueue[Job | None] = _queue.SimpleQueue()  # None ends a thread
        self._unfinished: set[Job] = set()  # unlike a counter, a set needs no lock

    def run(self, function: Callable[[], Any]) -> Any:
        """Call `function` in a thread, and return its result or raise its exception.

        If the caller is killed while it waits for a free thread, the function is not called.
        """
        must_wait = len(self._unfinished) >= self._threads_max
        job = self.begin(function)
        try:
            return self.wait(job)
        finally:
            if must_wait:
                job.item = None

    def begin(self, function: Callable[[], Any]) -> Job:
        """Queue a call. Raises: RuntimeError if it needs a new thread, and the system cannot start one."""
        if self._threads <= len(self._unfinished) and self._threads < self._threads_max:
            _thread.start_new_thread(self._work, ())
            self._threads += 1
        job: Job = Ticket(function, inf)
        self._unfinished.add(job)
        self._queue.put(job)
        return job

    def wait(self, job: Job) -> Any:
        """Return the job's result or raise its exception. Call this at most once for each job."""
        job.greenlet = self._gevent.current()
        self._gevent.park(job)
        try:
            if job.error is not None:
                raise job.error
            return job.result
        finally:
            job.result = job.error = None  # the error's traceback refers to the job, which would make a cycle

    def close(self) -> None:
        for _ in range(self._threads):
            self._queue.put(None)

    def _work(self) -> None:
        while (job := self._queue.get()) is not None:
            function, job.item = job.item, None
            try:
                job.result = None if function is None else function()
            except BaseException as error:
                job.error = error
            self._unfinished.remove(job)
            self._gevent.complete([job])
            del job, function  # an idle thread must not keep a request's memory alive
