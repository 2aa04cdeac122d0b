"""Runs healing, the survey and the scrub in the background of a worker."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final, Unpack

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.core.background import Background, Options, Rest, Step
from bleepstore.core.clock.moment import Moment
from bleepstore.core.leases import ExpiringLease
from bleepstore.core.mode import Retired
from bleepstore.core.store import Store
from bleepstore.healing.disk_watch import DiskWatch
from bleepstore.healing.fenced_disks import StaleLayout
from bleepstore.healing.pace import Pace
from bleepstore.healing.pending import PendingBlobs
from bleepstore.healing.repairs import HealReport, Repairs
from bleepstore.healing.scrub import Scrub
from bleepstore.healing.survey import Survey
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.pool import Pool, PoolMissing

if TYPE_CHECKING:
    from bleepstore.observe.metrics.registry import Metrics

LOOK_EVERY_S: Final = 5.0
SCRUB_LOOK_EVERY_S: Final = 60.0


def tasks(config: Config, store: Store, pool: Pool, holder: str, counters: Metrics | None = None) -> list[Task]:
    """Return the tasks `heal` and `scrub`, which run once on each node, and `survey`, which runs once in the pool."""
    calls, settings = DiskCalls(pool), config.storage.erasure
    result: list[Task] = []

    def sleep(seconds: float) -> None:
        if store.mode.is_retired:  # at a low rate, one blob may take hours
            raise Retired
        runtime.sleep(seconds)

    def task(name: str, lease: str) -> tuple[Task, Repairs]:
        repairs = Repairs(store, pool, calls, Pace(settings.heal_bytes_per_s, sleep=sleep))
        watch = None if counters is None else counters.background(name)
        result.append(Task(name, lease, store, holder, repairs.report, watch=watch, monotonic=store.monotonic))
        return result[-1], repairs

    healer, repairs = task("heal", f"heal:{pool.node}")
    pending = PendingBlobs(repairs)
    healer.add("pending", pending.run, LOOK_EVERY_S, rest=healer.rest_until(pending.has_news))
    surveyor, repairs = task("survey", "survey")
    disks = DiskWatch(repairs)
    surveyor.add("disks", disks.run, LOOK_EVERY_S, rest=surveyor.rest_until(disks.has_news))
    if settings.heal_bytes_per_s:
        # One blob may now take hours, and the disks must be watched meanwhile. Both tasks hold the same lease.
        surveyor, repairs = task("survey", "survey")
    surveyor.add("sets", Survey(repairs, store.limits.orphan_grace_s).run, LOOK_EVERY_S, rest=Rest())
    if settings.scrub_every_days:
        scrubber, repairs = task("scrub", f"scrub:{pool.node}")
        scrub = Scrub(repairs, settings.scrub_every_days, settings.scrub_bytes_per_s)
        scrubber.add("fragments", scrub.run, SCRUB_LOOK_EVERY_S, lambda: scrub.duration_s)
    return result


class Task(Background):
    """A background task whose batches block, and therefore run in a thread of its own."""

    def __init__(
        self, name: str, lease: str, store: Store, holder: str, report: HealReport, **options: Unpack[Options]
    ) -> None:
        super().__init__(name, store, ExpiringLease(store, lease, holder), report, **options)
        self.steps: list[Step] = []
        self._thread = runtime.Threads(1)
        self._publish_counters(with_zeros=True)

    def add(
        self,
        name: str,
        run: Callable[[Moment], bool],
        every_s: float,
        duration_s: Callable[[], float] = lambda: 0.0,
        rest: Rest | None = None,
    ) -> None:
        self.steps.append(Step(name, partial(self._run, run), every_s, duration_s, rest))

    def rest_until(self, has_news: Callable[[], bool]) -> Rest:
        """Return a `Rest` that calls the blocking function `has_news` in the task's thread."""

        def look() -> bool:
            with self.renewing():
                try:
                    return self._thread.offload(has_news)
                except StaleLayout, PoolMissing:
                    return True

        return Rest(look)

    def _run(self, run: Callable[[Moment], bool], now: Moment) -> bool:
        with self.renewing():
            try:
                return self._thread.offload(run, now)
            except StaleLayout:
                return self._thread.offload(run, now)  # each batch begins by reading the newest layout
            except PoolMissing:
                return False  # no disk is mounted, which the health check reports
