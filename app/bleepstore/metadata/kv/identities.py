"""Identity records (users, groups, roles, policies and access keys) in a key-value store.

A commit is atomic only within one partition ("scope") of the store. All identity records therefore share a partition,
so that one commit can change several of them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.base import KeyValueBase
from bleepstore.metadata.kv.rows import dump, load
from bleepstore.metadata.polled_generation import PolledGeneration


class KeyedIdentities(KeyValueBase, MetadataStore):
    def __init__(self, *args: Any, **named: Any) -> None:
        super().__init__(*args, **named)
        # If other processes can change identities, the keyspace stores a change counter that each process watches.
        self._watched = PolledGeneration(self._changes) if self.shared else None

    def identity(self, kind: str, name: str) -> str | None:
        value = self._value(layout.IDENTITIES, _row_key(kind, name))
        return None if value is None else value.decode()

    def identities(self, kind: str, after: str, limit: int) -> Sequence[tuple[str, str]]:
        start = _row_key(kind, after) + (b"\x00" if after else b"")
        rows = self._keyspace.scan(layout.IDENTITIES, start, layout.prefix_end(_row_key(kind, "")), limit)
        return [(key[len(_row_key(kind, "")) :].decode(), entry.value.decode()) for key, entry in rows]

    def change_identities(self, edits: Sequence[IdentityEdit]) -> bool:
        if not any(edit.is_cached for edit in edits):
            return self._retried(lambda: self._change(edits))
        if self._watched is not None:
            return self._watched.change(lambda: self._retried(lambda: self._change(edits, is_counted=True)))
        self._count_change(ends=False)
        try:
            return self._retried(lambda: self._change(edits))
        finally:
            self._count_change(ends=True)

    def identities_generation(self) -> int:
        return self._identities_generation if self._watched is None else self._watched.value()

    def _change(self, edits: Sequence[IdentityEdit], *, is_counted: bool = False) -> bool:
        tx = self._in(layout.IDENTITIES)
        for kind, name, expected, text in edits:
            row_key = _row_key(kind, name)
            value = tx.get(row_key)
            if (None if value is None else value.decode()) != expected:
                return False
            tx.put(row_key, None if text is None else text.encode())
        if is_counted:
            value = tx.get(layout.CHANGES)
            tx.put(layout.CHANGES, dump(load(value) + 1 if value else 1))
        tx.commit()
        return True

    def _changes(self) -> int:
        value = self._value(layout.IDENTITIES, layout.CHANGES)
        return int(load(value)) if value else 0

    def _count_change(self, *, ends: bool) -> None:
        """Advance the generation counter that tells caches when identities have changed. Thread-safe.

        Call this with `ends=False` before a change, which makes the counter odd. Call it with `ends=True` afterwards,
        which makes the counter even again.
        """
        with self._identities_lock:
            self._identities_generation = (self._identities_generation | 1) + ends


def _row_key(kind: str, name: str) -> bytes:
    return f"{kind}:{name}".encode()
