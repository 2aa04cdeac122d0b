"""Chooses the next batch job, and moves it through its states.

The jobs take turns, so together they are one durable job with one lease. Their checkpoints do the fencing.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from math import inf
from typing import Any, Final

from bleepstore import runtime
from bleepstore.core.background import BACKOFF_MAX_S, BACKOFF_MIN_S, BATCH_PAUSE_S, StepObserver
from bleepstore.core.clock.moment import Moment
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.durable_jobs.runner import DurableJob, JobKind, Runner
from bleepstore.core.store import Store
from bleepstore.core.tasks import BATCH
from bleepstore.domain.batch import ENDING, RUNNABLE, UNPREPARED, Counts, Failure, Job, JobFailed, JobStatus
from bleepstore.domain.errors import S3Error
from bleepstore.jobs.batch import progress as checkpoints, records
from bleepstore.jobs.batch.execution import Execution
from bleepstore.jobs.batch.progress import Progress
from bleepstore.jobs.batch.session import Session
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataUnavailable

PRUNE_EVERY_S: Final = 600.0
SUSPENDED_MAX_MS: Final = 30 * 86_400_000
FAULTS_MAX: Final = 8  # consecutive server errors, outside tasks, that fail a job
FAULTS_MIN_MS: Final = 600_000  # but only if the first of them is this old
THRESHOLD_TASKS: Final = 1_000  # once this many tasks have run, the job fails if more than half of them have failed

AWAITING_CONFIRMATION: Final = "AwaitingConfirmation"
RESTORED: Final = "RestoredFromBackup"

_log = logging.getLogger("bleepstore.batch")


class JobRunner(DurableJob):
    retry_s = BACKOFF_MIN_S, BACKOFF_MAX_S

    def __init__(self, store: Store, open_session: Callable[[Job], Session], watch: StepObserver | None = None) -> None:
        super().__init__(store, BATCH)
        self._open_session = open_session
        self._watch = watch
        self._clock = StoreClock(store)
        self._prune_s = 0.0
        self._executions: dict[str, Execution] = {}  # of the jobs that take turns
        self._previous_id = ""
        self._faults = "", 0, 0  # a job's id, its number of consecutive server errors, and the time of the first
        # Prometheus sees a series' first increase only if it starts with a zero.
        self._count(tasks_succeeded=0, tasks_failed=0, jobs_complete=0, jobs_cancelled=0, jobs_failed=0)

    def run_forever(self) -> None:
        Runner(self.store, JobKind(BATCH, properties.JOBS_CHANGED, lambda _: [self])).run_forever()

    def wait_s(self) -> float:
        began_s, now = self.store.monotonic(), self._clock.read()
        self._prune(now)
        if any(_is_due(job, now) for job in records.unfinished(self.store.metadata)):
            return 0.0
        self._ran(began_s)
        return inf

    def work(self) -> None:
        began_s = self.store.monotonic()
        try:
            while self.keep_lease() and self.take_turn(now := self._clock.read()):
                self._prune(now)
                runtime.sleep(BATCH_PAUSE_S)
        finally:
            self._executions.clear()
        self._ran(began_s)

    def log_postponed(self, error: Exception) -> None:
        reason = error.advice if isinstance(error, MetadataUnavailable) else ""
        fields = {"error": type(error).__name__, "reason": reason or str(error)}
        _log.warning("batch.failed", extra=fields, exc_info=not isinstance(error, MetadataUnavailable))
        if self._watch is not None:
            self._watch.failed()

    def take_turn(self, now: Moment) -> bool:
        """Advance the most urgent job by one step. Return False if there was nothing to do."""
        metadata = self.store.metadata
        known = checkpoints.read_all(metadata)
        jobs = list(records.unfinished(metadata))
        if ended := known.keys() - {job.id for job in jobs}:
            checkpoints.forget(metadata, ended)
        due = [job for job in jobs if _is_due(job, now)]
        if not due:
            return False
        job = self._choose(sorted(due, key=lambda each: _urgency(each, known)))
        try:
            self._advance(job, jobs, known.get(job.id, Progress()))
        except JobFailed as error:
            self._fail(job, error.failure)
        except Exception as error:
            self._executions.pop(job.id, None)
            count, since_ms = self._faults[1:] if self._faults[0] == job.id else (0, now.steady_ms)
            self._faults = job.id, count + 1, since_ms
            # Without a limit, this job would hold up the others for ever.
            if count + 1 >= FAULTS_MAX and now.steady_ms - since_ms >= FAULTS_MIN_MS:
                cause = error if isinstance(error, S3Error) else S3Error()
                self._fail(job, JobFailed(cause.code, cause.message).failure)
            raise
        self._faults, self._previous_id = ("", 0, 0), job.id
        return True

    def _choose(self, by_urgency: Sequence[Job]) -> Job:
        """Let a job with a long manifest to check take turns with the other jobs, so that it does not stop them."""
        first = [job for job in by_urgency if job.status is not JobStatus.PREPARING][:1]
        first += [job for job in by_urgency if job.status is JobStatus.PREPARING][:1]
        kept = {job.id for job in by_urgency if job in first or job.status is JobStatus.ACTIVE}
        self._executions = {job_id: each for job_id, each in self._executions.items() if job_id in kept}
        return min(first, key=lambda job: job.id == self._previous_id)

    def _advance(self, job: Job, jobs: Collection[Job], progress: Progress) -> None:
        if job.status in ENDING:
            self._execution_of(job).finish_report(progress)
            self._end(job, ENDING[job.status])
        elif job.status in UNPREPARED:
            self._prepare(job)
        elif job.status is JobStatus.SUSPENDED:
            raise JobFailed("JobNotConfirmed", "The job was not confirmed within 30 days.")
        elif job.epoch != records.epoch(self.store.metadata):
            self._move(job, RUNNABLE, **self._suspension(RESTORED))
        else:
            for other in jobs:
                if other.status is JobStatus.ACTIVE and other is not job:
                    self._move(other, (JobStatus.ACTIVE,), status=JobStatus.PAUSED)
            if self._move(job, RUNNABLE, status=JobStatus.ACTIVE):
                self._run_batch(job, progress)

    def _prepare(self, job: Job) -> None:
        if not self._move(job, UNPREPARED, status=JobStatus.PREPARING):
            return
        total = self._execution_of(job).count()
        if total is not None:
            changes = self._suspension(AWAITING_CONFIRMATION) if job.needs_confirmation else {"status": JobStatus.READY}
            self._move(job, UNPREPARED, total=total, **changes)

    def _run_batch(self, job: Job, before: Progress) -> None:
        counts = before.task_counts
        _check_threshold(counts)
        after = self._execution_of(job).run_batch(before)
        if after is None:
            reason = _omissions(job, before) or job.status_reason
            self._move(job, RUNNABLE, status=JobStatus.COMPLETING, total=counts.done, status_reason=reason)
        else:
            new = after.task_counts
            self._count(tasks_succeeded=new.succeeded - counts.succeeded, tasks_failed=new.failed - counts.failed)

    def _fail(self, job: Job, failure: Failure) -> None:
        self._executions.pop(job.id, None)
        failures = tuple(dict.fromkeys((*job.failures, failure)))
        if job.status in ENDING:  # the report cannot be written
            self._end(replace(job, failures=failures), JobStatus.FAILED)
        else:
            self._move(job, (*UNPREPARED, *RUNNABLE, job.status), status=JobStatus.FAILING, failures=failures)

    def _end(self, job: Job, status: JobStatus) -> None:
        counts = checkpoints.read_all(self.store.metadata).get(job.id, Progress()).task_counts
        self._executions.pop(job.id, None)
        if self._move(job, ENDING, status=status, counts=counts, failures=job.failures, ended_ms=self.store.now_ms()):
            self._count(**{f"jobs_{status.name.lower()}": 1})
            fields = {"job": job.id, "status": status, "succeeded": counts.succeeded, "failed": counts.failed}
            if job.failures:
                _log.warning("batch.job_failed", extra=fields | {"reason": job.failures[0].reason})
            else:
                _log.info("batch.job_ended", extra=fields)

    def _move(self, job: Job, expected: Collection[JobStatus], **changes: Any) -> bool:
        """Apply the changes only if the job still has an expected status, because a client may have cancelled it."""
        new = records.update(
            self.store.metadata, job.id, lambda old: replace(old, **changes) if old.status in expected else old
        )
        return new.status is changes["status"]

    def _suspension(self, cause: str) -> dict[str, Any]:
        return {"status": JobStatus.SUSPENDED, "suspended_cause": cause, "suspended_ms": self.store.now_ms()}

    def _execution_of(self, job: Job) -> Execution:
        if job.id not in self._executions:
            self._executions[job.id] = Execution(self.store, job, self._open_session(job))
        return self._executions[job.id]

    def _prune(self, now: Moment) -> None:
        if self.store.monotonic() >= self._prune_s:
            self._prune_s = self.store.monotonic() + PRUNE_EVERY_S
            records.prune(self.store.metadata, now.date_ms)

    def _ran(self, began_s: float) -> None:
        if self._watch is not None:
            self._watch.ran(self.store.monotonic() - began_s)

    def _count(self, **actions: int) -> None:
        if self._watch is not None:
            for action, count in actions.items():
                self._watch.did(action, count)


def _urgency(job: Job, known: Mapping[str, Progress]) -> tuple[bool, bool, bool, int, int]:
    """Return a sort key. A job finishes its batch before another runs, so only one checkpoint is ever large."""
    progress = known.get(job.id, Progress())
    is_in_batch = bool(progress.claimed or progress.unwritten)
    return job.status not in ENDING, job.status in RUNNABLE, not is_in_batch, -job.priority, job.created_ms


def _is_due(job: Job, now: Moment) -> bool:
    """Return whether there is work to do on a job. For a suspended job, that is to fail it after SUSPENDED_MAX_MS."""
    return job.status is not JobStatus.SUSPENDED or (job.suspended_ms or 0) < now.date_ms - SUSPENDED_MAX_MS


def _omissions(job: Job, progress: Progress) -> str:
    """Say which objects got no task in a job that has run to its end, or return ""."""
    sentences = []
    if (gone := job.total - progress.task_counts.done) > 0:
        sentences.append(f"Counted objects that are gone, replaced or no longer match: {gone} of {job.total}.")
    if progress.left_out:
        sentences.append(f"Objects that were left out because they are newer than the job: {progress.left_out}.")
    return " ".join(sentences)


def _check_threshold(counts: Counts) -> None:
    if counts.done >= THRESHOLD_TASKS and counts.failed * 2 > counts.done:
        raise JobFailed("TaskFailureThresholdExceeded", f"{counts.failed} of the first {counts.done} tasks failed.")
