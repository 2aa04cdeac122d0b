"""Starts the runner of batch jobs in a worker. This module is imported when the store's first job is created."""

from __future__ import annotations

from functools import partial

from bleepstore.bootstrap.store_factory import root
from bleepstore.config import Config
from bleepstore.core.store import Store
from bleepstore.jobs.batch.metrics import job_gauges
from bleepstore.jobs.batch.records import TASK
from bleepstore.jobs.batch.runner import JobRunner
from bleepstore.observe.metrics.registry import Metrics
from bleepstore.observe.metrics.store_collector import ScrapeCollector
from bleepstore.s3.batch.requests import RoleSession, Server
from bleepstore.s3.outcome import Recorder
from bleepstore.s3.routing.router import Router
from bleepstore.s3.views import BLUEPRINTS


def run(config: Config, store: Store, metrics: Metrics | None, record: Recorder) -> None:
    """Run jobs whenever this worker holds the lease. Never returns."""
    if metrics is not None:
        metrics.register(ScrapeCollector(batch=partial(job_gauges, store)))
    # Not the pipeline's router, whose views may wait for the event queue and then report a committed write as failed.
    router = Router(rule for blueprint in BLUEPRINTS for rule in blueprint.rules)
    open_session = partial(RoleSession, Server(store, router, record, None if config.auth.enabled else root(config)))
    JobRunner(store, open_session, None if metrics is None else metrics.background(TASK)).run_forever()
