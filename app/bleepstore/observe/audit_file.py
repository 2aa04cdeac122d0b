"""The audit log's file, to which all workers append whole lines.

A full file gets the time as a suffix, as in audit.log.20270109T103000.123Z. If it is moved, by a worker or by another
program, each worker opens a new file within a second.

A worker writes in a thread, because the file may be a pipe whose reader pauses, or be on a disk that hangs.
"""

from __future__ import annotations

import fcntl
import glob
import logging
import os
import stat
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.observe.logging import batches, timestamp
from bleepstore.runtime import back_off

CHECK_INTERVAL_S: Final = 1.0
ERROR_LOG_INTERVAL_S: Final = 60.0
QUEUE_MAX_BYTES: Final = 16 << 20
LINGER_S: Final = 0.01  # between two batches, which saves a switch of threads for each line
FLUSH_MAX_S: Final = 1.5
FILE_MODE: Final = 0o640  # before the umask

_SUFFIX: Final = f".{'[0-9]' * 8}T{'[0-9]' * 6}.{'[0-9]' * 3}Z"

_log = logging.getLogger("bleepstore.observe")


def rotated_files(path: str) -> list[str]:
    """Return the files that rotation has made of `path`, newest first."""
    return sorted(glob.glob(glob.escape(path) + _SUFFIX), reverse=True)


class AuditFile:
    """A failed write does not fail the request. Its lines are passed to `count_lost`, and reported in the server's log.

    A `max_bytes` of 0 turns rotation off, and a `keep_files` of 0 keeps all rotated files.
    """

    def __init__(
        self,
        path: str,
        max_bytes: int = 0,
        keep_files: int = 0,
        count_lost: Callable[[int], object] = lambda _: None,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._path = path
        self._max_bytes = max_bytes
        self._keep_files = keep_files
        self._count_lost = count_lost
        self._monotonic = monotonic
        self._fd = -1
        self._checked_s: float | None = None
        self._error_logged_s: float | None = None
        self._is_torn = False  # the file ends in the middle of a line
        self.lost = 0
        self._lock = threading.Lock()
        self._queued: list[bytes] | None = None  # until `start`
        self._waiting = self._waiting_bytes = 0  # lines that are queued or being written
        self._has_lines = threading.Event()

    def __call__(self, line: bytes) -> None:
        if self._queued is None:
            self._append(line)
            return
        with self._lock:
            if has_room := self._waiting_bytes + len(line) <= QUEUE_MAX_BYTES:
                self._queued.append(line)
                self._waiting += 1
                self._waiting_bytes += len(line)
        if not has_room:
            self._lose(1, "the file does not take lines as fast as they come")
        elif not self._has_lines.is_set():
            self._has_lines.set()

    def start(self) -> None:
        """Queue the lines from now on. A process that serves no requests need not, and then loses none at its exit."""
        self._queued = []
        runtime.start_thread(self._write_forever)

    def flush(self) -> None:
        """Give the thread a moment to write the last lines, and count the others as lost."""
        for pause_s in back_off.every(LINGER_S, for_s=FLUSH_MAX_S):
            if not self._waiting:
                return
            runtime.sleep(pause_s)
        self._error_logged_s = None
        self._lose(self._waiting, "the file did not take the last lines")

    def _write_forever(self) -> None:
        while self._has_lines.wait():
            self._has_lines.clear()
            with self._lock:
                lines, self._queued = self._queued or [], []
            for batch in batches(lines):
                self._append(batch)
                with self._lock:
                    self._waiting -= batch.count(b"\n")
                    self._waiting_bytes -= len(batch)
            time.sleep(LINGER_S)

    def _append(self, lines: bytes) -> None:
        rest = lines
        try:
            self._ensure_open()
            if self._is_torn:
                os.write(self._fd, b"\n")
                self._is_torn = False
            while rest:
                rest = rest[os.write(self._fd, rest) :]
        except OSError as error:
            self._is_torn |= rest is not lines
            self._lose(rest.count(b"\n"), error.strerror)

    def _lose(self, count: int, reason: str | None) -> None:
        with self._lock:
            self.lost += count
            self._count_lost(count)
        self._log_error("audit.failed", reason)

    def _ensure_open(self) -> None:
        """Open the file, and again if it is full, moved or deleted. Checks at most once per CHECK_INTERVAL_S."""
        now_s = self._monotonic()
        if self._fd >= 0 and self._checked_s is not None and now_s - self._checked_s < CHECK_INTERVAL_S:
            return
        self._checked_s = now_s
        if self._fd >= 0:
            if self._max_bytes and os.fstat(self._fd).st_size >= self._max_bytes:
                self._rotate()
            if not self._is_at_path(os.stat):
                os.close(self._fd)
                self._fd = -1
        if self._fd < 0:
            self._fd = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, FILE_MODE)

    def _is_at_path(self, stat_of: Callable[[str], os.stat_result]) -> bool:
        try:
            return os.path.samestat(stat_of(self._path), os.fstat(self._fd))
        except FileNotFoundError:
            return False

    def _rotate(self) -> None:
        """Rename the open file, unless another worker does. A link such as /dev/stdout is never renamed."""
        try:
            fcntl.flock(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            try:
                target = f"{self._path}.{timestamp().replace('-', '').replace(':', '')}"
                is_own = self._is_at_path(os.lstat) and stat.S_ISREG(os.fstat(self._fd).st_mode)
                if is_own and not os.path.lexists(target):
                    os.rename(self._path, target)
                    if self._keep_files:
                        runtime.start_thread(self._prune)  # deleting a large file is slow
            finally:
                fcntl.flock(self._fd, fcntl.LOCK_UN)
        except BlockingIOError:
            pass
        except OSError as error:  # such as for a mounted file; the lines are still written
            self._log_error("audit.not_rotated", error.strerror)

    def _prune(self) -> None:
        for path in rotated_files(self._path)[self._keep_files :]:
            with suppress(OSError):
                os.unlink(path)

    def _log_error(self, event: str, reason: str | None) -> None:
        now_s = self._monotonic()
        if self._error_logged_s is None or now_s - self._error_logged_s >= ERROR_LOG_INTERVAL_S:
            self._error_logged_s = now_s
            _log.error(event, extra={"path": self._path, "reason": reason or "", "lost": self.lost})
