"""What buckets and users have during a transaction of the short way (simple_writes.py), with their room for more."""

from __future__ import annotations

from math import inf
from typing import Any, Final

from bleepstore.domain import quotas

_BUCKET_USAGE: Final = "SELECT size_bytes, objects FROM bucket_usage WHERE bucket_id = ?1"
_USER: Final = "SELECT size_bytes, objects, max_bytes, max_objects FROM user_usage WHERE user_id = ?1"


class Account:
    """The changes of a bucket's or a user's usage that are not written yet, and how large they may become.

    The room is negative if a limit was lowered below what is there.
    """

    __slots__ = ("objects", "room_bytes", "room_objects", "size_bytes")

    def __init__(self) -> None:
        self.objects = self.size_bytes = 0
        self.room_bytes: float = inf
        self.room_objects: float = inf

    def limit(self, size_bytes: int, objects: int, max_bytes: int | None, max_objects: int | None) -> None:
        if max_bytes is not None:
            self.room_bytes = max_bytes - size_bytes
        if max_objects is not None:
            self.room_objects = max_objects - objects

    def admits(self, size_bytes: int, objects: int) -> bool:
        """Return whether a change passes no limit. What does not grow passes none, not even above it."""
        return (size_bytes <= 0 or self.size_bytes + size_bytes <= self.room_bytes) and (
            objects <= 0 or self.objects + objects <= self.room_objects
        )

    def add(self, size_bytes: int, objects: int) -> None:
        self.size_bytes += size_bytes
        self.objects += objects


def limit_bucket(execute: Any, account: Account, bucket_id: int, document: str) -> None:
    """Give a bucket's account the limits of its document."""
    size_bytes, objects = execute(_BUCKET_USAGE, (bucket_id,)).get
    account.limit(size_bytes, objects, *quotas.load(document))


def user_account(execute: Any, user_id: str) -> Account:
    account = Account()
    found = execute(_USER, (user_id,)).get
    if found is not None:
        account.limit(*found)
    return account
