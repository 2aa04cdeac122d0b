"""Manages the SQLite database's disk space.

Returns free database pages to the file system, and restores the ballast file, which reserves space so that deletes
still work on a full disk. Both tasks run under the write lock.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

import apsw

from bleepstore.metadata.sqlite.space import DiskSpace

EVERY_S: Final = 5.0
VACUUM_PAGES: Final = 200  # pages freed each time the write lock is held
VACUUM_ABOVE_SHARE: Final = 0.2  # vacuum only if more than this share of the pages is free


class Housekeeping:
    """Returns free database pages to the file system, and restores the ballast file.

    The ballast file reserves space so that deletes still work on a full disk.

    The writer calls the method `work` after a group commit. That method normally acts at most once every EVERY_S
    seconds, but acts on every call while disk space is short or a vacuum is in progress. Call it with the write lock
    held, and outside any transaction.
    """

    def __init__(self, space: DiskSpace, clock_s: Callable[[], float] = time.monotonic) -> None:
        self._space = space
        self._clock_s = clock_s
        self._done_s = clock_s()
        self._is_vacuuming = False
        self._is_short = False

    def shortage(self) -> str | None:
        """Return the reason for rejecting writes that need disk space, or None if there is enough space.

        The ballast file reserves space so that deletes still work when the disk is full. If that file has been deleted,
        this method tries to recreate it. Until that succeeds, writes that need disk space are rejected.
        """
        shortage = self._space.shortage()
        if shortage is None and not self._space.has_ballast() and not self._space.restore_ballast():
            shortage = (
                "The disk was full, and there is still too little space for the ballast file, "
                "which lets deletes work on a full disk. Delete something or add space."
            )
        self._is_short = shortage is not None
        return shortage

    def is_due(self) -> bool:
        return self._is_short or self._is_vacuuming or self._clock_s() - self._done_s >= EVERY_S

    def work(self, connection: apsw.Connection, *, is_idle: bool) -> None:
        if not self.is_due():
            return
        self._done_s = self._clock_s()
        try:
            if self._is_short:
                self._shrink_files(connection)
            else:
                self._is_vacuuming = is_idle and self._vacuum(connection)
        except apsw.Error:
            self._is_vacuuming = False  # the disk is full, or a reader is blocking the work: retry later

    def _vacuum(self, connection: apsw.Connection) -> bool:
        """Release a batch of free pages to the file system. Return whether there may be more."""
        free = int(connection.execute("PRAGMA freelist_count").get)
        pages = int(connection.execute("PRAGMA page_count").get)
        if free <= pages * VACUUM_ABOVE_SHARE or free < VACUUM_PAGES:
            return False
        connection.execute(f"PRAGMA incremental_vacuum({VACUUM_PAGES})").fetchall()
        return True

    def _shrink_files(self, connection: apsw.Connection) -> None:
        """Shrink the database file and the log, so that the space freed by deletes counts as free disk space."""
        if int(connection.execute("PRAGMA freelist_count").get) > 0:
            connection.execute(f"PRAGMA incremental_vacuum({VACUUM_PAGES})").fetchall()
        connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
