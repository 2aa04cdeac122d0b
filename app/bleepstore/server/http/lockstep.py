"""Runs the reads that arrive in one loop iteration step by step: all are parsed, then all are looked up, and so on.

The code of a whole request does not fit into the CPU's caches, but the code of one step does. No request waits for
others to arrive.

All steps share one greenlet until one of them waits. That step keeps the greenlet, and another takes over the remaining
jobs. See specs/decisions/0026.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Iterator
from typing import Any

from bleepstore.runtime.greenlet_pool import GreenletPool

JOBS_MAX = 16  # bounds how long the first job waits for the others, and the memory that they hold together

# A generator that yields between its steps. These may run in different greenlets, so no context variable spans two.
Job = Iterator[None]


class Lockstep:
    """The queued jobs of a worker's event loop (the gevent hub, `hub`)."""

    def __init__(self, hub: Any, greenlets: GreenletPool) -> None:
        self._hub = hub
        self._greenlets = greenlets
        self._jobs: deque[Job] = deque()  # while there are any, `_run` is running or scheduled

    def add(self, job: Job) -> None:
        """Run a job by the end of this loop iteration. Call this from an event loop callback."""
        self._jobs.append(job)
        loop = self._hub.loop
        if not loop.pendingcnt or len(self._jobs) >= JOBS_MAX:  # `pendingcnt` counts the iteration's remaining events
            self._run()
        elif len(self._jobs) == 1:
            loop.run_callback(self._run)

    def _run(self) -> None:
        while self._jobs:
            self._greenlets.run(self._take_steps)

    def _take_steps(self) -> None:
        jobs = self._jobs
        while jobs:
            job = jobs.popleft()
            try:
                if next(job, True) is None:
                    jobs.append(job)
            except BaseException:
                self._hub.handle_error(job, *sys.exc_info())
