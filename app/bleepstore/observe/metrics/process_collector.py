"""Worker process metrics, read from /proc at each scrape: memory, file descriptors and CPU time."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore.observe.metrics.store_collector import Samples, gauge
from bleepstore.observe.metrics.worker_files import IMPORTED_BY_PID, MASTER_STARTED_S, live_workers
from bleepstore.util import syscalls

if TYPE_CHECKING:
    from prometheus_client import Metric

PAGE_BYTES: Final = os.sysconf("SC_PAGE_SIZE")
TICKS_PER_S: Final = os.sysconf("SC_CLK_TCK")
# Field indexes in /proc/PID/stat, counted after the command name, which may contain any character. Source:
# proc_pid_stat(5).
_USER, _SYSTEM, _START_TIME, _RESIDENT = 11, 12, 19, 21


class Process(NamedTuple):
    resident_bytes: int
    open_fds: int
    cpu_seconds: float


def read_process(pid: int) -> Process | None:
    """Return a process's resource usage, or None if it has exited or cannot be read. Without /proc, all of it is 0."""
    if not syscalls.HAS_PROC:
        return Process(0, 0, 0.0)
    try:
        fields = _stat(pid)
        open_fds = len(os.listdir(f"/proc/{pid}/fd"))
    except OSError:
        return None
    cpu_seconds = (int(fields[_USER]) + int(fields[_SYSTEM])) / TICKS_PER_S
    return Process(int(fields[_RESIDENT]) * PAGE_BYTES, open_fds, cpu_seconds)


def start_time_s(pid: int) -> float:
    """Return the start time of the master process `pid`, in seconds since the epoch. Raises: OSError."""
    if not syscalls.HAS_PROC:
        return MASTER_STARTED_S
    with open("/proc/stat", encoding="ascii") as file:
        booted_s = next(int(line.split()[1]) for line in file if line.startswith("btime "))
    return booted_s + int(_stat(pid)[_START_TIME]) / TICKS_PER_S


def server_start_s() -> float:
    """Return the start time of this worker's master, which is its parent or else itself. Raises: OSError."""
    return start_time_s(IMPORTED_BY_PID if os.getpid() == IMPORTED_BY_PID else os.getppid())


def _stat(pid: int) -> list[str]:
    with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
        return file.read().rpartition(")")[2].split()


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
