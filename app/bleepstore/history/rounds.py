"""Runs one round of a job in this process. It continues from the stored cursor, and stops if a later round begins."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from bleepstore import runtime
from bleepstore.auth.authz.resource import without_policy
from bleepstore.core.buckets.crud import delete_bucket
from bleepstore.core.durable_jobs.rounds import Refused, Round, Superseded
from bleepstore.core.feed.describe import REQUEST
from bleepstore.core.store import Store
from bleepstore.domain.config.forks import Fork, fork_of
from bleepstore.domain.errors import (
    BucketNotEmpty,
    ConditionalRequestConflict,
    NoSuchBucket,
    S3Error,
    ServiceUnavailable,
    SlowDown,
)
from bleepstore.domain.types import Bucket, Page
from bleepstore.history import checks, fork, jobs
from bleepstore.history.batches import Batch, Outdated, Step
from bleepstore.history.jobs import Job, Kind, Outcome, Progress, State, log
from bleepstore.history.restore import RestoreBatch
from bleepstore.history.rewind import RewindBatch
from bleepstore.history.timeline import KeyHistory
from bleepstore.metadata.base import OutcomeUnknown
from bleepstore.s3.request import S3Request

ATTEMPTS_MAX: Final = 50  # the attempts at a batch whose keys keep changing
ERROR_MAX_CHARS: Final = 2_000
_SKIPPED: Final = (Outcome.DENIED, Outcome.CONCURRENT, Outcome.PRIVATE, Outcome.APPENDED)


def batch_for(job: Job, request: S3Request, own: Bucket | None = None) -> Batch:
    """Return a job's next batch. `own` is its fork, once that exists. Raises: S3Error if the job cannot go on."""
    if job.order.kind is Kind.RESTORE:
        return RestoreBatch(job, request)
    source = _bucket_of(request.store, job)
    if source is None:
        raise Refused(f"The bucket {job.order.bucket} has been deleted.")
    checks.require_suitable(job.order, source)
    if job.order.kind is Kind.REWIND:
        return RewindBatch(job, request, source, source)
    target = fork.planned(request.store, job, source, request.principal) if own is None else without_policy(own)
    return fork.ForkBatch(job, request, source, target)


class HistoryRound(Round[Job]):
    def __init__(self, store: Store, job_id: str) -> None:
        self._id = job_id
        super().__init__(store, lambda old: old._replace(round=old.round + 1))
        self._is_fenced = False
        self._ahead: Page[KeyHistory] | None = None  # the keys that follow the cursor

    @property
    def job(self) -> Job:
        return self.stored

    def step(self) -> None:
        """Process one batch, or end the job. Raises: Superseded; S3Error if a later attempt may succeed."""
        try:
            _repeating(self._discard if self.job.order.kind is Kind.DISCARD else self._advance)
        except Superseded:
            raise
        except (ServiceUnavailable, SlowDown, OutcomeUnknown) as error:
            self._record(error=error.message[:ERROR_MAX_CHARS])
            raise
        except S3Error as error:
            self._end(State.FAILED, error=error.message[:ERROR_MAX_CHARS])
        except Exception as error:  # a job that stayed running would pause the bucket's lifecycle rules for ever
            log.exception("history.crashed", extra={"job": self.job.id})
            self._end(State.FAILED, error=f"An internal error occurred ({type(error).__name__}). See the server's log.")

    def _advance(self) -> None:
        ahead = self._ahead
        self._ahead = None  # a repeated batch reads its keys again
        own = None
        if self.job.order.kind is Kind.FORK and self.job.state is State.WRITING:
            own, document = self._own_bucket()
            if document.is_finished:
                return self._conclude(own)
        self._confirm()
        request = self.job.caller.request(self.store, self.job.id)
        batch = batch_for(self.job, request, own)
        page = ahead or batch.page_after(self.job.progress.after)
        if page.is_truncated:
            return self._continue(request, batch, page)
        progress = self._process(request, batch, page)
        if self.job.state is State.CHECKING:
            return self._end_check(batch, progress)
        self._record(progress=progress, warnings=jobs.abridged(checks.warnings(batch, progress)))
        if own is None:
            return self._conclude(None)
        return fork.amend(self.store, own, document._replace(is_finished=True))

    def _continue(self, request: S3Request, batch: Batch, page: Page[KeyHistory]) -> None:
        """Process a page while the database reads the next one."""
        both: list[Callable[[], Page[KeyHistory] | None]] = [
            partial(batch.page_after, page.last),
            lambda: self._record(progress=self._process(request, batch, page)),
        ]
        self._ahead, _ = runtime.gather(both, len(both))

    def _process(self, request: S3Request, batch: Batch, page: Page[KeyHistory]) -> Progress:
        steps = batch.steps_for(page)
        progress = batch.progress_after(steps)
        if self.job.state is State.WRITING:
            self._write(request, batch, steps, progress)
        return batch.progress_after(steps) if batch.revised else progress

    def _end_check(self, batch: Batch, checked: Progress) -> None:
        obstacles = jobs.abridged(checks.obstacles(batch, checked))
        warnings = jobs.abridged(checks.warnings(batch, checked))
        if self.job.order.is_dry_run:
            self._end(State.DONE, progress=checked, obstacles=obstacles, warnings=warnings)
        elif obstacles:
            self._end(State.FAILED, obstacles[0], progress=checked, obstacles=obstacles, warnings=warnings)
        else:
            self._record(state=State.WRITING, progress=Progress(), total=checked.of("keys"), warnings=warnings)

    def _write(self, request: S3Request, batch: Batch, steps: Sequence[Step], progress: Progress) -> None:
        if refusal := next(checks.refusals(self.job.order, progress), None):
            raise Refused(refusal)
        token = REQUEST.set(request)  # events name the caller
        try:
            batch.write(steps)
        finally:
            REQUEST.reset(token)
        for history, outcome, _, reason in steps:
            if outcome in _SKIPPED or history.has_late_replica:
                why = reason or (outcome.value if outcome in _SKIPPED else "late replica")
                log.warning("history.skipped", extra={"job": self.job.id, "key": history.key, "reason": why})

    def _own_bucket(self) -> tuple[Bucket, Fork]:
        """Return the job's fork. The first call creates it if necessary, and fences the earlier rounds."""
        store = self.store
        job = self.job
        if not self._is_fenced:
            if not job.progress.after:
                self._confirm()
                batch = batch_for(job, job.caller.request(store, job.id))
                fork.create(store, batch.target, batch.principal)
            fork.amend(store, *fork.own_bucket(store, job))
            self._is_fenced = True
        return fork.own_bucket(store, job)

    def _conclude(self, own: Bucket | None) -> None:
        if own is not None and not self.job.order.is_read_only:
            fork.thaw(self.store, own)
        self.await_cold_tier()
        self._end(State.DONE)

    def _discard(self) -> None:
        bucket = _bucket_of(self.store, self.job)
        self._confirm()
        self.job.caller.request(self.store, self.job.id)  # raises if the caller's rights have been revoked
        if bucket is None:
            self._conclude(None)
            return
        document = fork_of(bucket)
        if document is None or document.is_finished:
            raise Refused(f"The fork {bucket.name} has finished in the meantime.")
        if document.job_id != self.job.id:
            fork.amend(self.store, bucket, document._replace(job_id=self.job.id))  # its own job must not finish it now
        elif count := fork.remove_page(self.store, bucket):
            self._record(progress=self.job.progress.advanced("", Counter(keys=count, deleted=count)))
        else:
            delete_bucket(self.store, bucket.name)

    def _confirm(self) -> None:
        """Check that this round is the newest, and that the job is not cancelled. Raises: Superseded, Refused.

        Call this after reading the fork's bucket. A later round raises the round number before the bucket's generation,
        so either this check or the guards of the next commits fail.
        """
        self._record()
        if self.job.is_cancelled:
            raise Refused("The job was cancelled.")

    def _end(self, state: State, error: str = "", **changes: Any) -> None:
        caller = self.job.caller._replace(token=None, epoch=())
        self._record(state=state, error=error, caller=caller, ended_ms=self.store.now_ms(), **changes)
        order = self.job.order
        counts = self.job.progress.counts
        fields = {"job": self.job.id, "kind": order.kind.value, "bucket": order.bucket, "dry_run": order.is_dry_run}
        if error:
            log.warning("history.failed", extra=fields | {"reason": error})
        else:
            log.info("history.done", extra=fields | dict(counts))

    def _record(self, **changes: Any) -> None:
        if "progress" in changes:
            changes.setdefault("error", "")
        number = self.job.round
        self.record(lambda old: old._replace(**changes))
        if self.job.round != number:  # a later round has ended the job, so the edit was not tried
            raise Superseded

    def _change(self, edit: Callable[[Job], Job]) -> Job:
        return jobs.change(self.store, self._id, edit)

    def _waits_for_cold_tier(self, reason: str) -> None:
        self._record(error=reason[:ERROR_MAX_CHARS])


def _repeating(attempt: Callable[[], None]) -> None:
    for _ in range(ATTEMPTS_MAX - 1):
        # After NoSuchBucket, the next attempt finds out which bucket is missing.
        with suppress(Outdated, ConditionalRequestConflict, BucketNotEmpty, NoSuchBucket):
            return attempt()
    try:
        return attempt()
    except Outdated as error:
        raise Refused(str(error)) from None


def _bucket_of(store: Store, job: Job) -> Bucket | None:
    with suppress(NoSuchBucket):
        bucket = store.metadata.bucket(job.order.bucket)
        if bucket.id == job.bucket_id:
            return bucket
    return None
