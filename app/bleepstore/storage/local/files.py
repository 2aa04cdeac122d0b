"""File system helpers for local storage: free space, direct I/O, and listings that tolerate concurrent changes."""

from __future__ import annotations

import errno
import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.util import safety_copies, syscalls

GIB = 1 << 30
MIB = 1 << 20
SPACE_EVERY_S = 1.0
INODES_RESERVE_MAX = 10_000  # 5 % of the inodes are kept free, up to this number
INODES_PLENTY = 200_000  # more than uploads take between two queries
_FULL = frozenset({errno.ENOSPC, errno.EDQUOT})
_OUT_OF_RESOURCES = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM})
DIRECT_UNSUPPORTED = frozenset({errno.EINVAL, errno.EOPNOTSUPP})


@contextmanager
def as_s3_errors() -> Iterator[None]:
    """Convert OSError to an S3 error. The message omits the path, because clients see it."""
    try:
        yield
    except OSError as error:
        reason = os.strerror(error.errno) if error.errno else "unknown"
        if error.errno in _FULL:
            raise SlowDown("The storage is full. Please free space, or try again later.") from error
        if error.errno in _OUT_OF_RESOURCES:
            raise SlowDown(f"The server is short of resources: {reason}.") from error
        raise ServiceUnavailable(f"The storage is not available: {reason}.") from error


def exists(path: str, *, follows_link: bool = True) -> bool:
    """Return whether a path exists. Unlike `os.path.exists`, raise OSError if that cannot be determined."""
    try:
        os.stat(path, follow_symlinks=follows_link)
    except FileNotFoundError, NotADirectoryError:
        return False
    return True


def link_at(path: str) -> str | None:
    """Return the text of a symbolic link, or None if the path is missing or is something else. Raises: OSError."""
    try:
        return os.readlink(path)
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ENOTDIR, errno.EINVAL):
            raise
        return None


def names(directory: str) -> list[str]:
    """Return the names in a directory, or an empty list if the path is missing or is not a directory."""
    try:
        return os.listdir(directory)
    except FileNotFoundError, NotADirectoryError:
        return []


def files(directory: str) -> Iterator[tuple[str, int, int]]:
    """Lazily yield (name, size in bytes, modification time in ms) for each regular file in a directory."""
    try:
        entries = os.scandir(directory)
    except FileNotFoundError, NotADirectoryError:
        return
    with entries:
        for entry in entries:
            try:
                if entry.is_file(follow_symlinks=False):
                    status = entry.stat(follow_symlinks=False)
                    yield entry.name, status.st_size, status.st_mtime_ns // 1_000_000
            except FileNotFoundError:
                continue  # deleted since the directory was read


def set_direct(fd: int, *, is_direct: bool) -> None:
    """Turn direct I/O, which bypasses the page cache, on or off for an open file that has no other status flag.

    Raises: OSError if the file system does not support direct I/O.
    """
    # Passing O_DIRECT to `open()` would be simpler, but on a file system that rejects the flag, `open()` creates the
    # file and then fails.
    fcntl.fcntl(fd, fcntl.F_SETFL, syscalls.O_DIRECT if is_direct else 0)


def try_write(path: str, fd: int) -> None:
    """Test that the storage is writable, by writing one byte to `fd` and calling fsync.

    The caller must have created the file `path` and opened it as `fd`. This function closes and deletes it.
    """
    try:
        try:
            os.write(fd, b".")
            syscalls.fsync(fd)
        finally:
            os.close(fd)
    finally:
        os.unlink(path)


def unlink(path: str) -> None:
    try:
        os.unlink(path)
    except FileNotFoundError:
        pass


class Space:
    """The free space of a file system, queried at most once every SPACE_EVERY_S while it is enough.

    The safety copies of the metadata file `database` give way before a write is refused.
    """

    def __init__(
        self, path: str, reserve_bytes: int | None, monotonic: Callable[[], float], database: str = ""
    ) -> None:
        self._database = database
        self._path = path
        self._reserve_bytes = reserve_bytes
        self._monotonic = monotonic
        self._queried_at: float | None = None
        self._free_bytes = 0
        self._least_bytes = 0
        self._free_inodes = 0  # also if the file system does not count them
        self._least_inodes = 0

    def require(self, size_bytes: int) -> None:
        """Raise SlowDown if writing `size_bytes` would leave less free space than the required reserve."""
        now_s = self._monotonic()
        if self._queried_at is None or now_s - self._queried_at >= SPACE_EVERY_S or self._has_few_inodes:
            self._query()
            self._queried_at = now_s
        if self._database and self._free_bytes - size_bytes < self._least_bytes:
            self._query()  # another worker may have made room
            if (missing_bytes := self._least_bytes + size_bytes - self._free_bytes) > 0:
                safety_copies.give_way(self._database, self._path, missing_bytes)
                self._query()
        if self._free_bytes - size_bytes < self._least_bytes:
            raise SlowDown(
                f"The storage is nearly full: {self._free_bytes} bytes are free, "
                f"{self._least_bytes} are kept in reserve."
            )
        if 0 < self._free_inodes <= self._least_inodes:
            raise SlowDown(
                f"The storage is nearly full: {self._free_inodes} inodes are free, "
                f"{self._least_inodes} are kept in reserve."
            )

    @property
    def _has_few_inodes(self) -> bool:
        return self._least_inodes > 0 and 0 < self._free_inodes < INODES_PLENTY

    def _query(self) -> None:
        status = os.statvfs(self._path)
        self._free_bytes = status.f_bavail * status.f_frsize
        self._free_inodes = status.f_favail
        self._least_inodes = 0 if self._reserve_bytes == 0 else min(INODES_RESERVE_MAX, status.f_files // 20)
        if self._reserve_bytes is None:
            self._least_bytes = default_reserve_bytes(status.f_blocks * status.f_frsize)
        else:
            self._least_bytes = self._reserve_bytes


def default_reserve_bytes(total_bytes: int) -> int:
    """Return the default amount of space to keep free: 5 % of the file system, but between 128 MiB and 1 GiB.

    The lower limit leaves room for the metadata database's write-ahead log. If the file system is smaller than 512 MiB,
    the result is a quarter of its size instead.
    """
    return min(GIB, max(total_bytes // 20, min(128 * MIB, total_bytes // 4)))
