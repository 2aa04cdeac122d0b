"""Reads and verifies the frames of a write-ahead log, without SQLite. Source: "Database File Format", sqlite.org."""

from __future__ import annotations

import os
import struct
from itertools import islice
from typing import Final, Self

from bleepstore.util import sqlite_files

LOG_HEADER: Final = struct.Struct(">IxxxxIxxxx8sII")  # magic, page size, salt, checksum
FRAME_HEADER: Final = struct.Struct(">II8sII")  # page, pages in the database if this is a commit, salt, checksum
PAGE_MIN_BYTES: Final = 512
DAMAGED_FRAME: Final = "its write-ahead log has a damaged frame"


class Log:
    """An open log, with the header that it had when this object was created. Frames are numbered from 1."""

    def __init__(self, fd: int) -> None:
        self.fd = fd
        self.header = os.pread(fd, LOG_HEADER.size, 0).ljust(LOG_HEADER.size, b"\0")
        magic, self.page_bytes, self.salt, *self._sums = LOG_HEADER.unpack(self.header)
        self.order = ">" if magic & 1 else "<"
        self.frame_bytes = FRAME_HEADER.size + self.page_bytes

    @classmethod
    def open(cls, database: str) -> Self:
        """SQLite has no locks on the log, so closing it releases none."""
        return cls(os.open(sqlite_files.log_files(database)[0], os.O_RDONLY))

    def close(self) -> None:
        os.close(self.fd)

    @property
    def has_intact_header(self) -> bool:
        return self.page_bytes > 0 and checksum(self.header[:24], self.order) == tuple(self._sums)

    def read(self, number: int, size_bytes: int) -> bytes:
        """Return so many bytes from the start of a frame. Beyond the end of the file, they are zeros."""
        offset = LOG_HEADER.size + (number - 1) * self.frame_bytes
        return os.pread(self.fd, size_bytes, offset).ljust(size_bytes, b"\0")

    def frame_header(self, number: int) -> tuple[int, int, bytes, int, int]:
        return FRAME_HEADER.unpack(self.read(number, FRAME_HEADER.size))

    def sums_after(self, number: int) -> tuple[int, int]:
        """Return the recorded checksum of the log up to a frame, or of its header for 0."""
        return self.frame_header(number)[3:] if number else (self._sums[0], self._sums[1])

    def is_intact(self, after: int, last: int) -> bool:
        """Return whether SQLite would accept these frames, if it accepts those before them."""
        sums = self.sums_after(after)
        for number in range(after + 1, last + 1):
            frame = self.read(number, self.frame_bytes)
            sums = checksum(frame[:8] + frame[FRAME_HEADER.size :], self.order, sums)
            if FRAME_HEADER.unpack_from(frame)[2:] != (self.salt, *sums):
                return False
        return True

    def acknowledged_frames(self) -> int:
        """Return how many frames the log must have at least, if every commit was synced.

        A power cut can then tear only the last commit. So if two commits follow each other, the first was acknowledged.
        """
        size_bytes = os.fstat(self.fd).st_size - LOG_HEADER.size
        if not self.has_intact_header:
            return int(size_bytes > PAGE_MIN_BYTES)  # the header is synced before the first frame is written
        headers = ((number, self.frame_header(number)) for number in range(size_bytes // self.frame_bytes, 0, -1))
        commits = list(islice((number for number, each in headers if each[1] and each[2] == self.salt), 2))
        return commits[1] if commits[1:] and self.is_intact(commits[1], commits[0]) else 0


def checksum(data: bytes, order: str, sums: tuple[int, int] = (0, 0)) -> tuple[int, int]:
    first, second = sums
    for one, other in struct.iter_unpack(f"{order}II", data):
        first = (first + one + second) & 0xFFFF_FFFF
        second = (second + other + first) & 0xFFFF_FFFF
    return first, second
