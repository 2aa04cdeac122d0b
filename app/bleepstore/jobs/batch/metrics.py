"""The gauges of batch jobs. They are read from the metadata at each scrape, so every node reports the same values."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.core.store import Store
from bleepstore.domain.batch import ENDING, RUNNABLE, UNPREPARED, JobStatus
from bleepstore.jobs.batch import progress, records
from bleepstore.observe.metrics.store_collector import Samples, gauge

if TYPE_CHECKING:
    from prometheus_client.metrics_core import Metric


def job_gauges(store: Store) -> list[Metric]:
    started, jobs = progress.read_all(store.metadata), list(records.unfinished(store.metadata))
    statuses = (*UNPREPARED, JobStatus.SUSPENDED, *RUNNABLE, *ENDING)
    by_status: Samples = {(status.value,): sum(job.status is status for job in jobs) for status in statuses}
    waiting = sum(
        max(0, job.total - started.get(job.id, progress.Progress()).task_counts.done)
        for job in jobs
        if job.status in RUNNABLE
    )
    return [
        gauge("batch_jobs", "Unfinished batch jobs, by status", by_status, "status"),
        gauge("batch_tasks_waiting", "Tasks that have yet to run in jobs that are ready or running", {(): waiting}),
    ]
