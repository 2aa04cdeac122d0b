"""Chooses the number of workers."""

from __future__ import annotations

from pathlib import Path
from typing import Literal

AUTO_WORKERS_MAX = 8
CGROUP_ROOT = Path("/sys/fs/cgroup")


def resolve_workers(setting: int | Literal["auto"], affinity: int, cgroup_root: Path, *, shared: bool) -> int:
    """Return the number of worker processes.

    If `shared` is False, only one process may use the store, so the result is at most 1. Otherwise a `setting` of
    "auto" means the smallest of three numbers: the control group's CPU quota rounded up, `affinity` (the number of CPUs
    that this process may run on) and AUTO_WORKERS_MAX.
    """
    if not shared and setting != 0:
        return 1
    if setting != "auto":
        return setting
    quota = cpu_quota(cgroup_root)
    return max(1, min(affinity, AUTO_WORKERS_MAX, affinity if quota is None else quota))


def cpu_quota(cgroup_root: Path) -> int | None:
    """Return how many CPUs the control group may use, rounded up, or None without a limit. Reads cgroups v1 and v2."""
    unified = _words(cgroup_root / "cpu.max")
    if len(unified) == 2:
        return _rounded_up(unified[0], unified[1])
    for controller in ("cpu", "cpu,cpuacct"):
        quota = _words(cgroup_root / controller / "cpu.cfs_quota_us")
        period = _words(cgroup_root / controller / "cpu.cfs_period_us")
        if quota and period:
            return _rounded_up(quota[0], period[0])
    return None


def _rounded_up(quota: str, period: str) -> int | None:
    """Return quota / period, rounded up. Return None if the quota is "max" or -1, which mean "no limit" in cgroups."""
    if not quota.isdigit() or not period.isdigit() or int(period) == 0 or int(quota) == 0:
        return None
    return -(-int(quota) // int(period))


def _words(path: Path) -> list[str]:
    try:
        return path.read_text(encoding="ascii").split()
    except (OSError, UnicodeDecodeError):
        return []
