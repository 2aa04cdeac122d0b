"""A directory for each process's temporary files. Its lock tells other processes whether the owner is alive.

    parent/812-9b1f…/     the process id, and 16 hexadecimal digits
      lock                held by flock as long as the process lives
      4f0c…               a file that is being written: 32 hexadecimal digits

The clean-up tries to take the lock of each such directory. If the lock is free, the process is dead. Names of any other
form belong to somebody else and are left alone.
"""

from __future__ import annotations

import errno
import fcntl
import os
import re
import secrets
import threading
from contextlib import suppress

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.local.files import files, names, unlink
from bleepstore.util import file_modes

LOCK = "lock"
_TRIES_MAX = 10
_DIRECTORY = re.compile(r"[1-9][0-9]{0,9}-[0-9a-f]{16}", re.ASCII)
_FILE = re.compile(r"[0-9a-f]{32}", re.ASCII)
_NO_LOCKS = frozenset({errno.ENOLCK, errno.EOPNOTSUPP, errno.ENOSYS})


class OwnDirectory:
    """The directory of this process. Thread-safe.

    It is created when its path is first needed, which is after the fork. `parent` is never created.
    """

    def __init__(self, parent: str) -> None:
        self._parent = parent
        self._making = threading.Lock()
        self._held: HeldDirectory | None = None

    def path(self) -> str:
        """Raises: OSError, ServiceUnavailable."""
        held = self._held
        return self.another("") if held is None else held.path

    def another(self, lost: str) -> str:
        """Return the path of a new directory that replaces `lost`, which somebody has removed.

        Raises: the same as `path`.
        If another thread has replaced it already, the new directory of that thread is returned.
        """
        with self._making:
            held = self._held
            if held is None or held.path == lost:
                made = HeldDirectory(self._parent)
                self._held = made
                if held is not None:
                    held.close()
                held = made
            return held.path

    def close(self) -> None:
        with self._making:
            held, self._held = self._held, None
            if held is not None:
                held.close()


class HeldDirectory:
    """A directory whose lock is held.

    The lock's descriptor is closed on exec, so programs started by this process do not keep it.
    """

    def __init__(self, parent: str) -> None:
        """Raises: OSError, ServiceUnavailable."""
        for _ in range(_TRIES_MAX):
            path = os.path.join(parent, f"{os.getpid()}-{secrets.token_hex(8)}")
            file_modes.make_directory(path)
            # None: between these two calls a clean-up has taken the lock, and is about to remove the directory.
            lock_fd = _take_lock(path)
            if lock_fd is not None:
                self.path, self._lock_fd = path, lock_fd
                return
        raise OSError(errno.EBUSY, os.strerror(errno.EBUSY))

    def close(self) -> None:
        """Remove the directory with our files in it, then release the lock.

        `remove_dead` removes later what is left.
        """
        try:
            with suppress(OSError):
                _empty(self.path)
        finally:
            os.close(self._lock_fd)


def remove_dead(parent: str) -> int:
    """Remove the directories of dead processes, and return the number of files that these had left. Raises: OSError."""
    return sum(_remove_if_dead(os.path.join(parent, name)) for name in names(parent) if _DIRECTORY.fullmatch(name))


def _remove_if_dead(directory: str) -> int:
    lock_fd = _take_lock(directory)
    if lock_fd is None:
        return 0
    try:
        return _empty(directory)
    finally:
        os.close(lock_fd)


def _take_lock(directory: str) -> int | None:
    """Lock a directory and return the lock's descriptor.

    None if somebody else holds the lock, or the directory is gone. The lock file is opened for writing, because NFS
    requires that for an exclusive lock. Raises: OSError, ServiceUnavailable.
    """
    try:
        fd = file_modes.open_file(os.path.join(directory, LOCK), os.O_RDWR)
    except (FileNotFoundError, NotADirectoryError):
        return None
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if os.fstat(fd).st_nlink:
            return fd
    except BlockingIOError:
        pass
    except OSError as error:
        os.close(fd)
        if error.errno not in _NO_LOCKS:
            raise
        raise ServiceUnavailable(
            f"The storage's file system has no file locks ({os.strerror(error.errno)}), and they are needed. "
            "Mount it with locks (NFS: the service nlm or version 4), or use another one."
        ) from error
    os.close(fd)
    return None


def _empty(directory: str) -> int:
    """Remove a directory whose lock we hold, and our files in it. Returns the number of files.

    The lock file is deleted last, because it keeps other processes out.
    """
    left = [name for name, _, _ in files(directory) if _FILE.fullmatch(name)]
    for name in left:
        unlink(os.path.join(directory, name))
    unlink(os.path.join(directory, LOCK))
    try:
        os.rmdir(directory)
    except OSError as error:
        # The directory contains somebody else's file, or another process has created the lock file anew and looks after
        # the directory itself. It is missing if such a process has already removed it.
        if error.errno not in (errno.ENOTEMPTY, errno.ENOENT):
            raise
    return len(left)


__all__ = ["HeldDirectory", "OwnDirectory", "remove_dead"]
