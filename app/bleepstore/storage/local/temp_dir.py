"""Per-process directories for temporary files. Each has a lock that shows whether its process is still alive.

    parent/812-9b1f…/     the process id and 16 hexadecimal digits
      lock                locked with flock for as long as the process lives
      4f0c…               a file that is being written: 32 hexadecimal digits

`remove_dead` tries to lock each directory. If it succeeds, the owning process is dead. Files and directories whose
names do not match these patterns belong to other programs, and are left alone.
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
from bleepstore.storage.local.files import names, unlink
from bleepstore.util import file_modes

LOCK = "lock"
_TRIES_MAX = 10
_DIRECTORY = re.compile(r"[1-9][0-9]{0,9}-[0-9a-f]{16}", re.ASCII)
_FILE = re.compile(r"[0-9a-f]{32}", re.ASCII)
_NO_LOCKS = frozenset({errno.ENOLCK, errno.EOPNOTSUPP, errno.ENOTSUP, errno.ENOSYS})


class ProcessTempDir:
    """This process's directory for temporary files. Thread-safe.

    The directory is created on first use, by which time the server has forked its workers. It is created inside
    `parent`, which must already exist.
    """

    def __init__(self, parent: str) -> None:
        self._parent = parent
        self._lock = threading.Lock()
        self._directory: LockedDirectory | None = None

    def path(self) -> str:
        """Return the directory's path, creating the directory on first use. Raises: OSError, ServiceUnavailable."""
        current = self._directory
        return self.another("") if current is None else current.path

    def another(self, lost: str) -> str:
        """Create a new temporary directory because the one at the path `lost` has been removed. Return the new path.

        If another thread has already replaced the lost directory, return the path of that replacement.

        Raises: OSError, ServiceUnavailable.
        """
        with self._lock:
            current = self._directory
            if current is None or current.path == lost:
                created = LockedDirectory(self._parent)
                self._directory = created
                if current is not None:
                    current.close()
                current = created
            return current.path

    def close(self) -> None:
        with self._lock:
            current, self._directory = self._directory, None
            if current is not None:
                current.close()


class LockedDirectory:
    """A new temporary directory that stays locked until `close`.

    The lock's descriptor is closed on exec, so programs that this process starts do not inherit the lock.
    """

    def __init__(self, parent: str) -> None:
        """Create and lock a new directory inside `parent`. Raises: OSError, ServiceUnavailable."""
        for _ in range(_TRIES_MAX):
            path = os.path.join(parent, f"{os.getpid()}-{secrets.token_hex(8)}")
            file_modes.make_directory(path)
            # None means that a concurrent `remove_dead` locked the new directory first and will remove it.
            lock_fd = _take_lock(path)
            if lock_fd is not None:
                self.path, self._lock_fd = path, lock_fd
                return
        raise OSError(errno.EBUSY, os.strerror(errno.EBUSY))

    def close(self) -> None:
        """Remove the directory and its temporary files, then release the directory's lock.

        Errors during the removal are ignored, because a later call of `remove_dead` deletes whatever is left.
        """
        try:
            with suppress(OSError):
                _remove(self.path)
        finally:
            os.close(self._lock_fd)


def remove_dead(parent: str) -> int:
    """Remove the directories of dead processes, and return how many files they contained. Raises: OSError."""
    return sum(_remove_if_dead(os.path.join(parent, name)) for name in names(parent) if _DIRECTORY.fullmatch(name))


def _remove_if_dead(directory: str) -> int:
    lock_fd = _take_lock(directory)
    if lock_fd is None:
        return 0
    try:
        return _remove(directory)
    finally:
        os.close(lock_fd)


def _take_lock(directory: str) -> int | None:
    """Lock a directory and return the lock's descriptor, or None if the directory is already locked or is missing.

    The lock file is opened for writing, because NFS requires that for an exclusive lock.

    Raises: OSError, ServiceUnavailable.
    """
    try:
        fd = file_modes.open_file(os.path.join(directory, LOCK), os.O_RDWR)
    except FileNotFoundError, NotADirectoryError:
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
            f"The storage's file system has no file locks ({os.strerror(error.errno)}), which the server requires. "
            "Mount it with locking enabled (for NFS, use NLM or version 4), or use another file system."
        ) from error
    os.close(fd)
    return None


def _remove(directory: str) -> int:
    """Remove a temporary directory that the caller has locked, and return the number of temporary files deleted.

    The lock file is deleted last, so that other processes stay locked out until the end.
    """
    left = [name for name in names(directory) if _FILE.fullmatch(name) and not os.path.isdir(f"{directory}/{name}")]
    for name in left:
        unlink(os.path.join(directory, name))
    unlink(os.path.join(directory, LOCK))
    try:
        os.rmdir(directory)
    except OSError as error:
        # ENOTEMPTY: the directory contains a file that is not ours, or another process has recreated the lock file and
        # will remove the directory itself. ENOENT: that process has already removed it.
        if error.errno not in (errno.ENOTEMPTY, errno.ENOENT):
            raise
    return len(left)
