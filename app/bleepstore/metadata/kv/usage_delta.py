"""Accumulates the changes that a commit makes to the usage of a bucket and its users."""

from __future__ import annotations

from typing import Final, NamedTuple
from zlib import crc32

from bleepstore.domain import quotas
from bleepstore.domain.types import Version

SHARDS: Final = 8  # rows over which each counter is spread
EVERYBODY: Final = ""  # the user id under which the bucket's totals are stored


class Used(NamedTuple):
    """Usage: the bytes in all versions, and the numbers of current objects and of versions. Excludes delete markers."""

    size_bytes: int = 0
    objects: int = 0
    versions: int = 0

    @property
    def limited(self) -> tuple[int, int]:
        """The numbers that a quota limits, in the order of `Limits`."""
        return self.size_bytes, self.objects


NOTHING: Final = Used()


class Tally:
    """The usage changes that a commit makes to one object key, by user. A `sign` of 1 adds and -1 subtracts."""

    def __init__(self, key: str) -> None:
        self.shard = crc32(key.encode()) % SHARDS
        self.changes: dict[str, Used] = {}

    def count_version(self, version: Version, sign: int) -> None:
        self._add(version, Used(size_bytes=sign * version.size_bytes, versions=sign))

    def count_current(self, version: Version, sign: int) -> None:
        self._add(version, Used(objects=sign))

    def _add(self, version: Version, change: Used) -> None:
        if version.is_delete_marker:
            return
        for user_id in (EVERYBODY, quotas.counted(version.writer, version.owner_id)):
            if user_id is not None:
                self.changes[user_id] = total(self.changes.get(user_id, NOTHING), change)


def total(*amounts: Used) -> Used:
    return Used(*map(sum, zip(*amounts, strict=True)))
