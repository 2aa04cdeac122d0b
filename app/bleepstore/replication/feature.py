"""Adds replication's consumer to the change feed. A feed without replication loads nothing else of this package."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from bleepstore.core.feature import Feature, Gauges, Worker
from bleepstore.core.feed.consumer import Consumer
from bleepstore.core.store import Store

if TYPE_CHECKING:
    from prometheus_client import Metric


class Replication(Feature):
    def gauges(self, store: Store) -> Gauges:
        return {"replication": partial(_gauges, store)}

    def start(self, worker: Worker) -> None:
        worker.store.feed.factories["replicate"] = partial(_consumer, worker.store)


def _consumer(store: Store, argument: str) -> Consumer:
    from bleepstore.replication.consumer import ReplicationConsumer

    return ReplicationConsumer(store, argument)


def _gauges(store: Store) -> list[Metric]:
    if not any(name.startswith("replicate:") for name in store.feed.known):
        return []
    from bleepstore.replication import status

    return status.collect(store)
