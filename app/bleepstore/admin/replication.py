"""Admin API views for remote targets, the status of replication, and resyncs."""

from __future__ import annotations

from typing import Any

import flask

from bleepstore.admin.call import allowed, call, date
from bleepstore.core import lookup
from bleepstore.core.mode import Effect
from bleepstore.core.replication_progress import Scan
from bleepstore.replication import status, targets

bp = flask.Blueprint("replication", __name__)


@bp.get("/buckets/<bucket>/targets")
@allowed(Effect.READ, "admin:GetBucketTarget")
def list_remote_targets(bucket: str) -> dict[str, Any]:
    return {"targets": [_target(each) for each in targets.of_bucket(lookup.bucket(call().store, bucket)).values()]}


@bp.post("/buckets/<bucket>/targets")
@allowed(Effect.WRITE, "admin:SetBucketTarget")
def add_remote_target(bucket: str) -> dict[str, Any]:
    fields = call().fields("endpoint", "bucket", "region", "access_key", "secret_key", "replaces")
    new = targets.Target(
        fields.need("endpoint"), fields.need("bucket"), fields.text("region") or "", fields.need("access_key")
    )
    if replaced := fields.text("replaces"):
        new = targets.succeeding(lookup.bucket(call().store, bucket), replaced, new)
    return _target(targets.register(call().store, bucket, new, fields.need("secret_key")))


@bp.delete("/buckets/<bucket>/targets/<target>")
@allowed(Effect.WRITE, "admin:SetBucketTarget")
def remove_remote_target(bucket: str, target: str) -> tuple[str, int]:
    targets.remove(call().store, bucket, target)
    return "", 204


@bp.get("/replication")
@allowed(Effect.READ, "admin:GetBucketTarget")
def get_replication_status() -> dict[str, Any]:
    store, bucket = call().store, call().query("bucket").text("bucket")
    found = status.of_bucket(store, lookup.bucket(store, bucket)) if bucket else status.of_store(store)
    return {"destinations": [_status(each) for each in found]}


@bp.post("/buckets/<bucket>/resync")
@allowed(Effect.WRITE, "admin:SetBucketTarget")
def start_resync(bucket: str) -> dict[str, Any]:
    store, destination = call().store, call().fields("destination").text("destination")
    return {"destinations": list(status.resync(store, lookup.bucket(store, bucket), destination or ""))}


def _target(target: targets.Target) -> dict[str, Any]:
    shown = {name: value for name, value in target._asdict().items() if name != "sealed"}
    return {"id": target.id, "arn": target.arn, **shown}


def _status(found: status.Status) -> dict[str, Any]:
    return {
        "bucket": found.bucket,
        "id": found.id,
        "arn": found.arn,
        "lag_objects": found.lag.objects,
        "lag_bytes": found.lag.size_bytes,
        "lag_s": found.lag.seconds,
        "lag_is_estimate": found.lag.is_estimate,
        **found.progress.counts._asdict(),
        "outage": found.outage or None,
        "last_failure": found.progress.last_failure or None,
        "scan": None if found.progress.scan is None else _scan(found.progress.scan),
    }


def _scan(scan: Scan) -> dict[str, Any]:
    return {
        "kind": scan.depth.name.lower(),
        "started": date(scan.started_ms),
        "ended": date(scan.ended_ms),
        "last_key": scan.after,
        "checked": scan.checked,
        **scan.counts._asdict(),
    }
