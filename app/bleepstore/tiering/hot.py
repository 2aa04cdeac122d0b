"""The hot tier's size and order of use, which all processes of a server share.

    DATA_DIR/.tier/sizes    shared memory: an estimate of the hot tier's size, which each scan of the evictor
                            corrects, and the size of the last upload for which the disk had no room
    DATA_DIR/.tier/*.lock   file locks

A blob's modification time is the time when it was last written or read.
"""

from __future__ import annotations

import fcntl
import mmap
import os
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cached_property
from typing import Final

from bleepstore.domain.types import BlobRef
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.tiering.log import Blob
from bleepstore.util import file_modes

STATE_DIRECTORY: Final = ".tier"
_SIZES_BYTES: Final = 16


class HotTier:
    def __init__(self, root_dir: str, data_dir: str, max_bytes: int) -> None:
        self.root_dir = root_dir
        self.max_bytes = max_bytes
        self.files = LocalStorage(root_dir)  # never opened, so that it creates nothing below an empty mount point
        self._state_dir = os.path.join(data_dir, STATE_DIRECTORY)
        self._reads_ns: dict[BlobRef, int] = {}

    @property
    def used_bytes(self) -> int:
        return self._sizes[0]

    @property
    def wanted_bytes(self) -> int:
        return self._sizes[1]

    @wanted_bytes.setter
    def wanted_bytes(self, size_bytes: int) -> None:
        self._sizes[1] = size_bytes

    def count(self, size_bytes: int) -> None:
        self._sizes[0] += size_bytes

    def has(self, ref: BlobRef) -> bool:
        return os.path.exists(self.files.path(ref))

    def remove(self, blobs: Iterable[Blob]) -> None:
        for blob in blobs:
            with suppress(FileNotFoundError):
                os.unlink(self.files.path(blob.ref))
                self.count(-blob.size_bytes)

    def note_read(self, ref: BlobRef) -> None:
        """Remember a read until the next `save_reads`. This never blocks."""
        self._reads_ns[ref] = time.time_ns()

    def save_reads(self) -> None:
        reads_ns, self._reads_ns = self._reads_ns, {}
        for ref, read_ns in reads_ns.copy().items():
            with suppress(OSError):  # the blob may have been evicted, and the order is only advice
                os.utime(self.files.path(ref), ns=(read_ns, read_ns))

    def state_path(self, name: str) -> str:
        with suppress(FileExistsError):
            file_modes.make_directory(self._state_dir)
        return os.path.join(self._state_dir, name)

    @contextmanager
    def lock(self, name: str, *, waits: bool = False) -> Iterator[bool]:
        """Try to exclude all other threads and processes, and yield whether that succeeded."""
        with open(file_modes.open_file(self.state_path(f"{name}.lock"), os.O_RDWR), "rb", buffering=0) as file:
            is_held = False
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | (0 if waits else fcntl.LOCK_NB))
                is_held = True
            yield is_held

    @cached_property
    def _sizes(self) -> memoryview:
        with open(file_modes.open_file(self.state_path("sizes"), os.O_RDWR), "r+b", buffering=0) as file:
            if os.fstat(file.fileno()).st_size < _SIZES_BYTES:
                file.write(bytes(_SIZES_BYTES))
            return memoryview(mmap.mmap(file.fileno(), _SIZES_BYTES)).cast("q")
