"""The metrics of all worker processes, served as one `/metrics`.

Each worker counts in a file of its own, which outlives it (worker_files.py, mmap_values.py). requests.py counts requests and
instruments.py everything else. families.py defines the metrics, and collector.py adds them up in the worker that answers
a scrape.
"""

from __future__ import annotations

import logging
import os
import threading
from collections.abc import Callable, Sequence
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
from bleepstore.observe.metrics.mmap_values import Cells
from bleepstore.observe.metrics.requests import RequestCounts
from bleepstore.observe.metrics.worker_files import LiveWorker, live_workers

if TYPE_CHECKING:
    from prometheus_client import Metric
    from prometheus_client.registry import Collector

    from bleepstore.config import Config

BUCKET_LABELS_MAX = 100

_log = logging.getLogger("bleepstore.observe")


class NoMetrics:
    """Stands for metrics that are switched off (observability.metrics): nothing is imported and nothing is counted."""


class Metrics:
    """Made before the fork. A process begins to count with `open`, or with its first count."""

    def __init__(self, bucket_labels_max: int = BUCKET_LABELS_MAX) -> None:
        self._bucket_labels_max = bucket_labels_max
        self._made: Cells | None = None
        self._making = threading.Lock()
        self._collectors: list[Collector] = []
        self.requests = RequestCounts(self.cells, self._labels)
        self._rejected = Series(self.cells, adder, families.S3_REJECTED)
        self._auth = Series(self.cells, observer, families.AUTH_DURATION)
        self._auth_failures = Series(self.cells, adder, families.AUTH_FAILURES)
        self._limited = Series(self.cells, adder, families.LIMITED_REQUESTS)
        self._identity_changes = Series(self.cells, adder, families.IDENTITY_CHANGES)

    # -- counting ------------------------------------------------------------------------------------------------
    # These may be passed on before the fork. Counting begins after it.

    def rejected(self, reason: str) -> None:
        """Count a request that was refused without S3. `reason` is one of families.REASONS. Only on the hub."""
        self._rejected(reason)(1)

    def auth_stage(self, stage: str, seconds: float) -> None:
        """Record how long a stage of authentication took. `stage` is one of families.AUTH_STAGES. Only on the hub."""
        self._auth(stage)(seconds)

    def auth_failed(self, reason: str) -> None:
        """Count a request that could not be authenticated. `reason` is one of families.AUTH_FAILURE_REASONS."""
        self._auth_failures(reason)(1)

    def limited(self, limit: str) -> None:
        """Count a request that was refused for one of families.LIMITS. Only on the hub."""
        self._limited(limit)(1)

    def identity_changed(self, action: str, outcome: str) -> None:
        """Count a change of an identity. `action` must be a name from the code, `outcome` is changed or refused."""
        self._identity_changes(action, outcome)(1)

    def backend(self, name: str) -> BackendMetrics:
        """Return the metrics of a storage back end's requests."""
        return BackendMetrics(self.cells, name)

    def sqlite(self) -> SqliteMetrics:
        return SqliteMetrics(self.cells)

    def background(self, task: str) -> BackgroundMetrics:
        return BackgroundMetrics(self.cells, task)

    def vitals(self, queue_depth: Callable[[], int], sleep: Callable[[float], object]) -> Vitals:
        """Return the vitals of this process. Call this after the fork."""
        return Vitals(self.cells(), queue_depth, self.requests.settle, sleep)

    # -- where counts are kept -----------------------------------------------------------------------------------

    def open(self) -> None:
        """Take a slot, so that this worker is counted among the live ones."""
        self.cells()

    def cells(self) -> Cells:
        """Return this process's cells. The first thread that needs them makes them."""
        with self._making:
            if self._made is None:
                self._made = _own_cells(worker_files.directory())
            return self._made

    def _labels(self) -> BucketLabels:
        place = worker_files.directory()
        return BucketLabels(None if place is None else worker_files.bucket_file(place), self._bucket_labels_max)

    # -- a scrape ------------------------------------------------------------------------------------------------

    def register(self, collector: Collector) -> None:
        """Add a collector of prometheus_client to each scrape. Works before and after the fork.

        The worker that answers the scrape calls it in a thread. It adds what is read and not counted, so it must return
        the same in every worker.
        """
        self._collectors.append(collector)

    def counted(self) -> list[Metric]:
        """Return what all workers have counted. Call this in a thread."""
        from bleepstore.observe.metrics.collector import CountedCollector

        return list(CountedCollector(self.cells()).collect())

    def collect(self) -> list[Metric]:
        """Return all metrics, for those who do not want them as text. Call this in a thread."""
        return [*self.counted(), *(metric for each in self._collectors for metric in each.collect())]

    def render(
        self, accept: str | None = None, view: Callable[[Sequence[Collector]], Collector] | None = None
    ) -> tuple[bytes, str]:
        """Return the metrics of all workers and their content type.

        The format is Prometheus's text, or OpenMetrics if `accept` asks for it. `view`, if given, makes one collector
        from all of them, and only that one is rendered. prometheus_flask_exporter chooses the format and renders. Its
        hooks into Flask's requests are not used: they would miss what is answered without Flask, and would use paths as
        labels.
        """
        from prometheus_client import CollectorRegistry
        from prometheus_flask_exporter import PrometheusMetrics

        from bleepstore.observe.metrics.collector import CountedCollector

        registry = CollectorRegistry()
        collectors = (CountedCollector(self.cells()), *self._collectors)
        for collector in collectors if view is None else (view(collectors),):
            registry.register(collector)
        exporter = PrometheusMetrics(app=None, path=None, registry=registry, export_defaults=False)
        text, content_type = exporter.generate_metrics(accept)
        return text.encode(), content_type


def _own_cells(place: str | None) -> Cells:
    """Return the cells for this process.

    If there is no space for a file, the process counts for itself alone: that is no reason to refuse requests.
    """
    if place is not None:
        try:
            with worker_files.taking(place) as path:
                return _reset(Cells(path))
        except OSError as error:
            _log.error("metrics.no_room", extra={"error": str(error)})
    return _reset(Cells())


def _reset(cells: Cells) -> Cells:
    reset_live(cells)
    return cells


def for_config(config: Config) -> Metrics | NoMetrics:
    observability = config.observability
    return Metrics(observability.bucket_labels_max) if observability.metrics else NoMetrics()


def setup(config: Config) -> None:
    """Make the directory in which workers will count. Called in the master, before the first fork and at a reload."""
    # With these variables, prometheus_client would look for files of its own.
    for name in ("PROMETHEUS_MULTIPROC_DIR", "prometheus_multiproc_dir"):
        os.environ.pop(name, None)
    worker_files.setup(is_on=config.observability.metrics)


__all__ = ["LiveWorker", "Metrics", "NoMetrics", "for_config", "live_workers", "setup"]
