"""Starts the runner of batch jobs, whose tasks are S3 requests."""

from __future__ import annotations

from functools import partial

from bleepstore.core.feature import Feature, Gauges, Worker
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.core.tasks import BATCH
from bleepstore.jobs.batch.metrics import job_gauges
from bleepstore.jobs.batch.runner import JobRunner
from bleepstore.s3.batch.requests import RoleSession, Server
from bleepstore.s3.routing.router import Router
from bleepstore.s3.views import rules_for


class BatchJobs(Feature):
    def gauges(self, store: Store) -> Gauges:
        return {"batch": partial(job_gauges, store)}

    def start(self, worker: Worker) -> None:
        store = worker.store
        # Not the pipeline's router, whose views may wait for the event queue, and then fail after their commit.
        router = Router(rules_for)
        server = Server(store, router, worker.record, None if self.config.auth.enabled else store.identities().root)
        worker.run(
            BATCH, Effect.CHANGE, JobRunner(store, partial(RoleSession, server), worker.watch(BATCH)).run_forever
        )
