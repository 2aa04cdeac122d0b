"""Probes the disks of other nodes while this process is storing blobs.

A node that freezes or is cut off may also be the leader of the metadata. All requests then wait for an election, and
none of them calls a disk. Without the probes, they would afterwards wait a second time, for that node's disks.
"""

from __future__ import annotations

import threading
from functools import partial
from typing import Final

from bleepstore.runtime.may_hang import Job
from bleepstore.storage.erasure.layout import Member
from bleepstore.storage.erasure.pool import Pool

PROBE_EVERY_S: Final = 0.5
ROUNDS_MAX: Final = 120  # after the last write, so that an idle process does nothing


class NodeWatch:
    """Thread-safe. No method blocks."""

    def __init__(self, pool: Pool) -> None:
        self._pool = pool
        self._rounds_left = 0
        self._loop = Job(self._run)
        self._stopped = threading.Event()

    def extend(self) -> None:
        """Keep probing for ROUNDS_MAX rounds from now. On one machine, do nothing."""
        if self._pool.node:
            self._rounds_left = ROUNDS_MAX
            if not self._loop.is_running:
                self._stopped.clear()
                self._loop.request()

    def stop(self) -> None:
        self._stopped.set()

    def _run(self) -> None:
        pool, probes = self._pool, dict[Member, Job]()
        while self._rounds_left > 0 and not self._stopped.wait(PROBE_EVERY_S):
            self._rounds_left -= 1
            for member in pool.layout.disks:
                if member.node != pool.node and pool.is_up(member):  # the pool itself probes a disk that is down
                    probe = probes.setdefault(member, Job(partial(pool.probe, member)))
                    if not probe.is_running:
                        probe.request()
