"""Reads the limits of this process's control group, in cgroups v1 and v2."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

ROOT: Final = Path("/sys/fs/cgroup")
OWN_GROUPS: Final = Path("/proc/self/cgroup")


def memory_bytes(root: Path = ROOT, own_groups: Path = OWN_GROUPS) -> int:
    """Return the memory that this process may use: the machine's, or the lowest limit of its group and those above."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    for line in ["0::/", "0:memory:/", *words(own_groups)]:  # a container may see its own group as the root
        controllers, _, group = line.partition(":")[2].partition(":")
        if controllers in ("", "memory"):
            name, path = "memory.limit_in_bytes" if controllers else "memory.max", Path(group.lstrip("/"))
            found = (word for each in (path, *path.parents) for word in words(root / controllers / each / name))
            limits += [int(word) for word in found if word.isdigit()]
    return min(limits)


def words(path: Path) -> list[str]:
    """Return the words of a control file, or none if it cannot be read."""
    try:
        return path.read_text(encoding="ascii").split()
    except (OSError, UnicodeDecodeError):
        return []
