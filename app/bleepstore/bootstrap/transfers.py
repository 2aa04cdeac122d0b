"""Applies `server.limits.transfer_memory_bytes`, and reports the budget in the metrics."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from bleepstore.config import Config
from bleepstore.config.kinds import chosen
from bleepstore.observe.metrics.registry import Metrics
from bleepstore.observe.metrics.store_collector import ScrapeCollector, gauge
from bleepstore.runtime.transfer_memory import BUDGET, SEND_QUEUES
from bleepstore.util import cgroups

if TYPE_CHECKING:
    from prometheus_client import Metric

AUTO_DIVISOR: Final = 4


def limit_transfers(config: Config, metrics: Metrics | None) -> None:
    """Call this before the fork, so that all workers share the budget."""
    limit_bytes = chosen(config.server.limits.transfer_memory_bytes, cgroups.memory_bytes() // AUTO_DIVISOR)
    BUDGET.set_limit(limit_bytes, (lambda: None) if metrics is None else partial(metrics.limited, "transfer_memory"))
    SEND_QUEUES.set_limit(limit_bytes // 2)
    if metrics is not None:
        metrics.register(ScrapeCollector(transfers=_gauges))


def _gauges() -> list[Metric]:
    return [
        gauge("transfer_memory_bytes", "Memory that uploads and downloads hold now", {(): BUDGET.used_bytes()}),
        gauge("transfer_memory_limit_bytes", "The memory for transfers", {(): BUDGET.limit_bytes}),
    ]
