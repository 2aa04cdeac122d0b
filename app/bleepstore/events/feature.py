"""Runs the consumers of the change feed, and adds those for notifications and for the event queue."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.core.feature import Feature, Gauges, Probe, Worker
from bleepstore.core.feed import status
from bleepstore.core.feed.consumer import Consumer, FeedObserver
from bleepstore.core.feed.history import History
from bleepstore.core.feed.subscriptions import HISTORY
from bleepstore.core.feed.supervisor import Supervisor
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.core.tasks import FEED
from bleepstore.events.queue import CONSUMER, backlog, dead_letters
from bleepstore.observe.metrics.feed import FeedMetrics, QueueMetrics, feed_gauges, notification_gauge, queue_gauges

if TYPE_CHECKING:
    from prometheus_client import Metric


class Events(Feature):
    def gauges(self, store: Store) -> Gauges:
        return {"feed": partial(_gauges, store)}

    def health(self, store: Store) -> Iterator[Probe]:
        # The queue's events wait in the feed, so the server can still accept writes.
        yield Probe("queue", partial(backlog.health, store), is_optional=True)

    def start(self, worker: Worker) -> None:
        store, factories = worker.store, worker.store.feed.factories
        observer = FeedObserver() if worker.metrics is None else _Observer(worker.metrics.mmap_values)
        factories |= {HISTORY: lambda _: History(store), "notify": partial(_notifier, store)}
        if self.config.queue.enabled:
            factories[CONSUMER] = lambda _: self._publisher(worker)
        else:
            worker.run("queue_backlog", Effect.NONE, partial(backlog.limit_forever, store, observer))
        # Even a read-only store must know its consumers. Their leases obey the mode.
        worker.run(FEED, Effect.NONE, Supervisor(store, factories, observer).run_forever)

    def _publisher(self, worker: Worker) -> Consumer:
        from bleepstore.events.queue.publisher import Publisher

        counts = None if worker.metrics is None else QueueMetrics(worker.metrics.mmap_values)
        return Publisher(worker.store, self.config.queue, counts)


def _notifier(store: Store, target: str) -> Consumer:
    from bleepstore.events.notifications.notifier import Notifier

    return Notifier(store, target)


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
