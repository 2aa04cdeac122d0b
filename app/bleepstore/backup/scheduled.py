"""The tasks for scheduled backups and safety copies, and their gauges."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from bleepstore.backup import schedule
from bleepstore.backup.runner import ScheduleRunner
from bleepstore.config import Config
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.store import Store
from bleepstore.observe.metrics.store_collector import gauge

if TYPE_CHECKING:
    from prometheus_client import Metric


def run_backups(config: Config, store: Store, holder: str) -> None:
    import pickle  # servers that make only safety copies do without its memory

    def settings(record: schedule.Record) -> bytes:
        return pickle.dumps((config, bool(record.succeeded_ms)))

    ScheduleRunner(store, holder, schedule.of_backups(config), settings).run_forever()


def run_safety_copies(config: Config, store: Store, holder: str) -> None:
    settings = f"{json.dumps([config.metadata.path, config.storage.reserve_bytes])}\n".encode()
    ScheduleRunner(store, holder, schedule.of_safety_copies(config), lambda _: settings).run_forever()


def backup_gauges(config: Config, store: Store) -> list[Metric]:
    """Report the state of the scheduled backups. All servers of a store report the same values."""
    record = schedule.of_backups(config).read(store)
    age_s = record.age_s(StoreClock(store).peek().steady_ms)
    return [
        gauge("backup_age_seconds", "Time since the last scheduled backup, or else the first attempt", {(): age_s}),
        gauge("backup_interval_seconds", "The setting backup.every_s", {(): config.backup.every_s}),
        gauge("backup_failing", "1 from a failed scheduled backup to the next success", {(): bool(record.error)}),
        gauge(
            "last_backup_timestamp_seconds",
            "End of the last scheduled backup; 0: none yet",
            {(): record.succeeded_ms / 1_000},
        ),
    ]
