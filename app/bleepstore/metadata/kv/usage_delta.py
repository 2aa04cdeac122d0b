"""Counts what a commit changes of a bucket's and its users' usage."""

from __future__ import annotations

from typing import Final, NamedTuple
from zlib import crc32

from bleepstore.domain import quotas
from bleepstore.domain.types import Version

SHARDS: Final = 8  # rows over which each number is spread
EVERYBODY: Final = ""  # whose numbers are the bucket's


class Used(NamedTuple):
    """The bytes of all versions, the current objects, and the versions. Delete markers do not count."""

    size_bytes: int = 0
    objects: int = 0
    versions: int = 0

    @property
    def limited(self) -> tuple[int, int]:
        """The numbers that a quota limits, in the order of `Limits`."""
        return self.size_bytes, self.objects


NOTHING: Final = Used()


class Tally:
    """The changes of usage that a commit makes to one key, by user. A `sign` of 1 adds, and -1 takes away."""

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
