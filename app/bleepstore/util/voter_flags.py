"""The files in `cluster.data_dir` through which a supervisor and the users of its rqlite inform each other.

The files are empty, so that they can be created on a full disk.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from bleepstore.util import file_modes

FULL: Final = "voters-full"  # the supervisor keeps this file while the metadata must not grow
SUSPECT: Final = "voters-suspect"  # a reader has met damage; the supervisor removes the file and has the voters checked

# Parts of the messages of SQLite that are a reason to set SUSPECT.
DAMAGE_ERRORS: Final = ("disk image is malformed", "malformed database", "not a database", "disk I/O error")


def is_set(directory: str, name: str) -> bool:
    return os.path.exists(os.path.join(directory, name))


def put(directory: str, name: str, *, value: bool) -> None:
    """Set or clear a flag if the disk allows it. Every caller repeats the call while its reason lasts."""
    if is_set(directory, name) != value:
        path = os.path.join(directory, name)
        with suppress(OSError):
            if value:
                os.close(file_modes.open_file(path, os.O_WRONLY))
            else:
                os.unlink(path)
