"""The usage counters of a key-value store: bytes, objects and versions, per bucket and per user.

Each bucket has one counter for its total usage. It also has one for each user who writes to it, except the root user.
Adding or removing a version updates the bucket's total and the counter of the user who wrote the version.

The counters are stored with the bucket's other rows, so that one commit can change a version and its counters
atomically. To make conflicts between writers rare, each counter is split into SHARDS rows, and the object key selects
the row to update. A database that can add to a row by itself (`Keyspace.adds`) has no such conflicts.

A separate index lists the buckets to which each user has written. It is stored in the "quotas" scope.

Counter rows have the key prefix "U", and index rows have "w". See layout.py for prefixes and scopes.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Any, Final

from bleepstore.domain import quotas
from bleepstore.domain.types import Bucket, BucketUsage, NewVersion, Usage
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Transaction
from bleepstore.metadata.kv.rows import dump, load, load_version
from bleepstore.metadata.kv.upload_usage import UploadUsage
from bleepstore.metadata.kv.usage_delta import EVERYBODY, NOTHING, SHARDS, Tally, Used, total
from bleepstore.metadata.kv.verify import Suspicion

WRITERS_MAX: Final = 10_000  # (user, bucket) pairs that a process caches
# The name of the system property that records that `migrate` has initialised the counters.
COUNTED_NOTE: Final = "usage"


class Counters(UploadUsage, MetadataStore):
    def __init__(self, *args: Any, **named: Any) -> None:
        super().__init__(*args, **named)
        # Cache of the (user id, bucket id) pairs that `_register_writer` has stored. They stay valid until the bucket
        # is deleted.
        self._writers: set[tuple[str, int]] = set()

    def usage(self, largest: int) -> Usage:
        """Return the store's total usage, and the usage of its biggest buckets.

        The result lists at most `largest` buckets. Buckets are read one at a time, so the totals are not a consistent
        snapshot.
        """
        found = [each for bucket_id in self._scope_ids() if (each := self._usage_of(bucket_id)) is not None]
        buckets = sorted(found, key=lambda each: (-each.size_bytes - each.upload_bytes, each.bucket))
        return Usage(
            buckets=len(buckets),
            uploads_open=sum(each.uploads for each in buckets),
            objects=sum(each.objects for each in buckets),
            versions=sum(each.versions for each in buckets),
            size_bytes=sum(each.size_bytes for each in buckets),
            largest=tuple(buckets[:largest]),
            upload_bytes=sum(each.upload_bytes for each in buckets),
        )

    def noncurrent_bytes(self, bucket: Bucket) -> int:
        rows = self._under(layout.bucket_scope(bucket.id), layout.VERSION)
        return sum(
            load_version(entry.value, "", is_current=False).size_bytes
            for (previous, _), (row_key, entry) in pairwise(rows)
            if row_key[:-8] == previous[:-8]  # the newest version of a key comes first
        )

    def migrate(self) -> None:
        """Initialise the usage counters by counting all existing versions, unless that has been done before.

        This is needed because an earlier release may have stored versions without counting them.
        """
        self._keyspace.open()
        try:
            if self.note(COUNTED_NOTE) is None:
                self._writers.clear()
                for bucket_id in self._scope_ids():
                    self._recount(bucket_id)
                self.put_note(COUNTED_NOTE, "counted", None)
        finally:
            self._keyspace.close()

    def _usage_of(self, bucket_id: int) -> BucketUsage | None:
        """Return a bucket's usage, or None for a deleted bucket."""
        if (bucket := self._live_bucket(bucket_id)) is None:
            return None
        used, limits = self._used(bucket_id, EVERYBODY), quotas.limits_of(bucket)
        sizes = [size_bytes for _, size_bytes in self._open_uploads(bucket_id, EVERYBODY)]
        return BucketUsage(bucket.name, used.objects, used.versions, used.size_bytes, *limits, len(sizes), sum(sizes))

    def _used(self, bucket_id: int, user_id: str) -> Used:
        rows = self._under(layout.bucket_scope(bucket_id), layout.USED + layout.ended(user_id))
        return total(*(_load(entry.value) for _, entry in rows))

    # -- the buckets of a user -----------------------------------------------------------------------------------

    def _register_writer(self, user_id: str, bucket_id: int) -> None:
        """Add a bucket to the list of buckets in which a user may own data.

        Call this before the user's first write to the bucket.
        """
        if (user_id, bucket_id) in self._writers:
            return

        def attempt() -> None:
            tx = self._in(layout.QUOTAS)
            row_key = layout.WRITES + layout.ended(user_id) + layout.number(bucket_id)
            if tx.get(row_key) is None:
                tx.put(row_key, b"")
                tx.commit()

        self._retried(attempt)
        if len(self._writers) >= WRITERS_MAX:
            self._writers.clear()
        self._writers.add((user_id, bucket_id))

    def _buckets_of(self, user_id: str) -> list[int]:
        """Return the ids of the buckets to which a user may have written."""
        rows = self._under(layout.QUOTAS, layout.WRITES + layout.ended(user_id))
        return [int.from_bytes(key[-8:], "big") for key, _ in rows]

    def _used_by(self, user_id: str, bucket_id: int) -> Used:
        """Return a user's usage in a bucket.

        If the bucket has been deleted, also remove it from the list of buckets that the user has written to. That is
        safe because a new bucket gets a new id, even if it has the same name.
        """
        used = self._used(bucket_id, user_id)
        if used == NOTHING and self._value(layout.bucket_scope(bucket_id), layout.BUCKET) is None:
            tx = self._in(layout.QUOTAS)
            tx.delete(layout.WRITES + layout.ended(user_id) + layout.number(bucket_id))
            self._retried(tx.commit)
        return used

    # -- counting rows -------------------------------------------------------------------------------------------

    def _recount(self, bucket_id: int) -> None:
        counted = self._counted(bucket_id)
        for row_key, used in counted.items():
            tx = self._in(layout.bucket_scope(bucket_id))
            tx.put(row_key, dump(used))
            tx.commit()
        for user_id in {layout.split_text(row_key[1:])[0] for row_key in counted} - {EVERYBODY}:
            self._register_writer(user_id, bucket_id)

    def _counted(self, bucket_id: int) -> dict[bytes, Used]:
        """Recount a bucket's usage from its versions. Return the correct value of each usage counter, by row key."""
        found: dict[bytes, Used] = {}
        previous = None
        for _, entry in self._under(layout.bucket_scope(bucket_id), layout.VERSION):
            version = load_version(entry.value, "", is_current=False)
            tally = Tally(version.key)
            tally.count_version(version, 1)
            if version.key != previous:  # the newest version of a key comes first
                tally.count_current(version, 1)
            previous = version.key
            for user_id, change in tally.changes.items():
                row_key = counter_key(user_id, tally.shard)
                found[row_key] = total(found.get(row_key, NOTHING), change)
        return found

    def _miscounted(self, bucket_id: int) -> Iterator[Suspicion]:
        """Recount a bucket's usage, and yield each stored counter that differs. Used by `verify`."""
        counted = self._counted(bucket_id)
        stored = dict(self._under(layout.bucket_scope(bucket_id), layout.USED))
        for row_key in sorted(counted.keys() | stored.keys()):
            used, entry = counted.get(row_key), stored.get(row_key)
            if used != (entry and _load(entry.value)):
                whose = layout.split_text(row_key[1:])[0] or "the bucket"
                evidence = (row_key, used, entry and entry.token)
                yield f"bucket {bucket_id}: the usage counters of {whose} are wrong", evidence


def counters_of(new: NewVersion) -> list[bytes]:
    """Return the row keys of the usage counters that a new version changes."""
    users = (EVERYBODY, quotas.counted(new.writer, new.owner_id))
    return [counter_key(user_id, Tally(new.key).shard) for user_id in users if user_id is not None]


def read_counters(tx: Transaction, user_id: str) -> Used:
    """Return a user's usage in the bucket that `tx` works on.

    If another writer changes that usage before `tx` commits, the commit of `tx` fails.
    """
    row_keys = [counter_key(user_id, shard) for shard in range(SHARDS)]
    tx.read_ahead(*row_keys, claim_key(user_id))
    return total(*(_load(tx.get(row_key)) for row_key in row_keys))


def add_to_counters(tx: Transaction, tally: Tally) -> None:
    for user_id, change in tally.changes.items():
        if change != NOTHING:
            tx.add(counter_key(user_id, tally.shard), change)


def counter_key(user_id: str, shard: int) -> bytes:
    return layout.USED + layout.ended(user_id) + bytes([shard])


def claim_key(user_id: str) -> bytes:
    return layout.CLAIM + user_id.encode()


def _load(value: bytes | None) -> Used:
    return NOTHING if value is None else Used(*load(value))
