"""A per-process cache of buckets and of current versions, including the bytes of small objects.

The version cache is limited in bytes and evicts the least recently used entry. Its size includes the buckets that its
entries refer to.

Entries are invalidated through counters in shared memory (metadata/sql/generations.py). A process that changes a key or
a bucket advances the corresponding counter. Each cache entry records the values of its key's and bucket's counters from
just before the database was read. The entry is valid only while the counters still have those values.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.metadata.sql.generations import counter_of_bucket, counter_of_key
from bleepstore.metadata.sql.rows import PAIR_BYTES, attributes_bytes, bucket_bytes
from bleepstore.util.sized_cache import SharedObjects, SizedCache

ENTRY_BYTES: Final = 2_048  # approximate size of an entry without the object's bytes and metadata
ITEM_BYTES: Final = 200  # of a grant, or of a run of parts
BUCKETS_SHARE: Final = 4  # buckets that are looked up alone may take a quarter as much again
SHARE_MAX: Final = 16  # an entry may take at most a sixteenth of the cache


# The generation counters of a key and of its bucket, each as its index and its value just before the database was read.
# These are plain tuples, because every miss builds one of each, and a named tuple takes ten times as long.
Stamp = tuple[int, int, int, int]
_Entry = tuple[int, Lookup, bool, Stamp]  # its size, the lookup, and whether that has any inline bytes that exist


class PointCache:
    """One process's cache of buckets and current object versions. Only one thread may use it.

    `generations` are the shared counters, such as `GenerationCounters.values`.
    """

    def __init__(self, generations: memoryview, max_bytes: int) -> None:
        self._values = generations
        self._max_bytes = max_bytes
        self._entries: OrderedDict[tuple[str, str], _Entry] = OrderedDict()
        self._buckets: SizedCache[str, tuple[Bucket, int, int]] = SizedCache(max_bytes // BUCKETS_SHARE)
        self._shared = SharedObjects()
        self.size_bytes = 0

    def get(self, bucket: str, key: str, *, inline: bool) -> Lookup | None:
        """Return the cached lookup if it is still valid, or None if the caller must read the database."""
        found = self._entries.get((bucket, key))
        if found is None:
            return None
        _, lookup, is_whole, (key_counter, key_generation, bucket_counter, bucket_generation) = found
        values = self._values
        if values[key_counter] != key_generation or values[bucket_counter] != bucket_generation:
            self._drop(bucket, key)
            return None
        if inline and not is_whole:
            return None
        self._entries.move_to_end((bucket, key))
        return lookup

    def stamp(self, bucket: str, key: str) -> Stamp:
        """Return the current change counters of a key and its bucket. Every write advances the corresponding counter.

        Call this before looking up the key in the database, and pass the stamp to `keep()` with the lookup's result.
        The cache uses the stamp to detect when that result has become stale.
        """
        key_counter, bucket_counter = counter_of_key(bucket, key), counter_of_bucket(bucket)
        return key_counter, self._values[key_counter], bucket_counter, self._values[bucket_counter]

    def keep(self, bucket: str, key: str, lookup: Lookup, stamp: Stamp, *, inline: bool) -> None:
        """Cache the result of a database lookup.

        `stamp` holds the change counters of the key and its bucket. The caller must have obtained it from `stamp()`
        before reading the database. Nothing is cached if the counters show that a commit was in progress at that time.
        """
        _, key_generation, _, bucket_generation = stamp
        if lookup.version is None or (key_generation | bucket_generation) & 1:
            return
        content, size_bytes = lookup.version.content, _version_bytes(lookup.version)
        if size_bytes * SHARE_MAX > self._max_bytes:
            return
        self._drop(bucket, key)
        self._entries[bucket, key] = size_bytes, lookup, inline or not content.is_inline, stamp
        self.size_bytes += size_bytes + self._shared.hold(lookup.bucket, bucket_bytes)
        while self.size_bytes > self._max_bytes:
            _, oldest = self._entries.popitem(last=False)
            self.size_bytes -= oldest[0] + self._shared.release(oldest[1].bucket)

    def get_bucket(self, name: str) -> Bucket | None:
        found = self._buckets.get(name)
        if found is None:
            return None
        bucket, counter, generation = found
        if self._values[counter] == generation:
            return bucket
        self._buckets.discard(name)
        return None

    def stamp_bucket(self, name: str) -> tuple[int, int]:
        counter = counter_of_bucket(name)
        return counter, self._values[counter]

    def keep_bucket(self, bucket: Bucket, stamp: tuple[int, int]) -> None:
        counter, generation = stamp
        if generation & 1:
            return
        self._buckets.put(bucket.name, (bucket, counter, generation), bucket_bytes(bucket))

    def _drop(self, bucket: str, key: str) -> None:
        dropped = self._entries.pop((bucket, key), None)
        if dropped is not None:
            self.size_bytes -= dropped[0] + self._shared.release(dropped[1].bucket)


def _version_bytes(version: Version) -> int:
    """Estimate the memory of a cached version, including the response headers that the server keeps with it."""
    content = version.content
    size_bytes = ENTRY_BYTES + len(version.key) + len(content.inline or b"") + attributes_bytes(version.attributes)
    for name, value in version.tags:
        size_bytes += PAIR_BYTES + 2 * (len(name) + len(value))
    if version.acl is not None:
        size_bytes += ITEM_BYTES * len(version.acl.grants)
    if content.manifest is not None:
        size_bytes += ITEM_BYTES * len(content.manifest.runs)
    if version.encryption is not None:
        size_bytes += len(version.encryption.wrapped_key) + 2 * len(version.encryption.context)
    return size_bytes
