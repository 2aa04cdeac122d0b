"""The conditions of a measurement: a description of the machine, and the load that other programs put on it."""

from __future__ import annotations

import contextlib
import os
import platform
import shutil
import time
from pathlib import Path

from loadtests.support import wrk
from tests.support.process_tree import machine_cpu_s


def conditions(directory: Path, wrk_program: str | None) -> dict[str, str]:
    """Return the conditions by name, in the order in which they are shown."""
    return {
        "measured": time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()),
        "processors": f"{cores()} cores that servers and clients share, {_processor()}",
        "memory": f"{os.sysconf('SC_PAGE_SIZE') * os.sysconf('SC_PHYS_PAGES') / 1e9:.1f} GB",
        "kernel": platform.release(),
        "file system": file_system(directory),
        "Python": platform.python_version(),
        "client": f"{wrk.version(wrk_program)}, otherwise our own" if wrk_program else "our own",
    }


def cores() -> int:
    """Return the number of processor cores that this process may use."""
    return len(os.sched_getaffinity(0))


def file_system(path: Path) -> str:
    """Return the type of the file system that holds `path`. On a tmpfs, for example, a durable write costs nothing."""
    mounts = [line.split()[1:3] for line in Path("/proc/mounts").read_text().splitlines()]
    fitting = [(point, kind) for point, kind in mounts if path.resolve().is_relative_to(point)]
    return max(fitting, key=lambda mount: len(mount[0]))[1]


def busy_share(over_s: float) -> float:
    """Return the fraction of all processors' time that is used during the next `over_s` seconds."""
    busy_s, there_s = machine_cpu_s()
    time.sleep(over_s)
    now_busy_s, now_there_s = machine_cpu_s()
    return (now_busy_s - busy_s) / max(now_there_s - there_s, 1e-9)


def settle(at_most_s: float = 1.5, quiet_share: float = 0.05) -> None:
    """Sync the disks and wait until the machine is idle, so that one measurement does not slow down the next."""
    os.sync()
    until_s = time.monotonic() + at_most_s
    while time.monotonic() < until_s and busy_share(0.1) > quiet_share:
        pass


def await_space(directory: Path, free_bytes: int, patience_s: float = 6.0, slack_bytes: int = 32 << 20) -> None:
    """Wait until the disk has about this much free space, or until it has gained none for `patience_s`."""
    seen_bytes, until_s = 0, time.monotonic() + patience_s
    while time.monotonic() < until_s and (now_bytes := shutil.disk_usage(directory).free) < free_bytes - slack_bytes:
        if now_bytes > seen_bytes + slack_bytes:
            seen_bytes, until_s = now_bytes, time.monotonic() + patience_s
        time.sleep(0.1)


def evict(directory: Path) -> None:
    """Drop the files below `directory` from the page cache. Inodes, directories and mapped pages stay cached."""
    os.sync()  # dirty pages cannot be dropped
    for folder, _, names in os.walk(directory):
        for path in filter(Path.is_file, (Path(folder, name) for name in names)):
            with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _processor() -> str:
    for line in Path("/proc/cpuinfo").read_text().splitlines():
        if line.startswith("model name"):
            return line.partition(":")[2].strip()
    return platform.machine()
