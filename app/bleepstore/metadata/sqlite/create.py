"""Runs the migration at start-up, recovers from a full disk, and explains SQLite's errors to the operator."""

from __future__ import annotations

import errno
import mmap
import os
import tempfile

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite import checksums
from bleepstore.metadata.sqlite.migrate import migrate

UNUSABLE = (apsw.NotADBError, apsw.CorruptError, apsw.IOError, apsw.CantOpenError, apsw.ReadOnlyError)


def create_or_migrate(path: str, ballast: str) -> None:
    """Create or migrate the database. If the disk is full, delete the ballast file to make room, and try again.

    `ballast` is the path of that file. Raises: SchemaMismatch, ServiceUnavailable.
    """
    try:
        try:
            migrate(path)
        except apsw.FullError:
            if not os.path.exists(ballast):
                raise
            os.unlink(ballast)
            migrate(path)
    except apsw.FullError as error:
        raise ServiceUnavailable(
            f"{path}: the disk is full, so the database cannot be created or converted. Nothing was changed. "
            "Free some space, and start the server again."
        ) from error
    except UNUSABLE as error:
        raise unusable(path, error) from error


def unusable(path: str, error: apsw.Error) -> ServiceUnavailable:
    """Convert one of the UNUSABLE errors into an error that tells the operator what to do."""
    if isinstance(error, apsw.NotADBError | apsw.CorruptError):
        return ServiceUnavailable(
            f"{path} is damaged, or is not a database ({error}). Check the path, or restore a backup into an empty directory."
        )
    if checksums.is_mismatch(error):
        return ServiceUnavailable(
            f"{path}: some pages do not match their checksums. If another program made this copy, such as sqlite3 with "
            ".backup, run `bleepstore fsck --renew-checksums`. Otherwise the disk has damaged it: restore a backup."
        )
    if _shares_memory(os.path.dirname(path) or "."):
        return ServiceUnavailable(f"{path}: {error}")
    return ServiceUnavailable(
        f"{path}: this file system does not support shared memory mappings, which SQLite's log needs. "
        "This is the case for some FUSE mounts and network shares. Put metadata.sqlite.path on a local disk."
    )


def _shares_memory(directory: str) -> bool:
    try:
        with tempfile.TemporaryFile(dir=directory) as file:
            file.truncate(mmap.PAGESIZE)
            mmap.mmap(file.fileno(), mmap.PAGESIZE).close()
    except OSError as error:
        return error.errno != errno.ENODEV
    return True
