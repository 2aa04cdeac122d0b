"""The gauges of attached buckets. They are read from the metadata, so every worker reports the same values."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from bleepstore.core.store import Store
from bleepstore.observe.metrics.store_collector import Samples, gauge
from bleepstore.origins.gateway import Gateway
from bleepstore.origins.gateway_root import STATE
from bleepstore.origins.report import Report, of_store

if TYPE_CHECKING:
    from prometheus_client import Metric


def origin_gauges(store: Store) -> list[Metric]:
    reports = list(of_store(store))

    def of_each(name: str, text: str, value: Callable[[Report], float | None]) -> Metric:
        samples: Samples = {(each.bucket,): float(number) for each in reports if (number := value(each)) is not None}
        return gauge(f"origin_{name}", text, samples, "bucket")

    states: Samples = {(each.bucket, each.origin, each.state.value): 1 for each in reports}
    return [
        gauge("origin_state", "1 for the state of each attached bucket", states, "bucket", "origin", "state"),
        of_each("scan_failing", "1 while scans fail or cannot run", lambda each: bool(each.scan_error)),
        of_each(
            "last_scan_timestamp_seconds",
            "The end of the last successful scan, or 0",
            lambda each: (each.last_scan_ms or 0) / 1_000,
        ),
        of_each("objects", "Objects that the last scan found", lambda each: each.objects),
        of_each("skipped_objects", "Objects that the last scan skipped", lambda each: each.skipped),
        of_each("uncopied_objects", "Objects whose bytes only the origin has", lambda each: each.uncopied),
        of_each("uncopied_bytes", "Bytes that only the origin has", lambda each: each.uncopied_bytes),
        of_each("copy_failing", "1 while background copying fails", lambda each: bool(each.copy_error)),
        of_each("unreadable_objects", "Objects that the origin does not deliver", lambda each: len(each.unreadable)),
        of_each("write_failing", "1 while a writable origin refuses writes", lambda each: bool(each.write_error)),
        of_each("kept_files", "Other programs' files that writes have displaced", lambda each: len(each.kept)),
        *_gateway_gauges(store),
    ]


def _gateway_gauges(store: Store) -> list[Metric]:
    gateway = store.features.get(Gateway)
    roots = {(gateway.settings.name,): STATE.read(store.metadata)} if gateway else {}
    failing: Samples = {name: float(bool(each.error)) for name, each in roots.items()}
    skipped: Samples = {name: each.skipped for name, each in roots.items()}
    return [
        gauge("origin_gateway_failing", "1 while a gateway's root is away or cannot be listed", failing, "origin"),
        gauge("origin_gateway_skipped_folders", "Folders of a gateway that are no buckets", skipped, "origin"),
    ]
