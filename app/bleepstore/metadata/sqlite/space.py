"""Manages free space on the database's disk, so that deletes still work when the disk fills up.

SQLite needs space even to delete, because the WAL grows and a checkpoint may grow the database file. Requests that grow
the store are therefore rejected while free space is below a *reserve*. If the disk fills up anyway, a preallocated
*ballast* file is deleted. Its space lets deletes succeed until there is enough room again.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from typing import Final

from bleepstore.util import file_modes

MIB: Final = 1 << 20

RESERVE_MAX_BYTES: Final = 1_024 * MIB
WAL_CHECKPOINT_BYTES: Final = 64 * MIB
WAL_RESTART_BYTES: Final = 256 * MIB
WAL_LIMIT_BYTES: Final = 512 * MIB
_SMALL_RESERVE_BYTES: Final = 64 * MIB
_BALLAST_MAX_BYTES: Final = 16 * MIB
_WAL_LIMIT_MIN_BYTES: Final = 8 * MIB


@dataclass(frozen=True, slots=True)
class Bounds:
    """The space limits for a disk of a given size: the free-space reserve, the ballast file's size and the WAL's sizes.

    With the default reserve, the write-ahead log (WAL) is limited to at most half of the reserve. Disks smaller than 64
    MiB are an exception.
    """

    reserve_bytes: int
    ballast_bytes: int
    wal_checkpoint_bytes: int = WAL_CHECKPOINT_BYTES
    wal_restart_bytes: int = WAL_RESTART_BYTES
    wal_limit_bytes: int = WAL_LIMIT_BYTES


def bounds_for(disk_bytes: int, reserve_bytes: int | str) -> Bounds:
    """Return the reserve, the ballast size and the WAL limits for a disk of `disk_bytes`.

    `reserve_bytes` is the configured reserve: a number, or "auto". "auto" means 5 % of the disk, but at most 1 GiB and
    at least 64 MiB. On a disk smaller than 256 MiB, the minimum is a quarter of the disk instead.
    """
    if isinstance(reserve_bytes, str):
        least = min(_SMALL_RESERVE_BYTES, disk_bytes // 4)
        reserve_bytes = min(RESERVE_MAX_BYTES, max(disk_bytes // 20, least))
    limit = min(WAL_LIMIT_BYTES, max(reserve_bytes // 2, _WAL_LIMIT_MIN_BYTES))
    restart = min(WAL_RESTART_BYTES, limit // 2)
    return Bounds(
        reserve_bytes=reserve_bytes,
        ballast_bytes=min(_BALLAST_MAX_BYTES, disk_bytes // 16),
        wal_checkpoint_bytes=min(WAL_CHECKPOINT_BYTES, restart // 4),
        wal_restart_bytes=restart,
        wal_limit_bytes=limit,
    )


def ballast_of(path: str) -> str:
    """Return the path of the ballast for the database at `path`."""
    return f"{path}.ballast"


class DiskSpace:
    """Tracks free space and the ballast on the database's disk. The writer calls it under the write lock."""

    def __init__(self, path: str, reserve_bytes: int | str) -> None:
        self._directory = os.path.dirname(path) or "."
        self._ballast = ballast_of(path)
        status = os.statvfs(self._directory)
        self.bounds = bounds_for(status.f_blocks * status.f_frsize, reserve_bytes)

    def free_bytes(self) -> int:
        status = os.statvfs(self._directory)
        return status.f_bavail * status.f_frsize

    def shortage(self) -> str | None:
        """Return a message for the operator if free space is below the reserve, or None if there is enough."""
        free_bytes = self.free_bytes()
        if free_bytes < self.bounds.reserve_bytes:
            return (
                f"The disk is almost full: {free_bytes // MIB} MiB are free and storage.reserve_bytes keeps "
                f"{self.bounds.reserve_bytes // MIB} MiB. Delete something or add space."
            )
        return None

    def has_ballast(self) -> bool:
        try:
            return os.stat(self._ballast).st_size > 0
        except OSError:
            return False

    def drop_ballast(self) -> bool:
        """Delete the ballast file. Return whether it existed."""
        try:
            os.unlink(self._ballast)
        except OSError:
            return False
        return True

    def restore_ballast(self) -> bool:
        """Create the ballast file, if that would leave at least the reserve free. Return whether it was created."""
        if self.free_bytes() < self.bounds.reserve_bytes + self.bounds.ballast_bytes:
            return False
        try:
            file = file_modes.open_file(self._ballast, os.O_WRONLY)
        except OSError:
            return False
        try:
            os.posix_fallocate(file, 0, self.bounds.ballast_bytes)
        except OSError:
            os.unlink(self._ballast)
            return False
        finally:
            os.close(file)
        return True
