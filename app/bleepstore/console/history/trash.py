"""A bucket's trash: its settings, its entries, and emptying it. `jobs.py` starts its restores."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import unquote

import flask

from bleepstore.console import context, forms, gateway
from bleepstore.console.errors import Failure, attempt, reworded
from bleepstore.console.history.jobs import chosen
from bleepstore.console.objects import reach
from bleepstore.console.objects.listing import PAGE_ROWS
from bleepstore.console.objects.progress import Progress
from bleepstore.console.pages import done, render
from bleepstore.domain.dates import exact_time
from bleepstore.domain.trash import OFF

bp = flask.Blueprint("trash", __name__)

COUNT_CALLS_MAX: Final = 20  # each counts up to 5,000 entries


@bp.get("/settings/trash")
def settings(bucket: str) -> str:
    return render("trash/settings", bucket=bucket, can=reach.in_folder(bucket, ""), trash=attempt(_status, bucket))


@bp.post("/settings/trash")
def save(bucket: str) -> flask.Response:
    old = _status(bucket)
    forms.require_unchanged([old["enabled"], old["keep"], old["max_bytes"]])
    body: dict[str, object] = {"keep": forms.required("time_kept")}
    # The form shows the bucket's quota if the trash has no limit of its own. Sending that would make it one.
    if (max_bytes := forms.size_bytes("size_limit")) != old["max_bytes"]:
        body["max_bytes"] = max_bytes
    with reworded({"keep: ": "Time kept must be from 1h to 90d, such as 12h or 7d."}):
        return _set(bucket, body)


@bp.post("/settings/trash/off")
def turn_off(bucket: str) -> flask.Response:
    return _set(bucket, {"keep": OFF})


@bp.get("/trash")
def page(bucket: str) -> str:
    trash, prefix = _status(bucket), forms.exact("prefix")
    since = exact_time(forms.moment_ms("since", context.store().now_ms())) if forms.text("since") else None
    query = {**chosen(prefix), "since": since, "after": forms.exact("after") or None, "limit": str(PAGE_ROWS)}
    found = attempt(gateway.admin, "GET", "buckets", bucket, "trash", "entries", query=query)
    can = reach.in_folder(bucket, "") if trash["bucket_exists"] else None
    return render("trash/entries", bucket=bucket, prefix=prefix, since=since, trash=trash, found=found, can=can)


@bp.post("/trash/ask")
def ask(bucket: str) -> str:
    """Count what emptying would remove. The dialog sends `before` back, so that later entries stay."""
    prefix, before = forms.exact("prefix"), exact_time(context.store().now_ms())
    after, count, size_bytes = None, 0, 0
    for _ in range(COUNT_CALLS_MAX):
        found = _empty(bucket, prefix, before, after, is_dry_run=True)
        count, size_bytes, after = count + found["entries"], size_bytes + found["size_bytes"], found["next"]
        if after is None:
            break
    counts = {"count": count, "size_bytes": size_bytes, "has_more": after is not None}
    return render("trash/ask", bucket=bucket, prefix=prefix, before=before, **counts)


@bp.post("/trash/empty")
def empty(bucket: str) -> str | flask.Response:
    """Remove the next entries. The dialog asks for one step after another, as for `objects/bulk.py`."""
    prefix, progress = unquote(forms.exact("item")), Progress.requested("purge")
    if not prefix and forms.text("confirmation") != bucket:
        raise Failure("Type the bucket's name to confirm.")
    found = _empty(bucket, prefix, forms.required("before"), progress.after or None, is_dry_run=False)
    progress.succeeded += found["entries"]
    if found["next"]:
        progress.after = found["next"]
        return render("objects/progress", progress=progress, has_more=True)
    status = attempt(_status, bucket)  # the empty trash of a deleted bucket is about to go, and its page with it
    is_gone = isinstance(status, Failure) or not (status["bucket_exists"] or status["keys"])
    return done(progress.summary, flask.url_for("home.index") if is_gone else None)


def _status(bucket: str) -> Any:
    return gateway.admin("GET", "buckets", bucket, "trash")


def _set(bucket: str, body: dict[str, object]) -> flask.Response:
    new = gateway.admin("PUT", "buckets", bucket, "trash", body=body)
    return done(f"The trash is on, and keeps its entries for {new['keep']}." if new["enabled"] else "The trash is off.")


def _empty(bucket: str, prefix: str, before: str, after: str | None, *, is_dry_run: bool) -> Any:
    body = {**chosen(prefix), "before": before, "after": after, "dry_run": is_dry_run}
    return gateway.admin("POST", "buckets", bucket, "trash", "empty", body=body)
