"""Temporary files that hold upload parts when there is not enough memory for them.

Each file is checked against a CRC when it is read back. Without this check, bytes that the local disk corrupted would
be stored and acknowledged. The storage service's checksum would not catch them, because it is computed from the bytes
that were read back.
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
    """A queue of upload parts, one per temporary file. The files are unnamed, so closing them deletes them."""

    def __init__(self) -> None:
        self._files: deque[int] = deque()
        self._crcs: deque[int] = deque()  # CRC-32 of each file's bytes, computed before they were written
        self._last_bytes = PART_BYTES  # size of the last file; all others hold a full part

    def __len__(self) -> int:
        return len(self._files)

    def append(self, content: memoryview) -> None:
        """Append bytes to the last part, and start a new part whenever that one is full.

        If this raises OSError, some of the bytes may already have been appended.
        """
        while content:
            if self._last_bytes == PART_BYTES:
                self._files.append(_unnamed_file())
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
        """Remove the first part from the queue, read it into the start of `buffer`, and return that slice of `buffer`.

        Raises: OSError; InternalError if the bytes differ from those that were written.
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


def _unnamed_file() -> int:
    with tempfile.TemporaryFile(buffering=0) as file:
        return os.dup(file.fileno())


@contextmanager
def as_slow_down() -> Iterator[None]:
    """Convert an OSError from a temporary file to SlowDown."""
    try:
        yield
    except OSError as error:
        raise SlowDown(
            "The server has no room for data that waits to be stored. Please reduce your request rate."
        ) from error
