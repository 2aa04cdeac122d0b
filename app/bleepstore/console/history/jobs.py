"""Starts and follows rewinds, forks and restores from a trash. A preview is a job with `dry_run`."""

from __future__ import annotations

from typing import Any, Final

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.errors import Failure
from bleepstore.console.pages import done, render
from bleepstore.domain.names import as_folder

bp = flask.Blueprint("bucket_jobs", __name__)

POLL_S: Final = 1

_COMMON: Final = ("time", "key", "prefix", "accept_gaps", "skip_denied", "trust_replica_times")
_FIELDS: Final = {
    "rewind": (*_COMMON, "delete", "publish"),
    "fork": (*_COMMON, "target", "read_only", "accept_tables"),
    "restore": ("time", "key", "prefix", "target", "overwrite", "earlier", "publish", "skip_denied"),
}
_RESTORE_NAMES: Final = {"time": "since", "target": "into"}  # a restore's request has other names than its record


@bp.post("/buckets/<bucket>/rewind")
def preview_rewind(bucket: str) -> flask.Response:
    return _start(bucket, "rewind", _requested("delete") | {"time": forms.required("time"), "dry_run": True})


@bp.post("/buckets/<bucket>/trash/restore")
def preview_restore(bucket: str) -> flask.Response:
    order = {"time": forms.text("since"), "target": forms.optional("into_bucket"), **chosen(forms.exact("prefix"))}
    flags = {name: bool(forms.text(name)) for name in ("overwrite", "earlier")}
    return _start(bucket, "restore", {**order, **flags, "dry_run": True})


@bp.post("/buckets/<bucket>/fork")
def fork(bucket: str) -> flask.Response:
    order = _requested("read_only") | {"target": forms.required("new_bucket"), "time": forms.text("time") or None}
    try:
        return _start(bucket, "fork", order)
    except Failure as failure:
        if failure.code != "InvalidBucketState":
            raise
    # If the history has gaps, the preview offers to accept them. It repeats any other refusal.
    return _start(bucket, "fork", order | {"dry_run": True})


@bp.post("/buckets/<bucket>/fork/discard")
def discard(bucket: str) -> flask.Response:
    return _start(bucket, "discard", {})


@bp.post("/buckets/<bucket>/fork/thaw")
def thaw(bucket: str) -> flask.Response:
    gateway.admin("POST", "buckets", bucket, "thaw", body={})
    return done(f"The bucket {bucket} is now writable.")


@bp.get("/bucket-jobs")
def index() -> str:
    return render("history/index", jobs=gateway.admin("GET", "bucket-jobs")["jobs"])


@bp.get("/bucket-job")
def page() -> str:
    return render("history/job", job=_job(), poll_s=POLL_S)


@bp.post("/bucket-job/progress")
def progress() -> str | flask.Response:
    """Return the current figures, or load the page again once the job has ended."""
    job = _job()
    if not job["ended"]:
        return render("history/status", job=job)
    what = "preview" if job["dry_run"] else "job"
    return done(f"The {what} has {'finished' if job['state'] == 'done' else 'stopped'}.")


@bp.post("/bucket-job/cancel")
def cancel() -> flask.Response:
    job = gateway.admin("POST", "bucket-jobs", forms.required("id"), "cancel", body={})
    return done("The job had already ended." if job["ended"] else "Asked the job to stop.")


@bp.post("/bucket-job/preview")
def preview_again() -> flask.Response:
    """Preview a job's order, possibly with one option switched."""
    option = forms.text("option")
    return _repeat(_job(), ({option: bool(forms.text("on"))} if option else {}) | {"dry_run": True})


@bp.post("/bucket-job/confirm")
def confirm() -> flask.Response:
    """Run a preview. The order comes from its record, so it cannot differ from what the page showed."""
    job = _job()
    if not (job["dry_run"] and job["state"] == "done"):
        raise Failure("Only a finished preview can be confirmed.", 409)
    return _repeat(job, {})


@bp.post("/bucket-job/undo")
def preview_undo() -> flask.Response:
    job = _job()
    if job["kind"] != "rewind" or job["dry_run"] or not job["ended"]:
        raise Failure("Only a rewind that has ended can be undone.", 409)
    deletes = bool(job["counts"]["undeleted"]) or job["state"] == "failed"  # then the counts may lack the last batch
    order = {name: job[name] for name in ("key", "prefix", "skip_denied")} | {"time": job["began"], "delete": deletes}
    return _start(job["bucket"], "rewind", order | {"publish": job.get("publish", False), "dry_run": True})


def chosen(name: str) -> dict[str, str]:
    """Return the admin API's field for a folder or, if `name` has no final slash, for that one key."""
    return {"prefix" if name == as_folder(name) else "key": name}


def _requested(flag: str) -> dict[str, object]:
    return {**chosen(forms.exact("prefix")), **{name: bool(forms.text(name)) for name in (flag, "trust_replica_times")}}


def _job() -> Any:
    return gateway.admin("GET", "bucket-jobs", forms.required("id"))


def _repeat(job: Any, changes: dict[str, bool]) -> flask.Response:
    if job["kind"] not in _FIELDS:
        raise Failure("Only rewinds, forks and restores have previews.", 409)
    return _start(job["bucket"], job["kind"], {name: job[name] for name in _FIELDS[job["kind"]]} | changes)


def _start(bucket: str, kind: str, order: dict[str, object]) -> flask.Response:
    path, names = (("trash", kind), _RESTORE_NAMES) if kind == "restore" else ((kind,), {})
    body = {names.get(name, name): value for name, value in order.items() if value}
    job = gateway.admin("POST", "buckets", bucket, *path, body=body)
    message = "Started a preview. It changes nothing." if job["dry_run"] else "Started the job."
    return done(message, flask.url_for("bucket_jobs.page", id=job["id"]))
