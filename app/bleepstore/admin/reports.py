"""Admin API views for inventories and analytics exports: their state, and running one now."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import flask

from bleepstore.admin.call import PAGED, Paging, allowed, call, date
from bleepstore.core import lookup
from bleepstore.core.mode import Effect
from bleepstore.domain.config.reports import SCHEDULED, Configuration, Kind
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.types import Bucket
from bleepstore.jobs.reports import configurations
from bleepstore.jobs.reports.status import Status, Statuses

bp = flask.Blueprint("reports", __name__)


@bp.get("/reports")
@allowed(Effect.READ, "admin:InventoryControl", "admin:DataUsageInfo")
def list_reports() -> dict[str, Any]:
    query = call().query(*PAGED, "bucket")
    paging, name = Paging.of(query), query.text("bucket")
    store = call().store
    buckets = [lookup.bucket(store, name)] if name else configurations.buckets_with_reports(store)
    after = paging.after.split("/")
    found = (each for bucket in buckets if bucket.name >= after[0] for each in _reports_of(bucket))
    return paging.page("reports", (each for each in found if each["name"].split("/") > after), dict)


@bp.post("/buckets/<bucket>/reports/<kind>/<name>/run")
@allowed(Effect.WRITE, "admin:InventoryControl")
def run_report(bucket: str, kind: str, name: str) -> tuple[dict[str, Any], int]:
    if kind not in SCHEDULED:
        raise ValidationError("The kind of a report is inventory or analytics.")
    found = lookup.bucket(call().store, bucket)
    state = configurations.request_run(call().store, found, Kind(kind), name)
    return _described(found, Kind(kind), configurations.get(found, Kind(kind), name), state), 202


def _reports_of(bucket: Bucket) -> Iterator[dict[str, Any]]:
    statuses = Statuses(call().store, bucket)
    for kind, configuration in sorted(configurations.scheduled(bucket), key=lambda each: each[0]):
        yield _described(bucket, kind, configuration, statuses.of(kind, configuration))


def _described(bucket: Bucket, kind: Kind, configuration: Configuration, state: Status) -> dict[str, Any]:
    store = call().store
    date_ms = store.date_ms()
    run_ms = state.next_run_ms(configuration, date_ms, store.limits.lifecycle_day_s * 1_000)
    has_succeeded = state.succeeded_ms is not None
    return {
        "name": f"{bucket.name}/{kind}/{configuration.id}",
        "state": _state(state, is_planned=run_ms is not None),
        "next_run": None if run_ms is None else date(run_ms or date_ms),
        "last_success": date(state.succeeded_ms),
        "seconds": state.duration_ms / 1_000 if has_succeeded else None,
        "objects": state.objects if has_succeeded else None,
        "location": state.location or None,
        "error": state.error or None,
    }


def _state(state: Status, *, is_planned: bool) -> str:
    if state.is_running and is_planned:  # a killed run is not repeated once its configuration is disabled
        return "running"
    if state.requests > state.served:
        return "requested"
    if state.error:
        return "failed"
    return "scheduled" if is_planned else "disabled"
