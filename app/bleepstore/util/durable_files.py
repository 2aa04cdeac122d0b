"""Creates and replaces files in a way that survives a power cut."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import BinaryIO

from bleepstore.util import file_modes, syscalls


def create(path: str, mode: int | None = None) -> int:
    """Create a file that must not exist yet, and return a writable descriptor.

    If `mode` is None, the file's permissions are derived from those of its directory.
    """
    directory = os.path.dirname(path)
    mode = file_modes.file_mode(directory) if mode is None else mode
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, mode)
    file_modes.inherit_owner(fd, directory)
    return fd


def replace(path: str, content: bytes, temporary: str = "", mode: int | None = None) -> None:
    """Replace a file's content durably and atomically, as `replacing` does."""
    with replacing(path, temporary, mode) as file:
        file.write(content)


@contextmanager
def replacing(path: str, temporary: str = "", mode: int | None = None) -> Iterator[BinaryIO]:
    """Yield the new file `temporary`, and then durably rename it to `path`. After an error, delete it instead.

    `temporary` is `PATH.new` by default, and must be on the same file system. What an interrupted call has left there
    is removed, so only one writer at a time may use that name.
    """
    temporary = temporary or f"{path}.new"
    with suppress(FileNotFoundError):
        os.unlink(temporary)
    fd = create(temporary, mode)
    try:
        with open(fd, "wb") as file:
            yield file
            file.flush()
            syscalls.fsync(fd)
        os.rename(temporary, path)
    except BaseException:
        with suppress(OSError):
            os.unlink(temporary)  # free the space, since the disk may be full
        raise
    sync_directory(os.path.dirname(path))


@contextmanager
def in_place_if_full(path: str, content: bytes) -> Iterator[None]:
    """If the block cannot replace a small file because the disk is full, overwrite it, which needs no inode or block.

    That is not atomic. Use it only if readers reject a torn file, and a full disk could not be emptied otherwise.
    """
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT) or not os.path.exists(path):
            raise
        with open(path, "r+b") as file:
            file.write(content)
            file.truncate()
            syscalls.fsync(file.fileno())


def sync(path: str) -> None:
    """Make the content of a file durable, or the entries of a directory."""
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        syscalls.fsync(fd)
    finally:
        os.close(fd)


def sync_directory(directory: str) -> None:
    """Make the entries of a directory durable. Syncing a new file does not sync its name."""
    sync(directory)
