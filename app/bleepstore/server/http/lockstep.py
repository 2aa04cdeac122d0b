"""Runs the reads that arrive in one loop iteration step by step: all are parsed, then all are looked up, and so on.

The code of a whole request does not fit into the CPU's caches, but the code of one step does. No request waits for
others to arrive. See specs/decisions/0026.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import Any

JOBS_MAX = 16  # bounds how long the first job waits for the others, and the memory that they hold together

Job = Iterator[None]  # a generator that yields between its steps, none of which may wait


class Lockstep:
    """The queued jobs of a worker's event loop (the gevent hub, `hub`)."""

    def __init__(self, hub: Any) -> None:
        self._hub = hub
        self._jobs: list[Job] = []

    def add(self, job: Job) -> None:
        """Run a job by the end of this loop iteration. Call this from an event loop callback."""
        self._jobs.append(job)
        loop = self._hub.loop
        if not loop.pendingcnt or len(self._jobs) == JOBS_MAX:  # `pendingcnt` counts the iteration's remaining events
            self._run()
        elif len(self._jobs) == 1:
            loop.run_callback(self._run)

    def _run(self) -> None:
        jobs, self._jobs = self._jobs, []
        for job in jobs:  # an unfinished job goes to the end of the list
            try:
                if next(job, True) is None:
                    jobs.append(job)
            except BaseException:
                self._hub.handle_error(job, *sys.exc_info())
