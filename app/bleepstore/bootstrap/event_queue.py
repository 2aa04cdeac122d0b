"""Makes writes wait for the event queue. This module is imported only if `queue.consistency` is `sync`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial

from bleepstore.config import Config
from bleepstore.core.store import Store
from bleepstore.events.queue.confirmation import Confirmations
from bleepstore.events.queue.envelope import OPERATIONS
from bleepstore.observe.metrics.feed import QueueMetrics
from bleepstore.observe.metrics.registry import Metrics
from bleepstore.s3 import views
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.router import Router, View
from bleepstore.s3.routing.rule import Rule


def holding_router(config: Config, store: Store, metrics: Metrics | None) -> Router:
    """Return a router in which each view that causes events waits for the broker's confirmation."""
    counts = None if metrics is None else QueueMetrics(metrics.mmap_values)
    confirmations = Confirmations(store, config.queue.sync_timeout_ms / 1_000, counts)

    def held(view: View, request: S3Request) -> S3Response:
        with confirmations.holding(request.request_id):
            return view(request)

    def holding(rules: Iterable[Rule]) -> Iterator[Rule]:
        for rule in rules:
            yield replace(rule, view=partial(held, rule.view)) if rule.operation in OPERATIONS else rule

    return Router(lambda selector: holding(views.rules_for(selector)), lambda: holding(views.replica_rules()))
