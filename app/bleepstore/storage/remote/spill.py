"""Files for parts that wait to be sent to a storage service while others use their memory.

The digest that the service verifies is computed when a part is sent. So bytes that are read back from a file are
compared with those that were written. Otherwise bytes that the disk has changed would be stored and acknowledged.
"""

from __future__ import annotations

import os
import tempfile
import zlib
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager

from bleepstore.domain.errors import InternalError, SlowDown
from bleepstore.storage.remote.part_memory import PART_BYTES


class SpilledParts:
    """Bytes in order, one part per file.

    The files have no names, so they are gone when their descriptors are closed.
    """

    def __init__(self) -> None:
        self._files: deque[int] = deque()
        self._crcs: deque[int] = deque()  # of each file's bytes, as they were in memory
        self._last_bytes = PART_BYTES  # size of the last file; all others hold a full part

    def __len__(self) -> int:
        return len(self._files)

    def append(self, content: memoryview) -> None:
        """Add bytes at the end. Raises: OSError, and then an unknown number of them has been added."""
        while content:
            if self._last_bytes == PART_BYTES:
                self._files.append(_nameless_file())
                self._crcs.append(0)
                self._last_bytes = 0
            written = os.pwrite(self._files[-1], content[: PART_BYTES - self._last_bytes], self._last_bytes)
            self._crcs[-1] = zlib.crc32(content[:written], self._crcs[-1])
            self._last_bytes += written
            content = content[written:]

    @property
    def first_bytes(self) -> int:
        return self._last_bytes if len(self._files) == 1 else PART_BYTES

    def take_first(self, buffer: memoryview) -> memoryview:
        """Move the first part to the front of the buffer, and return that range of the buffer.

        Raises: OSError; InternalError if the bytes are not those that were written.
        """
        size_bytes, at = self.first_bytes, 0
        file, crc = self._files.popleft(), self._crcs.popleft()
        try:
            while at < size_bytes:
                count = os.preadv(file, [buffer[at:size_bytes]], at)
                if not count:
                    raise OSError("a temporary file became shorter")
                at += count
        finally:
            os.close(file)
        part = buffer[:size_bytes]
        if zlib.crc32(part) != crc:
            raise InternalError(
                "The disk for temporary files returned different bytes than were written. Please try again."
            )
        return part

    def close(self) -> None:
        while self._files:
            os.close(self._files.popleft())


def _nameless_file() -> int:
    with tempfile.TemporaryFile(buffering=0) as file:
        return os.dup(file.fileno())


@contextmanager
def answering() -> Iterator[None]:
    """Turn errors of the files that stand in for memory into SlowDown."""
    try:
        yield
    except OSError as error:
        raise SlowDown(
            "The server has no room for data that waits to be stored. Please reduce your request rate."
        ) from error
