"""The tasks and gauges that every store has. They are declared as a feature's are."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from bleepstore import runtime
from bleepstore.core import tasks
from bleepstore.core.access_logs.spool import Spool
from bleepstore.core.buckets.noncurrent import NoncurrentSizes
from bleepstore.core.buckets.usage import read_usage, trash_limits
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.feature import Feature, Gauges, Worker
from bleepstore.core.gc.garbage import backlog
from bleepstore.core.gc.holds import renew_holds_forever
from bleepstore.core.gc.quarantine import quarantines
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.integrity import damage
from bleepstore.core.integrity.schedule import TASK as SCRUB, Schedule
from bleepstore.core.last_use import UseRecorder
from bleepstore.core.lifecycle.worker import LifecycleRunner
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.types import Usage
from bleepstore.metadata.base import MetadataStore
from bleepstore.observe.metrics import store_collector as scraped
from bleepstore.observe.metrics.process_collector import process_metrics
from bleepstore.observe.singleflight import CachedReading

if TYPE_CHECKING:
    from prometheus_client import Metric


class Housekeeping(Feature):
    def gauges(self, store: Store) -> Gauges:
        config, metadata = self.config, store.metadata
        usage = CachedReading(partial(_read_usage, metadata, config.observability.bucket_labels_max))
        garbage = CachedReading(partial(backlog, store))
        return {
            "usage": lambda: _usage_gauges(store, *usage(), config.observability.bucket_labels_max),
            "files": lambda: scraped.file_gauges(metadata.file_bytes()),
            "disks": partial(scraped.disk_gauges, scraped.disks_of(config)),
            "garbage": lambda: scraped.backlog_gauges(*garbage()),
            "orphans": lambda: scraped.orphan_gauges(quarantines(store)),
            "deletes": lambda: scraped.suspension_gauges(store.ownership.why_suspended, store.storage.members()),
            "restore": lambda: scraped.restore_gauges(bool(store.mode.refusal(Effect.SEND))),
            "damage": lambda: scraped.damage_gauges(damage.read(metadata)),
            "databases": partial(scraped.database_gauges, scraped.databases_of(config)),
            "clock": lambda: scraped.clock_gauges(StoreClock(store).difference_s()),
            "processes": process_metrics,
        }

    def start(self, worker: Worker) -> None:
        store, holder, settings = worker.store, worker.holder, self.config.storage
        worker.run("sweep", Effect.CHANGE, Sweeper(store, holder, watch=worker.watch("sweep")).run_forever)
        if self.config.runs_lifecycle:
            rules = LifecycleRunner(store, holder, watch=worker.watch("lifecycle"))
            worker.run("lifecycle", Effect.CHANGE, rules.run_forever)
        worker.run("holds", Effect.NONE, partial(renew_holds_forever, store))
        schedule = Schedule(settings.scrub_every_days, settings.scrub_bytes_per_s)
        worker.run(SCRUB, Effect.CHANGE, partial(_scrub, worker, schedule))
        if store.access_logs is not None:
            worker.run("access_logs", Effect.CHANGE, partial(_deliver_access_logs, worker, store.access_logs))
        worker.run("announcements", Effect.NONE, partial(tasks.watch_announcements, store))
        if self.config.auth.enabled:
            uses = store.features[UseRecorder]
            worker.run("last_use", Effect.NONE, partial(uses.run_forever, store, store.now_ms()))
            store.tasks.on_exit.append(partial(uses.save_before_exit, store))


def _read_usage(metadata: MetadataStore, largest: int) -> tuple[Usage, dict[str, int]]:
    usage = read_usage(metadata, largest)
    return usage, dict(trash_limits(metadata, usage))


def _usage_gauges(store: Store, usage: Usage, limits: dict[str, int], labels_max: int) -> list[Metric]:
    return [
        *scraped.usage_gauges(usage, store.features[NoncurrentSizes].of(store.metadata, usage.largest)),
        *scraped.trash_gauges(usage.trash_bytes, limits, labels_max),
    ]


def _scrub(worker: Worker, schedule: Schedule) -> None:
    schedule.wait_for_work(worker.store)
    from bleepstore.core.maintenance.scrubber import Scrubber

    Scrubber(worker.store, worker.holder, schedule, watch=worker.watch(SCRUB)).run_forever()


def _deliver_access_logs(worker: Worker, spool: Spool) -> None:
    spool.wait_until_used(runtime.sleep)
    from bleepstore.core.access_logs.delivery import Deliverer

    Deliverer(worker.store, spool, watch=worker.watch("access_logs")).run_forever()
