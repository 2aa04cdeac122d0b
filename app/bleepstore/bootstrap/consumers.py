"""Builds the consumers of the change feed. This module is imported when the feed is first switched on.

Imports are inside the functions, so that a worker loads only the consumers that it runs.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore import runtime
from bleepstore.bootstrap.feed_metrics import observe
from bleepstore.core.feed.consumer import Consumer
from bleepstore.core.feed.history import History
from bleepstore.core.feed.subscriptions import HISTORY
from bleepstore.core.feed.supervisor import Factory, Supervisor
from bleepstore.events.queue import CONSUMER as QUEUE, backlog
from bleepstore.observe.metrics.store_collector import ScrapeCollector

if TYPE_CHECKING:
    from prometheus_client import Metric

    from bleepstore.config import Config
    from bleepstore.core.store import Store
    from bleepstore.observe.metrics.registry import Metrics


def run(config: Config, store: Store, metrics: Metrics | None) -> None:
    """Run the consumers for as long as the worker lives."""
    factories: dict[str, Factory] = {
        HISTORY: lambda _: History(store),
        "replicate": lambda argument: _replication(store, argument),
        "notify": lambda target: _notifier(store, target),
    }
    observer = observe(store, metrics)
    if metrics is not None:
        metrics.register(ScrapeCollector(replication=lambda: _replication_metrics(store)))
    if config.queue.enabled:
        from bleepstore.bootstrap.event_queue import publisher

        factories[QUEUE] = lambda _: publisher(config, store, metrics)
    else:
        runtime.spawn(backlog.limit_forever, store, observer)
    Supervisor(store, factories, observer).run_forever()


def _notifier(store: Store, target: str) -> Consumer:
    from bleepstore.events.notifications.notifier import Notifier

    return Notifier(store, target)


def _replication(store: Store, argument: str) -> Consumer:
    from bleepstore.replication.consumer import ReplicationConsumer

    return ReplicationConsumer(store, argument)


def _replication_metrics(store: Store) -> list[Metric]:
    if not any(name.startswith("replicate:") for name in store.feed.known):
        return []
    from bleepstore.replication import status

    return status.collect(store)
