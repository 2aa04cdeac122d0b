"""Manages each worker's counter file, and tracks which workers are alive.

A file is named after a worker index, not a process ID. A worker that replaces a dead one takes over the free index and
continues its counts. A killed worker therefore loses no counts, and restarts do not accumulate files. A worker holds
its index with a file lock, which the kernel releases when the worker exits for any reason.

    <parent>/bleepstore-metrics-XXXX/alive          see runtime/server_directory.py
                                     slot-0.lock    locked by the worker with index 0; holds its PID and start time
                                     slot-0.cells   that worker's counters (mmap_values.py)
                                     buckets        the bucket names used as labels, one per line
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator
from typing import NamedTuple

from bleepstore.runtime import server_directory
from bleepstore.util import syscalls

DIRECTORY_VARIABLE = "_BLEEPSTORE_METRICS_DIR"  # workers inherit it
DIRECTORY_PREFIX = "bleepstore-metrics-"
WORKERS_MAX = 1_024
OWNER_BYTES = 48
# The master imports this module as it starts, and the workers inherit these values.
MASTER_STARTED_S, IMPORTED_BY_PID = time.time(), os.getpid()


class LiveWorker(NamedTuple):
    """A live worker process.

    `worker_index` is the lowest number that was free when the worker started. It is also the value of the
    `worker` metric label.
    """

    worker_index: int
    pid: int


def directory() -> str | None:
    """Return the directory of this server's counter files, or None if the master process has not created it."""
    return os.environ.get(DIRECTORY_VARIABLE)


def live_workers() -> list[LiveWorker]:
    """Return the live workers, ordered by index. This works in any worker process, so metrics collectors can use it."""
    workers = []
    for worker_index, text in _owners(directory()):
        pid, _, started = text.partition(" ")
        if started and _start_time(pid) == started:
            workers.append(LiveWorker(worker_index, int(pid)))
    return workers


def counter_files(metrics_dir: str) -> list[tuple[int, str]]:
    """Return the worker index and path of every counter file, including those of dead workers."""
    found = [
        (worker_index, os.path.join(metrics_dir, f"slot-{worker_index}.cells"))
        for worker_index, _ in _owners(metrics_dir)
    ]
    return [(worker_index, path) for worker_index, path in found if os.path.exists(path)]


def bucket_file(metrics_dir: str) -> str:
    return os.path.join(metrics_dir, "buckets")


def _owners(metrics_dir: str | None) -> Iterator[tuple[int, str]]:
    """Yield each worker index that was ever claimed, with the process ID and start time of its last holder."""
    for worker_index in range(WORKERS_MAX) if metrics_dir else ():
        try:
            with open(_lock_path(metrics_dir or "", worker_index), encoding="ascii") as file:
                yield worker_index, file.read(OWNER_BYTES).strip()
        except FileNotFoundError:
            return


def _start_time(pid: str) -> str:
    """Return a process's start time as /proc reports it, or "" if the process has exited.

    Process IDs are reused, so it takes both the ID and the start time to identify a process. Without /proc, the ID
    has to suffice, and the start time of every process is "unknown".
    """
    try:
        if not syscalls.HAS_PROC:
            os.kill(int(pid), 0)
            return "unknown"
        with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if fields[0] in "ZX" else fields[19]


# -- In the master -----------------------------------------------------------------------------------------------


def setup(*, is_on: bool) -> None:
    """Create the metrics directory, and remove the directories that dead servers have left behind.

    The master process calls this before the first fork. When it calls this again on a reload, the existing directory is
    kept.
    """
    if not is_on:
        os.environ.pop(DIRECTORY_VARIABLE, None)
        return
    if (existing := directory()) and server_directory.is_created_by_us(existing):
        return  # a reload
    parent = syscalls.memory_directory()  # on a disk, the kernel would write the counters out every few seconds
    os.environ[DIRECTORY_VARIABLE] = server_directory.create(parent, DIRECTORY_PREFIX)


# -- In a worker -------------------------------------------------------------------------------------------------


@contextlib.contextmanager
def claim_index(metrics_dir: str) -> Iterator[str]:
    """Claim a free worker index, and give the `with` block the path of that index's counter file.

    Use the block to reset the gauges that a previous worker may have left in the file. Once the block ends, this worker
    counts as alive and scrapes start to report its gauges. The index stays claimed until the process exits.
    """
    for number in range(WORKERS_MAX):
        held = os.open(_lock_path(metrics_dir, number), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        if server_directory.try_lock(held):
            try:
                yield os.path.join(metrics_dir, f"slot-{number}.cells")
            finally:
                owner = f"{os.getpid()} {_start_time(str(os.getpid()))}"
                os.pwrite(held, owner.ljust(OWNER_BYTES).encode(), 0)  # replaces the previous owner in a single write
            return
        os.close(held)
    raise OSError(f"all {WORKERS_MAX} worker indexes for metrics are in use")


def _lock_path(metrics_dir: str, number: int) -> str:
    return os.path.join(metrics_dir, f"slot-{number}.lock")
