"""Checks that the metadata database's files are not deleted, replaced or overwritten while they are open.

The writer thread runs the check before each transaction, and again before it reports the writes as committed.
`FileWatch` (util/sqlite_files.py) detects deleted and replaced files by their inodes. An overwritten database file
keeps its inode, so wal_check.py checks its contents instead: the file's epoch, sequence and schema number.

All processes that use a database hold a shared lock on the state file, `<database>.state`. The first process lists the
files that it has opened in the state file. A later process compares its own files with that list. They can differ, for
example, if the `-shm` file was deleted in between.
"""

from __future__ import annotations

import fcntl
import os
import time
from typing import Final

from bleepstore import runtime
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sql import generations
from bleepstore.metadata.sqlite import wal_check
from bleepstore.metadata.sqlite.first_open import require_sound_log
from bleepstore.metadata.sqlite.state import StateFile, StateRecord
from bleepstore.util.sqlite_files import MISSING, FileWatch, identity_or_missing

SQLITE_SUFFIXES: Final = ("", "-wal", "-shm")
OWN_SUFFIXES: Final = (generations.SUFFIX, ".next", ".turn", ".state")
ENTER_MAX_S: Final = 5.0
ENTER_NAP_S: Final = 0.005


class FilesReplaced(ServiceUnavailable):
    """Files of the open database were deleted or replaced. `detail` names them, for the operator."""

    def __init__(self, detail: str) -> None:
        super().__init__(
            "Files of the metadata database were deleted or replaced while the server was running. "
            "It refuses all writes."
        )
        self.detail = detail


class OpenFiles:
    """Detects whether the database files that this process has open are deleted, replaced or overwritten.

    Use it in this order:

     1. Call `enter`, open the database, and call `record_files`.
     2. While the database is open, call `check` from the writer's thread.
     3. Call `leave`, close the database, and call `close`.
    """

    def __init__(self, path: str) -> None:
        """Open `<path>.state`, the file that records which database files are expected. Raises: OSError."""
        self._path = path
        real = os.path.realpath(path)  # SQLite puts its files next to the target of a symlink
        self._names = {suffix: real + suffix for suffix in SQLITE_SUFFIXES} | {
            suffix: path + suffix for suffix in OWN_SUFFIXES
        }
        self._database = real
        self._directories = sorted({os.path.dirname(os.path.abspath(path)), os.path.dirname(real)})
        self.state = StateFile(path)
        self.is_first = False  # whether `enter` found no other process
        self._watch: FileWatch  # set by `record_files`
        self._content: tuple[int, int] | None = None  # time and size of the database file when it was last checked

    def enter(self, *, is_synced: bool) -> None:
        """Register this process as a user of the database, by locking the state file.

        Call it before opening the database. The first process also checks the write-ahead log (first_open.py).

        Raises: ServiceUnavailable, apsw.Error.
        """
        until_s = time.monotonic() + ENTER_MAX_S
        while not self._try_lock(fcntl.LOCK_EX):
            if self._try_lock(fcntl.LOCK_SH):
                return
            if time.monotonic() > until_s:
                raise ServiceUnavailable(f"Another process is opening {self._path} and does not finish.")
            runtime.sleep(ENTER_NAP_S)
        self.is_first = True
        require_sound_log(self._path, self.state, is_synced=is_synced)

    def record_files(self) -> None:
        """Note the inodes of the database's files, so that `check()` can detect a replaced file.

        Call this after opening the database.

        The first process to open the database saves the inodes in the state file. Later processes read them from there,
        so all processes expect the same files.
        """
        recorded = None if self.is_first else self.state.read(StateRecord.FILES)
        expected = recorded or {suffix: identity_or_missing(name) for suffix, name in self._names.items()}
        opened = {name: expected.get(suffix) for suffix, name in self._names.items()}
        self._watch = FileWatch(self._database, opened, self._directories, time.monotonic)
        if self.is_first:
            self.state.write(StateRecord.FILES, expected)
            fcntl.flock(self.state.fd, fcntl.LOCK_SH)

    def check(self) -> None:
        """Raise FilesReplaced if any of the database's files has been deleted, replaced or overwritten."""
        try:
            _raise_if_changed(self._watch.check())
            database = os.stat(self._database)
        except OSError as error:
            _raise_if_changed(self._watch.check_all())
            raise FilesReplaced(f"{error.filename} cannot be checked: {error.strerror}") from None
        # Look inside the file only if its modification time or size has changed. That is rare, because normally only
        # checkpoints write to it.
        if (database.st_mtime_ns, database.st_size) != self._content:
            # While a checkpoint is changing the file, this costs each transaction 0.2 ms. Checking less often could
            # lose acknowledged writes.
            difference = wal_check.difference(self._path, self.state)
            if difference is not None:
                raise FilesReplaced(f"{self._path} was overwritten: {difference}. {_ADVICE}")
            self._content = (database.st_mtime_ns, database.st_size)

    def can_save_deleted_log(self) -> bool:
        """Return whether the write-ahead log has been deleted, but its commits can still be saved.

        A process can still read a deleted log that it has open, and can copy the commits into the database file. That
        is unsafe if any file was replaced, or if a file other than `-wal` and `-shm` was deleted.
        """
        return self._watch.is_log_deleted() and self._watch.can_save_log()

    def leave(self) -> None:
        """Release this process's lock on the state file. Call this before closing the database.

        The state file lists the database's files. A starting process trusts that list if any process holds the lock,
        and otherwise writes a new list. Closing the last connection makes the list out of date, because SQLite then
        deletes the write-ahead log. The lock must therefore be released first.
        """
        fcntl.flock(self.state.fd, fcntl.LOCK_UN)

    def close(self) -> None:
        """Close the state file. Call this after closing the database."""
        self.state.close()

    def _try_lock(self, operation: int) -> bool:
        try:
            fcntl.flock(self.state.fd, operation | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        return True


_ADVICE: Final = "The server refuses all writes. Put the right files in place, and restart the server."


def _raise_if_changed(path: str | None) -> None:
    if path is not None:
        how = "deleted" if identity_or_missing(path) == MISSING else "replaced"
        raise FilesReplaced(f"{path} was {how} while the server was running. {_ADVICE}")
