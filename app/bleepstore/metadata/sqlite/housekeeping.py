"""Housekeeping in the write turn: restore the ballast, and give free pages back to the file system."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

import apsw

from bleepstore.metadata.sqlite.space import DiskSpace

EVERY_S: Final = 5.0
VACUUM_PAGES: Final = 200  # per turn
VACUUM_ABOVE_SHARE: Final = 0.2  # of the file's pages must be free


class Upkeep:
    """Works every EVERY_S at most, but in every turn while disk space is short or a vacuum is unfinished.

    Call its methods in the write turn, outside a transaction.
    """

    def __init__(self, space: DiskSpace, clock_s: Callable[[], float] = time.monotonic) -> None:
        self._space = space
        self._clock_s = clock_s
        self._done_s = clock_s()
        self._is_vacuuming = False
        self._is_short = False

    def shortage(self) -> str | None:
        """Return why this turn refuses requests that need disk space, or None.

        They are also refused until the ballast is restored, because deletes need it when the disk is full.
        """
        shortage = self._space.shortage()
        if shortage is None and not self._space.has_ballast() and not self._space.restore_ballast():
            shortage = "The disk was full, and there is still too little space for the ballast file, which lets deletes work on a full disk. Delete something or add space."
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
                self._give_back(connection)
            else:
                self._is_vacuuming = is_idle and self._vacuum(connection)
        except apsw.Error:
            self._is_vacuuming = False  # the disk is full, or a reader is in the way: try again later

    def _vacuum(self, connection: apsw.Connection) -> bool:
        """Give some free pages back to the file system. Return whether there may be more."""
        free = int(connection.execute("PRAGMA freelist_count").get)
        pages = int(connection.execute("PRAGMA page_count").get)
        if free <= pages * VACUUM_ABOVE_SHARE or free < VACUUM_PAGES:
            return False
        connection.execute(f"PRAGMA incremental_vacuum({VACUUM_PAGES})").fetchall()
        return True

    def _give_back(self, connection: apsw.Connection) -> None:
        """Shorten the file by its free pages. Until then, the space that deletes have freed in it is of no use."""
        if int(connection.execute("PRAGMA freelist_count").get) > 0:
            connection.execute(f"PRAGMA incremental_vacuum({VACUUM_PAGES})").fetchall()
        connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
