"""Runs a shipper's process on each node. Only the one that holds the lease runs the tasks of tiering/tasks.py."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from logging import getLogger
from typing import Final

from bleepstore.core.leases import HeartbeatLease
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.runtime.back_off import pause_after
from bleepstore.tiering import tasks
from bleepstore.tiering.cold import reason_of
from bleepstore.tiering.evictor import Evictor
from bleepstore.tiering.ownership import READ_ONLY
from bleepstore.tiering.raft import read_check
from bleepstore.tiering.raft.hot_pool import HotPool
from bleepstore.tiering.tier import Tier

LEASE: Final = "tier.shipper"
CHECK_INTERVAL_S: Final = 1.0
ABSTAIN_S: Final = 3.0
READ_EVERY_S: Final = 10.0
READ_RETRY_MIN_S: Final = 1.0
RECOUNT_SHARE: Final = 20  # recounts run for at most 1/20 of the time

_log = getLogger("bleepstore.tier")


class NodeLease(tasks.Lease):
    """The shipper's lease in a cluster. Until the nodes agree on this node's cold tier, `keep` calls `prepare`."""

    def __init__(self, tier: Tier, node: str, prepare: Callable[[], object]) -> None:
        self._tier = tier
        self._node = node
        self._is_announced = False
        self._prepare = prepare
        self._lease = HeartbeatLease(tier.store, LEASE, Effect.NONE)  # the holder also lifts the fence
        self._lock = threading.Lock()

    def is_held(self) -> bool:
        return self._lease.is_held

    def pass_on(self) -> None:
        with self._lock, suppress(S3Error):
            if self.is_held():
                self._lease.release(ABSTAIN_S)

    def keep(self) -> None:
        if self._tier.log.why_unused():
            self.pass_on()
            self._prepare()
        elif self._tier.log.recent_state().fence != READ_ONLY:
            self._take()

    def _take(self) -> None:
        with self._lock:
            self._is_announced &= self.is_held()
            self._lease.keep()
            if self.is_held() and not self._is_announced:
                properties.SHIPPER.update(self._tier.log.metadata, lambda _: self._node)
                self._is_announced = True
                _log.info("tier.lease_taken")


def run(tier: Tier, finishing: threading.Event, node: str, prepare: Callable[[], object]) -> None:
    lease = NodeLease(tier, node, prepare)
    threading.Thread(target=_check_reads, args=(tier,), daemon=True).start()
    if not tier.why_held():
        for step in (lease.keep, _Recounts(tier, lease).step):
            threading.Thread(target=_repeat, args=(step,), daemon=True).start()
    tasks.run(tier, finishing, lease)
    lease.pass_on()


def _check_reads(tier: Tier) -> None:
    """Read the cold tier's ownership marker periodically, and record the outcome. This never returns."""
    failures = 0
    while True:
        try:
            tier.cold.storage.read_mark()
            reason = ""
            failures = 0
        except Exception as error:
            reason = reason_of(error)
            failures += 1
        try:
            read_check.record(tier.hot.data_dir, reason)
        except OSError as error:
            tasks.log_failure("read check", error)
        time.sleep(pause_after(failures, READ_RETRY_MIN_S, READ_EVERY_S) or READ_EVERY_S)


class _Recounts:
    """Compares the disks with the list of hot blobs: after a claim, when a disk returns, and from time to time."""

    def __init__(self, tier: Tier, lease: NodeLease) -> None:
        assert isinstance(tier.hot, HotPool)
        self._hot = tier.hot
        self._evictor = Evictor(tier)
        self._lease = lease
        self._counted: set[str] = set()  # the disks that have answered ever since the last recount began
        self._due_s = 0.0

    def step(self) -> None:
        answering = self._hot.answering if self._lease.is_held() else set()
        began_s = time.monotonic()
        self._counted &= answering
        if answering and (answering != self._counted or began_s >= self._due_s):
            self._counted = set(answering)
            pause_s = tasks.RETRY_MAX_S
            try:
                for remnants in self._hot.recount():
                    self._evictor.evict(remnants)
                pause_s = tasks.MAINTAIN_EVERY_S
            finally:
                self._due_s = began_s + max(pause_s, RECOUNT_SHARE * (time.monotonic() - began_s))


def _repeat(step: Callable[[], object]) -> None:
    while True:
        try:
            step()
        except Exception as error:
            tasks.log_failure("cluster", error)
        time.sleep(CHECK_INTERVAL_S)
