"""Linearizable reads without a quorum, for an rqlite whose clients all run on one machine (decision 0090).

A *position* is a number in the table `operations`. The processes share these values, beside the generation counters of
metadata/sql/generations.py:

floor      The highest position that any process has seen, in a commit or in a read. No result is returned before the
           floor has reached its position. Any node at or above the floor therefore gives a linearizable read.
settled    The position up to which the commits have invalidated the caches. A writer whose commit directly follows it
           changes the counters of its own keys.
epoch      Changed by a process that meets commits whose keys it does not know. That discards every cache.
identities An even number that rises with each change to identities, whose writer then need not wait for the polls.

A commit with an unknown outcome needs no rule of its own: it is invisible until some process sees its position.

The file is not synced, and a command of an earlier release ignores it. A process therefore relies on it only for
LIFETIME_S after the start of a read that a quorum has confirmed.
"""

from __future__ import annotations

import fcntl
import os
import time
import weakref
from collections.abc import Callable, Hashable, Iterable, Iterator
from contextlib import contextmanager
from math import inf
from sys import getsizeof
from threading import Lock
from typing import Any, Final

from bleepstore import runtime
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.rqlite.cache import LIFETIME_S, CachedReads
from bleepstore.metadata.sql.generations import IDENTITIES_COUNTER, SUFFIX, GenerationCounters
from bleepstore.util.sized_cache import SizedCache
from bleepstore.util.sqlite_files import file_size

NAME: Final = "voters"  # the file is `voters.slots` in `cluster.data_dir`
LOCK_MAX_S: Final = 10.0  # the lock is held for microseconds, unless its holder has been suspended
LOCK_PAUSE_S: Final = 0.001
RESULTS_MAX_BYTES: Final = 2 << 20
RESULT_MAX_BYTES: Final = 64 << 10
RESULT_ROWS_MAX: Final = 200  # so that measuring a result takes little time
QUERY_BYTES: Final = 4_096  # the parameters of a query, which may include several keys

_FLOOR, _SETTLED, _EPOCH = range(IDENTITIES_COUNTER + 1, IDENTITIES_COUNTER + 4)


def is_shared(directory: str) -> bool:
    """Return whether other processes may be relying on the file."""
    return file_size(os.path.join(directory, NAME + SUFFIX)) > _EPOCH * 8


class MachineReads(CachedReads):
    """One process's view of the shared positions, and its cache. It may be created before a fork. Raises: OSError."""

    def __init__(self, directory: str, max_bytes: int, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._counters = GenerationCounters(path := os.path.join(directory, NAME))
        super().__init__(self._counters.values, max_bytes)
        self._path = path + SUFFIX
        self._fd = os.open(self._path, os.O_RDWR)
        weakref.finalize(self, os.close, self._fd)  # a store may be used again after `close`
        self._monotonic = monotonic
        self._confirmed_until_s = -inf
        self._threads = Lock()  # a POSIX lock does not exclude the threads of its own process
        self._results: tuple[object, SizedCache[Hashable, list[Any]]] = None, SizedCache(0)  # and their state

    @property
    def floor(self) -> int:
        return self.values[_FLOOR]

    @property
    def identities(self) -> int:
        return self.values[IDENTITIES_COUNTER]

    @property
    def is_confirmed(self) -> bool:
        """Whether a read may rely on the floor."""
        return self._monotonic() < self._confirmed_until_s

    def rows(self, query: Hashable, read: Callable[[], list[Any]]) -> list[Any]:
        """Return the rows of a query, from `read` unless they were read at the present floor.

        Such rows are as current as those of a node at the floor.
        """
        if not self._max_bytes or (era := self._era()) is None:
            return read()
        state, results = self._results
        if state != (era, self.floor):
            self._results = _, results = (era, self.floor), SizedCache(min(self._max_bytes, RESULTS_MAX_BYTES))
        found = results.get(query)
        if found is None:
            found = read()
            if len(found) <= RESULT_ROWS_MAX and (size_bytes := _size_bytes(found)) <= RESULT_MAX_BYTES:
                results.put(query, found, size_bytes)  # if the floor has risen meanwhile, nobody uses `results`
        return found.copy()

    def discard(self) -> None:
        super().discard()
        self._results = None, SizedCache(0)

    @contextmanager
    def confirming(self) -> Iterator[Callable[[int], None]]:
        """Surround a read that asks a quorum. Yield a function that takes the position of its result."""
        began_s, floor = self._monotonic(), self.floor

        def confirm(position: int) -> None:
            if position < floor:  # the metadata has gone back, as after a restore
                with self._locked():
                    if self.floor == floor:
                        self._change([_EPOCH])
                        self.values[_FLOOR] = self.values[_SETTLED] = position
            self.note_read(position)
            self._confirmed_until_s = max(self._confirmed_until_s, began_s + LIFETIME_S)

        yield confirm

    def note_read(self, position: int) -> None:
        """Call this before a read at this position returns. Raises: MetadataUnavailable."""
        if position > self.values[_SETTLED]:
            with self._locked():
                if position > self.values[_SETTLED]:
                    self._advance(position, [_EPOCH])

    def note_commit(self, positions: range, counters: Iterable[int]) -> None:
        """Call this before a commit is acknowledged, with the counters of its keys. Raises: MetadataUnavailable."""
        with self._locked():
            if positions[-1] > self.values[_SETTLED]:
                self._advance(positions[-1], counters if positions[0] <= self.values[_SETTLED] + 1 else [_EPOCH])

    def note_identities(self) -> None:
        """Call this before a change to identities is acknowledged. Raises: MetadataUnavailable."""
        with self._locked():
            self._change([IDENTITIES_COUNTER])

    def _advance(self, position: int, counters: Iterable[int]) -> None:
        # The floor comes first. Otherwise a read could take the new counters, and then accept a node without the commit.
        self.values[_FLOOR] = max(self.floor, position)
        self._change(counters)
        self.values[_SETTLED] = position

    def _change(self, counters: Iterable[int]) -> None:
        for counter in counters:
            self.values[counter] += 2  # an odd counter would forbid caching

    def _era(self) -> float | None:
        return self.values[_EPOCH] if self.is_confirmed else None

    @contextmanager
    def _locked(self) -> Iterator[None]:
        until_s = time.monotonic() + LOCK_MAX_S
        while not self._try_lock():
            if time.monotonic() > until_s:
                raise MetadataUnavailable(f"A suspended process holds the lock on {self._path}.")
            runtime.sleep(LOCK_PAUSE_S)
        try:
            yield
        finally:
            fcntl.lockf(self._fd, fcntl.LOCK_UN)
            self._threads.release()

    def _try_lock(self) -> bool:
        if not self._threads.acquire(blocking=False):
            return False
        try:
            fcntl.lockf(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            self._threads.release()
            return False
        return True


def _size_bytes(rows: list[Any]) -> int:
    return QUERY_BYTES + sum([getsizeof(value) for row in rows for value in (row, *row)])
