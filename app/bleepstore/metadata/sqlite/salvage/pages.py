"""Reads the pages of a damaged database file and of its write-ahead log, without SQLite.

Source: "Database File Format" and "The Checksum VFS Shim", sqlite.org.
"""

from __future__ import annotations

import errno
import os
import struct
from array import array
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from functools import cached_property
from typing import Final

from bleepstore.metadata.sqlite.checksums import RESERVED_BYTES
from bleepstore.metadata.sqlite.connections import PAGE_SIZE_BYTES
from bleepstore.metadata.sqlite.log_frames import FRAME_HEADER, LOG_HEADER, checksum
from bleepstore.util import sqlite_files

HEADER_BYTES: Final = 100  # of the file, at the start of page 1
SAMPLED_PAGES: Final = 256  # a file has checksums if its header says so, or one of this many pages has a correct one

_MAGIC: Final = b"SQLite format 3\0"
_PAGE_SIZES: Final = frozenset(1 << bits for bits in range(9, 16))
_LOCK_BYTE: Final = 1 << 30  # SQLite never uses the page at this offset
_FREE, _CHILD = 2, 5  # kinds of page in the pointer map, which has the kind and the parent of every page
_MAP_ENTRY: Final = struct.Struct(">BI")


class Pages:
    """The pages of a database as of its last commit. It only reads, and `files` closes what it opens."""

    def __init__(self, path: str, files: ExitStack) -> None:
        self._file = files.enter_context(open(path, "rb", buffering=0)).fileno()  # noqa: SIM115 - see `files`
        self._logged: dict[int, int] = {}  # the offset of each page's newest frame in the log
        self.frames = 0  # in the log, up to its last valid commit
        self.is_log_cut = False  # the log has commits after a damaged frame
        start = _read(self._file, HEADER_BYTES, 0).ljust(HEADER_BYTES, b"\0")
        size_bytes = int.from_bytes(start[16:18])
        self.page_bytes = size_bytes if start.startswith(_MAGIC) and size_bytes in _PAGE_SIZES else PAGE_SIZE_BYTES
        self.count = os.fstat(self._file).st_size // self.page_bytes
        if sqlite_files.has_log(path):
            self._log = files.enter_context(open(sqlite_files.log_files(path)[0], "rb", buffering=0)).fileno()  # noqa: SIM115
            self._read_log()
        sampled = (self._in_file(number) for number in range(1, min(self.count, SAMPLED_PAGES) + 1))
        self._has_checksums = (start.startswith(_MAGIC) and start[20] == RESERVED_BYTES) or any(
            any(page) and _has_checksum(page) for page in sampled
        )
        self.usable_bytes = self.page_bytes - RESERVED_BYTES * self._has_checksums
        self._unreadable = {number for number in range(1, self.count + 1) if not self._is_readable(number)}
        self.is_first_page_intact = start.startswith(_MAGIC) and 1 not in self._unreadable
        first = self.read(1)
        self._header = first if first.startswith(_MAGIC) else b""
        self.schema_version = int.from_bytes(self._header[60:64])  # 0 if it is unknown

    @property
    def unreadable(self) -> int:
        """The number of pages that have a wrong checksum, or that the disk cannot read."""
        return len(self._unreadable)

    def read(self, number: int, *, verifies: bool = True) -> bytes:
        """Return a page, or b"" if it is missing or unreadable. A page of zeros has a correct checksum."""
        if number in self._logged:
            return _read(self._log, self.page_bytes, self._logged[number])
        return b"" if verifies and number in self._unreadable else self._in_file(number)

    def children(self, number: int) -> Sequence[int]:
        """Return the pages below a page of a B-tree, according to the pointer map."""
        return self._children.get(number, ())

    @cached_property
    def is_map_intact(self) -> bool:
        count = max(self.count, int.from_bytes(self._header[28:32]))
        return self._has_map and all(any(self.read(number)) for number in self._map_pages(count))

    def in_use(self) -> Iterator[tuple[int, bool]]:
        """Yield each page that is not known to be free, and whether it is known to be in use."""
        free, is_list_intact = self._free_list()
        kinds = bytearray(self.count + 1)
        for number, kind, _ in self._map():
            kinds[number] = kind
        for number in range(2, self.count + 1):
            if kinds[number] != _FREE and number not in free:
                yield number, is_list_intact or bool(kinds[number])

    def _in_file(self, number: int) -> bytes:
        page = _read(self._file, self.page_bytes, (number - 1) * self.page_bytes) if number > 0 else b""
        return page if len(page) == self.page_bytes else b""

    def _is_readable(self, number: int) -> bool:
        if number in self._logged or (number - 1) * self.page_bytes == _LOCK_BYTE:
            return True  # the log has checksums of its own
        page = self._in_file(number)
        return bool(page) and (not self._has_checksums or _has_checksum(page))

    def _read_log(self) -> None:
        """Note the frames of the commits that SQLite would replay: those before the first invalid frame."""
        header = _read(self._log, LOG_HEADER.size, 0).ljust(LOG_HEADER.size, b"\0")
        magic, _, salt, *recorded = LOG_HEADER.unpack(header)
        order, uncommitted = ">" if magic & 1 else "<", {}
        sums = checksum(header[:24], order)
        is_valid = sums == tuple(recorded)
        self.is_log_cut = not is_valid
        frame_bytes = FRAME_HEADER.size + self.page_bytes
        for offset in range(len(header), os.fstat(self._log).st_size - frame_bytes + 1, frame_bytes):
            frame = _read(self._log, frame_bytes, offset).ljust(frame_bytes, b"\0")
            number, count, frame_salt, *recorded = FRAME_HEADER.unpack_from(frame)
            if is_valid:
                sums = checksum(frame[:8] + frame[FRAME_HEADER.size :], order, sums)
                is_valid = frame_salt == salt and sums == tuple(recorded)
            if not is_valid:
                self.is_log_cut |= frame_salt == salt and count > 0
                continue
            uncommitted[number] = offset + FRAME_HEADER.size
            if count:
                self._logged |= uncommitted
                self.frames = offset // frame_bytes + 1
                self.count, uncommitted = count, {}

    @property
    def _has_map(self) -> bool:
        return any(self._header[52:56]) if self._header else self._has_checksums

    def _map_pages(self, count: int) -> Iterator[int]:
        for number in range(2, count + 1, self.usable_bytes // _MAP_ENTRY.size + 1):
            yield number + ((number - 1) * self.page_bytes == _LOCK_BYTE)

    def _map(self) -> Iterator[tuple[int, int, int]]:
        """Yield (page, kind, parent) from the readable pages of the pointer map."""
        entries_bytes = self.usable_bytes - self.usable_bytes % _MAP_ENTRY.size
        for own in self._map_pages(self.count if self._has_map else 0):
            entries = _MAP_ENTRY.iter_unpack(self.read(own)[:entries_bytes])
            for number, (kind, parent) in zip(range(own + 1, self.count + 1), entries, strict=False):
                yield number, kind, parent

    @cached_property
    def _children(self) -> dict[int, array[int]]:
        found: dict[int, array[int]] = defaultdict(lambda: array("L"))
        for number, kind, parent in self._map():
            if kind == _CHILD:
                found[parent].append(number)
        return found

    def _free_list(self) -> tuple[set[int], bool]:
        """Return the pages on the free list, and whether these are all."""
        free: set[int] = set()
        trunk = int.from_bytes(self._header[32:36])
        while trunk not in free and (page := self.read(trunk)):
            free.add(trunk)
            trunk, count = struct.unpack_from(">II", page)
            free.update(struct.unpack_from(f">{min(count, self.usable_bytes // 4 - 2)}I", page, 8))
        return free, bool(self._header) and len(free) == int.from_bytes(self._header[36:40])


def _read(fd: int, size_bytes: int, offset: int) -> bytes:
    try:
        return os.pread(fd, size_bytes, offset)
    except OSError as error:
        if error.errno not in (errno.EIO, errno.EBADMSG):  # a bad sector, or the file system's own checksum
            raise
        return b""


def _has_checksum(page: bytes) -> bool:
    return checksum(page[:-RESERVED_BYTES], "<") == struct.unpack("<II", page[-RESERVED_BYTES:])
