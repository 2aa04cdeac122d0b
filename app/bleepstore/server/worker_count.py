"""Chooses the number of workers."""

from __future__ import annotations

from pathlib import Path
from typing import Literal

from bleepstore.util import cgroups

AUTO_WORKERS_MAX = 8
WORKER_MEMORY_BYTES = 256 << 20  # a busy worker with its caches, and its share of the transfers' buffers


def resolve_workers(
    setting: int | Literal["auto"],
    affinity: int,
    cgroup_root: Path = cgroups.ROOT,
    own_groups: Path = cgroups.OWN_GROUPS,
    *,
    shared: bool,
) -> int:
    """Return the number of worker processes.

    If `shared` is False, only one process may use the store, so the result is at most 1. Otherwise a `setting` of
    "auto" means as many as the memory, the CPU quota and `affinity` (the number of CPUs that this process may run on)
    allow, from 1 to AUTO_WORKERS_MAX.
    """
    if not shared and setting != 0:
        return 1
    if setting != "auto":
        return setting
    by_memory = cgroups.memory_bytes(cgroup_root, own_groups) // WORKER_MEMORY_BYTES
    return max(1, min(affinity, AUTO_WORKERS_MAX, by_memory, cgroups.cpu_quota(cgroup_root, own_groups) or affinity))
