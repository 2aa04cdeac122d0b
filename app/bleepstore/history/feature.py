"""Starts the task that rewinds and forks buckets."""

from __future__ import annotations

from bleepstore.core.durable_jobs.runner import Runner
from bleepstore.core.feature import Feature, Worker
from bleepstore.core.mode import Effect
from bleepstore.history.task import KIND


class History(Feature):
    def start(self, worker: Worker) -> None:
        worker.run(KIND.task, Effect.CHANGE, Runner(worker.store, KIND).run_forever)
