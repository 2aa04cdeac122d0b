"""The background task that chooses the next job and moves it through its states.

Every worker watches for jobs, but only the holder of a lease works on them. It is a heartbeat lease, which
changes hands within seconds of a crash. Holding it costs writes, so it is released whenever no job is due.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final

from bleepstore import runtime
from bleepstore.core.background import BACKOFF_MIN_S, Background, Step, StepObserver
from bleepstore.core.clock.moment import Moment
from bleepstore.core.leases import HeartbeatLease, renewing
from bleepstore.core.store import Store
from bleepstore.domain.batch import ENDING, RUNNABLE, UNPREPARED, Counts, Failure, Job, JobFailed, JobStatus
from bleepstore.domain.errors import S3Error
from bleepstore.jobs.batch import progress as checkpoints, records
from bleepstore.jobs.batch.execution import Execution
from bleepstore.jobs.batch.progress import Progress
from bleepstore.jobs.batch.session import Session
from bleepstore.metadata import properties

POLL_S: Final = 0.25  # how often an idle runner reads the generation of jobs
LOOK_EVERY_S: Final = 60.0  # for changes that left the generation as it was, such as those by nodes of release 0.14
LEASE_POLL_S: Final = 1.0
PRUNE_EVERY_S: Final = 600.0
SUSPENDED_MAX_MS: Final = 30 * 86_400_000
FAULTS_MAX: Final = 8  # consecutive server errors, outside tasks, that fail a job
FAULTS_MIN_MS: Final = 600_000  # but only if the first of them is this old
THRESHOLD_TASKS: Final = 1_000  # once this many tasks have run, the job fails if more than half of them have failed

AWAITING_CONFIRMATION: Final = "AwaitingConfirmation"
RESTORED: Final = "RestoredFromBackup"


@dataclass(slots=True)
class JobReport:
    tasks_succeeded: int = 0
    tasks_failed: int = 0
    jobs_complete: int = 0
    jobs_cancelled: int = 0
    jobs_failed: int = 0


class JobRunner(Background):
    logs_counters = False  # each job logs its own end

    def __init__(self, store: Store, open_session: Callable[[Job], Session], watch: StepObserver | None = None) -> None:
        self.report = JobReport()
        # Every worker runs the steps. `_work_under_lease` takes its lease only if a job is due, and pruning needs none.
        super().__init__(records.TASK, store, None, self.report, sleep=self._wait, watch=watch)
        self._open_session = open_session
        self._work_lease = HeartbeatLease(store, records.TASK)
        self._work = Step("work", self._work_under_lease, LOOK_EVERY_S)
        self.steps = (self._work, Step("prune", self._prune, PRUNE_EVERY_S))
        self._generation = ""
        self._executions: dict[str, Execution] = {}  # of the jobs that take turns
        self._previous_id = ""
        self._faults = "", 0, 0  # a job's id, its number of consecutive server errors, and the time of the first
        self._publish_counters(with_zeros=True)

    def work(self, now: Moment) -> bool:
        """Advance the most urgent job by one step. Return False if there was nothing to do."""
        metadata = self._store.metadata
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

    def _work_under_lease(self, now: Moment) -> bool:
        metadata = self._store.metadata
        self._generation = properties.JOBS_CHANGED.read(metadata)
        if not self._work_lease.is_held and not any(_is_due(job, now) for job in records.unfinished(metadata)):
            return False
        self._work_lease.keep()
        if not self._work_lease.is_held:
            self._executions.clear()
            runtime.sleep(LEASE_POLL_S)
            return True
        with renewing(self._work_lease.keep, LEASE_POLL_S):
            has_worked = self.work(now)
        if not has_worked:
            self._work_lease.release()
        return has_worked

    def _release_lease(self) -> None:
        self._work_lease.release()

    def _advance(self, job: Job, jobs: Collection[Job], progress: Progress) -> None:
        if job.status in ENDING:
            self._execution_of(job).finish_report(progress)
            self._end(job, ENDING[job.status])
        elif job.status in UNPREPARED:
            self._prepare(job)
        elif job.status is JobStatus.SUSPENDED:
            raise JobFailed("JobNotConfirmed", "The job was not confirmed within 30 days.")
        elif job.epoch != records.epoch(self._store.metadata):
            self._move(job, RUNNABLE, **self._suspension(RESTORED))
        else:
            for other in jobs:
                if other.status is JobStatus.ACTIVE and other is not job:
                    self._move(other, (JobStatus.ACTIVE,), status=JobStatus.PAUSED)
            if self._move(job, RUNNABLE, status=JobStatus.ACTIVE):
                self._run(job, progress)

    def _prepare(self, job: Job) -> None:
        if not self._move(job, UNPREPARED, status=JobStatus.PREPARING):
            return
        total = self._execution_of(job).count()
        if total is not None:
            changes = self._suspension(AWAITING_CONFIRMATION) if job.needs_confirmation else {"status": JobStatus.READY}
            self._move(job, UNPREPARED, total=total, **changes)

    def _run(self, job: Job, before: Progress) -> None:
        counts = before.task_counts
        _check_threshold(counts)
        after = self._execution_of(job).run_batch(before)
        if after is None:
            reason = _omissions(job, before) or job.status_reason
            self._move(job, RUNNABLE, status=JobStatus.COMPLETING, total=counts.done, status_reason=reason)
        else:
            self.report.tasks_succeeded += after.task_counts.succeeded - counts.succeeded
            self.report.tasks_failed += after.task_counts.failed - counts.failed

    def _fail(self, job: Job, failure: Failure) -> None:
        self._executions.pop(job.id, None)
        failures = tuple(dict.fromkeys((*job.failures, failure)))
        if job.status in ENDING:  # the report cannot be written
            self._end(replace(job, failures=failures), JobStatus.FAILED)
        else:
            self._move(job, (*UNPREPARED, *RUNNABLE, job.status), status=JobStatus.FAILING, failures=failures)

    def _end(self, job: Job, status: JobStatus) -> None:
        counts = checkpoints.read_all(self._store.metadata).get(job.id, Progress()).task_counts
        self._executions.pop(job.id, None)
        if self._move(job, ENDING, status=status, counts=counts, failures=job.failures, ended_ms=self._store.now_ms()):
            self.report.jobs_complete += status is JobStatus.COMPLETE
            self.report.jobs_cancelled += status is JobStatus.CANCELLED
            self.report.jobs_failed += status is JobStatus.FAILED
            fields = {"job": job.id, "status": status, "succeeded": counts.succeeded, "failed": counts.failed}
            if job.failures:
                self._log.warning("batch.job_failed", extra=fields | {"reason": job.failures[0].reason})
            else:
                self._log.info("batch.job_ended", extra=fields)

    def _move(self, job: Job, expected: Collection[JobStatus], **changes: Any) -> bool:
        """Apply the changes only if the job still has an expected status, because a client may have cancelled it."""
        new = records.update(
            self._store.metadata, job.id, lambda old: replace(old, **changes) if old.status in expected else old
        )
        return new.status is changes["status"]

    def _suspension(self, cause: str) -> dict[str, Any]:
        return {"status": JobStatus.SUSPENDED, "suspended_cause": cause, "suspended_ms": self._store.now_ms()}

    def _execution_of(self, job: Job) -> Execution:
        if job.id not in self._executions:
            self._executions[job.id] = Execution(self._store, job, self._open_session(job))
        return self._executions[job.id]

    def _prune(self, now: Moment) -> bool:
        records.prune(self._store.metadata, now.date_ms)
        return False

    def _wait(self, seconds: float) -> None:
        """Sleep, but wake early if a job may have been created or changed."""
        until_s = self._monotonic() + seconds
        while (left_s := until_s - self._monotonic()) > 0:
            # A failed attempt may itself have changed the generation.
            runtime.sleep(min(left_s, BACKOFF_MIN_S if self._work.failures else POLL_S))
            with suppress(S3Error):  # the metadata may be unavailable
                if properties.JOBS_CHANGED.read(self._store.metadata) != self._generation:
                    self._work.due_s = min(self._work.due_s, self._monotonic())
                    return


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
