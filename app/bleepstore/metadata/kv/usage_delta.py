"""Accumulates the changes that a commit makes to the usage of a bucket and its users."""

from __future__ import annotations

from typing import Final, NamedTuple
from zlib import crc32

from bleepstore.domain import quotas
from bleepstore.domain.types import Version

SHARDS: Final = 8  # rows over which each counter is spread
EVERYBODY: Final = ""  # the user id under which the bucket's totals are stored


class Used(NamedTuple):
    """Storage usage: the total size of all versions, the number of current objects, and the number of versions.

    Delete markers are not counted.
    """

    size_bytes: int = 0
    objects: int = 0
    versions: int = 0

    @property
    def limited(self) -> tuple[int, int]:
        """The values that are subject to quotas: (size in bytes, number of objects). `Limits` uses the same order."""
        return self.size_bytes, self.objects


NOTHING: Final = Used()


class Tally:
    """Adds up the changes in storage usage, per user, when a commit adds or removes versions of one object key.

    The counting methods take a `sign`, which is 1 for a version that is added and -1 for a version that is removed.
    """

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
