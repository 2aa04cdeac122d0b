"""Generation counters in shared memory, which let every process check whether a cached read is still valid.

The counters are native 64-bit integers in the file `<database>.slots`. Every process that uses the database maps it.

Before COMMIT, the writer makes the counters of all changed keys and buckets odd. After COMMIT, it advances them to the
next even number. A cached read is valid only while its counters are even and have the values that they had *before* the
read.

So while a commit is in progress, all processes read the affected keys from the database, and by the time it is
acknowledged, all outdated cache entries are invalid. If a writer dies before it has made its counters even again, the
affected reads bypass the cache until the next write advances those counters.
"""

from __future__ import annotations

import mmap
import os
from collections.abc import Iterable
from typing import Final
from zlib import crc32

from bleepstore.metadata.sql.mutation import Mutation, Params
from bleepstore.util import file_modes, syscalls

SUFFIX: Final = ".slots"
COUNTERS: Final = 65_536  # the counters at the start of the file, indexed by the hash of a key or bucket
OTHER_COUNTERS: Final = 512  # one further memory page of counters, for data other than keys and buckets
IDENTITIES_COUNTER: Final = COUNTERS  # a single counter covers all identity records
_MASK: Final = COUNTERS - 1
_BYTES: Final = 8  # size of one counter

# The kinds of mutation that invalidate the cached lookups of one key, and those that invalidate a whole bucket.
KINDS_OF_KEYS: Final = frozenset({"publish", "remove", "update_version"})
KINDS_OF_BUCKETS: Final = frozenset({"create_bucket", "delete_bucket", "set_versioning", "put_document"})


class GenerationCounters:
    """One process's view of the shared counters that show whether a cached read is still valid.

    The counters are in a memory-mapped file. Create this object after the process has forked.
    """

    def __init__(self, path: str) -> None:
        """Map the file of counters. Raises: OSError if the directory does not exist or the disk is full."""
        self._map = _map(path + SUFFIX)
        self.values = memoryview(self._map).cast("q")

    def begin(self, counters: Iterable[int]) -> None:
        """Mark a write as in progress, so that no process uses cached reads of the keys and buckets that it changes.

        This makes each counter in `counters` odd. Call it before COMMIT, while holding the write lock.
        """
        values = self.values
        for counter in counters:
            values[counter] |= 1

    def end(self, counters: Iterable[int]) -> None:
        """Mark a write as finished, so that reads of the keys and buckets that it changed can be cached again.

        This advances each counter in `counters` to the next even number. Call it after COMMIT.

        Do not call it if the outcome of the commit is unknown. The counters then stay odd, so the affected reads keep
        bypassing the cache.
        """
        values = self.values
        for counter in counters:
            values[counter] = (values[counter] | 1) + 1

    def close(self) -> None:
        self.values.release()
        self._map.close()


def counter_of_bucket(bucket: str) -> int:
    return crc32(bucket.encode("utf-8", "surrogatepass")) & _MASK


def counter_of_key(bucket: str, key: str) -> int:
    return crc32(f"{bucket}\0{key}".encode("utf-8", "surrogatepass")) & _MASK


def counter_of(mutation: Mutation, params: Params) -> int | None:
    """Return the index of the shared counter that a write (`mutation`) must advance to invalidate cached reads.

    Return None if this kind of write affects no cached reads.
    """
    if mutation.kind in KINDS_OF_KEYS:
        return counter_of_key(str(params["bucket"]), str(params["key"]))
    if mutation.kind in KINDS_OF_BUCKETS:
        return counter_of_bucket(str(params["bucket"]))
    return None


def _map(path: str) -> mmap.mmap:
    size_bytes = (COUNTERS + OTHER_COUNTERS) * _BYTES
    fd = file_modes.open_file(path, os.O_RDWR)
    try:
        found = os.fstat(fd)
        if found.st_size < size_bytes or found.st_blocks * 512 < size_bytes:
            # Writing to a mapped page for which the disk has no space would cause SIGBUS, so allocate them all now.
            syscalls.reserve(fd, 0, size_bytes)
        return mmap.mmap(fd, size_bytes)
    finally:
        os.close(fd)
