"""Checks whether the files of an open SQLite database still have their names.

After a file was deleted or replaced, a process goes on writing to the old one, and the next start finds nothing of
that. SQLite never replaces any of its three files while a connection is open. So if a name has another inode, somebody
else has replaced the file.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from typing import Final

# Two changes of a directory within one tick of the file system's clock look like one. So for this long after a change,
# each check compares all names.
TICK_MAX_S: Final = 2.0


class OpenedNames:
    """Create it when the database is open. Use it in one thread at a time; another thread may notice a change late."""

    def __init__(self, path: str, monotonic: Callable[[], float] = time.monotonic) -> None:
        """Raises: OSError."""
        real = os.path.realpath(path)  # SQLite follows links, and puts its files beside the real one
        self._database = path
        self._beside = f"{real}-wal", f"{real}-shm"
        self._directory = os.path.dirname(real)
        self._monotonic = monotonic
        self._opened = [_identity(each) for each in (path, *self._beside)]
        self._seen: tuple[int, int, int] | None = None  # state of the directory when all names were last right
        self._changed_s = 0.0  # when the directory was last seen to have changed

    def are_same(self) -> bool:
        """Return whether all files still have their names. Called before each transaction.

        The log and its index are only looked at after a name in their directory has changed, because on newer kernels
        reading a file's times makes its next sync slower.
        """
        try:
            directory = os.stat(self._directory)
            seen = directory.st_dev, directory.st_ino, directory.st_mtime_ns
            now_s = self._monotonic()
            if seen != self._seen:
                self._changed_s = now_s
            names = (self._database, *self._beside) if now_s - self._changed_s <= TICK_MAX_S else (self._database,)
            is_same = [_identity(each) for each in names] == self._opened[: len(names)]
        except OSError:
            is_same = False
        self._seen = seen if is_same else None
        return is_same

    def has_database(self) -> bool:
        """Return whether the database file still has its name."""
        return _found(self._database) == self._opened[0]

    def are_others_there(self) -> bool:
        """Return whether SQLite's log or index was replaced, so that another process may have written there."""
        found = [_found(each) for each in self._beside]
        return any(each not in (None, opened) for each, opened in zip(found, self._opened[1:], strict=True))


def _found(path: str) -> tuple[int, int] | None:
    try:
        return _identity(path)
    except OSError:
        return None


def _identity(path: str) -> tuple[int, int]:
    status = os.stat(path)
    return status.st_dev, status.st_ino
