"""Stores metric values in a memory-mapped file, so that they are not lost when a process exits.

The file is a sequence of records, each with a key and a list of values. Its layout, by byte offset:

    0    8 bytes    MAGIC
    8    double     end of the last record, in 8-byte units; written last, so that adding a record is atomic
    16   records    double: length of the key in bytes; double: number of values
                    key: a JSON list of strings and numbers, padded with spaces to a multiple of 8 bytes
                    values: doubles, initially zero

All numbers are aligned 8-byte doubles, so a reader never sees a torn value. An increment goes straight to the mapped
memory, so it is not lost if the process is killed. Each file has one writing process, and each value has one writing
thread at a time. Any process may read. Records are never moved or removed.
"""

from __future__ import annotations

import json
import mmap
import os
import threading
from collections.abc import Iterator, Sequence
from typing import Final

from bleepstore.util import syscalls

MAGIC: Final = b"BLEEPM01"
FILE_MAX_BYTES: Final = 8 << 20  # address space only; memory is allocated as records are added
ALLOCATION_STEP_BYTES: Final = 1 << 16
VALUES_MAX: Final = 128  # per record

Key = tuple[str | int, ...]

_WORD: Final = 8
_NEXT: Final = 1  # index of the value that holds the next record's offset
_FIRST: Final = 2
_LOST: Final = "lost"


class MmapValues:
    """Stores one process's metric records in a memory-mapped file, or in anonymous memory if `path` is None.

    If the file already exists, its values are kept, so a replacement worker continues from its predecessor's counts.
    """

    def __init__(self, path: str | None = None) -> None:
        """Open the file of metric records at `path`, or create it. If `path` is None, use anonymous memory instead.

        Raises: OSError if there is no space for the file.
        """
        self._lock = threading.Lock()
        self._file = -1
        self._allocated_bytes = 0
        if path is None:
            self._memory = mmap.mmap(-1, FILE_MAX_BYTES)
        else:
            self._file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
            self._allocate(ALLOCATION_STEP_BYTES)
            os.ftruncate(self._file, FILE_MAX_BYTES)
            self._memory = mmap.mmap(self._file, FILE_MAX_BYTES)
        self.values: memoryview[float] = memoryview(self._memory).cast("d")
        if self._memory[:_WORD] != MAGIC:
            self.values[_NEXT] = float(_FIRST)
            self._memory[:_WORD] = MAGIC
        self._offsets = {key: (offset, width) for key, offset, width in _records(self.values, self._memory)}
        self._lost = self.offset((_LOST,), VALUES_MAX)

    def offset(self, key: Key, width: int) -> int:
        """Return the index at which a metric's values start in `self.values`. Thread-safe.

        If the metric has no record yet, add a record with `width` values. If the file has no room for that record, no
        error is raised. The index then points to a dummy record that is never exported, so the counts for `key` are
        lost.
        """
        with self._lock:
            found, known_width = self._offsets.get(key, (None, width))
            if found is not None and known_width == width:
                return found
            added = self._add_record(key, width)
            if added is None:
                return self._lost
            self._offsets[key] = added, width
            return added

    def read(self) -> Iterator[tuple[Key, list[float]]]:
        """Yield the key and the values of each record.

        The values include the counts of earlier workers that used the same file.
        """
        for key, offset, width in _records(self.values, self._memory):
            yield key, list(self.values[offset : offset + width])

    def _add_record(self, key: Key, width: int) -> int | None:
        text = json.dumps(key, separators=(",", ":")).encode()
        text += b" " * (-len(text) % _WORD)
        begin = int(self.values[_NEXT])
        offset = begin + 2 + len(text) // _WORD
        if not self._allocate((offset + width) * _WORD):
            return None
        # A previous worker may have died while writing a record here, so overwrite every byte.
        self.values[begin], self.values[begin + 1] = float(len(text)), float(width)
        self._memory[(begin + 2) * _WORD : offset * _WORD] = text
        self._memory[offset * _WORD : (offset + width) * _WORD] = bytes(width * _WORD)
        self.values[_NEXT] = float(offset + width)
        return offset

    def _allocate(self, size_bytes: int) -> bool:
        """Allocate space for the first `size_bytes` of the file, and return whether that succeeded.

        Space is allocated in advance because, on a full file system, touching an unallocated page of the mapping would
        kill the process.
        """
        if size_bytes > FILE_MAX_BYTES:
            return False
        while self._file >= 0 and self._allocated_bytes < size_bytes:
            try:
                syscalls.reserve(self._file, self._allocated_bytes, ALLOCATION_STEP_BYTES)
            except OSError:
                if not self._allocated_bytes:
                    raise
                return False
            self._allocated_bytes += ALLOCATION_STEP_BYTES
        return True


def read(path: str) -> Iterator[tuple[Key, list[float]]]:
    """Yield the key and the values of each record in a metrics file, which another process may be writing to.

    Yield nothing if the file is not initialised yet.
    """
    file = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        if os.fstat(file).st_size < FILE_MAX_BYTES:
            return
        memory = mmap.mmap(file, FILE_MAX_BYTES, access=mmap.ACCESS_READ)
    finally:
        os.close(file)
    if memory[:_WORD] == MAGIC:
        values: memoryview[float] = memoryview(memory).cast("d")
        for key, offset, width in _records(values, memory):
            yield key, list(values[offset : offset + width])


def _records(values: Sequence[float], memory: mmap.mmap) -> Iterator[tuple[Key, int, int]]:
    """Yield the key of each record, the offset of its first value, and the number of its values."""
    begin, end = _FIRST, int(values[_NEXT])
    while begin < end:
        length, width = int(values[begin]), int(values[begin + 1])
        offset = begin + 2 + length // _WORD
        yield tuple(json.loads(memory[(begin + 2) * _WORD : offset * _WORD].decode())), offset, width
        begin = offset + width
