"""Connects the store to its health checks, and to the metrics that are read at each scrape."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Health
from bleepstore.util.sqlite_files import DAMAGED, is_marked_damaged

if TYPE_CHECKING:
    from collections.abc import Callable

    from bleepstore.config import Config
    from bleepstore.core.store import Store
    from bleepstore.observe.health import Check, HealthChecks
    from bleepstore.observe.metrics.registry import Metrics


def register_scraped(config: Config, store: Store, metrics: Metrics) -> None:
    """Register the metrics that are computed at each Prometheus scrape: those about the store and the processes."""
    from bleepstore.core import restore_hold
    from bleepstore.core.clock.store_clock import StoreClock
    from bleepstore.core.gc.garbage import backlog
    from bleepstore.core.gc.quarantine import quarantines
    from bleepstore.core.integrity import damage
    from bleepstore.observe.metrics import store_collector as scraped
    from bleepstore.observe.metrics.process_collector import process_metrics
    from bleepstore.observe.singleflight import CachedReading

    metadata = store.metadata
    usage = CachedReading(partial(metadata.usage, config.observability.bucket_labels_max))
    garbage = CachedReading(partial(backlog, store))
    collector = scraped.ScrapeCollector(
        usage=lambda: scraped.usage_gauges(usage()),
        files=lambda: scraped.file_gauges(metadata.file_bytes()),
        disks=partial(scraped.disk_gauges, scraped.disks_of(config)),
        garbage=lambda: scraped.backlog_gauges(*garbage()),
        orphans=lambda: scraped.orphan_gauges(quarantines(store)),
        deletes=lambda: scraped.suspension_gauges(store.delete_gate.why_suspended, store.storage.members()),
        restore=lambda: scraped.restore_gauges(restore_hold.is_on(metadata)),
        damage=lambda: scraped.damage_gauges(damage.read(metadata)),
        databases=partial(scraped.database_gauges, scraped.databases_of(config)),
        clock=lambda: scraped.clock_gauges(StoreClock(store).difference_s()),
        processes=process_metrics,
    )
    metrics.register(collector)
    if config.storage.uses_pool:
        from bleepstore.cluster.status.metrics import cluster_collector

        metrics.register(cluster_collector(config, metadata))
    if store.tiered is not None:
        from bleepstore.tiering.status import tier_gauges

        metrics.register(scraped.ScrapeCollector(tier=partial(tier_gauges, store)))


def health_checks(config: Config, store: Store) -> HealthChecks:
    """Return the health checks for the metadata engine, every storage backend and the event queue.

    Only one backend must be healthy for the server to report that it is ready: the backend on which new buckets are
    created. By default, that is the main backend. A failure of any other backend affects only the buckets stored there.
    """
    from bleepstore.observe.health import HealthChecks
    from bleepstore.observe.metrics.store_collector import databases_of
    from bleepstore.storage.base import MAIN

    needed = MAIN if store.placement is None else store.placement.default
    backends = store.storage.members()
    names = {name: "storage" if name == MAIN else f"storage.{name}" for name in backends}
    checks = {"metadata": store.metadata.check, **{names[name]: each.check for name, each in backends.items()}}
    optional, status = [names[name] for name in backends if name != needed], store.cluster_status
    if config.queue.enabled:
        from bleepstore.events.queue.backlog import health

        checks["queue"] = partial(health, store)
        optional.append("queue")  # its events wait in the feed, so the server can still accept writes
    if store.tiered is not None:
        from bleepstore.tiering.status import health as health_of_tier

        checks["tier"] = partial(health_of_tier, store)
        optional.append("tier")  # the hot tier goes on serving
        if needed != MAIN:  # until the cold tier has been read, all buckets are refused
            why_unread = store.tiered.why_unread
            checks["first_read"] = lambda: Health(not (reason := why_unread()), reason)
    if databases := databases_of(config):
        for name, check in checks.items():
            notice = store.why_root_only if name == "metadata" else str
            checks[name] = partial(_despite_damage, check, databases.get(name), notice)
    return HealthChecks(checks, optional=optional, obstacles=lambda: status()["obstacles"] if status else ())


def _despite_damage(check: Check, database: str | None, notice: Callable[[], str]) -> Health:
    """Run a check, and add a notice and the known damage of its SQLite file to the text.

    Damage fails no probe, because no restart cures it, and the requests that avoid the damaged page still succeed.
    """
    try:
        health, text = check(), notice()
    except S3Error as error:
        if DAMAGED not in error.message:
            raise
        return Health(True, error.message)
    if DAMAGED in health.detail:
        return Health(True, health.detail)
    if database is not None and is_marked_damaged(database):
        text = f"The {DAMAGED}, so some requests fail. See docs/operate/integrity.md."
    return Health(health.ok, f"{text} {health.detail}".strip())
