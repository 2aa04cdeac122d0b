"""Admin API views for the server's state: component health, background tasks, settings, metrics and storage usage."""

from __future__ import annotations

import json
import math
import os
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import flask

from bleepstore import runtime
from bleepstore.admin import origins, problems, tables
from bleepstore.admin.call import allowed, call, date
from bleepstore.admin.errors import NotFound
from bleepstore.backup import manual, schedule
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.status.reader import StatusReader
from bleepstore.config.display import shown
from bleepstore.config.kinds import chosen
from bleepstore.config.paths.description import describe_locations
from bleepstore.core.buckets.usage import read_usage
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.integrity import damage
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.observe.metrics.process_collector import read_process, server_start_s
from bleepstore.observe.metrics.store_collector import disks_of, read_disk
from bleepstore.observe.metrics.worker_files import live_workers
from bleepstore.util import safety_copies
from bleepstore.version import __version__

if TYPE_CHECKING:
    from prometheus_client import Metric

bp = flask.Blueprint("state", __name__)

TASKS = ("sweep", "lifecycle")
_LARGEST_MAX = 10_000


@bp.get("/status")
@allowed(Effect.NONE, "admin:ServerInfo")
def get_status() -> dict[str, Any]:
    parts, config = _parts(), call().server.config
    began_s, has_metadata = server_start_s(), parts["metadata"]["status"] == "ok"

    def from_metadata(read: Callable[[], object], *errors: type[Exception]) -> object:
        """Return None if the metadata cannot be read, or if `read` raises one of the further `errors`."""
        with suppress(S3Error, *errors):
            return read() if has_metadata else None
        return None

    status = {
        "status": "ok" if all(each["status"] == "ok" for each in parts.values()) else "error",
        "version": __version__,
        "region": config.server.region,
        "started": date(int(began_s * 1000)),
        "uptime_s": max(0, int(time.time() - began_s)),
        "workers": _workers(),
        "parts": parts,
        "background": _background(),
        "integrity": from_metadata(_integrity),
        "failing_origins": origins.count_failing() if has_metadata else None,
        "tier_problems": from_metadata(_tier_problems) if config.storage.backend == "tiered" else None,
        "read_only": from_metadata(lambda: call().store.mode.refusal(Effect.WRITE) or None),
        "deletes_suspended": from_metadata(lambda: call().store.mode.refusal(Effect.PURGE) or None),
        "is_restore_unconfirmed": from_metadata(lambda: bool(call().store.mode.refusal(Effect.SEND))),
        "backup": from_metadata(_backup) if config.makes_backups else None,
        "manual_backup": from_metadata(_manual_backup),
        "safety_copies": from_metadata(_safety_copies, OSError) if config.makes_safety_copies else None,
    }
    cluster = _cluster()
    of_tables = from_metadata(lambda: " ".join(tables.under_rules()))
    return status | problems.verdict(
        status | {"tables": of_tables}, cluster, _nearly_full(parts, cluster), has_nodes=config.is_cluster
    )


@bp.get("/config")
@allowed(Effect.NONE, "admin:ConfigUpdate")
def get_config() -> dict[str, Any]:
    """Return all settings. Each has a `source` field, which is null if the setting has its default value."""
    config = call().server.config
    settings = shown(config, config.sources)
    return {"settings": [{"name": path, "value": value, "source": source or None} for path, value, source in settings]}


@bp.get("/metrics")
@allowed(Effect.NONE, "admin:Prometheus")
def get_metrics() -> Any:
    """Return the metrics as JSON, or in a Prometheus text format if the Accept header requests one."""
    accept = flask.request.headers.get("Accept", "")
    metrics = call().server.metrics
    if metrics is None:
        raise NotFound("This server collects no metrics: observability.metrics is off.")
    if "text/plain" in accept or "openmetrics" in accept:
        body, content_type = runtime.offload_scan(metrics.render, accept if "openmetrics" in accept else "")
        return flask.Response(body, content_type=content_type)
    return {"metrics": runtime.offload_scan(lambda: [_described(each) for each in metrics.collect()])}


@bp.get("/storage/status")
@allowed(Effect.NONE, "admin:StorageInfo")
def get_storage_status() -> dict[str, Any]:
    """Return the state of the metadata engine and of each backend, with disk usage for those on a local disk."""
    parts = _parts()
    for name, part in parts.items():
        part["disk"] = _disk_of(name)
    status = {"parts": parts, "metadata_files": dict(call().store.metadata.file_bytes())}
    if cluster := _cluster():
        status["pool"] = cluster["storage"]
    return status


@bp.get("/storage/stats")
@allowed(Effect.READ, "admin:StorageInfo", "admin:DataUsageInfo")
def get_storage_stats() -> dict[str, Any]:
    """Return the total usage of all buckets, and the usage of the largest buckets."""
    text = call().query("largest").text("largest") or "100"
    if not (text.isascii() and text.isdigit()) or len(text) > 9 or int(text) > _LARGEST_MAX:
        raise ValidationError(f"largest has to be a number from 0 to {_LARGEST_MAX}.")
    usage = runtime.offload_scan(read_usage, call().store.metadata, int(text))
    return {
        "buckets": usage.buckets,
        "objects": usage.objects,
        "versions": usage.versions,
        "size_bytes": usage.size_bytes,
        "uploads_open": usage.uploads_open,
        "upload_bytes": usage.upload_bytes,
        "trash_bytes": sum(usage.trash_bytes.values()),
        "largest": [
            {
                "name": each.bucket,
                "objects": each.objects,
                "versions": each.versions,
                "size_bytes": each.size_bytes,
                "upload_bytes": each.upload_bytes,
            }
            for each in usage.largest
        ],
    }


def _integrity() -> dict[str, Any]:
    """Return the known damage. It names no keys, because this route's permission does not allow listing objects."""
    record = damage.read(call().store.metadata)
    return {
        "damaged": record.damaged,
        "last_scrub": date(record.finished_ms),
        "is_scrubbing": record.cursor is not None,
    }


def _backup() -> dict[str, Any]:
    """Return the state of the scheduled backups."""
    store, planned = call().store, schedule.of_backups(call().server.config)
    record = planned.read(store)
    return {
        "repository": planned.repository,
        "last_success": date(record.succeeded_ms),
        "is_overdue": planned.is_overdue(record, StoreClock(store).peek().steady_ms),
        "error": record.error or None,
    }


def _manual_backup() -> dict[str, Any] | None:
    record = manual.read(call().store)
    if not record.finished_ms:
        return None
    return {
        "repository": record.repository,
        "finished": date(record.finished_ms),
        "has_objects": record.has_objects,
        "damaged": record.damaged,
    }


def _cluster() -> Mapping[str, Any] | None:
    """Return the state of the nodes and of the pool of disks, or None if the store has neither."""
    if read_status := call().store.features.get(StatusReader):
        with suppress(Refusal, ServiceUnavailable):  # `_parts` reports the outage
            return read_status()
    return None


def _disk_of(part: str) -> dict[str, int] | None:
    path = disks_of(call().server.config).get(part)
    if path is None or not os.path.isdir(path):
        return None
    disk = read_disk(path)
    return {"size_bytes": disk.size_bytes, "free_bytes": disk.free_bytes}


def _nearly_full(parts: Mapping[str, Any], cluster: Mapping[str, Any] | None) -> list[str]:
    """Return the names of the parts, and of the disks in a pool, that have little space left."""
    # A failing part gives its own reason, and its disk may hang.
    disks = {f"the {name}": _disk_of(name) for name, part in parts.items() if part["status"] == "ok"}
    for disk in cluster["storage"]["disks"] if cluster else ():
        disks[f"{disk['path']} on {disk['node']}" if disk["node"] else disk["path"]] = disk
    reserve_bytes = chosen(call().server.config.storage.reserve_bytes, None)
    return [name for name, disk in disks.items() if disk and problems.is_nearly_full(disk, reserve_bytes)]


def _safety_copies() -> dict[str, Any]:
    config = call().server.config
    copies = runtime.offload(safety_copies.listed, config.metadata.path)
    return {
        "copies": len(copies),
        "held": sum(each.is_held for each in copies),
        "size_bytes": sum(each.size_bytes for each in copies),
        "error": schedule.of_safety_copies(config).read(call().store).error or None,
    }


def _tier_problems() -> list[str]:
    """Return the kinds of problems that `tier status` reports."""
    from bleepstore.tiering.status import read_status
    from bleepstore.tiering.tier import Tier

    return list(runtime.offload_scan(read_status, Tier.of(call().store)).problems)


def _parts() -> dict[str, dict[str, Any]]:
    """Return the type, location and health of the metadata store and of each storage backend.

    The keys of the result are "metadata", "storage", and "storage.NAME" for each additional backend.
    """
    config = call().server.config
    checks = json.loads(call().server.health.health()[1])["checks"]
    engines = {"metadata": config.metadata.engine, "storage": config.storage.backend}
    engines |= {f"storage.{each.name}": each.kind for each in config.storage.backends}
    where = describe_locations(config)
    return {name: {"engine": engines[name], "place": where[name], **checks[name]} for name in engines}


def _workers() -> list[dict[str, Any]]:
    """Return the live workers. If metrics are disabled, only the current worker is known."""
    pids = [each.pid for each in live_workers()] or [os.getpid()]
    found = [(pid, read_process(pid)) for pid in pids]
    return [
        {"pid": pid, "memory_bytes": each.resident_bytes, "open_files": each.open_fds, "cpu_seconds": each.cpu_seconds}
        for pid, each in found
        if each is not None
    ]


def _background() -> dict[str, dict[str, Any]] | None:
    """Return the background tasks' counters since the server started, or None if metrics are disabled."""
    metrics = call().server.metrics
    if metrics is None:
        return None
    tasks: dict[str, dict[str, Any]] = {
        task: {"last_run": None, "runs": 0, "failed_runs": 0, "actions": {}} for task in TASKS
    }
    for sample in (each for metric in runtime.offload_scan(metrics.counted) for each in metric.samples):
        task = tasks.get(sample.labels.get("task", ""))
        if task is None:
            continue
        match sample.name.removeprefix("bleepstore_background_"):
            case "last_run_timestamp_seconds":
                task["last_run"] = date(int(sample.value * 1000))
            case "runs_total":
                task["runs" if sample.labels["outcome"] == "ok" else "failed_runs"] = int(sample.value)
            case "actions_total":
                task["actions"][sample.labels["action"]] = int(sample.value)
    return tasks


def _described(metric: Metric) -> dict[str, Any]:
    return {
        "name": metric.name,
        "type": metric.type,
        "help": metric.documentation,
        "samples": [
            # JSON cannot represent infinity or NaN.
            {"name": each.name, "labels": each.labels, "value": each.value if math.isfinite(each.value) else None}
            for each in metric.samples
        ],
    }
