"""Admin API views for origins. A request can only choose among the configured ones, never name a path or endpoint."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

import flask

from bleepstore.admin.call import PAGED, Paging, allowed, call, date
from bleepstore.config.paths.description import origin_location
from bleepstore.core import lookup
from bleepstore.core.buckets.crud import BucketSpec
from bleepstore.core.mode import Effect
from bleepstore.domain.config import origins as attachments
from bleepstore.domain.config.names import ORIGIN
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.types import Bucket
from bleepstore.origins import commands, gateway_root, report, status
from bleepstore.s3.access import denials

bp = flask.Blueprint("origins", __name__)

GET: Final = "admin:GetBucketOrigin"
SET: Final = "admin:SetBucketOrigin"

Accepted = tuple[dict[str, Any], int]


@bp.get("/origins")
@allowed(Effect.READ, GET, SET)
def list_origins() -> dict[str, Any]:
    paging = Paging.of(call().query(*PAGED))
    configured = [
        {
            "name": each.name,
            "backend": each.backend,
            "location": origin_location(each),
            "writable": each.writable,
            "gateway": each.gateway,
        }
        for each in call().server.config.storage.origins
    ]
    page = paging.page("origins", attached(paging.after), _described, "bucket")
    return page | {"configured": configured, "gateway": _gateway()}


@bp.get("/buckets/<bucket>/origin")
@allowed(Effect.READ, GET, SET)
def get_bucket_origin(bucket: str) -> dict[str, Any]:
    return _described(report.of_bucket(call().store, lookup.bucket(call().store, bucket)))


@bp.put("/buckets/<bucket>/origin")
@allowed(Effect.WRITE, SET)
def attach_origin(bucket: str) -> dict[str, Any]:
    store, fields = call().store, call().fields("origin", "copy", "scan_every_s")
    origin = fields.need("origin")
    known = attachments.Attachment(origin, "")
    with suppress(NoSuchBucket):
        known = attachments.attachment_of(lookup.bucket(store, bucket)) or known
    copy = fields.choice("copy", known.copy)
    scan_every_s = fields.number("scan_every_s") if fields.has("scan_every_s") else known.scan_every_s
    found = commands.attach(store, BucketSpec(bucket, call().principal.id), origin, copy, scan_every_s)
    call().log_options(bucket, f"origin={origin}", f"copy={copy}")
    return _described(report.of_bucket(store, found))


@bp.post("/buckets/<bucket>/origin/scan")
@allowed(Effect.WRITE, SET)
def scan_origin(bucket: str) -> Accepted:
    return _submit(bucket, status.Action.SCAN, "scan", "accept_deletions", "accept_location")


@bp.post("/buckets/<bucket>/origin/take-over")
@allowed(Effect.WRITE, SET)
def take_over_origin(bucket: str) -> Accepted:
    return _submit(bucket, status.Action.TAKE_OVER, "scan", "accept_deletions", "accept_location", "accept_skipped")


@bp.post("/buckets/<bucket>/origin/detach")
@allowed(Effect.WRITE, SET)
def detach_origin(bucket: str) -> Accepted:
    return _submit(bucket, status.Action.DETACH, "accept_deletions", "accept_skipped")


@bp.post("/buckets/<bucket>/origin/discard")
@allowed(Effect.WRITE, SET)
def discard_origin(bucket: str) -> Accepted:
    return _submit(bucket, status.Action.DISCARD, "accept_deletions")


def attached(after: str = "") -> Iterable[report.Report]:
    """Describe the attached buckets. If there are none, the code of origins is not imported."""
    store = call().store
    return report.of_store(store, after) if store.metadata.configured(ORIGIN, after, 1) else ()


def count_failing() -> int:
    """Count the attached buckets that have a problem, and a gateway's root if it has one."""
    return sum(each.is_failing for each in attached()) + bool((root := _gateway()) and root["error"])


def _gateway() -> dict[str, Any] | None:
    if (settings := call().server.config.storage.gateway) is None:
        return None
    found = gateway_root.STATE.read(call().store.metadata)
    return {
        "name": settings.name,
        "error": found.error or None,
        "skipped": found.skipped,
        "skipped_examples": [each._asdict() for each in found.skipped_examples],
    }


def _submit(name: str, action: status.Action, *known: str) -> Accepted:
    store, fields = call().store, call().fields(*known)
    accepted = [each for each in known if each != "scan" and fields.flag(each)]
    request = status.Request(
        action,
        fields.choice("scan", status.Depth.FULL if action is status.Action.TAKE_OVER else status.Depth.QUICK),
        accepts_deletions="accept_deletions" in accepted,
        accepts_location="accept_location" in accepted,
        accepts_skipped="accept_skipped" in accepted,
    )
    bucket = lookup.bucket(store, name)
    found = report.of_bucket(store, bucket)._replace(pending=action, refusal=None)
    _observe_denials(bucket, request, found)
    commands.submit(store, bucket, request)
    call().log_options(name, *([f"scan={request.depth}"] if "scan" in known else []), *accepted)
    with suppress(NoSuchBucket):  # a discard may have ended already
        found = report.of_bucket(store, bucket)
    return _described(found), 202


def _observe_denials(bucket: Bucket, request: status.Request, found: report.Report) -> None:
    caller = call().permissions.request
    if request.action is status.Action.DISCARD:
        denials.before_deleting_bucket(caller, bucket)
    elif request.accepts_deletions or (request.action is status.Action.SCAN and found.suspended):
        denials.before_deleting_objects(caller, bucket)
    if request.action is status.Action.TAKE_OVER:
        denials.before_making_writable(caller, bucket)


def _described(found: report.Report) -> dict[str, Any]:
    fields = {name.removesuffix("_ms"): value for name, value in found._asdict().items()}
    problems = {name: [each._asdict() for each in fields[name]] for name in ("skipped_examples", "unreadable")}
    return fields | problems | {"last_scan": date(found.last_scan_ms)}
