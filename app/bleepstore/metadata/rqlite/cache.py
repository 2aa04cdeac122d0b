"""A worker's cache of buckets and small objects. machine.py has the exact one for a single machine.

`RecentReads` serves the read consistency levels `bounded` and `eventual`.

A write on another machine cannot invalidate the cache, so a worker discards its whole cache every second.

Writes on this machine take effect at once. The workers share an array of counters, with one counter for each hash of a
key or a bucket (metadata/sql/generations.py). A counter holds twice the number of the last operation that changed the
key. It invalidates the key's entries, and it shows whether an rqlite follower has applied that operation yet.
"""

from __future__ import annotations

import mmap
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Final

from bleepstore.domain.types import Bucket, Lookup
from bleepstore.metadata.sql.generations import COUNTERS, counter_of_bucket, counter_of_key
from bleepstore.metadata.sql.look_ups import Wanted
from bleepstore.metadata.sqlite.cache import PointCache

LIFETIME_S: Final = 1.0


class CachedReads(ABC):
    """Caches the reads of a process's main thread, which runs the event loop. `values` are the generation counters."""

    def __init__(self, values: memoryview, max_bytes: int) -> None:
        self.values = values
        self._max_bytes = max_bytes
        self._cache = PointCache(values, max_bytes)
        self._cached_era: float | None = None

    def known(self, bucket: str, key: str, inline: bool) -> Lookup | None:
        cache = self._current()
        return None if cache is None else cache.get(bucket, key, inline=inline)

    def look_up(self, bucket: str, key: str, inline: bool, read: Callable[[Wanted], Lookup]) -> Lookup:
        """Return the current version of a key from the cache, or else from the function `read`."""
        cache, wanted = self._current(), Wanted(bucket, key, None, inline)
        if cache is None:
            return read(wanted)
        found = cache.get(bucket, key, inline=inline)
        if found is None:
            stamp = cache.stamp(bucket, key)
            found = read(wanted)
            cache.keep(bucket, key, found, stamp, inline=inline)  # if `cache` has expired meanwhile, nobody uses it
        return found

    def bucket(self, name: str, read: Callable[[Wanted], Lookup]) -> Bucket:
        cache = self._current()
        if cache is None:
            return read(Wanted(name)).bucket
        found = cache.get_bucket(name)
        if found is None:
            stamp = cache.stamp_bucket(name)
            found = read(Wanted(name)).bucket
            cache.keep_bucket(found, stamp)
        return found

    def discard(self) -> None:
        """Forget this process's entries. Any thread may call this."""
        self._cached_era = None

    @abstractmethod
    def _era(self) -> float | None:
        """Return a value whose every change discards the cache, or None to bypass the cache for now."""

    def _current(self) -> PointCache | None:
        if not self._max_bytes or threading.get_ident() != threading.main_thread().ident:
            return None
        if (era := self._era()) is None:
            return None
        if era != self._cached_era:
            self._cache, self._cached_era = PointCache(self.values, self._max_bytes), era
        return self._cache


class RecentReads(CachedReads):
    """Create it before the workers fork."""

    def __init__(self, max_bytes: int, monotonic: Callable[[], float] = time.monotonic) -> None:
        super().__init__(memoryview(mmap.mmap(-1, COUNTERS * 8)).cast("q"), max_bytes)
        self._monotonic = monotonic
        self._until_s = monotonic()

    def note_write(self, counter: int, number: int) -> None:
        """Record that the operation with this number may have changed a key or a bucket. Any thread may call this."""
        self.values[counter] = max(2 * number, self.values[counter] + 2)

    def last_write(self, wanted: Wanted) -> int:
        """Return the number of the last operation with which this machine may have changed the result of a look-up."""
        of_key = 0 if wanted.key is None else self.values[counter_of_key(wanted.bucket, wanted.key)]
        return max(of_key, self.values[counter_of_bucket(wanted.bucket)]) // 2

    def _era(self) -> float:
        if (now_s := self._monotonic()) >= self._until_s:
            self._until_s = now_s + LIFETIME_S
        return self._until_s
