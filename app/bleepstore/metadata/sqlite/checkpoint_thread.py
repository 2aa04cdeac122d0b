"""Background checkpoints, which run in their own thread, on their own connection, and without the write lock.

Writers keep appending to the WAL in the meantime, so a background checkpoint never reaches the end of the WAL. A second
checkpoint, under the write lock, copies the remainder (checkpoint.py), after which the WAL restarts from its beginning.
The background checkpoint leaves so little work for the second one that the lock is held only briefly.
"""

from __future__ import annotations

import _queue
import contextlib
import threading
import time
from collections.abc import Callable
from typing import Final

import apsw

from bleepstore import runtime
from bleepstore.metadata.sqlite.log_guard import LogGuard
from bleepstore.runtime.back_off import retry

PASSES: Final = 2  # the second pass copies the frames written during the first, much longer pass
BUSY_NAPS: Final = 5
BUSY_NAP_S: Final = 0.002


class CheckpointThread:
    """Runs WAL checkpoints in a background thread, on behalf of this process's database writer.

    The callback `connect` opens a write connection, which is kept open for later checkpoints.
    """

    def __init__(self, connect: Callable[[], apsw.Connection], guard: LogGuard) -> None:
        self._connect = connect
        self._guard = guard
        self._connection: apsw.Connection | None = None
        self._outcomes: _queue.SimpleQueue[BaseException | None] = _queue.SimpleQueue()
        self.is_begun = False  # a checkpoint was started and has not been waited for yet
        self.gate = threading.Lock()  # held during a checkpoint, which keeps other processes from running one
        self.seconds = 0.0  # duration of the last checkpoint, once it is done

    def begin(self) -> None:
        """Start a checkpoint. Raises: RuntimeError if no thread can be started."""
        assert not self.is_begun
        runtime.start_thread(self._run)
        self.is_begun = True

    def is_done(self) -> bool:
        """Return whether the background checkpoint has finished, in which case calling `end()` will not block."""
        return not self._outcomes.empty()

    def end(self) -> None:
        """Wait for the background checkpoint to finish.

        Raises: the checkpoint's error, such as BusyError if another process was running a checkpoint.
        """
        error = self.wait()
        if error is not None:
            raise error

    def wait(self) -> BaseException | None:
        """Wait for the background checkpoint to finish.

        Return its exception instead of raising it, or None on success.
        """
        assert self.is_begun
        self.is_begun = False
        return self._outcomes.get()

    def close(self) -> None:
        if self.is_begun:
            self.wait()
        self._close_connection()

    def _run(self) -> None:
        """Run one checkpoint in the background thread. Always queue its error or None, so that `wait()` cannot hang."""
        began_s = time.monotonic()
        with self.gate:
            outcome = self._attempt()
        self.seconds = time.monotonic() - began_s
        self._outcomes.put(outcome)

    def _attempt(self) -> BaseException | None:
        try:
            if self._connection is None:
                self._connection = self._connect()
            for _ in range(PASSES):
                _checkpoint(self._connection, self._guard)
        except apsw.BusyError as error:
            return error
        except BaseException as error:
            with contextlib.suppress(apsw.Error):
                self._close_connection()
            return error
        return None

    def _close_connection(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close(force=True)


def _checkpoint(connection: apsw.Connection, guard: LogGuard) -> None:
    """Run a PASSIVE checkpoint. Raises: BusyError if another process is running a checkpoint.

    SQLite also reports that it is busy while a commit updates the WAL header. That update takes only a moment, so this
    function retries before it raises the error.
    """
    pauses_s = [BUSY_NAP_S] * BUSY_NAPS
    retry(lambda: guard.before_checkpoint(connection), apsw.BusyError, pauses_s)
    retry(lambda: connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_PASSIVE), apsw.BusyError, pauses_s)
