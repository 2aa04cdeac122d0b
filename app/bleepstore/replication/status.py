"""Reports how far each destination is behind, and starts a resync."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from prometheus_client.metrics_core import CounterMetricFamily

from bleepstore import runtime
from bleepstore.core import leases, replication_progress as progress
from bleepstore.core.feed import descriptions, subscriptions
from bleepstore.core.replication_progress import Depth, Progress, Scan
from bleepstore.core.store import Store
from bleepstore.domain.config.names import LIFECYCLE
from bleepstore.domain.config.replication import CONSUMER_KIND, Configuration, consumer_name, rules_of
from bleepstore.domain.errors import InvalidRequest, NoSuchBucket
from bleepstore.domain.events import Event
from bleepstore.domain.names import shown
from bleepstore.domain.types import Bucket
from bleepstore.metadata.base import CHANGES_PAGE_MAX
from bleepstore.observe.metrics.store_collector import gauge
from bleepstore.replication.config import configuration
from bleepstore.replication.destination import SUBJECTS

if TYPE_CHECKING:
    from prometheus_client import Metric

LAG_PAGES_MAX: Final = 20  # pages of the feed that are read; a longer backlog is sampled


class Lag(NamedTuple):
    """The changes in the feed that a destination still has to get, and the age of the oldest."""

    objects: int = 0
    size_bytes: int = 0
    seconds: float = 0.0
    is_estimate: bool = False


class Status(NamedTuple):
    bucket: str
    id: str
    arn: str
    lag: Lag
    outage: str  # why nothing can be sent now
    progress: Progress


def of_bucket(store: Store, bucket: Bucket) -> list[Status]:
    """Return the status of each destination that an enabled rule names."""
    rules, positions, found = rules_of(bucket), store.metadata.feed_positions(), []
    for destination_id, (rule, *_) in rules.enabled.items():
        name = consumer_name(bucket.name, destination_id)
        after = positions.consumers.get(name, positions.head)
        lag = _lag(store, bucket.name, rules, destination_id, after, positions.head)
        stored, outage = progress.read(store.metadata, bucket, destination_id), leases.last_error(store, name)
        if outage and (stuck := stored.unfinished_scan):  # the feed does not show what a scan has to send
            lag = lag._replace(seconds=max(lag.seconds, (store.now_ms() - stuck.started_ms) / 1_000))
        found.append(
            Status(
                bucket=bucket.name, id=destination_id, arn=rule.destination.arn, lag=lag, outage=outage, progress=stored
            )
        )
    return found


def offline(store: Store, bucket: Bucket) -> set[str]:
    """Return the ids of the destinations that have an outage, without counting their backlogs."""
    return {each for each in rules_of(bucket).enabled if leases.last_error(store, consumer_name(bucket.name, each))}


def of_store(store: Store) -> Iterator[Status]:
    names = (name.split(":") for name in store.metadata.feed_positions().consumers)
    for bucket in sorted({name[1] for name in names if name[0] == CONSUMER_KIND}):
        with suppress(NoSuchBucket):
            yield from of_bucket(store, store.metadata.bucket(bucket))


def resync(store: Store, bucket: Bucket, name: str = "") -> dict[str, Scan]:
    """Start a resync of the destination with this id or ARN, or of all. Return the scans by the destinations' ARNs.

    Raises: ReplicationConfigurationNotFoundError, InvalidRequest.
    """
    started = {}
    for destination_id, (rule, *_) in configuration(bucket).enabled.items():
        if name in ("", destination_id, rule.destination.arn):
            subscriptions.require(store, consumer_name(bucket.name, destination_id))
            started[rule.destination.arn] = progress.start_scan(store, bucket, destination_id, Depth.RESYNC)
            progress.set_watch(store.metadata, bucket, destination_id, resynced_ms=store.now_ms())
    if not started:
        raise InvalidRequest(f"No enabled rule has the destination {shown(name)}." if name else "No rule is enabled.")
    return started


def collect(store: Store) -> list[Metric]:
    """Return the metrics of all destinations. They come from the metadata, so every worker reports the same."""
    labels = ("bucket", "destination")
    columns: dict[str, dict[tuple[str, ...], float]] = defaultdict(dict)
    for each in of_store(store):
        for name, value in (each.lag._asdict() | each.progress.counts._asdict()).items():
            columns[name][each.bucket, each.id] = value
    found = [
        gauge("replication_lag_objects", "Changes that a destination still has to get", columns["objects"], *labels),
        gauge("replication_lag_bytes", "Bytes of the objects among them", columns["size_bytes"], *labels),
        gauge("replication_lag_seconds", "Age of the oldest of them", columns["seconds"], *labels),
    ]
    for name, help_ in (
        ("replicated", "Versions and delete markers sent to a destination"),
        ("replicated_bytes", "Bytes of the versions sent to a destination"),
        ("failed", "Changes that could not be replicated, and differences that were left at a destination"),
    ):
        counter = CounterMetricFamily(f"bleepstore_replication_{name}", help_, labels=labels)
        for values, number in columns[name].items():
            counter.add_metric(values, number)
        found.append(counter)
    return found


def _lag(store: Store, bucket: str, rules: Configuration, destination_id: str, after: int, head: int) -> Lag:
    """Count the backlog. A long one is estimated from LAG_PAGES_MAX evenly spaced pages."""
    objects = size_bytes = 0.0
    oldest_ms, is_estimate = None, False
    for pages_left in range(LAG_PAGES_MAX, 0, -1):
        events = descriptions.read(store, after, CHANGES_PAGE_MAX) if after < head else []
        if not events:
            break
        read = events[-1].position - after
        stretch = max(read, (head - after) // pages_left) if len(events) == CHANGES_PAGE_MAX else read
        for event in runtime.paced(events):
            if event.bucket == bucket and is_sent(event, rules, destination_id):
                oldest_ms = oldest_ms or event.committed_ms
                objects += stretch / read
                size_bytes += stretch / read * ((event.kind == "publish" and event.size_bytes) or 0)
        after, is_estimate = after + stretch, is_estimate or stretch > read
    seconds = 0.0 if oldest_ms is None else max(runtime.now_ms() - oldest_ms, 0) / 1_000
    return Lag(round(objects), round(size_bytes), seconds, is_estimate)


def is_sent(event: Event, rules: Configuration, destination_id: str) -> bool:
    """Judge an event without reading its version, so a tag filter counts as met."""
    rule = rules.rule_for(destination_id, event.key, None)
    if rule is None or event.is_replica or event.operation == LIFECYCLE:
        return False
    if event.kind == "remove":
        return rule.sends_markers if event.subject == "marker" else bool(rule.version_deletes)
    return event.kind == "publish" or (event.kind == "update_version" and event.subject in SUBJECTS)
