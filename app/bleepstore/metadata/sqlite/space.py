"""Manages free space on the database's disk, so that deletes still work when the disk fills up.

SQLite needs space even to delete, because the WAL grows and a checkpoint may grow the database file. Requests that grow
the store are therefore rejected while free space is below a *reserve*. If the disk fills up anyway, a preallocated
*ballast* file is deleted. Its space lets deletes succeed until there is enough room again. Safety copies
give way before any request is rejected.
"""

from __future__ import annotations

import os
from typing import Final

from bleepstore.util import file_modes, safety_copies, syscalls
from bleepstore.util.frozen import frozen_dataclass
from bleepstore.util.sqlite_files import has_bytes

MIB: Final = 1 << 20

RESERVE_MAX_BYTES: Final = 1_024 * MIB
WAL_CHECKPOINT_BYTES: Final = 64 * MIB
WAL_RESTART_BYTES: Final = 256 * MIB
WAL_LIMIT_BYTES: Final = 512 * MIB
_SMALL_RESERVE_BYTES: Final = 64 * MIB
_BALLAST_MAX_BYTES: Final = 16 * MIB
_WAL_LIMIT_MIN_BYTES: Final = 8 * MIB


@frozen_dataclass
class Bounds:
    """The space limits for the database's disk, which depend on the size of that disk.

    * `reserve_bytes`: if less space than this is free, requests that add data are rejected.
    * `ballast_bytes`: the size of a preallocated file that is deleted to make room when the disk is full.
    * `wal_checkpoint_bytes`: the write-ahead log (WAL) is checkpointed when it reaches this size.
    * `wal_restart_bytes`: the WAL is restarted at this size.
    * `wal_limit_bytes`: writes are blocked when the WAL reaches this size.

    The WAL limit is normally at most half of the reserve.
    """

    reserve_bytes: int
    ballast_bytes: int
    wal_checkpoint_bytes: int = WAL_CHECKPOINT_BYTES
    wal_restart_bytes: int = WAL_RESTART_BYTES
    wal_limit_bytes: int = WAL_LIMIT_BYTES


def bounds_for(disk_bytes: int, reserve_bytes: int | str) -> Bounds:
    """Return the space limits (`Bounds`) for a database on a disk of `disk_bytes` bytes.

    `reserve_bytes` is the configured amount of space to keep free: a number, or "auto". The automatic reserve is 5 % of
    the disk, within a lower and an upper limit.
    """
    if isinstance(reserve_bytes, str):
        # Reserve between 64 MiB and 1 GiB, but never more than a quarter of the disk.
        least = min(_SMALL_RESERVE_BYTES, disk_bytes // 4)
        reserve_bytes = min(RESERVE_MAX_BYTES, max(disk_bytes // 20, least))
    # The limit exceeds half of the reserve only if the reserve is tiny (with "auto", on a disk smaller than 64 MiB).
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
    """Return the path of the database's ballast file, which reserves space and is deleted if the disk fills up."""
    return f"{path}.ballast"


class DiskSpace:
    """Tracks free space on the database's disk, and manages the ballast file, which reserves space for emergencies.

    The database writer holds the write lock while it calls these methods.
    """

    def __init__(self, path: str, reserve_bytes: int | str) -> None:
        self._path = path
        self._directory = os.path.dirname(path) or "."
        self._ballast = ballast_of(path)
        status = os.statvfs(self._directory)
        self.bounds = bounds_for(status.f_blocks * status.f_frsize, reserve_bytes)

    def free_bytes(self) -> int:
        status = os.statvfs(self._directory)
        return status.f_bavail * status.f_frsize

    def shortage(self) -> str | None:
        """Return a message for the operator if less than `bounds.reserve_bytes` is free, and otherwise None."""
        # With a tiny reserve, the copies must still be gone before the disk is full.
        free_bytes = self._make_room(max(self.bounds.reserve_bytes, self.bounds.ballast_bytes))
        if free_bytes < self.bounds.reserve_bytes:
            return (
                f"The disk is almost full: {free_bytes // MIB} MiB are free and storage.reserve_bytes keeps "
                f"{self.bounds.reserve_bytes // MIB} MiB. Delete something or add space."
            )
        return None

    def has_ballast(self) -> bool:
        return has_bytes(self._ballast)

    def drop_ballast(self) -> bool:
        """Delete the ballast file, to release the disk space that it reserves for emergencies.

        Return whether it existed.
        """
        try:
            os.unlink(self._ballast)
        except OSError:
            return False
        return True

    def restore_ballast(self) -> bool:
        """Create the ballast file, which reserves disk space for emergencies. Return whether it was created.

        The file is not created if that would leave less than `bounds.reserve_bytes` free.
        """
        needed_bytes = self.bounds.reserve_bytes + self.bounds.ballast_bytes
        if self._make_room(needed_bytes) < needed_bytes:
            return False
        try:
            file = file_modes.open_file(self._ballast, os.O_WRONLY)
        except OSError:
            return False
        try:
            syscalls.reserve(file, 0, self.bounds.ballast_bytes)
        except OSError:
            os.unlink(self._ballast)
            return False
        finally:
            os.close(file)
        return True

    def _make_room(self, needed_bytes: int) -> int:
        """Return the free space, after deleting safety copies if that brings it to `needed_bytes`."""
        if (free_bytes := self.free_bytes()) >= needed_bytes:
            return free_bytes
        safety_copies.give_way(self._path, self._directory, needed_bytes - free_bytes)
        return self.free_bytes()
