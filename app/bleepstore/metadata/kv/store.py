"""Implements the `MetadataStore` interface on top of any key-value database (a `Keyspace`).

Rows are divided into groups called scopes, and one commit can change only one scope. layout.py describes the rows, and
explains how changes that span several scopes stay safe.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping, Sequence
from functools import partial
from itertools import islice

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.types import Health, Version
from bleepstore.metadata.base import STORE_ID_BYTES, STORE_NOTE, MetadataMissing, MetadataStore
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.annotations import KeyedAnnotations
from bleepstore.metadata.kv.append import Appends
from bleepstore.metadata.kv.buckets import Buckets
from bleepstore.metadata.kv.identities import KeyedIdentities
from bleepstore.metadata.kv.lifecycle import KeyedLifecycle
from bleepstore.metadata.kv.listing import Listings
from bleepstore.metadata.kv.move import BlobMoves
from bleepstore.metadata.kv.properties import KeyedProperties
from bleepstore.metadata.kv.replicas import Replicas
from bleepstore.metadata.kv.rows import dump, load
from bleepstore.metadata.kv.sweeping import Sweeping
from bleepstore.metadata.kv.verify import confirmed, verify_bucket


class KeyValueStore(
    Buckets,
    Appends,
    Replicas,
    Listings,
    Sweeping,
    BlobMoves,
    KeyedProperties,
    KeyedLifecycle,
    KeyedAnnotations,
    KeyedIdentities,
    MetadataStore,
):
    """A metadata engine that implements all of `MetadataStore` on a key-value database (a `Keyspace`).

    Each commit atomically changes one group of rows, such as the rows of one bucket. Concurrency control is optimistic:
    a change is retried after a conflict, and SlowDown is raised after ATTEMPTS_MAX attempts.
    """

    def open(self) -> None:
        self._keyspace.open()
        try:
            self.put_note(STORE_NOTE, secrets.token_hex(STORE_ID_BYTES), None)
        except ServiceUnavailable, SlowDown:
            if not self.is_remote:
                raise
            # A worker may start while the database is unavailable or busy. The store id already exists, because startup
            # recovery has opened the store before.

    def close(self) -> None:
        if self._watched is not None:
            self._watched.stop()
        self._keyspace.close()

    def check(self) -> Health:
        return self._keyspace.check()

    def trouble(self) -> str:
        return self._keyspace.trouble()

    def file_bytes(self) -> Mapping[str, int]:
        return self._keyspace.file_bytes()

    def release_space(self) -> bool:
        self._keyspace.release_space()
        return False

    def scan_versions(self, after_sequence: int, limit: int, *, inline: bool = False) -> Sequence[Version]:
        ids = [id_ for id_ in self._scope_ids() if id_ >= layout.bucket_of(after_sequence)]
        versions = (version for id_ in ids for version in self._versions_in(id_, after_sequence, inline))
        return list(islice(versions, max(limit, 0)))

    def verify(self) -> Sequence[str]:
        problems: list[str] = []
        for bucket_id in self._scope_ids():
            problems += verify_bucket(self._keyspace, bucket_id)
            problems += confirmed(partial(self._miscounted, bucket_id))
        return problems

    def lease(self, name: str, holder: str, now_ms: int, ttl_ms: int) -> bool:
        def attempt() -> bool:
            tx = self._in(layout.CATALOGUE)
            value = tx.get(layout.LEASE + name.encode())
            other, until_ms = load(value) if value else (holder, 0)
            # A lease that expires this far in the future was written while a clock was wrong, so it is ignored.
            is_wrong = ttl_ms > 0 and until_ms > now_ms + 2 * ttl_ms
            if other != holder and now_ms < until_ms and not is_wrong:
                return False
            tx.put(layout.LEASE + name.encode(), dump([holder, now_ms + ttl_ms]))
            tx.commit()
            return True

        return self._retried(attempt)


class ServerStore(KeyValueStore):
    """A key-value metadata engine whose data is on a separate database server.

    Each time BleepStore starts, it calls the method `migrate` to check and prepare the database.
    """

    def open_existing(self) -> None:
        self._keyspace.open()
        if self.note(STORE_NOTE) is None:
            raise MetadataMissing("The database has no store yet.")

    def migrate(self) -> None:
        self._keyspace.prepare()
