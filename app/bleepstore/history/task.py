"""Runs rewinds, forks and discards as durable jobs (core/durable_jobs)."""

from __future__ import annotations

from math import inf
from typing import Final

from bleepstore.core import tasks
from bleepstore.core.durable_jobs.runner import DurableJob, JobKind
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.history import jobs
from bleepstore.history.rounds import HistoryRound
from bleepstore.metadata import properties


class HistoryJob(DurableJob):
    def __init__(self, store: Store, job_id: str) -> None:
        super().__init__(store, tasks.history_lease(job_id))
        self._id = job_id

    def wait_s(self) -> float:
        return 0.0 if self._id in jobs.running_ids(self.store) else inf

    def work(self) -> None:
        round_ = HistoryRound(self.store, self._id)
        while not round_.job.has_ended:
            round_.step()
        jobs.retire(self.store, self._id)

    def log_postponed(self, error: Exception) -> None:
        fields = {"job": self._id, "reason": str(error)}
        jobs.log.warning("history.postponed", extra=fields, exc_info=not isinstance(error, S3Error))


KIND: Final = JobKind(
    tasks.HISTORY, properties.HISTORY_JOBS, lambda store: (HistoryJob(store, each) for each in jobs.running_ids(store))
)
