"""The table of features. A feature's module is imported only when the feature is enabled, announced or needed."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore.config import Config
from bleepstore.core import tasks
from bleepstore.core.feature import Feature, Parts, Start, Worker
from bleepstore.core.hooks import OriginAccess
from bleepstore.core.lifecycle.spared import TableLocations
from bleepstore.core.store import Store
from bleepstore.storage.base import ObjectStorage

if TYPE_CHECKING:
    from bleepstore.observe.metrics.registry import Metrics


class Row(NamedTuple):
    """`target` is "module:Class" below `bleepstore`, and `when` enables the feature by the settings.

    A feature that is not enabled is started when the task `announced_as` is announced (core/tasks.py). One that
    `provides` a hook is built when `core` first needs that, whether or not it is enabled.
    """

    target: str
    when: Callable[[Config], object] = lambda _: False
    announced_as: str = ""
    provides: object = None

    def load(self, config: Config) -> Feature:
        module, _, name = self.target.partition(":")
        feature: Feature = getattr(import_module(f"bleepstore.{module}"), name)(config)
        return feature


def _has_late_buckets(config: Config) -> object:
    if config.is_cluster and config.trash.keep_s and config.server.default_buckets:
        return True
    return config.storage.backend == "tiered" and (config.server.default_buckets or config.storage.origins)


# At every stage, the features are called in this order. Those that only a server needs are not built by commands.
OF_STORES: Final = (
    Row(
        "cluster.feature:Cluster", lambda config: config.storage.uses_pool or config.is_cluster or config.manages_rqlite
    ),
    Row("tiering.feature:Tiering", lambda config: config.storage.backend == "tiered"),
    Row("origins.feature:OriginsFeature", lambda config: config.storage.origins, tasks.ORIGINS, OriginAccess),
    Row("origins.feature:GatewayFeature", lambda config: config.storage.gateway),
    Row("iceberg.feature:Tables", provides=TableLocations),
)
OF_SERVERS: Final = (
    Row("core.housekeeping:Housekeeping", lambda _: True),
    Row("watching.feature:Watching", lambda _: True),
    Row("healing.feature:Healing", lambda config: config.storage.uses_pool),
    Row("backup.feature:Backups", lambda config: config.makes_backups or config.makes_safety_copies),
    Row("replication.feature:Replication", announced_as=tasks.FEED),
    Row("events.feature:Events", lambda config: config.queue.enabled, tasks.FEED),
    Row("bootstrap.audit_factory:AuditFileWriter", lambda config: config.observability.audit_file),
    Row("events.audit:AuditTargets", lambda config: config.observability.audit_targets),
    Row("jobs.reports.feature:Reports", announced_as=tasks.REPORTS),
    Row("s3.batch.feature:BatchJobs", announced_as=tasks.BATCH),
    Row("history.feature:History", announced_as=tasks.HISTORY),
    Row("console.feature:Console", lambda config: config.console_address and config.server.console_enabled),
    Row("bootstrap.minio_watch:MinioWatch", lambda config: config.minio_volume),
    Row("bootstrap.late_buckets:LateBuckets", _has_late_buckets),
    Row("bootstrap.state_file:StateFileFeature", lambda config: config.server.state_file),
)
FEATURES: Final = (*OF_STORES, *OF_SERVERS)


def enabled(config: Config, rows: tuple[Row, ...] = FEATURES) -> list[Feature]:
    return [row.load(config) for row in rows if row.when(config)]


def build(config: Config, parts: Parts) -> ObjectStorage | None:
    """Return the main backend, if a feature builds it."""

    def build_late(row: Row) -> None:
        row.load(config).build(parts)

    main = None
    for row in OF_STORES:
        if row.provides:
            parts.features.provide_later(row.provides, partial(build_late, row))
        elif row.when(config):
            main = row.load(config).build(parts) or main
    return main


def check(config: Config, start: Start) -> None:
    """Run the start-up checks, which change nothing. The metadata must be open. Raises: ConfigError, S3Error."""
    for feature in enabled(config):
        feature.check(start)


def register_gauges(feature: Feature, store: Store, metrics: Metrics | None) -> None:
    if metrics is not None and (gauges := feature.gauges(store)):
        metrics.add_gauges(gauges)


def start(config: Config, worker: Worker) -> None:
    """Start the enabled features in a worker, and the others once they are announced."""
    waiting = [row for row in FEATURES if row.announced_as and not row.when(config)]

    def start_late(name: str) -> None:
        for feature in (row.load(config) for row in waiting if row.announced_as == name):
            register_gauges(feature, worker.store, worker.metrics)
            feature.start(worker)

    worker.store.tasks.on_announcement |= {row.announced_as: partial(start_late, row.announced_as) for row in waiting}
    for feature in enabled(config):
        feature.start(worker)
