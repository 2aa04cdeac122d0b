"""What the processes of a server have used so far: CPU time, bytes written to disks, and memory."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from tests.support.process_tree import exact_cpu_s, tree

ATTEMPTS = 5


@dataclass(frozen=True)
class Usage:
    cpu_s: float
    rqlited_cpu_s: float  # a part of `cpu_s`
    written_bytes: int  # in whole units of the page cache, and without the file system's journal

    @classmethod
    def of(cls, pids: Iterable[int]) -> Usage:
        """Return the sum for these processes and their descendants, including those that have been waited for."""
        cpu_s, rqlited_cpu_s, written_bytes = 0.0, 0.0, 0
        for pid in pids:
            cpu_s += _cpu_s(pid)
            for each in tree(pid):
                with suppress(OSError):  # the process has just exited, or belongs to another user
                    if Path(f"/proc/{each}/comm").read_text().startswith("rqlited"):
                        rqlited_cpu_s += exact_cpu_s(each)
                    counters = dict(line.split(": ") for line in Path(f"/proc/{each}/io").read_text().splitlines())
                    written_bytes += int(counters["write_bytes"])
        return cls(cpu_s, rqlited_cpu_s, written_bytes)

    def __sub__(self, before: Usage) -> Usage:
        return Usage(
            self.cpu_s - before.cpu_s,
            self.rqlited_cpu_s - before.rqlited_cpu_s,
            self.written_bytes - before.written_bytes,
        )


def pss_mb(pids: Iterable[int]) -> float:
    """Return the proportional set size of these processes and their descendants, some of which may be exiting."""
    total_kib = 0
    for each in (each for pid in pids for each in tree(pid)):
        with suppress(FileNotFoundError, ProcessLookupError):
            total_kib += int(Path(f"/proc/{each}/smaps_rollup").read_text().partition("\nPss:")[2].split()[0])
    return total_kib * 1_024 / 1e6


def device_written_bytes(path: Path) -> int | None:
    """Return what anybody has written to the block device that holds `path`, or None if there is no such device."""
    device = path.stat().st_dev
    counters = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    return int(counters.read_text().split()[6]) * 512 if counters.exists() else None


def _cpu_s(pid: int) -> float:
    for _ in range(ATTEMPTS - 1):
        with suppress(OSError):  # a descendant has just exited
            return exact_cpu_s(pid)
    return exact_cpu_s(pid)
