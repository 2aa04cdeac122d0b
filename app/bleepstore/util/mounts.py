"""Reads Linux's table of mounted file systems."""

from __future__ import annotations

import os
import re
from typing import NamedTuple


class Mount(NamedTuple):
    device: str
    source: str  # the directory of the file system that is mounted, which is "/" except for a bind mount
    point: str
    kind: str  # such as "ext4"


def mounts() -> list[Mount]:
    """Return this process's mounts, oldest first, or [] without /proc."""
    try:
        with open("/proc/self/mountinfo", "rb") as table:
            rows = [[_unescaped(word) for word in line.split(b" ")] for line in table]
    except OSError:
        return []
    return [Mount(row[2], row[3], row[4], row[row.index("-") + 1]) for row in rows]


def _unescaped(word: bytes) -> str:
    return os.fsdecode(re.sub(rb"\\([0-3][0-7]{2})", lambda found: bytes([int(found[1], 8)]), word))
