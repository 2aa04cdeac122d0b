"""Admin API views that rewind and fork buckets, restore from their trash, and follow those jobs."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

import flask

from bleepstore.admin.call import allowed, call
from bleepstore.admin.errors import NotFound
from bleepstore.admin.fields import Fields
from bleepstore.auth.authz.fingerprints import fingerprint
from bleepstore.core.mode import Effect
from bleepstore.domain.dates import exact_time
from bleepstore.history import jobs
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.history import commands
else:
    commands = LazyModule("bleepstore.history.commands")

bp = flask.Blueprint("history", __name__)

REWIND: Final = "admin:RewindBucket"
FORK: Final = "admin:ForkBucket"
RESTORE: Final = "admin:RestoreTrash"
THAW: Final = "admin:ThawBucket"

_FLAGS: Final = {  # the API's names for the fields of an `Order`
    "delete": "deletes",
    "read_only": "is_read_only",
    "dry_run": "is_dry_run",
    "accept_gaps": "accepts_gaps",
    "skip_denied": "skips_denied",
    "trust_replica_times": "trusts_replicas",
    "overwrite": "overwrites",
    "earlier": "takes_earlier",
    "publish": "publishes",
    "accept_tables": "accepts_tables",
}
_COMMON: Final = ("time", "key", "prefix", "dry_run", "accept_gaps", "skip_denied", "trust_replica_times")

Accepted = tuple[dict[str, Any], int]


@bp.post("/buckets/<bucket>/rewind")
@allowed(Effect.WRITE, REWIND)
def rewind_bucket(bucket: str) -> Accepted:
    fields = call().fields(*_COMMON, "delete", "publish")
    fields.need("time")
    return _submit(jobs.Kind.REWIND, bucket, "", fields)


@bp.post("/buckets/<bucket>/fork")
@allowed(Effect.WRITE, FORK)
def fork_bucket(bucket: str) -> Accepted:
    fields = call().fields(*_COMMON, "target", "read_only", "accept_tables")
    return _submit(jobs.Kind.FORK, bucket, fields.need("target"), fields)


@bp.post("/buckets/<bucket>/discard")
@allowed(Effect.WRITE, FORK)
def discard_fork(bucket: str) -> Accepted:
    return _submit(jobs.Kind.DISCARD, bucket, bucket, call().fields())


@bp.post("/buckets/<bucket>/trash/restore")
@allowed(Effect.WRITE, RESTORE)
def restore_from_trash(bucket: str) -> Accepted:
    fields = call().fields(
        "since", "key", "prefix", "into", "overwrite", "earlier", "publish", "dry_run", "skip_denied"
    )
    into = fields.need("into") if fields.text("into") is not None else bucket
    return _submit(jobs.Kind.RESTORE, bucket, "" if into == bucket else into, fields)


@bp.post("/buckets/<bucket>/thaw")
@allowed(Effect.WRITE, THAW)
def thaw_bucket(bucket: str) -> dict[str, Any]:
    call().fields()
    commands.thaw(call().permissions.request, bucket)
    return {"bucket": bucket, "read_only": False}


@bp.get("/bucket-jobs")
@allowed(Effect.READ, REWIND, FORK, RESTORE)
def list_bucket_jobs() -> dict[str, Any]:
    call().query()
    return {"jobs": [_described(each) for each in jobs.newest_first(call().store) if _is_visible(each)]}


@bp.get("/bucket-jobs/<job_id>")
@allowed(Effect.READ, REWIND, FORK, RESTORE)
def get_bucket_job(job_id: str) -> dict[str, Any]:
    return _described(_job(job_id))


@bp.post("/bucket-jobs/<job_id>/cancel")
@allowed(Effect.WRITE, REWIND, FORK, RESTORE)
def cancel_bucket_job(job_id: str) -> Accepted:
    call().fields()
    return _described(commands.cancel(call().store, _job(job_id).id)), 202


def _submit(kind: jobs.Kind, bucket: str, target: str, fields: Fields) -> Accepted:
    at_ms = fields.past_ms("since" if kind is jobs.Kind.RESTORE else "time", call().store.now_ms())
    flags = {field: bool(fields.flag(name)) for name, field in _FLAGS.items()}
    prefix, is_key = fields.key_or_prefix()
    order = jobs.Order(kind, bucket, target, at_ms, prefix, is_key=is_key, **flags)
    found = _described(commands.submit(call().permissions.request, order))
    options = [f"{name}={found[name]}" for name in ("id", "target", "time", "key", "prefix") if found[name]]
    call().log_options(bucket, *options, *(name for name in _FLAGS if found[name]))
    return found, 202


def _job(job_id: str) -> jobs.Job:
    found = jobs.read(call().store, job_id) if re.fullmatch("[0-9a-f]{16}", job_id) else None
    if found is None or not _is_visible(found):
        raise NotFound(f"You have no such job. The server keeps the last {jobs.ENDED_MAX}, and backups have none.")
    return found


def _is_visible(job: jobs.Job) -> bool:
    """A job names keys that others may not list, not even the same user with other restrictions."""
    return call().permissions.is_root or job.caller.fingerprint == fingerprint(call().principal)


def _described(job: jobs.Job) -> dict[str, Any]:
    order = job.order
    return {
        "id": job.id,
        "kind": order.kind,
        "bucket": order.bucket,
        "target": order.target or None,
        "time": None if order.at_ms is None else exact_time(order.at_ms),
        "key": order.prefix if order.is_key else None,
        "prefix": "" if order.is_key else order.prefix,
        **{name: getattr(order, field) for name, field in _FLAGS.items()},
        "creates_bucket": order.kind is jobs.Kind.FORK or bool(job.scope and job.scope.creates),
        "by": job.caller.name,
        "began": exact_time(job.began_ms),
        "ended": exact_time(job.ended_ms) if job.has_ended else None,
        "state": job.state,
        "cancelled": job.is_cancelled,
        "total": job.total,
        "counts": {name: job.progress.of(name) for name in jobs.COUNTS},
        "examples": [each._asdict() for each in job.progress.examples],
        "warnings": job.warnings,
        "obstacles": job.obstacles,
        "error": job.error or None,
    }
