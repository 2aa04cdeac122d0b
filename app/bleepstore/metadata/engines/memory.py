"""The in-memory metadata engine, for tests, demonstrations and disposable caches. Its data is lost on exit."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from typing import TYPE_CHECKING, Self

from sortedcontainers import SortedList

from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import NewVersion, Published
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Entry, Keyspace
from bleepstore.metadata.kv.store import KeyValueStore
from bleepstore.runtime import paced

if TYPE_CHECKING:
    from bleepstore.config import Config

INLINE_MAX_BYTES = 131_072


class MemoryKeyspace(Keyspace):
    """A key-value store held in dictionaries, with a sorted index of the keys.

    One lock is enough, because no operation blocks.
    """

    name = "memory"
    shared = False
    value_max_bytes = 1 << 20

    def __init__(self) -> None:
        self._scopes: dict[bytes, dict[bytes, Entry]] = {}
        self._keys: dict[bytes, SortedList] = {}
        self._commits = 0
        self._lock = threading.Lock()

    def close(self) -> None:
        pass

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        with self._lock:
            return self._scopes.get(scope, {}).get(key)

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        found: list[tuple[bytes, Entry]] = []
        with self._lock:
            keys, entries = self._keys.get(scope), self._scopes.get(scope, {})
            for key in keys.irange(start) if keys and limit > 0 else ():
                if key >= end:
                    break
                found.append((key, entries[key]))
                if len(found) == limit:
                    break
        return found

    def commit(self, scope: bytes, batch: Batch) -> None:
        assert len(batch.all_keys) <= self.batch_max
        with self._lock:
            entries = self._scopes.get(scope, {})
            for key, token in batch.checks.items():
                entry = entries.get(key)
                if (entry.token if entry else None) != token:
                    raise Conflict
            self._commits += 1
            self._apply(scope, batch)

    def _apply(self, scope: bytes, batch: Batch) -> None:
        if scope not in self._scopes:
            self._scopes[scope], self._keys[scope] = {}, SortedList()
        entries, keys = self._scopes[scope], self._keys[scope]
        for key, value in batch.writes.items():
            exists = key in entries
            if value is not None:
                entries[key] = Entry(value, self._commits)
                if not exists:
                    keys.add(key)
            elif exists:
                del entries[key]
                keys.remove(key)
        if not entries:
            del self._scopes[scope], self._keys[scope]


class MemoryStore(KeyValueStore):
    is_volatile = True

    def __init__(self) -> None:
        super().__init__(MemoryKeyspace(), inline_max_bytes=INLINE_MAX_BYTES)

    @classmethod
    def from_config(cls, config: Config) -> Self:  # noqa: ARG003  # the same for all engines; this one has no settings
        return cls()

    def publish_each(self, versions: Sequence[tuple[NewVersion, str]]) -> Sequence[Published | S3Error]:
        publish_each = super().publish_each  # commits never wait here, so only `paced` lets other requests run
        return [publish_each([each])[0] for each in paced(versions)]
