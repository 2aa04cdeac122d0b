"""The state file, `<database>.state`, which records the expected state of the database's files.

The server uses the state file to detect that one of those files has been replaced, and to remember whether an
integrity check is due. `StateRecord` describes its three JSON records.

The state file is only a safeguard, so database commits do not wait for it to be synced. If a record is missing or
damaged, the server goes without that record's protection, and SQLite recovers as usual.
"""

from __future__ import annotations

import json
import os
from enum import IntEnum
from typing import Any, Final

from bleepstore.util import file_modes, syscalls

RECORD_BYTES: Final = 512


class StateRecord(IntEnum):
    # At offset 0: {"epoch": …, "schema": …, "sequence": …}. Identifies the database file and its last full checkpoint.
    CONTENT = 0
    # At offset 512: {"-wal": "device:inode", …}. Every process that uses the database must have these same files open.
    FILES = 1
    # At offset 1024: {"check": "due"}. Set if the database must be verified before any search for unreferenced blobs.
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
        except OSError, ValueError:
            return None
        return found if isinstance(found, dict) else None

    def write(self, record: StateRecord, content: dict[str, Any] | None) -> None:
        """Overwrite one record of the state file with `content`, or clear the record if `content` is None."""
        text = b"" if content is None else json.dumps(content, separators=(",", ":")).encode()
        assert len(text) < RECORD_BYTES
        try:
            # A single write replaces the whole record.
            os.pwrite(self.fd, text.ljust(RECORD_BYTES - 1) + b"\n", record * RECORD_BYTES)
        except OSError:
            os.ftruncate(self.fd, 0)  # the disk is full: missing records are safer than outdated ones

    def sync(self) -> None:
        syscalls.fsync(self.fd)

    def close(self) -> None:
        os.close(self.fd)
