"""Connects the feed's consumers and the event queue to the metrics."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.core.feed import status
from bleepstore.core.feed.consumer import FeedObserver
from bleepstore.events.queue import CONSUMER, backlog, dead_letters
from bleepstore.observe.metrics.feed import FeedMetrics, feed_gauges, notification_gauge, queue_gauges
from bleepstore.observe.metrics.store_collector import ScrapeCollector

if TYPE_CHECKING:
    from prometheus_client import Metric

    from bleepstore.core.store import Store
    from bleepstore.observe.metrics.registry import Metrics


def observe(store: Store, metrics: Metrics | None) -> FeedObserver:
    """Add the feed's gauges to this worker's scrapes, and return the observer that counts the consumers' work."""
    if metrics is None:
        return FeedObserver()
    metrics.register(ScrapeCollector(feed=lambda: _gauges(store)))
    return _Observer(metrics.mmap_values)


class _Observer(FeedMetrics, FeedObserver):
    """Makes `FeedMetrics` a `FeedObserver`. It is defined here because `observe` may not import `core`."""


def _gauges(store: Store) -> list[Metric]:
    """Read the values from the metadata, so that all nodes report the same. Runs in a thread."""
    consumers = status.consumers(store)
    letters = dead_letters.counts(store.metadata)
    queue_letters = letters.pop(CONSUMER, 0)
    metrics = [*feed_gauges(consumers, store.feed.backlog_max), notification_gauge(sum(letters.values()))]
    for queue in (each for each in consumers if each.name == CONSUMER):
        metrics += queue_gauges(queue.backlog, queue_letters, is_up=backlog.judge(queue).ok)
    return metrics
