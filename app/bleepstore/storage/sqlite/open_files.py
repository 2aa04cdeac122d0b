"""Detects whether the storage database's files (main, -wal and -shm) were deleted or replaced while they are open."""

from __future__ import annotations

import os
import time

from bleepstore.util.sqlite_files import FileWatch, identity, log_files


class OpenFiles(FileWatch):
    """Watches a database's main, -wal and -shm files for deletion or replacement. Create it after opening them."""

    def __init__(self, path: str) -> None:
        """Record the device and inode of the database file and its -wal and -shm files, for later checks to compare.

        Raises: OSError.
        """
        opened = {each: identity(each) for each in (path, *log_files(path))}
        directory = os.path.dirname(os.path.realpath(path))
        super().__init__(path, opened, [directory], time.monotonic, always_compared=[path])
        self._database = path

    def are_same(self) -> bool:
        """Return True if none of the database's files (main, -wal and -shm) has been deleted or replaced since opening.

        This is called before each transaction.
        """
        try:
            return self.check() is None
        except OSError:
            return False

    def has_database(self) -> bool:
        """Return True if the main database file has not been deleted or replaced since it was opened."""
        return self.is_in_place(self._database)
