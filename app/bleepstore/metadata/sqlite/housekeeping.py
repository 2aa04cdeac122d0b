"""Returns the SQLite database's free pages to the file system, and restores its ballast file (space.py)."""

from __future__ import annotations

import time
from typing import Final

import apsw

from bleepstore.metadata.sqlite.checkpoint import WalKeeper
from bleepstore.metadata.sqlite.failures import record_damage
from bleepstore.metadata.sqlite.space import DiskSpace

SIZES: Final = """
SELECT page_count * page_size, (page_count - freelist_count) * page_size
FROM pragma_page_count, pragma_freelist_count, pragma_page_size
"""
# New rows reuse free pages, so a file may keep this much of them.
UNUSED_SHARE: Final = 0.1
UNUSED_MIN_BYTES: Final = 4 << 20
VACUUM_PAGES: Final = 16  # between two looks at the clock; SQLite searches its whole free list for some pages
VACUUM_MAX_S: Final = 0.02
VACUUM_SHORT_MAX_S: Final = 0.5  # while space is short, most waiting writes would be rejected anyway
COMMIT_MAX_BYTES: Final = 8 << 20


class Housekeeping:
    """The writer calls `work` after a group commit, with the write lock held and outside any transaction.

    That method shrinks the files while disk space is short, or if `is_wanted` has been set.
    """

    def __init__(self, space: DiskSpace, keeper: WalKeeper) -> None:
        self.is_wanted = False
        self.has_more = False  # the last call of `work` ran out of time
        self._space = space
        self._keeper = keeper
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

    def is_worthwhile(self, size_bytes: int, used_bytes: int) -> bool:
        """Return whether the database file should shrink. Once that has begun, it goes on until no page is free."""
        is_short = self._space.free_bytes() < self._space.bounds.reserve_bytes
        kept_bytes = 0 if is_short else max(size_bytes * UNUSED_SHARE, UNUSED_MIN_BYTES)
        return self.has_more or size_bytes - used_bytes > kept_bytes

    def is_due(self) -> bool:
        return self._is_short or self.is_wanted

    def work(self, connection: apsw.Connection) -> None:
        if not self.is_due():
            return
        self.is_wanted = False
        until_s = time.monotonic() + (VACUUM_SHORT_MAX_S if self._is_short else VACUUM_MAX_S)
        try:
            while True:
                self.has_more = self._vacuum(connection, until_s)
                if self._is_short or not self.has_more:
                    self._keeper.truncate(connection)  # the file shrinks only in a complete checkpoint
                if not self.has_more or time.monotonic() >= until_s:
                    return
        except apsw.Error as error:
            record_damage(connection.filename, error)
            self.has_more = False  # the disk is full, or a reader is blocking the work: retry later

    def _vacuum(self, connection: apsw.Connection, until_s: float) -> bool:
        """Release some free pages in one commit. Return whether another call would release more."""
        before = int(connection.pragma("freelist_count"))
        if not before:
            return False
        # A page that moves goes through the log, together with the page that points to it.
        size_bytes = min(COMMIT_MAX_BYTES, self._space.bounds.wal_checkpoint_bytes)
        with connection:
            for _ in range(max(size_bytes // (VACUUM_PAGES * int(connection.pragma("page_size"))), 1)):
                connection.execute(f"PRAGMA incremental_vacuum({VACUUM_PAGES})").fetchall()
                if time.monotonic() >= until_s:
                    break
        return 0 < int(connection.pragma("freelist_count")) < before
