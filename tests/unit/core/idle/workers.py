"""Workers whose real background tasks run in simulated time, on four disks and a real metadata engine."""

from __future__ import annotations

import heapq
import itertools
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from greenlet import getcurrent, greenlet

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.lifecycle.worker import LifecycleRunner
from bleepstore.core.mode import Mode
from bleepstore.core.ownership.monitor import OwnershipMonitor
from bleepstore.core.task_runner import TaskRunner
from bleepstore.core.tasks import watch_announcements
from bleepstore.healing import healer
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.upkeep_engines import upkeep_tables
from bleepstore.storage.base import MAIN
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disks.local import LocalDisk
from tests.unit.core.world import World
from tests.unit.healing.rig import Rig

SETTLE_S = 400  # after this long without a change, a store is as idle as it gets


class CountingRig(Rig):
    """`commits` and `reads` count the calls of `metadata`, and `documents` the writes to the disks, by name."""

    def __init__(self, root: Path, metadata: MetadataStore, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(root, Code(2, 2))
        self.world, self.metadata = World(metadata, self.storage), metadata
        self.commits, self.reads, self.documents = 0, 0, Counter[str]()
        self._sleepers: list[tuple[float, int, greenlet]] = []
        self.started: list[str] = []  # the workers that have started the task "late"
        self._order = itertools.count()
        self._killed: set[str] = set()
        self._real_sleep = runtime.sleep
        monkeypatch.setattr(runtime, "sleep", self._sleep)
        monkeypatch.setattr(runtime, "spawn", self.spawn)
        self._count(monkeypatch)
        assert self.monitor().start() == {}

    def monitor(self, sleep: Callable[[float], object] | None = None) -> OwnershipMonitor:
        world = self.world
        monitor = OwnershipMonitor(
            self.metadata,
            lambda: "here",
            now_ms=world.now_ms,
            monotonic=world.store.monotonic,
            sleep=sleep or self._sleep,
        )
        monitor.add(MAIN, self.storage, str(self.root))
        return monitor

    def start_worker(self, name: str, *, heals: bool = True) -> OwnershipMonitor:
        monitor = self.monitor()
        store = replace(self.world.store, ownership=monitor, upkeep=monitor.upkeep, mode=Mode(), tasks=TaskRunner())
        tasks = [each(store, name, monotonic=store.monotonic) for each in (Sweeper, LifecycleRunner)]
        healers = healer.tasks(Config(), store, self.another_pool(), name) if heals else []
        self.spawn(monitor.watch_forever, name, worker=name)
        store.tasks.on_announcement["late"] = lambda: self.started.append(name)
        self.spawn(watch_announcements, store, worker=name)
        for task in (*tasks, *healers):
            self.spawn(task.run_forever, worker=name)
        return monitor

    def kill(self, name: str) -> None:
        self._killed.add(name)

    def spawn(self, function: Callable[..., object], *args: Any, worker: str = "") -> None:
        child = greenlet(lambda: function(*args))
        child.worker = worker or getattr(getcurrent(), "worker", "other")
        heapq.heappush(self._sleepers, (self.world.seconds, next(self._order), child))

    def run(self, seconds: float) -> None:
        until_s = self.world.seconds + seconds
        while self._sleepers and self._sleepers[0][0] <= until_s:
            due_s, _, sleeper = heapq.heappop(self._sleepers)
            self._advance(due_s)
            if sleeper.worker not in self._killed:
                sleeper.parent = getcurrent()
                sleeper.switch()
        self._advance(until_s)

    def run_counted(self, seconds: float) -> None:
        self.commits, self.reads = 0, 0
        self.documents.clear()
        self.run(seconds)

    def holders_now(self) -> dict[str, str]:
        """Return the holder of each lease that has not expired."""
        tables, now_ms = upkeep_tables(self.metadata), StoreClock(self.world.store).peek().steady_ms
        assert tables is not None
        return {name: holder for name, (holder, expires_ms) in tables.leases().items() if expires_ms > now_ms}

    def _advance(self, to_s: float) -> None:
        to_s = max(to_s, self.world.seconds)  # the test may have skipped some time
        self.world.clock_ms += int(to_s * 1_000) - int(self.world.seconds * 1_000)
        self.world.seconds = to_s

    def _sleep(self, seconds: float) -> None:
        current = getcurrent()
        if threading.current_thread() is not threading.main_thread() or not hasattr(current, "worker"):
            self._real_sleep(seconds)
            return
        heapq.heappush(self._sleepers, (self.world.seconds + max(seconds, 0.001), next(self._order), current))
        current.parent.switch()

    def _count(self, monkeypatch: pytest.MonkeyPatch) -> None:
        def watch(owner: Any, name: str, note: Callable[[Sequence[Any]], object]) -> None:
            call = getattr(owner, name)
            monkeypatch.setattr(owner, name, lambda *args: (note(args), call(*args))[1])

        watch(self.metadata, "submit", lambda _: setattr(self, "commits", self.commits + 1))
        watch(LocalDisk, "write_document", lambda args: self.documents.update([args[1]]))
        if self.metadata.is_remote:
            watch(self.metadata._client, "query", lambda _: setattr(self, "reads", self.reads + 1))
