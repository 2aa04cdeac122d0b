"""Renew the checksums of pages that another program has written.

Programs such as sqlite3 do not maintain the checksums on our pages (checksums.py). When somebody opens the database of
a killed server with one of them, it also copies the log into the database file, and those pages then seem damaged.
Copies made by such a program seem damaged too. If the file shows that this has happened, a start checks the whole file
and renews the checksums of all pages. Wrong checksums without this explanation are damage, until the operator says
otherwise.
"""

from __future__ import annotations

import os
from contextlib import closing
from logging import getLogger
from typing import Final

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite import checksums
from bleepstore.metadata.sqlite.state import Record, State
from bleepstore.metadata.sqlite.wal_check import Content, content_of, open_without_log
from bleepstore.util import sqlite_files

PROBLEMS_SHOWN: Final = 3

_log = getLogger("bleepstore.metadata")


def reseal_where_explained(path: str, state: State) -> None:
    """Renew the checksums if another program has written the file. Call it at a start, before anything is read.

    Raises: ServiceUnavailable, apsw.Error.
    """
    if _was_written_elsewhere(path, state) and not _is_sealed(path):
        reseal(path, state)


def reseal_as_told(path: str) -> None:
    """Renew the checksums of a file if some are wrong. The operator knows that another program has written it."""
    state = State(path)
    try:
        if not _is_sealed(path):
            reseal(path, state)
    finally:
        state.close()


def reseal(path: str, state: State) -> None:
    """Check the file and rewrite it with a checksum on each page. Nobody else may use it meanwhile.

    This needs as much free space as the database takes. Raises: ServiceUnavailable if the file is damaged; apsw.Error.
    """
    checksums.load()
    state.write(Record.CONTENT, None)
    state.write(Record.CHECK, {"check": "due"})
    with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
        connection.execute("PRAGMA checksum_verification = OFF").fetchall()
        found = [row[0] for row in connection.execute(f"PRAGMA integrity_check({PROBLEMS_SHOWN})")]
        if found != ["ok"]:
            raise ServiceUnavailable(f"{path} is damaged; restore a backup. SQLite says: {'; '.join(map(str, found))}")
        connection.execute("VACUUM")
        connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
    if not _is_sealed(path):
        raise ServiceUnavailable(f"{path} is damaged, or the disk below it: restore a backup.")
    _log.warning("metadata.checksums_renewed", extra={"path": path, "reason": "another program wrote to the database"})


def _was_written_elsewhere(path: str, state: State) -> bool:
    """Return whether the file has no log, and its content differs from what we recorded.

    Then another program has copied the log into the file, or somebody has replaced the file by a copy.
    """
    noted = state.read(Record.CONTENT)
    if not os.path.exists(path) or not noted or sqlite_files.has_log(path):
        return False
    try:
        # SQLite's own file layer, "unix", does not compare checksums.
        with closing(open_without_log(path, vfs="unix")) as connection:
            return content_of(connection) != Content(**noted)
    except (apsw.Error, TypeError):
        return False  # opening the database will report what is wrong


def _is_sealed(path: str) -> bool:
    """Return whether all pages match their checksums."""
    checksums.load()
    try:
        with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
            return connection.execute("PRAGMA quick_check(1)").fetchall() == [("ok",)]
    except apsw.IOError as error:
        if checksums.is_mismatch(error):
            return False
        raise
