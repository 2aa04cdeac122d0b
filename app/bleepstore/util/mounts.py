"""Reads Linux's table of mounted file systems."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from bleepstore.util.file_modes import nearest_existing

_NETWORK_KINDS: Final = frozenset({
    "nfs", "nfs4", "cifs", "smb3", "smbfs", "9p", "afs", "ceph", "lustre", "beegfs", "gpfs", "glusterfs", "davfs",
    "ceph-fuse", "sshfs", "juicefs", "mfs", "seaweedfs", "s3fs", "gcsfuse", "blobfuse2", "rclone",
})  # fmt: skip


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


def mount_of(table: Sequence[Mount], path: Path) -> Mount:
    above = [each for each in reversed(table) if path.is_relative_to(each.point)]
    return max(above, key=lambda each: len(each.point), default=Mount("", "/", "/", ""))


def network_kind(table: Sequence[Mount], path: str) -> str | None:
    """Return the kind of the network file system that holds `path`, or would hold it. None means that it is local."""
    kind = mount_of(table, Path(os.path.realpath(path))).kind
    return kind if kind.removeprefix("fuse.") in _NETWORK_KINDS else None


def on_device(table: Sequence[Mount], path: Path) -> Path:
    """Return "DEVICE/PATH". It shows the parents that a bind mount hides."""
    mount = mount_of(table, path)
    return Path(mount.device + mount.source, path.relative_to(mount.point))


def contains(directory: str, path: str) -> bool:
    """Return whether `path` is `directory` or below it, even through links and bind mounts. Neither needs to exist."""
    outer, inner = Path(os.path.realpath(directory)), Path(os.path.realpath(path))
    if inner.is_relative_to(outer):
        return True
    inner, table = Path(nearest_existing(str(inner))), mounts()
    try:  # in the table, two exports of one NFS server can look alike
        return (outer / on_device(table, inner).relative_to(on_device(table, outer))).samefile(inner)
    except OSError, ValueError:
        return False


def _unescaped(word: bytes) -> str:
    return os.fsdecode(re.sub(rb"\\([0-3][0-7]{2})", lambda found: bytes([int(found[1], 8)]), word))
