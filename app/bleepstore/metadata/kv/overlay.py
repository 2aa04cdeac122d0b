"""Lets several changes share one transaction, and so one commit. grouping.py forms the groups."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NoReturn

from bleepstore.metadata.kv.keyspace import Transaction


class Ungrouped(Exception):
    """A call was left out of its group, and has changed nothing. The caller must perform it separately."""


class Overlay(Transaction):
    """The transaction of one member of a group. It works like a savepoint in the group's transaction.

    A member reads through the group's transaction. It therefore sees the writes of earlier members, and the group's
    commit checks its reads. Its own writes reach the group's transaction only when it calls `commit`, so a member that
    is rejected leaves none.

    Operations that cannot take the writes of earlier members into account raise Ungrouped.
    """

    def __init__(self, group: Transaction) -> None:
        super().__init__(group._keyspace, group.scope)
        self.has_written = False
        self._group = group
        self._additions: list[tuple[bytes, Sequence[int]]] = []

    def read_ahead(self, *keys: bytes) -> None:
        if unread := [key for key in keys if key not in self._group.reads]:
            self._group.read_ahead(*unread)

    def get(self, key: bytes) -> bytes | None:
        if self._additions and any(key == counter for counter, _ in self._additions):
            raise Ungrouped
        writes = self._batch.writes
        return writes[key] if key in writes else self._group.get(key)

    def add(self, key: bytes, amounts: Sequence[int]) -> None:
        self._additions.append((key, amounts))

    def beside(self, scope: bytes) -> Transaction:
        return self._group.beside(scope)

    def commit(self) -> None:
        """Pass the writes on to the group's transaction. They take effect only if that transaction commits."""
        self.has_written = True
        self._group._batch.writes.update(self._batch.writes)
        for key, amounts in self._additions:
            self._group.add(key, amounts)

    def require_own_commit(self, *_: object, **__: object) -> NoReturn:
        raise Ungrouped

    scan = confirm = still_has = discard_writes = require_own_commit
