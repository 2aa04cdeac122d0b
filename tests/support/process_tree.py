"""Reads the resource usage of a process and its descendants from /proc, for tests and benchmarks."""

from __future__ import annotations

import ctypes
import os
import time
from contextlib import suppress
from pathlib import Path

TICKS_PER_S = os.sysconf("SC_CLK_TCK")


def tree(pid: int) -> list[int]:
    """Return the ids of the process and its living descendants."""
    found, waiting = [], [pid]
    while waiting:
        each = waiting.pop()
        found.append(each)
        try:
            threads = os.listdir(f"/proc/{each}/task")
        except OSError:
            continue  # the process has exited in the meantime
        for thread in threads:
            try:
                waiting += map(int, Path(f"/proc/{each}/task/{thread}/children").read_text().split())
            except OSError:
                continue  # the thread has exited in the meantime
    return found


def is_stopped(pid: int) -> bool:
    """Return whether SIGSTOP has reached every thread of a process tree. Until then, some can still answer."""
    for each in tree(pid):
        with suppress(FileNotFoundError, ProcessLookupError):  # the process has just exited
            states = {path.read_text().rpartition(") ")[2][0] for path in Path(f"/proc/{each}/task").glob("*/stat")}
            if states - set("TZX"):
                return False
    return True


def pidfd_open(pid: int) -> int:
    """Return a descriptor that becomes readable when a process exits. conda-forge's Python lacks `os.pidfd_open`."""
    fd: int = ctypes.CDLL(None, use_errno=True).syscall(434, pid, 0)  # the number on every architecture except alpha
    if fd < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return fd


def pss_bytes(pid: int) -> int:
    """Return a process tree's proportional set size, which divides each shared page among the processes using it."""
    return sum(_pss_bytes(each) for each in tree(pid))


def own_bytes(pid: int) -> int:
    """Return a process tree's private memory: all pages that are not file-backed, each counted once."""
    return sum(_pss_bytes(each, "Pss_Anon") + _pss_bytes(each, "Pss_Shmem") for each in tree(pid))


def cpu_s(pid: int) -> float:
    """Return a process tree's CPU time in seconds, including children that have exited and been waited for."""
    return sum(sum(_cpu_ticks(each)) for each in tree(pid)) / TICKS_PER_S


def exact_cpu_s(pid: int) -> float:
    """Like `cpu_s`, but to the nanosecond for living processes, including their threads that have exited."""
    return sum(time.clock_gettime(_cpu_clock(each)) + _cpu_ticks(each)[1] / TICKS_PER_S for each in tree(pid))


def running_s(pid: int) -> float:
    """Return the seconds that a process's living threads have run. This is finer than `cpu_s`, which counts ticks."""
    return _scheduled_s(pid, 0)


def queued_s(pid: int) -> float:
    """Return the seconds that a process's living threads have waited for a CPU."""
    return _scheduled_s(pid, 1)


def open_files(pid: int | str = "self") -> set[tuple[str, str]]:
    """Return a process's file descriptors, each with its target.

    Check only for new descriptors. Old ones can close at any moment, when an earlier test's objects are
    garbage-collected.
    """
    found = set()
    for descriptor in os.listdir(f"/proc/{pid}/fd"):
        with suppress(FileNotFoundError):  # the descriptor has just been closed
            found.add((descriptor, os.readlink(f"/proc/{pid}/fd/{descriptor}")))
    return found


def machine_cpu_s() -> tuple[float, float]:
    """Return the busy time and the total time of all CPUs since boot, in seconds."""
    # The fields are: cpu user nice system idle iowait irq softirq steal … Guest time is already included in user.
    ticks = [int(field) for field in Path("/proc/stat").read_text().split("\n", 1)[0].split()[1:9]]
    return (sum(ticks) - ticks[3] - ticks[4]) / TICKS_PER_S, sum(ticks) / TICKS_PER_S


def _cpu_ticks(pid: int) -> tuple[int, int]:
    """Return the CPU time of a process, and that of the children that it has waited for."""
    # The name can contain brackets, as in "4242 (name (with) brackets) S …", so count fields from the last one.
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()
    return sum(map(int, fields[11:13])), sum(map(int, fields[13:15]))


def _cpu_clock(pid: int) -> int:
    """Return the id of a process's CPU clock on Linux, as clock_getcpuclockid(3) does. Python lacks that function."""
    return ~pid << 3 | 2


def _scheduled_s(pid: int, field: int) -> float:
    total_ns = 0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):  # the thread has just exited
            total_ns += int((thread / "schedstat").read_text().split()[field])
    return total_ns / 1e9


def _pss_bytes(pid: int, kind: str = "Pss") -> int:
    for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
        name, _, value = line.partition(":")
        if name == kind:
            return int(value.split()[0]) * 1_024
    raise ValueError(f"/proc/{pid}/smaps_rollup has no {kind}")
