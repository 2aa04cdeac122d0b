"""Checkpoints that keep the write-ahead log (WAL) short. The writer thread runs them between transactions.

A checkpoint has two steps:

 1. A background thread copies nearly all of the WAL into the database file, without the write lock
    (checkpoint_thread.py). Writes continue meanwhile, so this step cannot reach the end of the WAL.
 2. The writer takes the write lock and copies the remaining frames. The WAL can then restart from its beginning.

A checkpoint starts whenever the WAL has grown by wal_checkpoint_bytes since the previous one.

The SQLite checkpoint mode depends on the size of the WAL:

    up to wal_restart_bytes     PASSIVE in both steps
    over wal_restart_bytes      RESTART in step 2, at most once a second, waiting at most 50 ms for readers
    over wal_limit_bytes        interrupt long reads, try TRUNCATE, and reject writes until it succeeds

Two processes never checkpoint at the same time. Step 2 needs the write lock, and step 1 gives up if another process is
already checkpointing.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import Health
from bleepstore.metadata.sqlite.checkpoint_thread import CheckpointThread
from bleepstore.metadata.sqlite.log_guard import LogGuard
from bleepstore.metadata.sqlite.space import Bounds
from bleepstore.util.sqlite_files import file_size

RESTART_WAIT_MS: Final = 50
RESTART_EVERY_S: Final = 1.0
READ_MAX_S: Final = 1.0
FAILURES_MAX: Final = 3
_FRAME_HEADER_BYTES: Final = 24


class WalKeeper:
    """Decides when a checkpoint of the write-ahead log (WAL) is due, and runs it.

    The constructor takes these parameters:

    * `interrupt(seconds)` aborts any read in this process that has been running for longer than `seconds`.
    * `background` is the thread that does most of a checkpoint's work without the write lock. If it is None, the whole
      checkpoint runs under the write lock.
    * `record_content(connection)` saves a fingerprint of the database file, so that a replaced file can be detected
      later (wal_check.py). It is called under the write lock, once the whole WAL has been copied into that file.
    """

    def __init__(
        self,
        path: str,
        bounds: Bounds,
        guard: LogGuard,
        interrupt: Callable[[float], int],
        clock_s: Callable[[], float] = time.monotonic,
        background: CheckpointThread | None = None,
        record_content: Callable[[apsw.Connection], object] | None = None,
    ) -> None:
        self._wal = f"{path}-wal"
        self._bounds = bounds
        self.guard = guard
        self._interrupt = interrupt
        self._clock_s = clock_s
        self._background = background
        self._record_content = record_content
        self._frame_bytes = 0
        self._used_bytes = 0
        self._checkpointed_bytes = 0
        self._restarted_s = -RESTART_EVERY_S
        self.is_over_limit = False
        self._failures = 0  # failed checkpoints since the last successful one

    def watch(self, connection: apsw.Connection) -> None:
        """Install a hook on the connection that records the length of the write-ahead log after each commit.

        That length also includes what other processes have written to the log.
        """
        self._frame_bytes = int(connection.execute("PRAGMA page_size").get) + _FRAME_HEADER_BYTES
        # Long reads judge the log's room by the size of its file, so a file that has grown must shrink at a restart.
        connection.pragma("journal_size_limit", self._bounds.wal_restart_bytes)
        connection.set_wal_hook(self._on_commit)

    def is_due(self) -> bool:
        if self._used_bytes < self._checkpointed_bytes:
            self._checkpointed_bytes = 0  # the WAL has restarted from its beginning
        due_bytes = self._bounds.wal_checkpoint_bytes
        if self._background is not None and self._background.is_begun:
            if self._background.is_done():
                return True
            # Step 1 is still running. Once the WAL has grown by 1.5 times wal_checkpoint_bytes since the previous
            # checkpoint, the writer stops and waits for step 1 to finish.
            due_bytes += due_bytes // 2
        return self.is_over_limit or self._used_bytes - self._checkpointed_bytes >= due_bytes

    def file_bytes(self) -> int:
        return file_size(self._wal)

    def health(self) -> Health:
        if self.is_over_limit:
            return Health(
                False,
                f"the write-ahead log is {self.file_bytes() >> 20} MiB long, "
                "because a long read prevents its truncation",
            )
        if self._failures > FAILURES_MAX:
            return Health(False, "checkpoints of the write-ahead log fail")
        return Health(True)

    def check_size(self) -> None:
        """Set `is_over_limit` to whether the write-ahead log (WAL) is larger than `wal_limit_bytes`.

        Call this before each write transaction.

        Reading the file's size slows down the next commit. The size is therefore read only if the WAL was near its
        limit at the last commit, or if there has been no commit yet.
        """
        limit_bytes = self._bounds.wal_limit_bytes
        # On Linux 6.13 and later, the first write after a stat() updates the file's timestamp. The next fsync must then
        # write the inode too, which makes it a third slower.
        is_near = self.is_over_limit or not 0 < self._used_bytes <= limit_bytes // 2
        self.is_over_limit = is_near and self.file_bytes() > limit_bytes

    def checkpoint(self, connection: apsw.Connection) -> tuple[list[float], bool]:
        """Start or finish a checkpoint of the write-ahead log.

        A checkpoint normally takes two calls. The first starts a background thread, which copies most of the log. The
        second copies the rest in the calling thread.

        Call this under the write lock, outside a transaction. Errors are counted rather than raised, and the work is
        retried later.

        Return the time in seconds of each completed step (background, then foreground), and whether another connection
        blocked the checkpoint.
        """
        steps_s: list[float] = []
        was_busy = False
        if self._background is not None and not self._background.is_begun and not self.is_over_limit:
            self._background.begin()
            return steps_s, was_busy
        began_s = self._clock_s()
        try:
            if self.is_over_limit:
                self._truncate(connection)
            else:
                if self._background is not None:
                    self._background.end()
                    steps_s.append(self._background.seconds)
                self._finish(connection)
            self._failures = 0
            steps_s.append(self._clock_s() - began_s)
        except apsw.BusyError:
            was_busy = True  # blocked by readers, another checkpoint or another program: retry next time
        except apsw.Error, ServiceUnavailable, OSError:
            self._failures += 1
        self._checkpointed_bytes = self._used_bytes
        return steps_s, was_busy

    def truncate(self, connection: apsw.Connection) -> None:
        """Copy the whole log into the database file, and empty it. Call this under the write lock. Raises: BusyError."""
        if self._background is not None and self._background.is_begun:
            self._background.wait()
        self._wait_for_readers(connection, apsw.SQLITE_CHECKPOINT_TRUNCATE)

    def close(self) -> None:
        """Wait for a running background checkpoint. Call it before closing the write connection."""
        if self._background is not None:
            self._background.close()

    def _finish(self, connection: apsw.Connection) -> None:
        if self._used_bytes > self._bounds.wal_restart_bytes and self._may_restart():
            self._wait_for_readers(connection, apsw.SQLITE_CHECKPOINT_RESTART)
        else:
            self._copy(connection, apsw.SQLITE_CHECKPOINT_PASSIVE)

    def _truncate(self, connection: apsw.Connection) -> None:
        self._interrupt(READ_MAX_S)
        self.truncate(connection)
        self.check_size()

    def _on_commit(self, connection: apsw.Connection, database: str, pages: int) -> int:
        self._used_bytes = pages * self._frame_bytes
        self.guard.count_commit()
        return apsw.SQLITE_OK

    def _may_restart(self) -> bool:
        now_s = self._clock_s()
        if now_s - self._restarted_s < RESTART_EVERY_S:
            return False
        self._restarted_s = now_s
        return True

    def _wait_for_readers(self, connection: apsw.Connection, mode: int) -> None:
        connection.set_busy_timeout(RESTART_WAIT_MS)
        try:
            self._copy(connection, mode)
        finally:
            connection.set_busy_timeout(0)

    def _copy(self, connection: apsw.Connection, mode: int) -> None:
        self.guard.before_checkpoint(connection)
        frames, copied = connection.wal_checkpoint(mode=mode)
        if 0 <= frames == copied and self._record_content is not None:
            self._record_content(connection)
