"""Checks whether the write-ahead log belongs to the database file beside it.

The log holds whole pages, and SQLite replays it onto any file with the right name. A backup that is copied over the
database of a killed server would become a mixture of both. So each start gives the database file a new epoch,
and each complete checkpoint records the last sequence that the file then contains (state.py). A file with another epoch
or a lower sequence is another file or an older copy. A copy made by VACUUM or by SQLite's backup also has another
schema number.

The epoch is stored as SQLite's application id. It is on the first page, like the schema number, so it can be read
whatever the state of the other pages.
"""

from __future__ import annotations

import secrets
from typing import Final, NamedTuple

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite import checksums
from bleepstore.metadata.sqlite.state import Record, State
from bleepstore.util import sqlite_files

_UNREADABLE: Final = (apsw.NotADBError, apsw.CantOpenError)


class ForeignLog(ServiceUnavailable):
    """The write-ahead log does not belong to the database file beside it."""


class Content(NamedTuple):
    epoch: int
    schema: int
    sequence: int


def begin_epoch(connection: apsw.Connection) -> None:
    connection.execute(f"PRAGMA application_id = {secrets.randbelow(2**31 - 1) + 1}")


def content_of(connection: apsw.Connection) -> Content:
    epoch, schema = (int(connection.execute(f"PRAGMA {name}").get) for name in ("application_id", "schema_version"))
    return Content(epoch, schema, int(connection.execute("SELECT sequence FROM plan").get))


def note_complete(state: State, connection: apsw.Connection) -> None:
    """Record what the database file contains. Call it after a complete checkpoint, while nobody else writes.

    The file alone then contains everything that the connection sees.
    """
    state.write(Record.CONTENT, content_of(connection)._asdict())


def open_without_log(path: str, vfs: str | None = None) -> apsw.Connection:
    """Open the database file for reading, and ignore its log."""
    flags = apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_URI
    return apsw.Connection(sqlite_files.uri_without_log(path), flags=flags, vfs=vfs)


def difference(path: str, state: State) -> str | None:
    """Describe how the database file differs from the expected one. Return None if it does not, or if nobody can tell.

    This reads the file alone, without its log. A checkpoint may be changing the file, or a crash may have interrupted
    one, so unreadable content does not count as a difference.
    """
    noted = state.read(Record.CONTENT)
    try:
        expected = Content(**noted) if noted else None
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
        return "it is no database"
    except apsw.Error:
        return None
    finally:
        connection.close()


def require_own_log(path: str, state: State) -> None:
    """Check the log before SQLite opens the database and replays it. Raises: ForeignLog."""
    message = sqlite_files.foreign_log_message(path, f"{path}.state", lambda: difference(path, state))
    if message is not None:
        raise ForeignLog(message)


def _difference(connection: apsw.Connection, expected: Content) -> str | None:
    epoch = int(connection.execute("PRAGMA application_id").get)
    if epoch != expected.epoch:
        return "it is a copy from before the last start, or another store's"
    if int(connection.execute("PRAGMA schema_version").get) != expected.schema:
        return "it is a copy with another layout"
    sequence = int(connection.execute("SELECT sequence FROM plan").get)
    if sequence < expected.sequence:
        return f"it ends with change {sequence}, but should contain at least change {expected.sequence}"
    return None
