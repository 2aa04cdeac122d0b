"""Metrics that are read at scrape time: bucket usage, the sizes of the database files, and free disk space.

This module accesses the store only through functions that bootstrap/app_factory.py passes in. If one of these functions
fails, the failure is logged, and the scrape omits only the metrics that depend on that function.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple, Protocol

from bleepstore.config.checks.backends import config_of
from bleepstore.domain.types import BucketUsage, Usage
from bleepstore.observe.metrics.bucket_labels import OTHER_BUCKETS
from bleepstore.util.sqlite_files import is_marked_damaged

if TYPE_CHECKING:
    from prometheus_client import Metric

    from bleepstore.config import Config
    from bleepstore.config.model import Storage

Samples = Mapping[tuple[str, ...], float]  # keyed by label values

_log = logging.getLogger("bleepstore.observe")


class Disk(NamedTuple):
    size_bytes: int
    free_bytes: int  # available to this process, which may not be root
    inodes: int
    inodes_free: int


def read_disk(path: str) -> Disk:
    status = os.statvfs(path)
    return Disk(
        size_bytes=status.f_blocks * status.f_frsize,
        free_bytes=status.f_bavail * status.f_frsize,
        inodes=status.f_files,
        inodes_free=status.f_favail,
    )


def largest_and_rest(usage: Usage) -> Iterator[BucketUsage]:
    """Yield the usage of the largest buckets, followed by one OTHER_BUCKETS entry for the rest, if there are any."""
    yield from usage.largest
    if usage.buckets > len(usage.largest):
        yield BucketUsage(
            OTHER_BUCKETS,
            usage.objects - sum(each.objects for each in usage.largest),
            usage.versions - sum(each.versions for each in usage.largest),
            usage.size_bytes - sum(each.size_bytes for each in usage.largest),
            uploads=usage.uploads_open - sum(each.uploads for each in usage.largest),
            upload_bytes=usage.upload_bytes - sum(each.upload_bytes for each in usage.largest),
        )


def disks_of(config: Config) -> dict[str, str]:
    """Return the configured data directories by label: "metadata", "storage", "storage.NAME" or "storage:PATH"."""
    found = {"metadata": os.path.dirname(config.metadata.path)} if config.metadata.path else {}
    for name, storage in _storages_of(config).items():
        if storage.uses_root_dir:
            found[name] = storage.local.root_dir
        elif storage.backend == "sqlite":
            found[name] = os.path.dirname(storage.sqlite.path)
        elif storage.uses_pool:
            # The mount point of a missing disk lacks this directory, so the file system below it is not reported.
            found |= {f"{name}:{path}": os.path.join(path, "fragments") for path in storage.erasure.disks}
    return {name: path or "." for name, path in found.items()}


def databases_of(config: Config) -> dict[str, str]:
    """Return the paths of the embedded SQLite databases by label: "metadata", "storage" or "storage.NAME"."""
    found = {"metadata": config.metadata.sqlite.path} if config.metadata.engine == "sqlite" else {}
    return found | {name: each.sqlite.path for name, each in _storages_of(config).items() if each.backend == "sqlite"}


def _storages_of(config: Config) -> dict[str, Storage]:
    further = {f"storage.{each.name}": config_of(config, each).storage for each in config.storage.backends}
    return {"storage": config.storage} | further


def usage_gauges(usage: Usage, noncurrent_bytes: Mapping[str, int | None] | None = None) -> list[Metric]:
    """`noncurrent_bytes` has the size of each bucket's noncurrent versions, where it is known."""
    noncurrent = noncurrent_bytes or {}
    buckets = list(largest_and_rest(usage))

    def of_each(name: str, text: str, value: Callable[[BucketUsage], int | None]) -> Metric:
        samples: Samples = {(each.bucket,): number for each in buckets if (number := value(each)) is not None}
        return gauge(name, text, samples, "bucket")

    return [
        gauge("buckets_total", "Buckets", {(): usage.buckets}),
        gauge("objects_total", "Current objects", {(): usage.objects}),
        gauge("multipart_uploads_open", "Uploads that are neither completed nor aborted", {(): usage.uploads_open}),
        of_each("bucket_objects", "Current objects", lambda each: each.objects),
        of_each(
            "bucket_versions", "Versions, including current ones but not delete markers", lambda each: each.versions
        ),
        of_each("bucket_bytes", "Bytes of all versions", lambda each: each.size_bytes),
        of_each("bucket_noncurrent_versions", "Noncurrent versions", lambda each: each.noncurrent_versions),
        of_each("bucket_noncurrent_bytes", "Bytes of noncurrent versions", lambda each: noncurrent.get(each.bucket)),
        of_each("bucket_uploads", "Unfinished multipart uploads", lambda each: each.uploads),
        of_each("bucket_upload_bytes", "Bytes of unfinished multipart uploads", lambda each: each.upload_bytes),
        of_each("bucket_quota_bytes", "Limit on bytes, for buckets that have one", lambda each: each.max_bytes),
        of_each(
            "bucket_quota_objects", "Limit of bucket_objects, for buckets that have one", lambda each: each.max_objects
        ),
    ]


def trash_gauges(sizes: Mapping[str, int], limits: Mapping[str, int], labels_max: int) -> list[Metric]:
    """Both mappings have bytes by bucket. The first `labels_max` buckets of `sizes` are named."""
    named = set(islice(sizes, labels_max))
    used: dict[tuple[str, ...], float] = {}
    ratios: dict[tuple[str, ...], float] = {}
    for bucket, size_bytes in sizes.items():
        label = (bucket if bucket in named else OTHER_BUCKETS,)
        used[label] = used.get(label, 0) + size_bytes
        if bucket in limits:
            ratios[label] = max(ratios.get(label, 0), size_bytes / max(limits[bucket], 1))
    known: Samples = {(bucket,): max_bytes for bucket, max_bytes in limits.items() if bucket in named}
    return [
        gauge("trash_bytes", "Bytes in a bucket's trash, which are not in bucket_bytes", used, "bucket"),
        gauge("trash_limit_bytes", "Size of the trash above which its bucket refuses uploads", known, "bucket"),
        gauge("trash_used_ratio", "Size of the trash, divided by its limit", ratios, "bucket"),
    ]


def file_gauges(files: Mapping[str, int]) -> list[Metric]:
    texts = {
        "database": ("sqlite_db_bytes", "Size of the database file"),
        "wal": ("sqlite_wal_bytes", "Size of the database's write-ahead log"),
    }
    return [gauge(*texts[name], {(): size_bytes}) for name, size_bytes in files.items() if name in texts]


def disk_gauges(directories: Mapping[str, str]) -> list[Metric]:
    disks = {name: read_disk(path) for name, path in directories.items() if os.path.isdir(path)}
    columns = {
        "disk_size_bytes": ("Size of the file system", "size_bytes"),
        "disk_free_bytes": ("Free bytes that the server can use", "free_bytes"),
        "inodes": ("Files that the file system can hold; 0 if it has no such limit", "inodes"),
        "inodes_free": ("Files that the server can still create", "inodes_free"),
    }
    return [
        gauge(name, help_, {(disk,): getattr(status, field) for disk, status in disks.items()}, "disk")
        for name, (help_, field) in columns.items()
    ]


def backlog_gauges(rows: int, age_s: float) -> list[Metric]:
    """Report the garbage whose grace period has ended. All servers of a store report the same values."""
    return [
        gauge("garbage_backlog", "Blobs and multipart objects that are due for deletion", {(): rows}),
        gauge("garbage_backlog_age_seconds", "How long the oldest of them has been due", {(): age_s}),
    ]


class Quarantine(Protocol):
    @property
    def orphans(self) -> int: ...
    @property
    def is_suspended(self) -> bool: ...


def orphan_gauges(states: Mapping[str, Quarantine]) -> list[Metric]:
    """Return metrics on each backend's orphans, which are stored blobs that the metadata does not refer to.

    They show how many orphans are waiting to be deleted, and whether their deletion is suspended. The garbage
    collector records these values in the metadata, so all servers that share the metadata report the same values.
    """
    orphans: Samples = {(name,): each.orphans for name, each in states.items()}
    suspended: Samples = {(name,): int(each.is_suspended) for name, each in states.items()}
    return [
        gauge("orphans", "Orphaned blobs in quarantine", orphans, "backend"),
        gauge("orphan_deletion_suspended", "1 while orphan deletion waits for the operator", suspended, "backend"),
    ]


def suspension_gauges(why_suspended: Callable[[str], str], backends: Iterable[str]) -> list[Metric]:
    """Return the backends on which no blob is deleted, because the metadata may have lost commits."""
    suspended: Samples = {(name,): int(bool(why_suspended(name))) for name in backends}
    return [gauge("deletes_suspended", "1 while all deletes of blobs wait for the operator", suspended, "backend")]


def restore_gauges(is_on_hold: bool) -> list[Metric]:
    return [gauge("restore_unconfirmed", "1 while a restored store waits for confirm-restore", {(): int(is_on_hold)})]


class Damage(Protocol):
    @property
    def damaged(self) -> int: ...
    @property
    def finished_ms(self) -> int | None: ...


def damage_gauges(record: Damage) -> list[Metric]:
    """Report what reads and scrubs have recorded in the metadata. All servers of a store report the same values."""
    finished_s = (record.finished_ms or 0) / 1_000
    return [
        gauge("damaged_objects", "Blobs and inline objects that are known to be damaged", {(): record.damaged}),
        gauge("last_scrub_timestamp_seconds", "End of the last complete scrub; 0: none yet", {(): finished_s}),
    ]


def database_gauges(databases: Mapping[str, str]) -> list[Metric]:
    damaged: Samples = {(name,): int(is_marked_damaged(path)) for name, path in databases.items()}
    return [gauge("database_damaged", "1 while a SQLite file is known to have a damaged page", damaged, "database")]


def clock_gauges(difference_s: float) -> list[Metric]:
    """Report how many seconds this machine's clock is ahead of the store's estimate of the real time.

    The store saves that estimate in the metadata, and uses it to decide when data expires.
    """
    return [gauge("clock_difference_seconds", "This machine's clock minus the store's date", {(): difference_s})]


class ScrapeCollector:
    """A Prometheus collector that calls each of the named functions at every scrape, and skips those that fail."""

    def __init__(self, **reads: Callable[[], list[Metric]]) -> None:
        self._reads = reads

    def collect(self) -> Iterator[Metric]:
        for name, read in self._reads.items():
            yield from collect_or_skip(name, read)


def collect_or_skip(name: str, read: Callable[[], list[Metric]]) -> list[Metric]:
    """Call the function `read` and return its metrics.

    If it fails, log the error and return an empty list, so that the rest of the scrape can continue.
    """
    try:
        return read()
    except Exception as error:
        _log.warning("scrape.incomplete", extra={"missing": name, "reason": f"{type(error).__name__}: {error}"})
        return []


def gauge(name: str, help_: str, samples: Samples, *labels: str) -> Metric:
    from prometheus_client.metrics_core import GaugeMetricFamily

    family = GaugeMetricFamily(f"bleepstore_{name}", help_, labels=labels)
    for values, number in samples.items():
        family.add_metric(values, number)
    return family
