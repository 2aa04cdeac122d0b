"""The budget for the buffers of all uploads and downloads, which the workers share. See specs/decisions/0077.

A transfer records what it holds in a `Share`. That never fails or waits, so nothing that has begun is cut short. The
budget takes effect in two other ways: readers ask `chunk_bytes` how much to read, and a client's new transfer must pass
`require_room`.

Each process adds up its shares in one slot of a shared table, and holds a file lock on that slot. The kernel releases
the lock when the process dies, and the next process that notices clears the slot.
"""

from __future__ import annotations

import fcntl
import mmap
import os
import sys
import threading
import time
from collections.abc import Callable
from typing import IO, Final

from bleepstore.domain.errors import SlowDown
from bleepstore.util import syscalls

LARGE_BYTES: Final = 1 << 20  # the chunk size while less than a quarter of the budget is in use
MEDIUM_BYTES: Final = 256 << 10  # the chunk size up to half of the budget
SMALL_BYTES: Final = 64 << 10  # the chunk size after that. A body of up to this size is not counted.
SLOTS_MAX: Final = 256  # any further processes share the last slot
RECLAIM_EVERY_S: Final = 1.0


class Budget:
    """Counts the bytes that transfers hold. It has no limit until `set_limit` is called. Any thread may use it."""

    def __init__(self) -> None:
        self.limit_bytes = sys.maxsize
        self._on_refusal: Callable[[], object] = lambda: None
        self._file: IO[bytes] | None = None
        self._slots = memoryview(bytearray(8)).cast("q")
        self._reclaim_at_s = 0.0
        self._forget_slot()
        os.register_at_fork(after_in_child=self._forget_slot)

    def set_limit(self, limit_bytes: int, on_refusal: Callable[[], object] = lambda: None) -> None:
        """Call this before the fork. A reload keeps the table, so the transfers of old workers still count."""
        self.limit_bytes, self._on_refusal = limit_bytes, on_refusal
        if self._file is None:
            file = syscalls.anonymous_file("transfers", is_small=True)
            file.truncate(8 * SLOTS_MAX)
            self._file, self._slots = file, memoryview(mmap.mmap(file.fileno(), 8 * SLOTS_MAX)).cast("q")
            self._forget_slot()

    def used_bytes(self) -> int:
        if (now_s := time.monotonic()) >= self._reclaim_at_s:
            self._reclaim_at_s = now_s + RECLAIM_EVERY_S
            self._reclaim()
        return sum(self._slots)

    def chunk_bytes(self) -> int:
        """Return how many bytes a reader should read next."""
        used_bytes = self.used_bytes()
        if used_bytes < self.limit_bytes // 4:
            return LARGE_BYTES
        return MEDIUM_BYTES if used_bytes < self.limit_bytes // 2 else SMALL_BYTES

    def is_tight(self) -> bool:
        """Return whether transfers should do without the buffers that only make them faster."""
        return self.chunk_bytes() == SMALL_BYTES

    def has_room(self, more_bytes: int = 0) -> bool:
        return self.used_bytes() + more_bytes <= self.limit_bytes

    def require_room(self, more_bytes: int = 0) -> None:
        """Call this in the hub's thread, before a response has begun. Raises: SlowDown."""
        if not self.has_room(more_bytes):
            self._on_refusal()
            raise SlowDown("The server's memory for transfers is in use. Please reduce your request rate.")

    def add(self, count: int) -> None:
        slot = self._claim() if self._slot is None else self._slot
        self._slots[slot] += count  # the interpreter does not switch threads within this statement

    def _forget_slot(self) -> None:
        self._slot: int | None = None
        self._locking = threading.Lock()  # file locks do not exclude the threads of one process

    def _claim(self) -> int:
        with self._locking:
            if self._slot is None:
                self._slot = next(filter(self._take, range(len(self._slots))), len(self._slots) - 1)
            return self._slot

    def _reclaim(self) -> None:
        with self._locking:
            for slot, held_bytes in enumerate(self._slots):
                if held_bytes and slot != self._slot and self._file is not None and self._take(slot):
                    fcntl.lockf(self._file, fcntl.LOCK_UN, 1, slot)

    def _take(self, slot: int) -> bool:
        """Lock and clear a slot, unless a live process has it."""
        try:
            if self._file is not None:
                fcntl.lockf(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, slot)
        except OSError:
            return False
        self._slots[slot] = 0
        return True


BUDGET: Final = Budget()
SEND_QUEUES: Final = Budget()  # the kernel's long send queues. A connection that finds no room gets a short one.


class Share:
    """The memory that one transfer holds. A share that is dropped without `close` is returned all the same."""

    __slots__ = ("_budget", "size_bytes")

    def __init__(self, size_bytes: int = 0, budget: Budget = BUDGET) -> None:
        self._budget = budget
        self.size_bytes = 0
        self.resize(size_bytes)

    def resize(self, size_bytes: int) -> None:
        if size_bytes != self.size_bytes:
            self._budget.add(size_bytes - self.size_bytes)
            self.size_bytes = size_bytes

    def close(self) -> None:
        self.resize(0)

    __del__ = close
