"""Serves the metrics of an extension's `PrometheusMetrics(app)` with the server's own, summed over all workers.

The exporter's own route is not used. It would ignore `observability.metrics_token` and `metrics_bind`.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from bleepstore.observe.metrics import worker_files
from bleepstore.observe.metrics.registry import Metrics, NoMetrics

PATH: Final = "/metrics"
DIRECTORY_VARIABLE: Final = "PROMETHEUS_MULTIPROC_DIR"


def is_its_route(path: str, *arguments: object) -> bool:
    """Return whether a call of Flask's `add_url_rule` comes from prometheus_flask_exporter, for its default path."""
    return path == PATH and any(getattr(each, "__module__", "") == "prometheus_flask_exporter" for each in arguments)


def include_in(metrics: Metrics | NoMetrics) -> None:
    """Make prometheus_client count in files from now on, and add those to every scrape. Raises: ValueError."""
    from prometheus_client import multiprocess, values

    if isinstance(metrics, NoMetrics):
        raise ValueError(f"PrometheusMetrics needs {PATH}, which observability.metrics: false has disabled")
    if DIRECTORY_VARIABLE not in os.environ:
        if worker_files.directory() is None:
            worker_files.setup(is_on=True)
        os.environ[DIRECTORY_VARIABLE] = str(worker_files.directory())
        values.ValueClass = values.get_value_class()  # type: ignore[no-untyped-call]  # it is chosen at the import
    metrics.register(multiprocess.MultiProcessCollector(None))  # type: ignore[no-untyped-call]


def forget_worker(pid: int) -> None:
    """Drop a dead worker's share of the gauges whose `multiprocess_mode` begins with "live"."""
    if DIRECTORY_VARIABLE in os.environ:
        from prometheus_client import multiprocess

        with suppress(OSError):
            multiprocess.mark_process_dead(pid)  # type: ignore[no-untyped-call]
