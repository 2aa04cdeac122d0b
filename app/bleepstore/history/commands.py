"""Starts and cancels jobs, and thaws forks. Checks that must walk the keys are left to the background task."""

from __future__ import annotations

import secrets
import time
from contextlib import suppress
from typing import Final

from bleepstore.core.buckets.crud import check_new_name, is_public
from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.core.store import Store
from bleepstore.domain.config.forks import Fork, fork_of
from bleepstore.domain.config.names import READ_ONLY, TRASH
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import ConditionalRequestConflict, InvalidArgument
from bleepstore.domain.names import check_key
from bleepstore.domain.special_buckets.fork_rules import ForkRules
from bleepstore.domain.types import Bucket, VersionQuery
from bleepstore.history import checks, fork, jobs, restore
from bleepstore.history.batches import Batch, require_upgraded_nodes
from bleepstore.history.callers import Caller
from bleepstore.history.jobs import Job, Kind, Order, State
from bleepstore.history.rounds import batch_for
from bleepstore.metadata.base import attempts_at
from bleepstore.s3.access import denials
from bleepstore.s3.request import S3Request

ACTIONS: Final = {
    Kind.REWIND: "admin:RewindBucket",
    Kind.FORK: "admin:ForkBucket",
    Kind.DISCARD: "admin:ForkBucket",
    Kind.RESTORE: "admin:RestoreTrash",
}


def submit(request: S3Request, order: Order) -> Job:
    """Start a job for the request's caller, or return their identical job that is running. Raises: S3Error."""
    store = request.store
    job = Job(secrets.token_hex(8), order, Caller.of(request, int(time.time()), ACTIONS[order.kind]), 0, store.now_ms())
    if running := jobs.running_like(store, job):
        return running
    if order.kind is Kind.RESTORE:
        job = job._replace(scope=restore.scope_of(request, job))
        _check(store, job)
        jobs.add(store, job)
        return job
    bucket = store.metadata.bucket(order.bucket)
    job = job._replace(bucket_id=bucket.id)
    if order.kind is not Kind.DISCARD:
        _check(store, job)
    elif _require_fork(bucket).is_finished:
        steps = "Thaw, empty" if READ_ONLY in bucket.documents else "Empty"
        raise Refused(f"The fork {bucket.name} has finished. {steps} and delete it like any other bucket.")
    else:
        denials.before_deleting_bucket(request, bucket)
        job = job._replace(state=State.WRITING, total=0)
    jobs.add(store, job)
    return job


def cancel(store: Store, job_id: str) -> Job:
    """Make a job fail after its current batch."""
    return jobs.change(store, job_id, lambda old: old._replace(is_cancelled=True))


def thaw(request: S3Request, name: str) -> None:
    """Make a fork writable. Raises: NoSuchBucket, InvalidBucketState, AccessDenied."""
    store = request.store
    for _ in attempts_at("the bucket"):
        bucket = store.metadata.bucket(name)
        _require_fork(bucket)
        denials.before_making_writable(request, bucket)
        ForkRules(bucket).require_finished()
        with suppress(ConditionalRequestConflict):
            fork.thaw(store, bucket)
            return


def _check(store: Store, job: Job) -> None:
    order = job.order
    if order.at_ms is not None and order.at_ms > job.began_ms:
        raise InvalidArgument(
            f"{exact_time(order.at_ms)} is in the future. The server's time is {exact_time(job.began_ms)}."
        )
    if order.prefix:
        check_key(order.prefix)
    batch = batch_for(job, job.caller.request(store, job.id))
    batch.require_listing()
    if _needs_this_release(batch):
        require_upgraded_nodes(store)
    if order.kind is Kind.FORK:
        check_new_name(store, order.target)
        batch.rights.require_creation()
        fork.require_free(store, order.target)
    elif job.scope is not None and job.scope.creates:
        batch.rights.require_creation()
    if order.is_dry_run:
        return
    if gaps := checks.gap_obstacles(store, order, batch.source):
        raise Refused(gaps[0])


def _needs_this_release(batch: Batch) -> bool:
    """Return whether an earlier node could not read the job's record, or would omit one of its safeguards."""
    order, source = batch.job.order, batch.source
    if order.is_key or order.publishes or order.accepts_tables:
        return True
    if order.kind is Kind.RESTORE:
        return bool(order.target) or order.takes_earlier or is_public(batch.target)
    if (order.at_ms is not None and TRASH in source.documents) or (order.kind is Kind.REWIND and is_public(source)):
        return True
    catalog = VersionQuery(source.name, fork.CATALOG, limit=1)
    return order.is_read_only and bool(batch.store.metadata.list_versions(catalog).entries)


def _require_fork(bucket: Bucket) -> Fork:
    found = fork_of(bucket)
    if found is None:
        raise Refused(f"The bucket {bucket.name} is not a fork.")
    return found
