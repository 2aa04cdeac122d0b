"""Starts the task that scans and copies origins. This module is imported when the task is announced."""

from __future__ import annotations

from bleepstore.core.store import Store
from bleepstore.observe.metrics.registry import Metrics
from bleepstore.origins import runner


def run(store: Store, metrics: Metrics | None) -> None:
    runner.run_forever(store)
