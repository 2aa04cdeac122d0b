"""Reads a file that somebody else may change at any moment.

The bytes are copied, and checked after that. With sendfile, they could still change in the socket's buffer.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from io import FileIO
from typing import Final

from bleepstore import runtime
from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable
from bleepstore.origins.sources.directory_walk import token_of
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.util import syscalls

AT_ONCE_BYTES: Final = 256 << 10  # the hub's chunks stay in the CPU's cache until they are sent


class FileReader(Iterator[bytes]):
    """Owns `fd`, and closes it with the last chunk or an error. `is_local` means that fstat and close do not block."""

    def __init__(self, fd: int, token: str, start: int, length: int, *, is_local: bool) -> None:
        """Raises: ObjectChanged, OSError."""
        try:
            status = os.fstat(fd)
            if not stat.S_ISREG(status.st_mode) or token_of(status) != token:
                raise ObjectChanged
            self._file = FileIO(fd)
        except BaseException:
            os.close(fd)
            raise
        self._token, self._changed_ns, self._is_local = token, status.st_ctime_ns, is_local
        self._offset, self._left = start, length

    def __next__(self) -> bytes:
        if not self._left:
            raise StopIteration
        try:
            return self._checked(os.pread(self._file.fileno(), min(self._left, CHUNK_MAX_BYTES), self._offset))
        except OSError as error:
            self._file.close()
            raise OriginUnavailable(f"a file cannot be read: {error.strerror}") from None

    def next_at_once(self) -> bytes | None:
        """Return the next chunk, b"" at the end, or None if reading might block. Raises: ObjectChanged."""
        if not self._left:
            return b""
        if not self._is_local:
            return None
        buffer = bytearray(min(self._left, AT_ONCE_BYTES))
        try:
            is_cached = syscalls.read_cached(self._file.fileno(), (buffer,), self._offset) == len(buffer)
            return self._checked(bytes(buffer)) if is_cached else None
        except OSError:
            return None

    def close(self) -> None:
        if self._is_local:
            self._file.close()
        elif not self._file.closed:
            runtime.start_thread(self._file.close)  # the hub calls this when a client leaves early

    def _checked(self, chunk: bytes) -> bytes:
        if len(chunk) in (0, self._left):
            status = os.fstat(self._file.fileno())
            self._file.close()
            # A writer can restore mtime, but not ctime. Replacing the file also changes ctime, and leaves its bytes.
            is_touched = status.st_ctime_ns != self._changed_ns and status.st_nlink > 0
            if not chunk or is_touched or token_of(status) != self._token:
                raise ObjectChanged
        self._offset += len(chunk)
        self._left -= len(chunk)
        return chunk
