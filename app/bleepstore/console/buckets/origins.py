"""The list of origins, and the page on which an attached bucket is scanned, taken over, detached or discarded."""

from __future__ import annotations

from typing import Any, Final

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.context import may
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects.listing import PAGE_ROWS
from bleepstore.console.pages import done, render

bp = flask.Blueprint("origins", __name__)

POLL_S: Final = 2


@bp.get("/origins")
def index() -> str:
    found = gateway.admin("GET", "origins", query={"after": forms.text("after"), "limit": str(PAGE_ROWS)})
    attachable = [each for each in found["configured"] if not each["gateway"]] if may("admin:SetBucketOrigin") else []
    read_only, writable = (
        {each["name"]: each["name"] for each in attachable if each["writable"] is wanted} for wanted in (False, True)
    )
    return render("origins/index", **found, read_only=read_only, writable=writable)


@bp.post("/origins")
def attach() -> flask.Response:
    bucket = forms.bucket_name("new_bucket")
    if attempt(_report, bucket):  # attaching again would reset its options
        raise Failure("A bucket with this name already exists.", 409)
    _put(bucket)
    return done(f"Created the bucket {bucket}.", flask.url_for("origins.page", bucket=bucket))


@bp.get("/buckets/<bucket>/origin")
def page(bucket: str) -> str:
    report = _report(bucket)
    return render("origins/bucket", bucket=bucket, report=report, stage=_stage(report), poll_s=POLL_S)


@bp.post("/buckets/<bucket>/origin/progress")
def progress(bucket: str) -> str | flask.Response:
    """Return the current figures, or load the page again if its actions are out of date."""
    report = _report(bucket)
    if _stage(report) == forms.text("stage"):
        return render("origins/status", report=report)
    if report is None:
        return done(f"Discarded the bucket {bucket}.")
    return done("The last request failed." if report["refusal"] else "The status has changed.")


@bp.post("/buckets/<bucket>/origin/options")
def set_options(bucket: str) -> flask.Response:
    report = gateway.admin("GET", "buckets", bucket, "origin")  # an old page must not bring a discarded bucket back
    forms.require_unchanged([report["origin"], report["copy"], report["scan_every_s"]])
    _put(bucket)
    return done("Saved the options.")


@bp.post("/buckets/<bucket>/origin/<any(scan, 'take-over', detach, discard):action>")
def act(bucket: str, action: str) -> flask.Response:
    body: dict[str, object] = {f"accept_{each}": True for each in forms.several("accept")}
    if depth := forms.text("scan"):
        body["scan"] = depth
    gateway.admin("POST", "buckets", bucket, "origin", action, body=body)
    return done(f"Requested the {action}.")


def _put(bucket: str) -> None:
    body = {"origin": forms.required("origin"), "copy": forms.required("copy")}
    gateway.admin("PUT", "buckets", bucket, "origin", body=body | {"scan_every_s": forms.number("pause_between_scans")})


def _report(bucket: str) -> dict[str, Any] | None:
    """Return None if the bucket does not exist, which is how a discard ends."""
    found = attempt(gateway.admin, "GET", "buckets", bucket, "origin")
    if isinstance(found, Failure) and found.code != "NoSuchBucket":
        raise found
    return None if isinstance(found, Failure) else found


def _stage(report: dict[str, Any] | None) -> str:
    return "gone" if report is None else f"{report['state']} {report['pending']}"
