"""The metrics of all worker processes, combined into one `/metrics` response.

Each worker keeps its counters in its own file, which outlives the worker (worker_files.py, mmap_values.py). requests.py
counts requests, and instruments.py counts everything else. families.py defines the metrics. The worker that serves a
scrape adds up the files of all workers (collector.py).
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

from bleepstore.observe.metrics import families, worker_files
from bleepstore.observe.metrics.backends import BackendMetrics
from bleepstore.observe.metrics.bucket_labels import BucketLabels
from bleepstore.observe.metrics.instruments import (
    BackgroundMetrics,
    Series,
    SqliteMetrics,
    Vitals,
    adder,
    observer,
    reset_live,
)
from bleepstore.observe.metrics.mmap_values import MmapValues
from bleepstore.observe.metrics.requests import RequestCounts
from bleepstore.observe.metrics.store_collector import ScrapeCollector

if TYPE_CHECKING:
    from prometheus_client import Metric
    from prometheus_client.registry import Collector

    from bleepstore.config import Config

BUCKET_LABELS_MAX = 100

_log = logging.getLogger("bleepstore.observe")


class NoMetrics:
    """A stand-in for `Metrics` that is used when the setting `observability.metrics` is off.

    Nothing is counted, and the Prometheus libraries are not imported.
    """


class Metrics:
    """The server's metrics registry.

    The registry is created before the worker processes are forked. Each process then sets up its own counters, when it
    calls `open` or first uses them.
    """

    def __init__(self, bucket_labels_max: int = BUCKET_LABELS_MAX) -> None:
        self._bucket_labels_max = bucket_labels_max
        self._mmap_values: MmapValues | None = None
        self._mmap_values_lock = threading.Lock()
        self._collectors: list[Collector] = []
        self.requests = RequestCounts(self.mmap_values, self._labels)
        self._rejected = Series(self.mmap_values, adder, families.S3_REJECTED)
        self._broken = Series(self.mmap_values, adder, families.BROKEN_RESPONSES)
        self._audit_dropped = Series(self.mmap_values, adder, families.AUDIT_DROPPED)
        self._auth = Series(self.mmap_values, observer, families.AUTH_DURATION)
        self._auth_failures = Series(self.mmap_values, adder, families.AUTH_FAILURES)
        self._limited = Series(self.mmap_values, adder, families.LIMITED_REQUESTS)
        self._identity_changes = Series(self.mmap_values, adder, families.IDENTITY_CHANGES)

    # -- counting ------------------------------------------------------------------------------------------------
    #
    # These methods may be handed out before the fork, but are called only after it.

    def rejected(self, reason: str) -> None:
        """Count a request that the HTTP layer rejected, for a `reason` from families.REASONS.

        Call this only from the gevent event loop's thread.
        """
        self._rejected(reason)(1)

    def response_broken(self, by: str) -> None:
        """Count a response that "server" or "client" has cut short. Call this only from the event loop's thread."""
        self._broken(by)(1)

    def audit_dropped(self, kind: str, records: int) -> None:
        """Count audit records that did not reach the "file" or a "target"."""
        self._audit_dropped(kind)(records)

    def auth_stage(self, stage: str, seconds: float) -> None:
        """Record the duration of an authentication stage, one of families.AUTH_STAGES.

        Call this only from the gevent event loop's thread.
        """
        self._auth(stage)(seconds)

    def auth_failed(self, reason: str) -> None:
        """Count a request that could not be authenticated. `reason` is one of families.AUTH_FAILURE_REASONS."""
        self._auth_failures(reason)(1)

    def limited(self, limit: str) -> None:
        """Count a request that was rejected by a rate limit, one of families.LIMITS.

        Call this only from the gevent event loop's thread.
        """
        self._limited(limit)(1)

    def identity_changed(self, action: str, outcome: str) -> None:
        """Count an IAM change.

        Both arguments become metric labels, so `action` must be a constant and never client input. The value of
        `outcome` is "changed" or "refused".
        """
        self._identity_changes(action, outcome)(1)

    def backend(self, name: str) -> BackendMetrics:
        """Return the request metrics for the storage backend with this name."""
        return BackendMetrics(self.mmap_values, name)

    def sqlite(self) -> SqliteMetrics:
        return SqliteMetrics(self.mmap_values)

    def add_gauges(self, reads: Mapping[str, Callable[[], list[Metric]]]) -> None:
        """Call each function at every scrape, and skip those that fail."""
        self.register(ScrapeCollector(**reads))

    def background(self, task: str) -> BackgroundMetrics:
        return BackgroundMetrics(self.mmap_values, task)

    def vitals(self, queue_depth: Callable[[], int], sleep: Callable[[float], object]) -> Vitals:
        """Return a sampler that measures this process's event loop lag and its number of queued metadata writes.

        Call this after the fork.
        """
        return Vitals(self.mmap_values(), queue_depth, sleep)

    # -- where counts are kept -----------------------------------------------------------------------------------

    def open(self) -> None:
        """Open a counter file for this worker process, so that the metrics report the worker as alive."""
        self.mmap_values()

    def mmap_values(self) -> MmapValues:
        """Return this process's memory-mapped counters, creating them on first use. Thread-safe."""
        with self._mmap_values_lock:
            if self._mmap_values is None:
                self._mmap_values = _own_mmap_values(worker_files.directory())
            return self._mmap_values

    def _labels(self) -> BucketLabels:
        directory = worker_files.directory()
        return BucketLabels(None if directory is None else worker_files.bucket_file(directory), self._bucket_labels_max)

    # -- a scrape ------------------------------------------------------------------------------------------------

    def register(self, collector: Collector) -> None:
        """Add a prometheus_client collector to every scrape. Works before and after the fork.

        The worker that serves the scrape calls the collector in a thread. The collector's values are not summed over
        workers, so it must return the same values in every worker.
        """
        self._collectors.append(collector)

    def counted(self) -> list[Metric]:
        """Return the metrics from all workers' counter files, without calling the collectors added by `register()`.

        This method blocks, so call it in a thread.
        """
        from bleepstore.observe.metrics.collector import CountedCollector

        return list(CountedCollector(self.mmap_values()).collect())

    def collect(self) -> list[Metric]:
        """Return all metrics as objects rather than as text. This method blocks, so call it in a thread."""
        return [*self.counted(), *(metric for each in self._collectors for metric in each.collect())]

    def render(
        self,
        accept: str | None = None,
        view: Callable[[Sequence[Collector]], Collector] | None = None,
        *,
        is_redacted: bool = False,
    ) -> tuple[bytes, str]:
        """Return the rendered metrics of all workers, and their content type.

        The format is Prometheus text, or OpenMetrics if the request's Accept header (`accept`) asks for it. The
        parameter `view` is an optional function that takes all collectors and returns a single collector to render in
        their place. The MinIO-compatible metrics endpoints use it. With `is_redacted`, no label names a bucket or the
        like.
        """
        from prometheus_client import CollectorRegistry
        from prometheus_client.exposition import choose_encoder

        from bleepstore.observe.metrics.collector import CountedCollector
        from bleepstore.observe.metrics.redaction import RedactedCollector

        registry = CollectorRegistry()
        collectors: Sequence[Collector] = (CountedCollector(self.mmap_values()), *self._collectors)
        if is_redacted:
            collectors = (RedactedCollector(collectors),)
        for collector in collectors if view is None else (view(collectors),):
            registry.register(collector)
        encode, content_type = choose_encoder(accept or "")
        return encode(registry), content_type


def _own_mmap_values(directory: str | None) -> MmapValues:
    """Create this process's counters, in a file in the shared metrics directory if there is one.

    If the file cannot be created, the counters are private to this process, so that requests can still be served.
    """
    if directory is not None:
        try:
            with worker_files.claim_index(directory) as path:
                return _reset(MmapValues(path))
        except OSError as error:
            _log.error("metrics.no_room", extra={"error": str(error)})
    return _reset(MmapValues())


def _reset(mmap_values: MmapValues) -> MmapValues:
    reset_live(mmap_values)
    return mmap_values


def for_config(config: Config) -> Metrics | NoMetrics:
    observability = config.observability
    return Metrics(observability.bucket_labels_max) if observability.metrics else NoMetrics()


def setup(config: Config) -> None:
    """Create the directory for the workers' counter files.

    The master calls this before the first fork and on reload.
    """
    worker_files.setup(is_on=config.observability.metrics)
