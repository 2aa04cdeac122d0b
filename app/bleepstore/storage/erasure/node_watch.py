"""Probes the disks of other nodes while this process is storing blobs.

A node that freezes or is cut off may also be the leader of the metadata. All requests then wait for an election, and
none of them calls a disk. Without the probes, they would afterwards wait a second time, for that node's disks.
"""

from __future__ import annotations

import threading
from operator import methodcaller
from typing import Final

from bleepstore.runtime.may_hang import Job
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.layout import Member

ROUND_S: Final = 0.25  # a disk is probed after a whole round without a call, and so every other round
ROUNDS_MAX: Final = 240  # after the last write, so that an idle process does nothing


class NodeWatch:
    """Thread-safe. No method blocks."""

    def __init__(self, calls: DiskCalls) -> None:
        self._calls = calls
        self._rounds_left = 0
        self._loop = Job(self._run)
        self._stopped = threading.Event()

    def extend(self) -> None:
        """Keep probing for ROUNDS_MAX rounds from now. On one machine, do nothing."""
        if self._calls.pool.node:
            self._rounds_left = ROUNDS_MAX
            if not self._loop.is_running:
                self._stopped.clear()
                self._loop.request()

    def stop(self) -> None:
        self._stopped.set()

    def _run(self) -> None:
        calls, pool, seen = self._calls, self._calls.pool, dict[Member, int]()
        while self._rounds_left > 0 and not self._stopped.wait(ROUND_S):
            self._rounds_left -= 1
            for member in pool.layout.disks:
                if member.node != pool.node:
                    threads = calls.threads_of(member)
                    before, seen[member] = seen.get(member), threads.completed
                    if before == seen[member] and not threads.is_busy:
                        calls.post(member, methodcaller("state"))  # the pool itself probes a disk that is down
