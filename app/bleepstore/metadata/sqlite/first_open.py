"""The check that a process makes before it opens the database, unless another process has it open.

SQLite replays the write-ahead log at that moment, as far as the log looks intact, and onto whichever file has the
database's name. While the database is open, log_guard.py watches the log.
"""

from __future__ import annotations

import struct
from contextlib import closing
from typing import Final

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite import checksums, wal_check
from bleepstore.metadata.sqlite.connections import OPEN_WAIT_MS
from bleepstore.metadata.sqlite.log_frames import DAMAGED_FRAME, Log
from bleepstore.metadata.sqlite.state import StateFile
from bleepstore.util import sqlite_files

# The log's index begins with two copies of its header. Source: "WAL-mode File Format", sqlite.org.
_INDEX_HEADER: Final = struct.Struct("=16xI4xII8s8x")  # the last commit's frame, its checksum, and the log's salt


def require_sound_log(path: str, state: StateFile, *, is_synced: bool) -> None:
    """Refuse a log that belongs to another database file, or from which SQLite would drop acknowledged commits.

    Without `is_synced`, which says that every commit was synced, damage cannot be told from a power cut.

    Raises: ForeignLog, ServiceUnavailable, apsw.Error.
    """
    wal_check.require_own_log(path, state)
    if not (is_synced and sqlite_files.has_log(path) and sqlite_files.has_bytes(path)):
        return
    checksums.load()
    with closing(Log.open(path)) as log:
        count = log.acknowledged_frames()
        # The last commits are checked without SQLite, which would rebuild the index and so forget them.
        if log.is_intact(count, _indexed_frames(path, log)) and (not count or _replayed_frames(path) >= count):
            return
    sqlite_files.mark_damaged(path, DAMAGED_FRAME)
    raise ServiceUnavailable(
        f"The write-ahead log of {path} is damaged, so acknowledged writes would be lost. Nothing was changed. "
        "Restore a backup, or go on without those writes by running `bleepstore salvage`."
    )


def committed_frames(path: str) -> int:
    """Return how many frames the log must have at least. This process must not have the database open."""
    if not sqlite_files.has_log(path):
        return 0
    with closing(Log.open(path)) as log:
        return max(log.acknowledged_frames(), _indexed_frames(path, log))


def _replayed_frames(path: str) -> int:
    """Return how many frames SQLite finds. It takes a damaged frame for the end of the log."""
    with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
        connection.config(apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)  # closing would delete the log
        connection.set_busy_timeout(OPEN_WAIT_MS)
        return int(connection.execute("PRAGMA wal_checkpoint(NOOP)").get[1])


def _indexed_frames(path: str, log: Log) -> int:
    """Return the number of frames that the index of the last process has, or 0 if it does not describe this log.

    A commit enters the index only after it is synced. After a power cut, the index may be older than the log.
    """
    try:
        with open(sqlite_files.log_files(path)[1], "rb") as index:
            header, twin = index.read(_INDEX_HEADER.size), index.read(_INDEX_HEADER.size)
    except FileNotFoundError:
        return 0
    if header != twin or len(header) < _INDEX_HEADER.size or not log.has_intact_header:
        return 0
    frames, first, second, salt = _INDEX_HEADER.unpack(header)
    if salt != log.salt or not frames:
        return 0
    found = log.frame_header(frames)  # a copy of the log can be shorter than a later copy of the index
    return int(frames) if found[2] == salt or found[3:] == (first, second) else 0
