"""Starts the task that writes inventories and analytics exports. This module is imported when the task is announced."""

from __future__ import annotations

from bleepstore.core.store import Store
from bleepstore.core.tasks import REPORTS
from bleepstore.jobs.reports.metrics import report_gauges
from bleepstore.jobs.reports.runner import ReportRunner
from bleepstore.observe.metrics.registry import Metrics
from bleepstore.observe.metrics.store_collector import ScrapeCollector


def run(store: Store, holder: str, metrics: Metrics | None) -> None:
    """Compete for the task's lease for as long as the worker lives."""
    if metrics is not None:
        metrics.register(ScrapeCollector(reports=lambda: report_gauges(store)))
    ReportRunner(store, holder, watch=None if metrics is None else metrics.background(REPORTS)).run_forever()
