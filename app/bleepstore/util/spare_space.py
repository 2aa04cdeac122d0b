"""Keeps the disk space that opening a database needs, so that a stopped store starts on a full disk.

Even a reader of SQLite needs the log's index (-shm). That file is deleted when the last connection closes, and another
program can then take its space. RocksDB writes new files at each start. The file `<database>.spare` holds the space.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from bleepstore.util import file_modes, syscalls
from bleepstore.util.sqlite_files import file_size, log_files

SUFFIX: Final = ".spare"
INDEX_BYTES: Final = 32 << 10  # the size of a new -shm file
SPARE_BYTES: Final = 1 << 20  # enough for the index and the log of a few commits
NEEDED_BYTES: Final = SPARE_BYTES // 4


def is_lacking(error: Exception) -> bool:
    """Return whether a SQLite error means that the disk is full. It is an I/O error if the index cannot grow."""
    import apsw

    return isinstance(error, apsw.FullError) or getattr(error, "extendedresult", 0) == apsw.SQLITE_IOERR_SHMSIZE


def lacks_inodes(database: str) -> bool:
    """Return whether the disk has no inodes for the log and its index. Raises: OSError."""
    disk = os.statvfs(os.path.dirname(database) or ".")
    return disk.f_files > 0 and disk.f_favail < len(log_files(database))


def keep(database: str) -> None:
    """Reserve as much of SPARE_BYTES as the disk has. Call this after closing the database."""
    with suppress(OSError):
        if (size_bytes := file_size(database + SUFFIX)) >= SPARE_BYTES or not os.path.exists(database):
            return
        fd = file_modes.open_file(database + SUFFIX, os.O_WRONLY)
        try:
            for offset in range(size_bytes, SPARE_BYTES, INDEX_BYTES):
                syscalls.reserve(fd, offset, INDEX_BYTES)
        finally:
            os.close(fd)


def release(database: str, *ballast: str) -> None:
    """If the disk is too full to open the database, delete the spare file, and then the `ballast` if necessary."""
    with suppress(OSError):  # opening the database reports what is wrong
        if file_size(log_files(database)[1]) >= INDEX_BYTES:  # it is open, or its server was killed
            return
        for path in (database + SUFFIX, *ballast):
            disk = os.statvfs(os.path.dirname(database) or ".")
            if disk.f_bavail * disk.f_frsize < NEEDED_BYTES:
                with suppress(FileNotFoundError):
                    os.unlink(path)
