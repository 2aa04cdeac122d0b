"""Provides a directory for a temporary copy of the metadata."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from bleepstore.backup.repository import BackupError
from bleepstore.storage.local import files as local_files, temp_dir
from bleepstore.util import file_modes
from bleepstore.util.sizes import decimal_size

SCRATCH: Final = "backup.tmp"


@contextmanager
def scratch(parent: str, needed_bytes: int) -> Iterator[str]:
    """Yield a new temporary directory under `parent`.

    A backup process that is killed leaves its temporary directory behind. Such directories are removed first.

    Raises: as `require_room`.
    """
    directory = os.path.join(parent, SCRATCH)
    file_modes.make_directories(directory)
    temp_dir.remove_dead(directory)
    require_room(parent, needed_bytes)
    own = temp_dir.LockedDirectory(directory)
    try:
        yield own.path
    finally:
        own.close()
        with suppress(OSError):  # another backup still uses it
            os.rmdir(directory)


def require_room(directory: str, needed_bytes: int, remedy: str = "Choose another directory with --scratch.") -> None:
    """Raise BackupError if using `needed_bytes` would leave less free space than `default_reserve_bytes` returns."""
    status = os.statvfs(directory)
    free_bytes = status.f_bavail * status.f_frsize
    least_bytes = needed_bytes + local_files.default_reserve_bytes(status.f_blocks * status.f_frsize)
    if free_bytes < least_bytes:
        raise BackupError(
            f"{directory} has {decimal_size(free_bytes)} free, "
            f"but a copy of the metadata needs {decimal_size(least_bytes)} there. {remedy}"
        )
