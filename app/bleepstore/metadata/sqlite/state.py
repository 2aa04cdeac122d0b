"""The state file, `<database>.state`, which records the expected state of the database's files.

It holds three JSON records:

    offset 0     {"epoch": …, "schema": …, "sequence": …}   identifies the database file and its last full checkpoint
    offset 512   {"-wal": "device:inode", …}                the files that all processes using the database have open
    offset 1024  {"check": "due"}                           verify the database before searching for unreferenced blobs

Each record is overwritten with a single write. Database commits do not wait for the state file to be synced. If a
record is missing or damaged, the check that needs it is skipped, and SQLite recovers as it would without this file.
"""

from __future__ import annotations

import json
import os
from enum import IntEnum
from typing import Any, Final

from bleepstore.util import file_modes

RECORD_BYTES: Final = 512


class StateRecord(IntEnum):
    CONTENT = 0
    FILES = 1
    CHECK = 2


class StateFile:
    """Reads and writes the records in a database's state file, `<database>.state`.

    The constructor opens the file, and may raise OSError. Callers may take file locks on the open file descriptor,
    which is the attribute `fd`.
    """

    def __init__(self, path: str) -> None:
        self.fd = file_modes.open_file(f"{path}.state", os.O_RDWR)

    def read(self, record: StateRecord) -> dict[str, Any] | None:
        try:
            found = json.loads(os.pread(self.fd, RECORD_BYTES, record * RECORD_BYTES))
        except (OSError, ValueError):
            return None
        return found if isinstance(found, dict) else None

    def write(self, record: StateRecord, content: dict[str, Any] | None) -> None:
        """Overwrite one record of the state file with `content`, or clear the record if `content` is None."""
        text = b"" if content is None else json.dumps(content, separators=(",", ":")).encode()
        assert len(text) < RECORD_BYTES
        try:
            os.pwrite(self.fd, text.ljust(RECORD_BYTES - 1) + b"\n", record * RECORD_BYTES)
        except OSError:
            os.ftruncate(self.fd, 0)  # the disk is full: missing records are safer than outdated ones

    def sync(self) -> None:
        os.fsync(self.fd)

    def close(self) -> None:
        os.close(self.fd)
