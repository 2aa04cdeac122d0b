"""Reads the limits of this process's control group, in cgroups v1 and v2. The groups above it limit it too."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

ROOT: Final = Path("/sys/fs/cgroup")
OWN_GROUPS: Final = Path("/proc/self/cgroup")


def memory_bytes(root: Path = ROOT, own_groups: Path = OWN_GROUPS) -> int:
    """Return the memory that this process may use: the machine's, or the lowest limit of its groups.

    Above `memory.high` the kernel kills nothing, but it throttles the group until requests time out.
    """
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    for group in _groups("memory", root, own_groups):
        limits += _numbers(group / "memory.max", group / "memory.high", group / "memory.limit_in_bytes")
    return min(limits)


def cpu_quota(root: Path = ROOT, own_groups: Path = OWN_GROUPS) -> int | None:
    """Return how many CPUs this process may use, rounded up, or None without a limit."""
    quotas = []
    for group in _groups("cpu", root, own_groups):
        match _numbers(group / "cpu.max", group / "cpu.cfs_quota_us", group / "cpu.cfs_period_us"):
            case [quota, period]:
                quotas.append(-(-quota // period))
    return min(quotas, default=None)


def _groups(controller: str, root: Path, own_groups: Path) -> Iterator[Path]:
    """Yield the directories in which a controller's limits may be. Most of them do not exist.

    A line of `own_groups` is "0::/PATH" in v2, and such as "4:cpu,cpuacct:/PATH" in v1. A container may see its own
    group as the root of the tree, whatever PATH says.
    """
    for line in ("0::/", f"0:{controller}:/", *_text(own_groups).splitlines()):
        controllers, _, group = line.partition(":")[2].partition(":")
        if not controllers or controller in controllers.split(","):
            path = Path(group.lstrip("/"))
            for tree in {controllers, controllers and controller}:
                yield from (root / tree / each for each in (path, *path.parents))


def _numbers(*paths: Path) -> list[int]:
    """Return the positive numbers in some files. "max" and -1 mean that there is no limit."""
    return [int(word) for path in paths for word in _text(path).split() if word.isdecimal() and int(word)]


def _text(path: Path) -> str:
    try:
        return os.fsdecode(path.read_bytes())
    except OSError:
        return ""
