"""The hot tier of one machine: a directory of the `local` backend.

A blob's modification time is the time when it was last written or read. All processes share two numbers through the
file DATA_DIR/.tier/sizes: an estimate of the tier's size, which each scan corrects, and the size of the last upload
that did not fit on the disk.
"""

from __future__ import annotations

import heapq
import mmap
import os
import shutil
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cached_property
from typing import Final

from bleepstore.config import Config
from bleepstore.config.kinds import chosen
from bleepstore.core.ownership.check import FAR_FUTURE_MS
from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import BlobWriter
from bleepstore.storage.local.backend import LocalStorage, options_of
from bleepstore.tiering.hot import HotTier
from bleepstore.tiering.log import Blob
from bleepstore.util import file_modes

CANDIDATES_MAX: Final = 100_000  # per scan
_USED, _WANTED = 0, 1
_SIZES_BYTES: Final = 16


class HotDirectory(HotTier):
    def __init__(self, config: Config) -> None:
        settings = config.storage
        storage = _CountingStorage(config, self._count)
        root_dir = settings.local.root_dir
        reserve_bytes = chosen(settings.reserve_bytes, None)
        super().__init__(storage, root_dir, config.data_dir or ".", settings.tiered.hot.limit_bytes, reserve_bytes)
        self.files = LocalStorage(root_dir)  # never opened, so that it creates nothing below an empty mount point

    @property
    def used_bytes(self) -> int:
        return self._sizes[_USED]

    def budget_bytes(self, database_bytes: int) -> int:
        disk = shutil.disk_usage(self.address)
        wanted_bytes = self._sizes[_WANTED]
        capacity_bytes = self.used_bytes + self._spare_bytes(disk.total, disk.free) - database_bytes
        return min(self.max_bytes, capacity_bytes - (wanted_bytes if wanted_bytes <= capacity_bytes else 0))

    def has(self, ref: BlobRef) -> bool:
        return os.path.exists(self.files.path(ref))

    def oldest(self) -> Iterator[BlobRef]:
        found = heapq.nsmallest(CANDIDATES_MAX, self._scan())

        def candidates() -> Iterator[BlobRef]:
            self._sizes[_WANTED] = 0  # the evictor has set its goal by now
            yield from (ref for _, ref in found)

        return candidates()

    def remove(self, blobs: Iterable[Blob]) -> None:
        for blob in blobs:
            with suppress(FileNotFoundError):
                os.unlink(self.files.path(blob.ref))
                self._count(-blob.size_bytes)

    def create(self, size_hint: int | None) -> BlobWriter:
        try:
            return self.storage.create(size_hint)
        except SlowDown:
            self._sizes[_WANTED] = size_hint or 0  # the evictor frees space for the client's next attempt
            raise

    def _save_reads(self, reads_ns: dict[BlobRef, int]) -> None:
        for ref, read_ns in reads_ns.items():
            with suppress(OSError):  # the blob may have been evicted, and the eviction order need not be exact
                os.utime(self.files.path(ref), ns=(read_ns, read_ns))

    def _scan(self) -> Iterator[tuple[int, BlobRef]]:
        error_bytes = -self.used_bytes
        for blob in self.files.scan(FAR_FUTURE_MS):
            error_bytes += blob.size_bytes
            yield blob.modified_ms, blob.ref
        self._count(error_bytes)

    def _count(self, size_bytes: int) -> None:
        self._sizes[_USED] += size_bytes

    @cached_property
    def _sizes(self) -> memoryview:
        with open(file_modes.open_file(self.state_path("sizes"), os.O_RDWR), "r+b", buffering=0) as file:
            if os.fstat(file.fileno()).st_size < _SIZES_BYTES:
                file.write(bytes(_SIZES_BYTES))
            return memoryview(mmap.mmap(file.fileno(), _SIZES_BYTES)).cast("q")


class _CountingStorage(LocalStorage):
    name = "tiered"

    def __init__(self, config: Config, count: Callable[[int], None]) -> None:
        super().__init__(config.storage.local.root_dir, **options_of(config))
        self._count = count

    def move_in(self, temporary: str, ref: BlobRef) -> None:
        self._count(os.stat(temporary).st_size)
        super().move_in(temporary, ref)
