"""The interface of a hot tier, which is a directory (hot_directory.py) or a pool (raft/hot_pool.py)."""

from __future__ import annotations

import fcntl
import os
import time
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import Final

from bleepstore import runtime
from bleepstore.domain.types import BlobRef, Body
from bleepstore.storage.base import BlobWriter, ObjectStorage
from bleepstore.storage.local.files import default_reserve_bytes
from bleepstore.tiering.cold import write_all
from bleepstore.tiering.log import Blob
from bleepstore.util import file_modes

STATE_DIRECTORY: Final = ".tier"  # in the data directory; it has file locks, and checkpoints that are being uploaded


class HotTier(ABC):
    """The local copies of blobs. Thread-safe. `storage` holds them, and `address` names it in messages.

    `reserve_bytes` is the free space below which a disk rejects writes, or None for the default.
    """

    def __init__(
        self, storage: ObjectStorage, address: str, data_dir: str, max_bytes: int, reserve_bytes: int | None
    ) -> None:
        self.storage = storage
        self.address = address
        self.data_dir = data_dir
        self.max_bytes = max_bytes
        self._reserve_bytes = reserve_bytes
        self._state_dir = os.path.join(data_dir, STATE_DIRECTORY)
        self._reads_ns: dict[BlobRef, int] = {}

    @property
    @abstractmethod
    def used_bytes(self) -> int:
        """An estimate of the tier's size."""

    @abstractmethod
    def budget_bytes(self, database_bytes: int) -> int:
        """Return `max_bytes`, or less if a disk would otherwise lack the space for writes and a checkpoint."""

    @abstractmethod
    def has(self, ref: BlobRef) -> bool: ...

    @abstractmethod
    def oldest(self) -> Iterator[BlobRef]:
        """Return the candidates for eviction, the least recently read first."""

    @abstractmethod
    def remove(self, blobs: Iterable[Blob]) -> None: ...

    @abstractmethod
    def _save_reads(self, reads_ns: dict[BlobRef, int]) -> None: ...

    def seems_to_have(self, ref: BlobRef) -> bool:
        """Guess quickly what `has` would return. The hub may call this."""
        return runtime.offload(self.has, ref)

    def evicted(self, refs: Sequence[BlobRef]) -> set[BlobRef]:
        """Return the blobs among `refs` that are recorded as evicted, even if some fragments are still on disk."""
        return set()

    def create(self, size_hint: int | None) -> BlobWriter:
        return self.storage.create(size_hint)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        return self.storage.read(ref, start, length)

    def refill(self, blob: Blob, contents: Iterator[bytes]) -> None:
        """Store a copy of a cold blob. Raises: SlowDown if the tier cannot take it, and the errors of `contents`."""
        write_all(self.storage.restore(blob.ref, blob.size_bytes), contents)

    def holding(self, blob: Blob, timeline: str) -> AbstractContextManager[None]:
        """Put a *hold* on a blob, which stops other nodes from evicting it while its cold copy is replaced."""
        return nullcontext()

    def held(self) -> Sequence[BlobRef]:
        """Return the newest shipped blobs that still have a hold."""
        return ()

    def note_read(self, ref: BlobRef) -> None:
        """Remember a read until the next `save_reads`. This never blocks."""
        self._reads_ns[ref] = time.time_ns()

    def save_reads(self) -> None:
        reads_ns, self._reads_ns = self._reads_ns, {}
        if reads_ns:
            self._save_reads(reads_ns.copy())

    def state_path(self, name: str) -> str:
        with suppress(FileExistsError):
            file_modes.make_directory(self._state_dir)
        return os.path.join(self._state_dir, name)

    @contextmanager
    def lock(self, name: str, *, waits: bool = False) -> Iterator[bool]:
        """Try to take a named lock among this machine's threads and processes, and yield whether that succeeded."""
        with open(file_modes.open_file(self.state_path(f"{name}.lock"), os.O_RDWR), "rb", buffering=0) as file:
            is_held = False
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | (0 if waits else fcntl.LOCK_NB))
                is_held = True
            yield is_held

    def _spare_bytes(self, total_bytes: int, free_bytes: int) -> int:
        """Return how much of a disk's free space exceeds its reserve."""
        return free_bytes - (default_reserve_bytes(total_bytes) if self._reserve_bytes is None else self._reserve_bytes)
