"""Checks that the write-ahead log belongs to the metadata database file (see util/sqlite_files.py).

A small file next to the database, the state file (state.py), records three numbers that identify the database file. The
check compares them with the numbers in the database file:

 * The *epoch* is a random number that the database gets at each start of the server. If it differs, the database file
   belongs to another store or is a copy from before the last start.
 * The *sequence* is the number of the database's latest change, recorded after each complete checkpoint. If the
   database file has a lower number, it is an older copy.
 * The *schema number* is SQLite's `schema_version`. It differs in a copy made by VACUUM or by SQLite's backup API.

The epoch is stored as SQLite's application id. Like the schema number, it is on the first page, so it can be read even
if other pages are unreadable.
"""

from __future__ import annotations

import secrets
from typing import Final, NamedTuple

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite import checksums
from bleepstore.metadata.sqlite.state import StateFile, StateRecord
from bleepstore.util import sqlite_files

_UNREADABLE: Final = (apsw.NotADBError, apsw.CantOpenError)


class ForeignLog(ServiceUnavailable):
    """The write-ahead log belongs to a different database file than the one next to it."""


class Content(NamedTuple):
    epoch: int
    schema: int
    sequence: int


def begin_epoch(connection: apsw.Connection) -> None:
    connection.execute(f"PRAGMA application_id = {secrets.randbelow(2**31 - 1) + 1}")


def content_of(connection: apsw.Connection) -> Content:
    epoch, schema = (int(connection.execute(f"PRAGMA {name}").get) for name in ("application_id", "schema_version"))
    return Content(epoch, schema, int(connection.execute("SELECT sequence FROM plan").get))


def record_content(state: StateFile, connection: apsw.Connection) -> None:
    """Write the database file's identifying numbers to `state`, so that a replaced file can be detected later.

    Call this only after a complete checkpoint, and while no other process is writing. Otherwise `connection` may see
    commits that are only in the write-ahead log, and the saved numbers would not match the database file itself.
    """
    state.write(StateRecord.CONTENT, content_of(connection)._asdict())


def open_without_log(path: str, vfs: str | None = None) -> apsw.Connection:
    """Open the database file read-only, ignoring its write-ahead log."""
    flags = apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_URI
    return apsw.Connection(sqlite_files.uri_without_log(path), flags=flags, vfs=vfs)


def difference(path: str, state: StateFile) -> str | None:
    """Check whether the database file at `path` is the one that `state` describes, ignoring its write-ahead log.

    If it is the wrong file, return the reason, such as "it is not a database" or "it cannot be opened". Return None if
    the file matches, or if the check is inconclusive.
    """
    recorded = state.read(StateRecord.CONTENT)
    try:
        expected = Content(**recorded) if recorded else None
    except TypeError:
        return None
    if expected is None:
        return None
    checksums.load()
    try:
        connection = open_without_log(path)
    except _UNREADABLE:
        return "it cannot be opened"
    try:
        return _difference(connection, expected)
    except apsw.NotADBError:
        return "it is not a database. If it is damaged instead, run `bleepstore salvage` and move nothing"
    except apsw.Error:
        # Other read errors are inconclusive: even the correct file can be unreadable during a checkpoint, or after a
        # crash has interrupted one.
        return None
    finally:
        connection.close()


def require_own_log(path: str, state: StateFile) -> None:
    """Check that the write-ahead log belongs to the database file, before SQLite replays it. Raises: ForeignLog."""
    message = sqlite_files.foreign_log_message(path, f"{path}.state", lambda: difference(path, state))
    if message is not None:
        raise ForeignLog(message)


def _difference(connection: apsw.Connection, expected: Content) -> str | None:
    epoch = int(connection.execute("PRAGMA application_id").get)
    if epoch != expected.epoch:
        return "it is a copy from before the last start, or belongs to another store"
    if int(connection.execute("PRAGMA schema_version").get) != expected.schema:
        return "it is a copy with another layout"
    sequence = connection.execute("SELECT sequence FROM plan").get
    if isinstance(sequence, int) and sequence < expected.sequence:  # in a file without checksums, a torn row is NULL
        return f"it ends with change {sequence}, but should contain at least change {expected.sequence}"
    return None
