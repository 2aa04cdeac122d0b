"""Worker process metrics, which prometheus_client reads from /proc: memory, file descriptors and CPU time."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, NamedTuple

from bleepstore.observe.metrics.store_collector import Samples, gauge
from bleepstore.observe.metrics.worker_files import IMPORTED_BY_PID, MASTER_STARTED_S, live_workers
from bleepstore.util import syscalls

if TYPE_CHECKING:
    from prometheus_client import Metric


class Process(NamedTuple):
    resident_bytes: int
    open_fds: int
    cpu_seconds: float


def read_process(pid: int) -> Process | None:
    """Return a process's resource usage, or None if it has exited or cannot be read. Without /proc, all of it is 0."""
    if not syscalls.HAS_PROC:
        return Process(0, 0, 0.0)
    if not (found := _samples(pid)):
        return None
    return Process(int(found["resident_memory_bytes"]), int(found.get("open_fds", 0)), found["cpu_seconds_total"])


def server_start_s() -> float:
    """Return the start time of this worker's master, which is its parent or else itself."""
    pid = IMPORTED_BY_PID if os.getpid() == IMPORTED_BY_PID else os.getppid()
    return _samples(pid).get("start_time_seconds", MASTER_STARTED_S)


def _samples(pid: int) -> dict[str, float]:
    from prometheus_client import ProcessCollector

    metrics = ProcessCollector(pid=lambda: pid, registry=None).collect()
    return {each.name.removeprefix("process_"): each.value for metric in metrics for each in metric.samples}


def process_metrics() -> list[Metric]:
    """Return the metrics of all live workers. Call it in a worker."""
    seen = {str(worker_index): read_process(pid) for worker_index, pid in live_workers()}
    live = {worker_index: process for worker_index, process in seen.items() if process is not None}
    of_server = [
        gauge("workers", "Live worker processes", {(): len(live)}),
        gauge("process_start_time_seconds", "Server start time in seconds since the epoch", {(): server_start_s()}),
    ]
    if not syscalls.HAS_PROC:
        return of_server
    resident: Samples = {(index,): each.resident_bytes for index, each in live.items()}
    open_fds: Samples = {(index,): each.open_fds for index, each in live.items()}
    return [
        *of_server,
        gauge(
            "process_resident_memory_bytes", "Resident memory of a worker, including shared pages", resident, "worker"
        ),
        gauge("process_open_fds", "Files and sockets that a worker has open", open_fds, "worker"),
        _counter("process_cpu_seconds", "CPU time of a worker", live),
    ]


def _counter(name: str, text: str, live: dict[str, Process]) -> Metric:
    from prometheus_client.metrics_core import CounterMetricFamily

    family = CounterMetricFamily(f"bleepstore_{name}", text, labels=["worker"])
    for worker_index, process in live.items():
        family.add_metric([worker_index], process.cpu_seconds)
    return family
