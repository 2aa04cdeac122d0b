"""The lock on a data directory, `<data>/.lock`.

A server's workers hold the lock in shared mode. Recovery at startup and migration hold it exclusively. The kernel
releases the lock when its holder exits, even after a crash.

When a server has finished recovery, it replaces the contents of the file with one line that identifies the server:

    <server id> <process id of the Gunicorn master> <host name>

The server id is new at every start, so two servers are never confused, even if both run as process 1 in different
containers.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from bleepstore.util import file_modes
from bleepstore.util.procinfo import lock_holders

LOCK_NAME = ".lock"
WAIT_MS = 5_000
POLL_S = 0.02
CONTENT_MAX_BYTES = 512


class DataLocked(Exception):
    """Another process is using the data directory. The message identifies that process."""


class DataLock:
    """The lock on a data directory. Use one instance per process.

    Taking the lock creates the directory if it does not exist. A process that takes the lock in shared mode keeps it
    until the process exits. Only tests release it earlier.
    """

    def __init__(
        self,
        directory: str | os.PathLike[str],
        monotonic: Callable[[], float] = time.monotonic,
        *,
        name: str = LOCK_NAME,
    ) -> None:
        self._path = Path(directory) / name
        self._monotonic = monotonic
        self._fd: int | None = None

    def share(self, server_id: str | None, wait_ms: int = WAIT_MS) -> None:
        """Take the lock in shared mode.

        A worker passes `server_id`, which identifies the current run of its server. A tool that may run alongside any
        server passes None.

        Raises: DataLocked if the directory is locked exclusively, or if `server_id` is given and the lock file contains
        a different id.
        """
        self._take(fcntl.LOCK_SH, wait_ms)
        owner = self._read()
        if server_id is not None and owner.split(" ")[0] != server_id:
            self.release()
            raise DataLocked(f"{self._path.parent} now belongs to another server: {describe_owner(owner)}")

    @contextlib.contextmanager
    def exclusive(self, wait_ms: int = WAIT_MS) -> Iterator[DataLock]:
        """Hold the exclusive lock. Raises: DataLocked after `wait_ms`."""
        self._take(fcntl.LOCK_EX, wait_ms)
        try:
            yield self
        finally:
            self.release()

    def claim(self, server_id: str, master_pid: int) -> None:
        """Write the server's id to the lock file, so that only this server's workers can take the shared lock.

        The caller must hold the exclusive lock.
        """
        assert self._fd is not None, "claim needs the lock"
        line = f"{server_id} {master_pid} {os.uname().nodename}\n".encode()
        os.ftruncate(self._fd, 0)
        os.pwrite(self._fd, line, 0)

    def release(self) -> None:
        if self._fd is not None:
            os.close(self._fd)
            self._fd = None

    def _take(self, operation: int, wait_ms: int) -> None:
        file_modes.make_directories(self._path.parent)
        # The file is opened after the fork and with O_CLOEXEC, so no other process inherits the lock.
        fd = file_modes.open_file(self._path, os.O_RDWR)
        file_modes.restrict(self._path)
        deadline = self._monotonic() + wait_ms / 1_000
        while True:
            try:
                fcntl.flock(fd, operation | fcntl.LOCK_NB)
            except OSError as error:
                if error.errno not in (errno.EAGAIN, errno.EACCES) or self._monotonic() >= deadline:
                    holders = self._in_use_message(fd)
                    os.close(fd)
                    raise DataLocked(holders) from error
                time.sleep(POLL_S)
            else:
                self._fd = fd
                return

    def _read(self) -> str:
        assert self._fd is not None
        return os.pread(self._fd, CONTENT_MAX_BYTES, 0).decode("utf-8", "replace").strip()

    def _in_use_message(self, fd: int) -> str:
        """Return the error message for a data directory that is already locked.

        The message names the server recorded in the lock file and, if they are known, the processes that hold the lock.
        """
        pids = lock_holders(os.fstat(fd).st_ino)
        owner = describe_owner(os.pread(fd, CONTENT_MAX_BYTES, 0).decode("utf-8", "replace").strip())
        held = f"held by process {', '.join(map(str, pids))}; " if pids else ""
        return f"{self._path.parent} is in use: {held}{owner}"


def describe_owner(line: str) -> str:
    """Describe the server recorded in a line of the lock file, for an error message."""
    words = line.split(" ")
    if len(words) != 3:
        return "its lock file does not name the owner"
    return f"its server's master is process {words[1]} on {words[2]}"
