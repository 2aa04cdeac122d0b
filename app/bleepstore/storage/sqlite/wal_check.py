"""Detects a storage database file that has been replaced while its write-ahead log was left behind.

If the file is replaced, for example by an older copy, the log does not belong to it (see util/sqlite_files.py). To
detect this, the database contains a random id and a count of its complete checkpoints. After each complete checkpoint,
both values are copied to a separate state file:

    objects.db          table `checkpoints`, one row: the random id and the checkpoint count
    objects.db.state    the same two values, as text

The check reads the database file alone, without its log. If the database file has a lower count or a different id
than the state file, it has been replaced.

Older releases update neither the table nor the state file, so their checkpoints are not counted.
"""

from __future__ import annotations

import errno
import os
import secrets
from contextlib import closing, suppress

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.util import file_modes, sqlite_files

_TABLE = (
    "CREATE TABLE IF NOT EXISTS checkpoints (id INTEGER PRIMARY KEY, history TEXT NOT NULL, number INTEGER NOT NULL)"
)
_STATE_MAX_BYTES = 100

Position = tuple[str, int]  # the history id and the checkpoint counter


class WalGuard:
    """Checks that a database's write-ahead log belongs to it, and runs the database's checkpoints.

    Hold the write lock when calling `begin` or `checkpoint`.
    """

    def __init__(self, path: str) -> None:
        self._database = os.path.realpath(path)  # SQLite puts its files next to the target of a symlink
        self._state = f"{self._database}.state"
        self._is_due = False  # the counter was incremented, but the checkpoint is not complete yet

    def require(self) -> None:
        """Check that the write-ahead log belongs to the database file. Call this before SQLite reads the database.

        Raises: ServiceUnavailable if the log belongs to another file; OSError.
        """
        recorded = self._read_state()
        if recorded is None or not sqlite_files.has_bytes(self._database):
            return  # SQLite discards the log of an empty file
        message = sqlite_files.foreign_log_message(
            self._database, self._state, lambda: _difference(self._position_without_log(), recorded)
        )
        if message is not None:
            raise ServiceUnavailable(message)

    def begin(self) -> None:
        """Check that the write-ahead log belongs to the database file. Call this before opening the file for writing.

        Replacing the database file is harmless if there is no log. In that case the replacement is accepted, and later
        checks expect it instead of the original.

        Raises: the same errors as `require()`.
        """
        self.require()
        if not self._has_log():
            found = self._position_without_log()
            if found != self._read_state():
                # The database file was replaced, which is harmless without a log. Save the new file's id and count.
                self._write_state(found)

    def checkpoint(self, writer: apsw.Connection) -> None:
        """Checkpoint as much of the write-ahead log as current readers allow. Raises: apsw.Error, OSError."""
        if not self._is_due:
            writer.execute(_TABLE)
            writer.execute("INSERT OR IGNORE INTO checkpoints VALUES (1, ?, 0)", (secrets.token_hex(8),))
            writer.execute("UPDATE checkpoints SET number = number + 1")
            self._is_due = True
        pages, copied = writer.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_PASSIVE)
        if pages == copied:
            self._is_due = False
            self._write_state(_position(writer))

    def _has_log(self) -> bool:
        """Return whether there is a log that SQLite would replay. SQLite discards the log of an empty database file."""
        return sqlite_files.has_log(self._database) and sqlite_files.has_bytes(self._database)

    def _read_state(self) -> Position | None:
        try:
            with open(self._state, "rb") as file:
                history, number = file.read(_STATE_MAX_BYTES).decode("ascii").split()
                return history, int(number)
        except FileNotFoundError, ValueError:
            return None

    def _write_state(self, position: Position | None) -> None:
        """Save `position`, the pair (random database id, checkpoint count), in the file `<database>.state`.

        These values are used later to detect that the database file has been replaced. If `position` is None or the
        disk is full, the state file is deleted instead, which disables that check.

        The state file is not fsynced, because outdated values only make the check less strict.
        """
        try:
            if position is not None:
                fd = file_modes.open_file(self._state, os.O_WRONLY)
                try:
                    os.pwrite(fd, f"{position[0]} {position[1]:020}\n".encode("ascii"), 0)
                finally:
                    os.close(fd)
                return
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
        with suppress(FileNotFoundError):
            os.unlink(self._state)

    def _position_without_log(self) -> Position | None:
        """Return the random id and checkpoint count stored in the database file, ignoring its write-ahead log.

        An unfinished checkpoint can leave the file unreadable without its log. In that case, return the copy of these
        values that was saved in `<database>.state`.
        """
        if not sqlite_files.has_bytes(self._database):
            return None
        uri = sqlite_files.uri_without_log(self._database)
        try:
            with closing(apsw.Connection(uri, flags=apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_URI)) as connection:
                return _position(connection)
        except apsw.Error:
            return self._read_state()


def _difference(found: Position | None, expected: Position) -> str | None:
    if found is None or found[0] != expected[0]:
        return "it is an old copy, or belongs to another store"
    if found[1] < expected[1]:
        return f"it ends with checkpoint {found[1]}, but should contain at least checkpoint {expected[1]}"
    return None


def _position(connection: apsw.Connection) -> Position | None:
    if not connection.execute("SELECT count(*) FROM sqlite_master WHERE name = 'checkpoints'").get:
        return None
    match connection.execute("SELECT history, number FROM checkpoints").get:
        case str(history), int(number):
            return history, number
    raise apsw.CorruptError("the row is torn")  # pages have no checksum, so SQLite does not notice that itself
