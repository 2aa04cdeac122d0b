"""What a process and all that it started use, as the kernel counts it: for tests and for the benchmark."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

TICKS_PER_S = os.sysconf("SC_CLK_TCK")


def tree(pid: int) -> list[int]:
    """The process and its living descendants."""
    found, waiting = [], [pid]
    while waiting:
        each = waiting.pop()
        found.append(each)
        try:
            threads = os.listdir(f"/proc/{each}/task")
        except OSError:
            continue  # the process has ended meanwhile
        for thread in threads:
            try:
                waiting += map(int, Path(f"/proc/{each}/task/{thread}/children").read_text().split())
            except OSError:
                continue  # the thread has
    return found


def pss_bytes(pid: int) -> int:
    """Memory of a tree, each shared page counted in parts that add up to one (proportional set size)."""
    return sum(_pss_bytes(each) for each in tree(pid))


def own_bytes(pid: int) -> int:
    """Memory of a tree that no other program shares: all but the pages of files, each page counted once."""
    return sum(_pss_bytes(each, "Pss_Anon") + _pss_bytes(each, "Pss_Shmem") for each in tree(pid))


def cpu_s(pid: int) -> float:
    """Seconds of processor time of a tree, of its children that have ended and were waited for too."""
    ticks = 0
    for each in tree(pid):
        # 4242 (name (with) brackets) S …: the fields are counted behind the last bracket.
        fields = Path(f"/proc/{each}/stat").read_text().rpartition(") ")[2].split()
        ticks += sum(map(int, fields[11:15]))
    return ticks / TICKS_PER_S


def running_s(pid: int) -> float:
    """Seconds that the living threads of one process have run. Finer than `cpu_s`, which counts ticks."""
    return _scheduled_s(pid, 0)


def queued_s(pid: int) -> float:
    """Seconds that the living threads of one process have waited for a processor."""
    return _scheduled_s(pid, 1)


def open_files(pid: int | str = "self") -> set[tuple[str, str]]:
    """The descriptors of a process, each with what it refers to.

    Look for new ones. Old ones may go at any moment, when the garbage of an earlier test is collected.
    """
    found = set()
    for descriptor in os.listdir(f"/proc/{pid}/fd"):
        with suppress(FileNotFoundError):  # it has just been closed
            found.add((descriptor, os.readlink(f"/proc/{pid}/fd/{descriptor}")))
    return found


def machine_cpu_s() -> tuple[float, float]:
    """Seconds that all processors were busy, and that they were there, since the machine started."""
    # cpu user nice system idle iowait irq softirq steal …: guests' time is in user's already.
    ticks = [int(field) for field in Path("/proc/stat").read_text().split("\n", 1)[0].split()[1:9]]
    return (sum(ticks) - ticks[3] - ticks[4]) / TICKS_PER_S, sum(ticks) / TICKS_PER_S


def _scheduled_s(pid: int, field: int) -> float:
    total_ns = 0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):  # it has just ended
            total_ns += int((thread / "schedstat").read_text().split()[field])
    return total_ns / 1e9


def _pss_bytes(pid: int, kind: str = "Pss") -> int:
    for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
        name, _, value = line.partition(":")
        if name == kind:
            return int(value.split()[0]) * 1_024
    raise ValueError(f"/proc/{pid}/smaps_rollup has no {kind}")
