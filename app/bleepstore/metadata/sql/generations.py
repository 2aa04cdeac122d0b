"""Generation numbers of keys and buckets, which tell all processes whether a cached read is still valid.

    <database>.slots    SLOTS native 64-bit numbers, selected by the hash of a key or bucket; then OTHER_SLOTS more

Every process that uses the database maps this file. Before COMMIT, the writer makes the slots of everything that it
changes odd. After COMMIT, it sets them to the next even number. A cached read is valid only while its slots are even
and have the same values as *before* the read. So an acknowledged change has already changed its slots, and during a
commit all processes read from the database. If a writer dies in between, its slots stay odd, and these reads go to the
database until the next write.
"""

from __future__ import annotations

import mmap
import os
from collections.abc import Iterable
from typing import Final
from zlib import crc32

from bleepstore.metadata.sql.mutation import Mutation, Params
from bleepstore.util import file_modes

SLOTS: Final = 65_536
OTHER_SLOTS: Final = 512  # one page
IDENTITIES_SLOT: Final = SLOTS  # for all records of users
_MASK: Final = SLOTS - 1
_BYTES: Final = 8  # of one slot

# The kinds of changes that alter what `look_up` finds for a key, or what it and `bucket` find for a bucket.
KINDS_OF_KEYS: Final = frozenset({"publish", "remove", "update_version"})
KINDS_OF_BUCKETS: Final = frozenset({"create_bucket", "delete_bucket", "set_versioning", "put_document"})


class Slots:
    """The mapping of one process. Create it after fork."""

    def __init__(self, path: str) -> None:
        """Raises: OSError if the directory does not exist or the disk is full."""
        self._map = _map(f"{path}.slots")
        self.values = memoryview(self._map).cast("q")

    def begin(self, slots: Iterable[int]) -> None:
        """Make slots odd. Call it before COMMIT, with the write turn held."""
        values = self.values
        for slot in slots:
            values[slot] |= 1

    def end(self, slots: Iterable[int]) -> None:
        """Set slots to the next even number. Call it after COMMIT, unless the outcome is unknown."""
        values = self.values
        for slot in slots:
            values[slot] = (values[slot] | 1) + 1

    def close(self) -> None:
        self.values.release()
        self._map.close()


def slot_of_bucket(bucket: str) -> int:
    return crc32(bucket.encode("utf-8", "surrogatepass")) & _MASK


def slot_of_key(bucket: str, key: str) -> int:
    return crc32(f"{bucket}\0{key}".encode("utf-8", "surrogatepass")) & _MASK


def slot_of(mutation: Mutation, params: Params) -> int | None:
    """Return the slot of the key or bucket that a mutation changes, or None if it alters nothing that is cached."""
    if mutation.kind in KINDS_OF_KEYS:
        return slot_of_key(str(params["bucket"]), str(params["key"]))
    if mutation.kind in KINDS_OF_BUCKETS:
        return slot_of_bucket(str(params["bucket"]))
    return None


def _map(path: str) -> mmap.mmap:
    size_bytes = (SLOTS + OTHER_SLOTS) * _BYTES
    fd = file_modes.open_file(path, os.O_RDWR)
    try:
        found = os.fstat(fd)
        if found.st_size < size_bytes or found.st_blocks * 512 < size_bytes:
            # Writing to a mapped page for which the disk has no space would cause SIGBUS, so allocate them all now.
            os.posix_fallocate(fd, 0, size_bytes)
        return mmap.mmap(fd, size_bytes)
    finally:
        os.close(fd)
