"""Worker process metrics, read from /proc at each scrape: memory, file descriptors and CPU time."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore.observe.metrics.store_collector import collect_or_skip, gauge
from bleepstore.observe.metrics.worker_files import MASTER_STARTED_S, LiveWorker, live_workers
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


def _stat(pid: int) -> list[str]:
    with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
        return file.read().rpartition(")")[2].split()


class ProcessCollector:
    """Collects the process metrics of all workers for a scrape.

    The server's start time is that of the master process, which is the parent of every worker.
    """

    def __init__(
        self, workers: Callable[[], Sequence[LiveWorker]] = live_workers, master: Callable[[], int] = os.getppid
    ) -> None:
        self._workers = workers
        self._master = master

    def collect(self) -> Iterator[Metric]:
        yield from collect_or_skip("processes", self._processes)

    def _processes(self) -> list[Metric]:
        seen = {str(worker_index): read_process(pid) for worker_index, pid in self._workers()}
        live = {worker_index: process for worker_index, process in seen.items() if process is not None}
        columns = {
            "process_resident_memory_bytes": ("Resident memory of a worker, including shared pages", "resident_bytes"),
            "process_open_fds": ("Files and sockets that a worker has open", "open_fds"),
        }
        of_server = [
            gauge("workers", "Live worker processes", {(): len(live)}),
            gauge(
                "process_start_time_seconds",
                "Server start time in seconds since the epoch",
                {(): start_time_s(self._master())},
            ),
        ]
        if not syscalls.HAS_PROC:
            return of_server
        return [
            *of_server,
            *(
                gauge(
                    name, text, {(worker_index,): getattr(each, field) for worker_index, each in live.items()}, "worker"
                )
                for name, (text, field) in columns.items()
            ),
            _counter("process_cpu_seconds", "CPU time of a worker", live),
        ]


def _counter(name: str, text: str, live: dict[str, Process]) -> Metric:
    from prometheus_client.metrics_core import CounterMetricFamily

    family = CounterMetricFamily(f"bleepstore_{name}", text, labels=["worker"])
    for worker_index, process in live.items():
        family.add_metric([worker_index], process.cpu_seconds)
    return family
