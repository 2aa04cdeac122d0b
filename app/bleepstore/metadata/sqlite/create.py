"""Creates or migrates the SQLite database at start-up.

This module also frees space if the disk is full at that point, and turns SQLite's errors into advice for the operator.
"""

from __future__ import annotations

import errno
import mmap
import os
import tempfile
from contextlib import suppress

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sql.verify import is_mismatch
from bleepstore.metadata.sqlite.migrate import Prepare, migrate
from bleepstore.metadata.sqlite.wal_check import ForeignLog
from bleepstore.util import safety_copies, spare_space

UNUSABLE = (apsw.NotADBError, apsw.CorruptError, apsw.IOError, apsw.CantOpenError, apsw.ReadOnlyError)


def create_or_migrate(path: str, ballast: str, prepare: Prepare | None = None, *, is_synced: bool = False) -> None:
    """Create or migrate the database. Raises: SchemaMismatch, ServiceUnavailable.

    `ballast` is the path of the ballast file, which reserves disk space for emergencies. If the disk is full, that file
    is deleted to make room, and the operation is tried once more.
    """
    spare_space.release(path, ballast)
    try:
        try:
            migrate(path, prepare=prepare, is_synced=is_synced)
        except apsw.Error as error:
            if not (spare_space.is_lacking(error) and os.path.exists(ballast)):
                raise
            os.unlink(ballast)
            migrate(path, prepare=prepare, is_synced=is_synced)
    except apsw.FullError as error:
        raise ServiceUnavailable(
            f"{path}: the disk is full, so the database cannot be created or converted. Nothing was changed. "
            "Free some space, and start the server again."
        ) from error
    except UNUSABLE as error:
        raise unusable(path, error) from error
    except ForeignLog as error:
        raise ForeignLog(_with_safety_copy(path, error.message)) from error
    if os.path.isdir(safety_copies.directory_of(path)):
        from bleepstore.metadata.sqlite.safety_copy import hold_earlier_copies

        with suppress(OSError, apsw.Error):  # the next safety copy tries again, and reports the error
            hold_earlier_copies(path)


def unusable(path: str, error: apsw.Error) -> ServiceUnavailable:
    """Convert an SQLite error that makes the database unusable into an error that tells the operator what to do.

    `error` must have one of the types listed in UNUSABLE.
    """
    if spare_space.is_lacking(error):
        return ServiceUnavailable(f"{path}: the disk is full, so the database cannot be opened. Free some space.")
    if isinstance(error, apsw.CantOpenError) and spare_space.lacks_inodes(path):
        return ServiceUnavailable(f"{path}: the disk is full, because it has no free inodes. Delete some files.")
    if isinstance(error, apsw.NotADBError | apsw.CorruptError):
        problem = (
            f"{path} is damaged, or is not a database ({error}). Check the path, save what is readable with "
            "`bleepstore salvage`, or restore a backup into an empty directory."
        )
        return ServiceUnavailable(_with_safety_copy(path, problem))
    if is_mismatch(error):
        problem = (
            f"{path}: some pages do not match their checksums. If another program made this copy, such as sqlite3 with "
            ".backup, run `bleepstore fsck --renew-checksums`. Otherwise the disk has damaged it: restore a backup, or "
            "save what is readable with `bleepstore salvage`."
        )
        return ServiceUnavailable(_with_safety_copy(path, problem))
    if _shares_memory(os.path.dirname(path) or "."):
        return ServiceUnavailable(f"{path}: {error}{safety_copies.restore_advice(path)}")
    return ServiceUnavailable(
        f"{path}: this file system does not support shared memory mappings, which SQLite's log needs. "
        "This is the case for some FUSE mounts and network shares. Put metadata.sqlite.path on a local disk."
    )


def _with_safety_copy(path: str, problem: str) -> str:
    """Hold the safety copies of a damaged database, and add the way to restore one to the message `problem`."""
    with suppress(OSError):
        safety_copies.hold(path)
    return problem + safety_copies.restore_advice(path)


def _shares_memory(directory: str) -> bool:
    try:
        with tempfile.TemporaryFile(dir=directory) as file:
            file.truncate(mmap.PAGESIZE)
            mmap.mmap(file.fileno(), mmap.PAGESIZE).close()
    except OSError as error:
        return error.errno != errno.ENODEV
    return True
