"""Stores jobs, and applies the changes that clients ask for.

Jobs are JSON records in the engine's table of identities, the only collection that every engine can list and delete
from. An unfinished job has the kind "job". The commit that ends it moves it to the kind "ended job", so the runner
never reads old jobs. Neither kind is an IAM identity, so an export omits both.

A job also stores the *epoch*, a random system property that a restore removes. If a job has another epoch than the
store, it comes from a backup, and the runner suspends it.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Final

from bleepstore.core.iterate import identities_of
from bleepstore.domain.batch import ENDING, Job, JobStatus, NoSuchJob, TokenReused, TooManyJobs, WrongJobStatus
from bleepstore.domain.errors import OperationAborted, S3Error
from bleepstore.domain.serialize import from_plain, to_plain
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore, attempts_at
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.runtime import paced

UNFINISHED_MAX: Final = 100
ENDED_MAX: Final = 1_000
ENDED_KEEP_MS: Final = 90 * 86_400_000
PAGE: Final = 100

_UNFINISHED: Final = "job"
_ENDED: Final = "ended job"


def create(metadata: MetadataStore, job: Job) -> None:
    """Store a new job, or do nothing if the same request has already created it. Raises: TokenReused, TooManyJobs."""
    for _ in attempts_at("the job", OperationAborted()):
        if (existing := find(metadata, job.id)) is not None:
            if existing.fingerprint != job.fingerprint:
                raise TokenReused
            break
        if len(metadata.identities(_UNFINISHED, "", UNFINISHED_MAX)) >= UNFINISHED_MAX:
            raise TooManyJobs(f"There are {UNFINISHED_MAX} unfinished jobs. Wait for one to end, or cancel one.")
        text = _dump(replace(job, epoch=epoch(metadata)))
        edits = [IdentityEdit(_UNFINISHED, job.id, None, text), IdentityEdit(_ENDED, job.id, None, None)]
        if metadata.change_identities(edits):
            break
    _wake_runners(metadata)


def find(metadata: MetadataStore, job_id: str) -> Job | None:
    text = _text(metadata, job_id)
    return None if text is None else _load(text)


def unfinished(metadata: MetadataStore) -> Iterator[Job]:
    return _of_kind(metadata, _UNFINISHED)


def ended(metadata: MetadataStore) -> Iterator[Job]:
    return _of_kind(metadata, _ENDED)


def update(metadata: MetadataStore, job_id: str, edit: Callable[[Job], Job]) -> Job:
    """Replace a job with the result of `edit`, which is called again after a conflict, and return the new record.

    Raises: NoSuchJob, OperationAborted, and the errors of `edit`.
    """
    for _ in attempts_at("the job", OperationAborted()):
        text = _text(metadata, job_id)
        if text is None:
            raise NoSuchJob
        old = _load(text)
        new = edit(old)
        if new == old:
            return new
        edits = [IdentityEdit(_kind(old), job_id, text, _dump(new))]
        if _kind(new) != _kind(old):
            edits = [edits[0]._replace(text=None), IdentityEdit(_kind(new), job_id, None, _dump(new))]
        if metadata.change_identities(edits):
            break
    _wake_runners(metadata)
    return new


def confirmed(metadata: MetadataStore, job: Job, reason: str) -> Job:
    """Return a suspended job with its status changed to Ready. Raises: WrongJobStatus."""
    if job.status is not JobStatus.SUSPENDED:
        raise WrongJobStatus(f"Only a job that is Suspended can be confirmed. This job is {job.status}.")
    return replace(job, status=JobStatus.READY, status_reason=reason, epoch=epoch(metadata))


def cancelled(job: Job, reason: str) -> Job:
    """Return the job with the status Cancelling. A repeated request changes nothing. Raises: WrongJobStatus."""
    if job.status in (JobStatus.CANCELLING, JobStatus.CANCELLED):
        return job
    if job.status in ENDING or job.ended_ms is not None:
        raise WrongJobStatus(f"A job that is {job.status} cannot be cancelled.")
    return replace(job, status=JobStatus.CANCELLING, status_reason=reason)


def prune(metadata: MetadataStore, date_ms: int) -> None:
    """Delete the ended jobs that are older than ENDED_KEEP_MS, and the oldest beyond ENDED_MAX."""
    newest_first = sorted(((job.ended_ms or 0, job.id) for job in ended(metadata)), reverse=True)
    for rank, (ended_ms, job_id) in enumerate(newest_first):
        if rank >= ENDED_MAX or ended_ms < date_ms - ENDED_KEEP_MS:
            metadata.change_identities([IdentityEdit(_ENDED, job_id, metadata.identity(_ENDED, job_id), None)])


def epoch(metadata: MetadataStore) -> str:
    """Return the store's epoch, and create it if there is none."""
    return properties.JOB_EPOCH.update(metadata, lambda old: old or secrets.token_hex(8))


def _wake_runners(metadata: MetadataStore) -> None:
    with suppress(S3Error):  # the change is committed, and runners also look regularly
        properties.JOBS_CHANGED.offer(metadata, secrets.token_hex(8))


def _text(metadata: MetadataStore, job_id: str) -> str | None:
    # In this order, a job that ends between the two reads is still found.
    return metadata.identity(_UNFINISHED, job_id) or metadata.identity(_ENDED, job_id)


def _of_kind(metadata: MetadataStore, kind: str) -> Iterator[Job]:
    return (_load(text) for _, text in paced(identities_of(metadata, kind, PAGE)))


def _kind(job: Job) -> str:
    return _UNFINISHED if job.ended_ms is None else _ENDED


def _dump(job: Job) -> str:
    return json.dumps(to_plain(job), separators=(",", ":"))


def _load(text: str) -> Job:
    job: Job = from_plain(Job, json.loads(text))
    return job
