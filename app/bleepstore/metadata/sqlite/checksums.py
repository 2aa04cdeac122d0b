"""Page checksums for the database file, so that a flipped bit causes an error instead of a wrong result.

SQLite itself keeps no checksums in the database file. Its cksumvfs extension stores one in the last eight bytes of each
page, and verifies it whenever the page is read from the file. Pages in the write-ahead log have none yet (log_guard.py).
The extension ships with apsw's wheels. If it is available, new database files get checksums.

The engine refuses to open a file with checksums unless the extension is loaded. Pages written without the extension
would have wrong checksums, and would later appear damaged. Source: "The Checksum VFS Shim", sqlite.org.
"""

from __future__ import annotations

import os
from typing import Final

import apsw

from bleepstore.domain.errors import ServiceUnavailable

VFS: Final = "cksmvfs"
RESERVED_BYTES: Final = 8  # per page; exactly this number tells the extension that a file has checksums


def load() -> bool:
    """Load the checksum extension, which becomes SQLite's default VFS. Return whether it is available."""
    if VFS in apsw.vfs_names():
        return True
    directory = os.path.join(os.path.dirname(apsw.__file__), "sqlite_extra_binaries")
    for path in _extensions(directory):
        connection = apsw.Connection(":memory:")
        try:
            connection.enable_load_extension(True)
            connection.load_extension(path)
        except apsw.Error:
            return False
        finally:
            connection.close()
    return VFS in apsw.vfs_names()


def _extensions(directory: str) -> list[str]:
    """Return the candidate paths of the extension's shared library, whose suffix depends on the platform."""
    if not os.path.isdir(directory):
        return []
    return [os.path.join(directory, name) for name in os.listdir(directory) if name.startswith("cksumvfs.")]


def require(path: str, connection: apsw.Connection) -> None:
    """Raise ServiceUnavailable if the database has page checksums but SQLite's checksum extension is not loaded."""
    if has_checksums(connection) and VFS not in apsw.vfs_names():
        raise ServiceUnavailable(
            f"{path} has a checksum on every page, and this build of apsw cannot maintain them: "
            "install apsw's wheel from PyPI."
        )


def has_checksums(connection: apsw.Connection) -> bool:
    return connection.reserve_bytes() == RESERVED_BYTES
