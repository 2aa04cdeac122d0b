"""Reads and writes the ownership marker, which names the metadata database that owns a SQLite file's blobs.

The marker is stored in a one-row table that older releases ignore.
"""

from __future__ import annotations

from bleepstore.storage.sqlite.database import Database, rows

_TABLE = "CREATE TABLE IF NOT EXISTS identity (id INTEGER PRIMARY KEY, mark BLOB NOT NULL)"


def read_mark(database: Database) -> bytes | None:
    """Return the ownership marker, or None if there is none. It records which metadata database owns the blobs.

    Raises: ServiceUnavailable, SlowDown, InternalError.
    """
    if not database.has_table("identity"):
        return None
    with database.reading_current_file() as connection:
        found = rows(connection, "SELECT mark FROM identity WHERE id = 1")
    return bytes(found[0][0]) if found else None


def write_mark(database: Database, mark: bytes) -> None:
    """Write the ownership marker into the SQLite file. The marker names the metadata database that owns the blobs.

    The marker goes into the file that is now at `database.path`, even if `database` still has a replaced file open. A
    missing file is created, provided that `database` is not open.

    Raises: ServiceUnavailable, SlowDown, InternalError.
    """
    if database.is_open and (database.is_current() or not database.has_table("blobs")):
        _write(database, mark)
    else:
        other = Database(database.path)  # another thread may open or close `database` in the meantime
        other.open()
        try:
            _write(other, mark)
        finally:
            other.close()
    database.had_marker = True


def _write(database: Database, mark: bytes) -> None:
    with database.writing(durable=True) as connection:
        connection.execute(_TABLE)
        connection.execute("INSERT OR REPLACE INTO identity (id, mark) VALUES (1, ?)", (mark,))
