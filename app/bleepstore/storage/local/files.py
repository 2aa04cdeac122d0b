"""File system calls for local storage: free space, files, and listings of directories that change meanwhile."""

from __future__ import annotations

import errno
import fcntl
import functools
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.util import file_modes

GIB = 1 << 30
MIB = 1 << 20
SPACE_EVERY_S = 1.0
O_DIRECT = getattr(os, "O_DIRECT", 0)  # not every system has it
_FULL = frozenset({errno.ENOSPC, errno.EDQUOT})
_SHORT_OF = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM})
NOT_DIRECT = frozenset({errno.EINVAL, errno.EOPNOTSUPP})
_NOT_ALLOCATING = frozenset({errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL})


@contextmanager
def answering() -> Iterator[None]:
    """Turn errors of the system into S3 errors. Their messages contain no path, because clients see them."""
    try:
        yield
    except OSError as error:
        reason = os.strerror(error.errno) if error.errno else "unknown"
        if error.errno in _FULL:
            raise SlowDown("The storage is full. Please free space, or try again later.") from error
        if error.errno in _SHORT_OF:
            raise SlowDown(f"The server is short of resources: {reason}.") from error
        raise ServiceUnavailable(f"The storage is not available: {reason}.") from error


def exists(path: str) -> bool:
    """Return whether a path exists. Raises: OSError if that is unknown, where `os.path.exists` would return False."""
    try:
        os.stat(path)
    except (FileNotFoundError, NotADirectoryError):
        return False
    return True


def names(directory: str) -> list[str]:
    """Return the names in a directory. Empty if the directory is gone, or is not a directory."""
    try:
        return os.listdir(directory)
    except (FileNotFoundError, NotADirectoryError):
        return []


def files(directory: str) -> Iterator[tuple[str, int, int]]:
    """Yield (name, size in bytes, modification time in ms) of each regular file in a directory. Reads it lazily."""
    try:
        entries = os.scandir(directory)
    except (FileNotFoundError, NotADirectoryError):
        return
    with entries:
        for entry in entries:
            try:
                if entry.is_file(follow_symlinks=False):
                    status = entry.stat(follow_symlinks=False)
                    yield entry.name, status.st_size, status.st_mtime_ns // 1_000_000
            except FileNotFoundError:
                continue  # deleted since the directory was read


def create(path: str, mode: int | None = None) -> int:
    """Create a file that must not exist yet, and return a descriptor to write it.

    Without `mode`, the mode follows from that of the directory.
    """
    directory = os.path.dirname(path)
    mode = file_modes.file_mode(directory) if mode is None else mode
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, mode)
    file_modes.give(fd, directory)
    return fd


def replace(path: str, content: bytes, temporary: str) -> None:
    """Replace a file's content durably and atomically. `temporary` is a path on the same file system."""
    with open(create(temporary), "wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    os.rename(temporary, path)
    sync_directory(os.path.dirname(path))


def set_direct(fd: int, *, is_direct: bool) -> None:
    """Turn direct I/O, which bypasses the page cache, on or off.

    Raises: OSError if the file system does not support it.
    Files are not opened with O_DIRECT, because a refused `open` has created the file nevertheless.
    """
    flags = fcntl.fcntl(fd, fcntl.F_GETFL)
    fcntl.fcntl(fd, fcntl.F_SETFL, flags | O_DIRECT if is_direct else flags & ~O_DIRECT)


def sync_directory(directory: str) -> None:
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def try_write(path: str, fd: int) -> None:
    """Write one byte through to the disk, then close and delete the file."""
    try:
        try:
            os.write(fd, b".")
            os.fsync(fd)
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
    """The free space of a file system, queried at most once every SPACE_EVERY_S."""

    def __init__(self, path: str, reserve_bytes: int | None, monotonic: Callable[[], float]) -> None:
        self._path = path
        self._reserve_bytes = reserve_bytes
        self._monotonic = monotonic
        self._asked_at: float | None = None
        self._free_bytes = 0
        self._least_bytes = 0

    def require(self, size_bytes: int) -> None:
        """Raises: SlowDown if `size_bytes` more would leave less free space than the reserve."""
        now_s = self._monotonic()
        if self._asked_at is None or now_s - self._asked_at >= SPACE_EVERY_S:
            self._ask()
            self._asked_at = now_s
        if self._free_bytes - size_bytes < self._least_bytes:
            raise SlowDown(
                f"The storage is nearly full: {self._free_bytes} bytes are free, {self._least_bytes} are kept in reserve."
            )

    def _ask(self) -> None:
        status = os.statvfs(self._path)
        self._free_bytes = status.f_bavail * status.f_frsize
        if self._reserve_bytes is None:
            self._least_bytes = default_reserve_bytes(status.f_blocks * status.f_frsize)
        else:
            self._least_bytes = self._reserve_bytes


def default_reserve_bytes(total_bytes: int) -> int:
    """Return 5 % of the file system, but at most 1 GiB.

    At least 128 MiB, for the metadata's log, but never more than a quarter of the file system.
    """
    return min(GIB, max(total_bytes // 20, min(128 * MIB, total_bytes // 4)))


def allocate(fd: int, size_bytes: int) -> int:
    """Reserve disk space for a file. Returns the number of bytes reserved, 0 if the file system cannot do it.

    The length of the file does not change. posix_fallocate is not used, because it writes every block where the file
    system has no support.
    """
    function = _fallocate()
    if function is None:
        return 0
    error = function(fd, size_bytes)
    if error in _NOT_ALLOCATING:
        return 0
    if error:
        raise OSError(error, os.strerror(error))
    return size_bytes


@functools.cache
def _fallocate() -> Callable[[int, int], int] | None:
    """Return a function that calls fallocate(2) with FALLOC_FL_KEEP_SIZE and returns errno.

    None if the C library has none.
    """
    import ctypes  # takes half a megabyte, which a server without large objects never needs

    library = ctypes.CDLL(None, use_errno=True)
    call = getattr(library, "fallocate64", None) or getattr(library, "fallocate", None)
    if call is None:
        return None
    call.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64)
    keep_size = 1

    def run(fd: int, size_bytes: int) -> int:
        while call(fd, keep_size, 0, size_bytes):
            error = ctypes.get_errno()
            if error != errno.EINTR:
                return error
        return 0

    return run
