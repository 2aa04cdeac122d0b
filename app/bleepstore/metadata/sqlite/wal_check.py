"""Checks that the write-ahead log belongs to the metadata database file (see util/sqlite_files.py).

The state file (state.py) records three numbers, which are compared with those in the database file:

 * The *epoch* is a random number that the file gets at each start of the server. If it differs, the file belongs to
   another store or is a copy from before the last start.
 * The *sequence* is the file's last sequence number, recorded after each complete checkpoint. If the file's sequence is
   lower, the file is an older copy.
 * The *schema number* differs in a copy made by VACUUM or by SQLite's backup API.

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
    """Save the values that identify the database file (epoch, schema number and sequence) in the state file.

    Call this only after a complete checkpoint, and while no other process is writing. The values are read through
    `connection`, which also sees commits that are only in the write-ahead log. At any other time, they might therefore
    not match the database file itself.
    """
    state.write(StateRecord.CONTENT, content_of(connection)._asdict())


def open_without_log(path: str, vfs: str | None = None) -> apsw.Connection:
    """Open the database file for reading, and ignore its log."""
    flags = apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_URI
    return apsw.Connection(sqlite_files.uri_without_log(path), flags=flags, vfs=vfs)


def difference(path: str, state: StateFile) -> str | None:
    """Check that the database file is the one that the state file describes. Return how it differs, or None.

    The database file is read without its write-ahead log. If it cannot be opened, or is not a database, that is
    reported as a difference. For any other read error the result is None, because the correct file can also cause such
    errors: during a checkpoint, or after a crash has interrupted a checkpoint.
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
        return "it is not a database"
    except apsw.Error:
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
    sequence = int(connection.execute("SELECT sequence FROM plan").get)
    if sequence < expected.sequence:
        return f"it ends with change {sequence}, but should contain at least change {expected.sequence}"
    return None
