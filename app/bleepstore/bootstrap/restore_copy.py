"""Restores or verifies a safety copy of the SQLite metadata."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Mapping
from functools import partial

from bleepstore.backup.format import CHUNK_BYTES
from bleepstore.backup.repository import BackupError
from bleepstore.backup.restore import restored_notes
from bleepstore.backup.scratch import require_room
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.sqlite import snapshot
from bleepstore.metadata.system_property import Transfer


def verify_copy(copy: str, scratch: str | None) -> None:
    """Restore a copy into a temporary directory below `scratch`. Raises: BackupError, OSError."""
    with tempfile.TemporaryDirectory(prefix="bleepstore-", dir=scratch) as directory:
        require_room(os.path.dirname(directory), os.stat(copy).st_size)
        restore_copy(copy, os.path.join(directory, "metadata.db"))


def restore_copy(copy: str, database: str, *, confirms: bool = False) -> bool:
    """Create `database`. Return whether the store waits for `confirm-restore`, as it did when the copy was made."""
    edited: dict[str, str] = {}

    def edit(notes: Mapping[str, str]) -> dict[str, str]:
        edited.update(restored_notes(Transfer.METADATA_RESTORE, notes, is_held=False if confirms else None))
        return edited

    with open(copy, "rb") as file:
        if not os.fstat(file.fileno()).st_size:  # SQLite would take it for a new database
            raise BackupError(f"{copy} is empty.")
        chunks = iter(partial(file.read, CHUNK_BYTES), b"")
        try:
            snapshot.restore(database, chunks, edit)
        except ServiceUnavailable as error:
            raise BackupError(f"{copy}: {error.message}") from error
    return bool(edited.get(properties.RESTORE_HOLD.name))
