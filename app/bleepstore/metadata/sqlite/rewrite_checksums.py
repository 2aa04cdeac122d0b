"""Recomputes the page checksums after another program has written to the database.

Programs such as sqlite3 do not maintain our page checksums (checksums.py). If such a program opens the database of a
killed server, it copies the write-ahead log into the database file, and the copied pages then appear damaged. Any copy
of the database that such a program makes appears damaged too.

At start-up, the server looks for signs that another program has written the file. If it finds them, it checks the whole
file's integrity and recomputes all checksums. Any other checksum mismatch is treated as damage, unless the operator
runs `bleepstore fsck --renew-checksums`.
"""

from __future__ import annotations

import os
from contextlib import closing
from logging import getLogger
from typing import Final

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sql.verify import REMEDY, is_damage
from bleepstore.metadata.sqlite import checksums
from bleepstore.metadata.sqlite.first_open import require_sound_log
from bleepstore.metadata.sqlite.state import StateFile, StateRecord
from bleepstore.metadata.sqlite.wal_check import Content, content_of, open_without_log
from bleepstore.util import sqlite_files

PROBLEMS_SHOWN: Final = 3

_log = getLogger("bleepstore.metadata")


def renew_if_written_elsewhere(path: str, state: StateFile) -> None:
    """Recompute the page checksums if another program has written to the database file and left them wrong.

    Call this at start-up, before the database is read. Raises: ServiceUnavailable, apsw.Error.
    """
    if _was_written_elsewhere(path, state) and not _checksums_match(path):
        renew(path, state)


def renew_checksums_on_request(path: str, *, is_synced: bool) -> None:
    """Recompute the database's page checksums if any of them is wrong.

    This implements `bleepstore fsck --renew-checksums`. An operator runs that command after another program has written
    to the file and left wrong checksums.
    """
    with closing(StateFile(path)) as state:
        require_sound_log(path, state, is_synced=is_synced)
        if not _checksums_match(path):
            renew(path, state)


def renew(path: str, state: StateFile) -> None:
    """Check the file's integrity and rewrite it with a checksum on each page. The file must not be in use.

    This needs as much free space as the database occupies. Raises: ServiceUnavailable if the file is damaged;
    apsw.Error.
    """
    checksums.load()
    state.write(StateRecord.CONTENT, None)
    state.write(StateRecord.CHECK, {"check": "due"})
    with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
        if found := faults_of_structure(connection):
            sqlite_files.mark_damaged(path, found)
            raise ServiceUnavailable(f"{path} is damaged. {REMEDY} SQLite reports: {found}")
        connection.pragma("fullfsync", True)
        connection.execute("VACUUM")
        connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
    if not _checksums_match(path):
        raise ServiceUnavailable(f"{path} or its disk is damaged. {REMEDY}")
    _log.warning("metadata.checksums_renewed", extra={"path": path, "reason": "another program wrote to the database"})


def faults_of_structure(connection: apsw.Connection) -> str:
    """Make a connection ignore the page checksums. Return what SQLite's check then finds, or "" if nothing."""
    try:
        connection.execute("PRAGMA checksum_verification = OFF").fetchall()
        found = [str(row[0]) for row in connection.execute(f"PRAGMA integrity_check({PROBLEMS_SHOWN})")]
    except apsw.Error as error:
        if not is_damage(error):
            raise
        return str(error)
    return "" if found == ["ok"] else "; ".join(found)


def _was_written_elsewhere(path: str, state: StateFile) -> bool:
    """Return whether another program seems to have written or replaced the database file.

    This detects two cases: another program has checkpointed the write-ahead log into the file, or the file was replaced
    by a copy.
    """
    # The server records the database's id, schema version and sequence number in a separate file (`state`). If there is
    # no write-ahead log, the database must still have those values, unless something else has changed it.
    recorded = state.read(StateRecord.CONTENT)
    if not os.path.exists(path) or not recorded or sqlite_files.has_log(path):
        return False
    try:
        # SQLite's standard VFS, "unix", does not verify checksums.
        with closing(open_without_log(path, vfs="unix")) as connection:
            return content_of(connection) != Content(**recorded)
    except apsw.Error, TypeError:
        return False  # opening the database will report what is wrong


def _checksums_match(path: str) -> bool:
    """Return whether all pages match their checksums."""
    checksums.load()
    try:
        with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
            connection.pragma("fullfsync", True)  # closing it may checkpoint the log
            return connection.execute("PRAGMA quick_check(1)").fetchall() == [("ok",)]
    except apsw.Error as error:
        if is_damage(error):
            return False
        raise
