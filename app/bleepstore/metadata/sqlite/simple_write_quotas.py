"""Enforces bucket and user quotas on SQLite's simple writes (simple_writes.py).

During a transaction, the usage of each bucket and user is tracked in memory and compared with the quota.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from bleepstore.domain import quotas
from bleepstore.domain.quotas import Limits
from bleepstore.metadata.sql.upload_usage import UPLOAD_BYTES, open_uploads, reserved

_BUCKET_USAGE: Final = "SELECT size_bytes, objects FROM bucket_usage WHERE bucket_id = ?1"
_USER: Final = "SELECT size_bytes, objects, max_bytes, max_objects FROM user_usage WHERE user_id = ?1"


def _upload_statements(**whose: str) -> tuple[str, str]:
    """Return the statements for the size of all parts, and for the bytes that they reserve, which is no more."""
    return (
        f"SELECT ifnull(sum({UPLOAD_BYTES}), 0) {open_uploads(**whose)}",
        f"SELECT {reserved(**whose, growth=None)}",
    )


_BUCKET_UPLOADS: Final = _upload_statements(bucket_id="?1")
_USER_UPLOADS: Final = _upload_statements(user_id="?1")


class Account:
    """Tracks the usage of one bucket or user during a transaction.

    * `size_bytes` and `objects` are the changes in usage that have not been written to the database yet.
    * `limits` is the quota, or None if there is no quota.
    * `stored` is the usage in the database, as (bytes, objects). It is loaded only if there is a quota.
    * `upload_bytes` is the size of the parts of unfinished uploads. It is loaded only if there is a limit on bytes.
    * `read_reserved` returns what those parts take from the quota now. Any write to their keys changes that.
    """

    __slots__ = ("limits", "objects", "read_reserved", "size_bytes", "stored", "upload_bytes")

    def __init__(self) -> None:
        self.objects = self.size_bytes = self.upload_bytes = 0
        self.read_reserved: Callable[[], int] = int
        self.limits: Limits | None = None
        self.stored = (0, 0)

    def admits(self, size_bytes: int, objects: int) -> bool:
        """Return whether the quota allows adding `size_bytes` bytes and `objects` objects.

        The usage includes the earlier changes in this transaction.
        """
        if self.limits is None:
            return True
        stored_bytes, stored_objects = self.stored
        used_bytes, used_objects = stored_bytes + self.size_bytes, stored_objects + self.objects
        if quotas.admits(self.limits, (used_bytes + self.upload_bytes, used_objects), (size_bytes, objects)):
            return True
        return quotas.admits(self.limits, (used_bytes + self.read_reserved(), used_objects), (size_bytes, objects))

    def load_uploads(self, execute: Any, statements: tuple[str, str], id_: int | str) -> None:
        if self.limits is not None and self.limits.max_bytes is not None:
            self.upload_bytes = execute(statements[0], (id_,)).get
            self.read_reserved = lambda: execute(statements[1], (id_,)).get

    def add(self, size_bytes: int, objects: int) -> None:
        self.size_bytes += size_bytes
        self.objects += objects


def limit_bucket(execute: Any, account: Account, bucket_id: int, document: str) -> None:
    """Load a bucket's limits from its quota document into `account`, along with the usage stored in the database."""
    account.limits, account.stored = quotas.load(document), execute(_BUCKET_USAGE, (bucket_id,)).get
    account.load_uploads(execute, _BUCKET_UPLOADS, bucket_id)


def user_account(execute: Any, user_id: str) -> Account:
    account = Account()
    found = execute(_USER, (user_id,)).get
    if found is not None:
        size_bytes, objects, max_bytes, max_objects = found
        if max_bytes is not None or max_objects is not None:
            account.limits, account.stored = Limits(max_bytes, max_objects), (size_bytes, objects)
            account.load_uploads(execute, _USER_UPLOADS, user_id)
    return account
