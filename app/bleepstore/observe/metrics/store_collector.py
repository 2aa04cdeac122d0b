"""Metrics that are read at scrape time: bucket usage, the sizes of the database files, and free disk space.

This module accesses the store only through functions that bootstrap/app_factory.py passes in. If one of these functions
fails, the failure is logged, and the scrape omits only the metrics that depend on that function.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, NamedTuple, Protocol

from bleepstore.domain.types import BucketUsage, Usage
from bleepstore.observe.metrics.bucket_labels import OTHER_BUCKETS
from bleepstore.observe.singleflight import CachedReading

if TYPE_CHECKING:
    from prometheus_client import Metric

    from bleepstore.config import Config

Samples = Mapping[tuple[str, ...], float]  # keyed by label values

_log = logging.getLogger("bleepstore.observe")


class Disk(NamedTuple):
    size_bytes: int
    free_bytes: int  # available to this process, which may not be root
    inodes: int
    inodes_free: int


class Sources:
    """The data sources for `StoreCollector`.

    * `usage(n)` returns the total usage, and the usage of each of the `n` largest buckets.
    * `files()` returns the sizes of the metadata engine's files, keyed by "database" and "wal".
    * `disks` maps the labels "metadata", "storage", "storage.NAME" and "storage:PATH" to directories.
    """

    def __init__(
        self,
        usage: Callable[[int], Usage],
        files: Callable[[], Mapping[str, int]],
        disks: Mapping[str, str],
        bucket_labels_max: int,
    ) -> None:
        self.usage: Callable[[], Usage] = CachedReading(lambda: usage(bucket_labels_max))
        self.files = files
        self._directories = disks

    def disks(self) -> dict[str, Disk]:
        return {name: read_disk(path) for name, path in self._directories.items() if os.path.isdir(path)}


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
        )


def disks_of(config: Config) -> dict[str, str]:
    """Return the configured data directories by metric label, in the format that `Sources.disks` expects."""
    from bleepstore.config.backend_checks import config_of

    found = {"metadata": os.path.dirname(config.metadata.path)} if config.metadata.path else {}
    storages = {"storage": config.storage}
    storages |= {f"storage.{each.name}": config_of(config, each).storage for each in config.storage.backends}
    for name, storage in storages.items():
        if storage.uses_root_dir:
            found[name] = storage.local.root_dir
        elif storage.backend == "sqlite":
            found[name] = os.path.dirname(storage.sqlite.path)
        elif storage.backend == "erasure":
            # The mount point of a missing disk lacks this directory, so the file system below it is not reported.
            found |= {f"{name}:{path}": os.path.join(path, "fragments") for path in storage.erasure.disks}
    return {name: path or "." for name, path in found.items()}


class StoreCollector:
    """Collects bucket usage, database file sizes and disk space for a scrape. Runs in a thread."""

    def __init__(self, sources: Sources) -> None:
        self._sources = sources

    def collect(self) -> Iterator[Metric]:
        for name, read in (("usage", self._usage), ("files", self._files), ("disks", self._disks)):
            yield from collect_or_skip(name, read)

    def _usage(self) -> list[Metric]:
        usage = self._sources.usage()
        buckets = list(largest_and_rest(usage))
        return [
            gauge("buckets_total", "Buckets", {(): usage.buckets}),
            gauge("objects_total", "Current objects", {(): usage.objects}),
            gauge("multipart_uploads_open", "Uploads that are neither completed nor aborted", {(): usage.uploads_open}),
            gauge("bucket_objects", "Current objects", {(each.bucket,): each.objects for each in buckets}, "bucket"),
            gauge(
                "bucket_versions",
                "Versions, including current ones but not delete markers",
                {(each.bucket,): each.versions for each in buckets},
                "bucket",
            ),
            gauge(
                "bucket_bytes", "Bytes of all versions", {(each.bucket,): each.size_bytes for each in buckets}, "bucket"
            ),
            gauge(
                "bucket_quota_bytes",
                "Limit of bucket_bytes, for buckets that have one",
                {(each.bucket,): each.max_bytes for each in buckets if each.max_bytes is not None},
                "bucket",
            ),
            gauge(
                "bucket_quota_objects",
                "Limit of bucket_objects, for buckets that have one",
                {(each.bucket,): each.max_objects for each in buckets if each.max_objects is not None},
                "bucket",
            ),
        ]

    def _files(self) -> list[Metric]:
        files = self._sources.files()
        texts = {
            "database": ("sqlite_db_bytes", "Size of the database file"),
            "wal": ("sqlite_wal_bytes", "Size of the database's write-ahead log"),
        }
        return [gauge(*texts[name], {(): size_bytes}) for name, size_bytes in files.items() if name in texts]

    def _disks(self) -> list[Metric]:
        disks = self._sources.disks()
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


class Quarantine(Protocol):
    @property
    def orphans(self) -> int: ...
    @property
    def is_suspended(self) -> bool: ...


class OrphanCollector:
    """Collects metrics on each backend's orphans, which are stored blobs that the metadata does not refer to.

    It reports how many orphans are waiting to be deleted, and whether their deletion is suspended. The garbage
    collector records these values in the metadata, so all servers that share the metadata report the same values.
    """

    def __init__(self, read: Callable[[], Mapping[str, Quarantine]]) -> None:
        self._read = read

    def collect(self) -> Iterator[Metric]:
        yield from collect_or_skip("orphans", self._orphans)

    def _orphans(self) -> list[Metric]:
        states = self._read().items()
        orphans: Samples = {(name,): each.orphans for name, each in states}
        suspended: Samples = {(name,): int(each.is_suspended) for name, each in states}
        return [
            gauge("orphans", "Orphaned blobs in quarantine", orphans, "backend"),
            gauge("orphan_deletion_suspended", "1 while orphan deletion waits for the operator", suspended, "backend"),
        ]


class Damage(Protocol):
    @property
    def damaged(self) -> int: ...
    @property
    def finished_ms(self) -> int | None: ...


class DamageCollector:
    """Reports what reads and scrubs have recorded in the metadata. All servers of a store report the same values."""

    def __init__(self, read: Callable[[], Damage]) -> None:
        self._read = read

    def collect(self) -> Iterator[Metric]:
        yield from collect_or_skip("damage", self._damage)

    def _damage(self) -> list[Metric]:
        record = self._read()
        finished_s = (record.finished_ms or 0) / 1_000
        return [
            gauge("damaged_objects", "Blobs and inline objects that are known to be damaged", {(): record.damaged}),
            gauge("last_scrub_timestamp_seconds", "End of the last complete scrub; 0: none yet", {(): finished_s}),
        ]


class ClockCollector:
    """Reports how many seconds this machine's clock is ahead of the store's estimate of the real time.

    The store saves that estimate in the metadata, and uses it to decide when data expires.
    """

    def __init__(self, read: Callable[[], float]) -> None:
        self._read = read

    def collect(self) -> Iterator[Metric]:
        help_ = "This machine's clock minus the store's date"
        yield from collect_or_skip("clock", lambda: [gauge("clock_difference_seconds", help_, {(): self._read()})])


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
