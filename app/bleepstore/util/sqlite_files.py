"""Detects when another program changes the files of a SQLite database in a way that would lose data.

The SQLite metadata engine and the SQLite storage backend both guard against two such changes:

* **A backup restored next to an old write-ahead log** (`foreign_log_message`). A killed server leaves its log behind.
  If a backup is then copied over the database file, SQLite replays the old log onto the backup, and the result is a
  mixture of both. To prevent this, a separate state file records what the database file looked like at the last
  complete checkpoint. A database file that does not match the state file is not opened.
* **A deleted or replaced file** (`FileWatch`). A process can keep writing to an open file after the file has been
  deleted or replaced, but those writes are gone at the next start.

The engine and the backend each define their own format for the state file, in their `wal_check.py`.

A damaged database cannot be trusted to record its own damage, so both do that with a marker file (`mark_damaged`).
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from logging import getLogger
from typing import Final
from urllib.parse import quote

from bleepstore.util import file_modes

# Two changes to a directory within one tick of the file system's clock have the same modification time. So for this
# long after a change, every check compares the files themselves.
TICK_MAX_S: Final = 2.0
MISSING: Final = ""  # the identity of a file that does not exist
DAMAGED: Final = "database is damaged"  # in the message of every error that a damaged page causes

_log = getLogger("bleepstore.sqlite")


def log_files(database: str) -> tuple[str, str]:
    """Return the paths of a database's write-ahead log (-wal) and of the log's index (-shm).

    If the database's path is a symbolic link, SQLite keeps both files next to the link's target.
    """
    real = os.path.realpath(database)
    return f"{real}-wal", f"{real}-shm"


def has_log(database: str) -> bool:
    """Return whether the database has a write-ahead log that is not empty."""
    return has_bytes(log_files(database)[0])


def has_bytes(path: str) -> bool:
    """Return whether a file exists and is not empty. It uses one stat, because another process may remove a WAL."""
    try:
        return os.stat(path).st_size > 0
    except OSError:
        return False


def file_size(path: str) -> int:
    """Return the size of a file in bytes, or 0 if it does not exist."""
    try:
        return os.stat(path).st_size
    except FileNotFoundError:
        return 0


def uri_without_log(database: str) -> str:
    """Return a SQLite URI that opens the database file alone, without replaying or creating a write-ahead log."""
    return f"file:{quote(os.path.abspath(database))}?immutable=1"


def foreign_log_message(database: str, state_file: str, difference: Callable[[], str | None]) -> str | None:
    """Return an error message if the write-ahead log belongs to another database file, or None if it is safe to replay.

    `state_file` is the path of a file that records what the database file looked like at its last complete checkpoint.
    The callback `difference` compares the database file with that record, and returns a description of the mismatch or
    None. A mismatch means that the database file has been replaced.
    """
    found = difference() if has_log(database) else None
    if found is None:
        return None
    wal, shm = log_files(database)
    return (
        f"{database} was replaced: {found}. The log {wal} belongs to the previous file. Nothing was changed. "
        f"To use {database} as it is now, move {wal} and {shm} away; changes that exist only in the log are lost. "
        f"To keep those changes, put the previous database file back. If {wal} was restored together with the "
        f"database, delete {state_file}."
    )


def identity(path: str) -> str:
    """Return "device:inode" for a file. Raises: OSError."""
    status = os.stat(path)
    return f"{status.st_dev}:{status.st_ino}"


def identity_or_missing(path: str) -> str:
    try:
        return identity(path)
    except OSError:
        return MISSING


class FileWatch:
    """Detects whether the files of an open SQLite database have been deleted or replaced.

    SQLite never replaces its files while a connection is open. If a path has a different inode than when it was opened,
    another program must have replaced the file.

    A check normally inspects only the directories, whose modification time changes when a file is deleted or replaced.
    Inspecting every file each time would be costly: on newer kernels, a stat of the write-ahead log slows down its next
    sync.

    Use the object in one thread at a time. If several threads use it concurrently, a change may be detected late.
    """

    def __init__(
        self,
        database: str,
        opened: Mapping[str, str | None],
        directories: Sequence[str],
        clock_s: Callable[[], float],
        *,
        always_compared: Sequence[str] = (),
    ) -> None:
        """Start watching a database's files for deletion or replacement.

        `opened` maps each file's path to the "device:inode" string that the file had when it was opened.

        To stay cheap, `check()` inspects these files only after one of the `directories` has changed. The files in
        `always_compared` are the exception, and are inspected every time.
        """
        self._log_files = log_files(database)
        self._opened = opened
        self._directories = directories
        self._clock_s = clock_s
        self._always_compared = always_compared
        self._seen: object = None  # the state of the directories at the last check that passed
        self._changed_s = 0.0  # when a change to a directory was last noticed
        self._is_comparison_due = False  # the first check after TICK_MAX_S has passed must still compare all files

    def check(self) -> str | None:
        """Return the path of a file that was deleted or replaced, or None. Cheap enough for every transaction.

        Raises: OSError if a directory cannot be inspected.
        """
        try:
            seen = [(found.st_dev, found.st_ino, found.st_mtime_ns) for found in map(os.stat, self._directories)]
        except OSError:
            self._seen = None
            raise
        now_s = self._clock_s()
        if seen != self._seen:
            self._changed_s = now_s
        # A second change within the same clock tick would not alter the directory's modification time. So keep
        # inspecting the files themselves for TICK_MAX_S seconds after a change.
        is_recent = now_s - self._changed_s <= TICK_MAX_S
        changed = self._first_changed(self._opened if is_recent or self._is_comparison_due else self._always_compared)
        if changed is None:
            self._seen, self._is_comparison_due = seen, is_recent
        return changed

    def check_all(self) -> str | None:
        """Return the path of a file that was deleted or replaced since it was opened, or None.

        Unlike `check()`, this inspects every file, even if no directory has changed.
        """
        return self._first_changed(self._opened)

    def is_in_place(self, path: str) -> bool:
        return identity_or_missing(path) == self._opened[path]

    def is_log_deleted(self) -> bool:
        """Return whether the write-ahead log or its index is missing."""
        return MISSING in map(identity_or_missing, self._log_files)

    def can_save_log(self) -> bool:
        """Return whether it is safe to checkpoint the write-ahead log through the open connection.

        It is safe if the database's files are still the ones that were opened. It is also safe if only the -wal or -shm
        file was deleted, because the connection can still read a deleted file. It is not safe if any file was replaced,
        because another process may have written to the new file.
        """
        found = {path: identity_or_missing(path) for path in self._opened}
        return all(
            path in self._log_files if each == MISSING else each == self._opened[path] for path, each in found.items()
        )

    def _first_changed(self, paths: Iterable[str]) -> str | None:
        for path in paths:
            if not self.is_in_place(path):
                self._seen = None
                return path
        return None


def damage_marker_of(database: str) -> str:
    """Return the path of the file that exists while the database is known to have a damaged page."""
    return f"{os.path.realpath(database)}.damage"


def is_marked_damaged(database: str) -> bool:
    return os.path.exists(damage_marker_of(database))


def mark_damaged(database: str, reason: object) -> None:
    """Record damage for all processes, and log it once. If the marker cannot be created, the next call tries again."""
    with suppress(OSError):
        os.close(file_modes.open_file(damage_marker_of(database), os.O_WRONLY | os.O_EXCL))
        _log.error("database.damaged", extra={"path": database, "reason": str(reason)})


def unmark_damaged(database: str) -> None:
    with suppress(FileNotFoundError):
        os.unlink(damage_marker_of(database))
