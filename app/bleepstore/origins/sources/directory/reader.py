"""Reads a file that somebody else may change at any moment.

The reader copies the bytes, and then checks that the file is unchanged. It avoids sendfile, with which the bytes could
still change in the socket's buffer.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from io import FileIO
from typing import Final

from bleepstore import runtime
from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable
from bleepstore.origins.sources.directory.walk import has_token
from bleepstore.origins.sources.writing import OWN_FOLDER
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.util import page_cache
from bleepstore.util.syscalls import path_of

# The largest read on the hub; small enough to stay in the CPU's cache until it is sent.
AT_ONCE_BYTES: Final = 256 << 10


def read_short(fd: int, token: str, start: int, length: int) -> bytes | None:
    """Read from a local file and close it. Return None if that might block. Raises: ObjectChanged, OSError."""
    try:
        chunk = _cached(fd, start, length)
        _status(fd, token)  # a write changes the time before it changes the bytes, so one check afterwards is enough
        return chunk
    finally:
        os.close(fd)


class FileReader(Iterator[bytes]):
    """Yields a range of a file, and closes `fd` at the end or on an error.

    `is_local` means that the file is on a local file system, where fstat and close do not block.
    """

    def __init__(self, fd: int, token: str, start: int, length: int, *, is_local: bool) -> None:
        """Raises: ObjectChanged, OSError."""
        try:
            self._before = _status(fd, token)
            self._file = FileIO(fd)
        except BaseException:
            os.close(fd)
            raise
        self._offset = start
        self._left = length
        self._is_local = is_local

    def __next__(self) -> bytes:
        if not self._left:
            raise StopIteration
        try:
            return self._checked(os.pread(self._file.fileno(), min(self._left, BUDGET.chunk_bytes()), self._offset))
        except OSError as error:
            self._file.close()
            raise OriginUnavailable(f"a file cannot be read: {error.strerror}") from None

    def next_at_once(self) -> bytes | None:
        """Return the next chunk, b"" at the end, or None if reading might block. Raises: ObjectChanged."""
        if not self._left:
            return b""
        count = min(self._left, AT_ONCE_BYTES, BUDGET.chunk_bytes())
        chunk = _cached(self._file.fileno(), self._offset, count) if self._is_local else None
        return None if chunk is None else self._checked(chunk)

    def close(self) -> None:
        if self._is_local:
            self._file.close()
        elif not self._file.closed:
            runtime.start_thread(self._file.close)  # the hub calls this when a client leaves early

    def _checked(self, chunk: bytes) -> bytes:
        if len(chunk) in (0, self._left):
            with self._file:
                _require_unchanged(self._before, self._file.fileno())
        if not chunk:
            raise ObjectChanged
        self._offset += len(chunk)
        self._left -= len(chunk)
        return chunk


def _status(fd: int, token: str) -> os.stat_result:
    status = os.fstat(fd)
    if not stat.S_ISREG(status.st_mode) or not has_token(status, token):
        raise ObjectChanged
    return status


def _cached(fd: int, start: int, length: int) -> bytes | None:
    buffer = bytearray(length)
    try:
        return bytes(buffer) if page_cache.read_cached(fd, (buffer,), start) == length else None
    except OSError:
        return None


def _require_unchanged(before: os.stat_result, fd: int) -> None:
    """Raise ObjectChanged if a file has been written since `before`.

    A writer can reset mtime, but not ctime. A file that was only unlinked or replaced has a new ctime but the same
    bytes. So has one that our own write has just moved aside.
    """
    now = os.fstat(fd)
    is_touched = now.st_ctime_ns != before.st_ctime_ns and now.st_nlink > 0 and f"/{OWN_FOLDER}/" not in path_of(fd)
    if is_touched or now.st_mtime_ns != before.st_mtime_ns or now.st_size != before.st_size:
        raise ObjectChanged
