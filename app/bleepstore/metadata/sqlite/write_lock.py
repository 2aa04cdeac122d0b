"""A fair lock between processes for writing to the database, built from two file locks, `next` and `turn`.

    lock `next`; lock `turn`; unlock `next`; write; unlock `turn`

While one process writes, the process that is next in line holds `next` and waits for `turn`. To write again, the first
process must acquire `next`, so it cannot overtake the waiting process. With a single lock, the process that wrote last
could win repeatedly. SQLite's busy handler is no alternative, because it polls.
"""

from __future__ import annotations

import fcntl
import os
import threading

from bleepstore.util import file_modes, procinfo


class FairWriteLock:
    """One process's handle on the database's write lock, which all writing processes share.

    Create the handle after the fork. If the process dies while it holds the lock, the lock is released.
    """

    def __init__(self, path: str) -> None:
        self._next = file_modes.open_file(f"{path}.next", os.O_RDWR)
        self._turn = file_modes.open_file(f"{path}.turn", os.O_RDWR)
        self.is_held = False
        self.gate = threading.Lock()  # held from `enter` to `leave`; acquire it to keep this process from writing

    def enter(self) -> None:
        """Acquire the write lock, waiting without a time limit."""
        assert not self.is_held
        self.gate.acquire()
        try:
            fcntl.flock(self._next, fcntl.LOCK_EX)
            try:
                fcntl.flock(self._turn, fcntl.LOCK_EX)
                self.is_held = True
            finally:
                fcntl.flock(self._next, fcntl.LOCK_UN)
        finally:
            if not self.is_held:
                self.gate.release()

    def leave(self) -> None:
        if self.is_held:
            self.is_held = False
            fcntl.flock(self._turn, fcntl.LOCK_UN)
            self.gate.release()

    def holder(self) -> str | None:
        """Return a description of the other process that holds the write lock, or None if /proc/locks shows none."""
        for lock in (self._turn, self._next):
            others = [pid for pid in procinfo.lock_holders(os.fstat(lock).st_ino) if pid != os.getpid()]
            if others:
                return procinfo.describe(others[0])
        return None

    def close(self) -> None:
        self.leave()
        for lock in (self._next, self._turn):
            os.close(lock)
