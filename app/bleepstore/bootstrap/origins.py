"""Starts the task that scans and copies origins. This module is imported when the task is announced."""

from __future__ import annotations

from bleepstore import runtime
from bleepstore.bootstrap.store_factory import root
from bleepstore.config import Config
from bleepstore.core.durable_jobs.runner import Runner
from bleepstore.core.store import Store
from bleepstore.observe.metrics.registry import Metrics
from bleepstore.observe.metrics.store_collector import ScrapeCollector
from bleepstore.origins import task
from bleepstore.origins.metrics import origin_gauges


def run(config: Config, store: Store, metrics: Metrics | None) -> None:
    if config.is_cluster:
        from bleepstore.origins.startup import attach_in_cluster

        runtime.spawn(attach_in_cluster, config, store, root(config).id)
    if metrics is not None:
        metrics.register(ScrapeCollector(origins=lambda: origin_gauges(store)))
    Runner(store, task.KIND).run_forever()
