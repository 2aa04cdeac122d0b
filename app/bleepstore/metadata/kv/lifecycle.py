"""The queries that lifecycle rules need from a key-value store (see metadata/features/lifecycle.py).

This module lists versions by age. It also stores the object keys for which the rules must be evaluated again later.

Versions are listed by sequence number. Processes that share the database can issue these numbers out of order, so a
newer version can come before an older one. This happens only to versions that were written close together: at most
SEQUENCES_S seconds apart (see base.py), plus the duration of two commits.

This is harmless, because lifecycle rules consider only versions that are at least one day old. A day is long enough
even in tests, which shorten it to one second.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import islice

from bleepstore.domain.config.lifecycle import DOCUMENT
from bleepstore.domain.types import Bucket, Version
from bleepstore.metadata.features.lifecycle import Aging, Reminder, Written
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.base import KeyValueBase
from bleepstore.metadata.kv.keyspace import BATCH_MAX, Transaction
from bleepstore.metadata.kv.rows import BucketRow, load, load_bucket, load_version


class KeyedLifecycle(KeyValueBase, Aging):
    def configured(self, kind: str, after: str, limit: int) -> Sequence[str]:
        names = (bucket.name for bucket in self._all_buckets() if kind in bucket.documents and bucket.name > after)
        return sorted(names)[:limit]

    def reminded(self, after: str, limit: int) -> Sequence[str]:
        tag = layout.REMINDER
        names = (
            bucket.name
            for bucket in self._all_buckets()
            if bucket.name > after
            and self._keyspace.scan(layout.bucket_scope(bucket.id), tag, layout.prefix_end(tag), 1)
        )
        return sorted(names)[:limit]

    def _all_buckets(self) -> Iterator[Bucket]:
        return filter(None, map(self._live_bucket, self._scope_ids()))

    def written_after(self, bucket: Bucket, sequence: int, limit: int) -> Written:
        versions = list(islice(self._versions_in(bucket.id, sequence, False), limit))
        return Written(versions, versions[-1].sequence if versions else sequence)

    def _versions_in(self, bucket_id: int, after_sequence: int, inline: bool) -> Iterator[Version]:
        scope = layout.bucket_scope(bucket_id)
        if (bucket := self._live_bucket(bucket_id)) is None:
            return
        start = layout.BY_SEQUENCE + layout.number(after_sequence + 1)
        for row_key, entry in self._walk(scope, start, layout.prefix_end(layout.BY_SEQUENCE)):
            key = layout.ended(entry.value.decode())
            row = self._value(scope, layout.VERSION + key + layout.newest_first(layout.number_in(row_key)))
            if row is None:
                continue  # deleted since the index was read
            version = load_version(row, bucket.name, is_current=False)
            head = self._value(scope, layout.CURRENT + key) or self._value(scope, layout.MARKER + key)
            is_current = bool(head) and load(head or b"")["s"] == version.sequence
            body = self._value(scope, layout.INLINE + row_key[1:]) if inline and version.content.is_inline else None
            yield load_version(row, bucket.name, is_current=is_current, inline=body)

    # -- scheduled rechecks --------------------------------------------------------------------------------------

    def remind(self, bucket: Bucket, reminders: Sequence[Reminder]) -> None:
        self._change_reminders(bucket, reminders, deletes=False)

    def forget_reminders(self, bucket: Bucket, reminders: Sequence[Reminder]) -> None:
        self._change_reminders(bucket, reminders, deletes=True)

    def _change_reminders(self, bucket: Bucket, reminders: Sequence[Reminder], *, deletes: bool) -> None:
        step = BATCH_MAX - 1  # the commit also checks the bucket's record

        def attempt(some: Sequence[Reminder]) -> None:
            tx = self._in(layout.bucket_scope(bucket.id))
            value = tx.get(layout.BUCKET)
            if value is None or load_bucket(value).is_deleted:
                return
            for each in some:
                tx.put(layout.reminder(each.due_ms, each.key), None if deletes else each.key.encode())
            tx.commit()

        for first in range(0, len(reminders), step):
            self._retried(partial(attempt, reminders[first : first + step]))

    def reminders(self, bucket: Bucket, before_ms: int, limit: int) -> Sequence[Reminder]:
        end = layout.REMINDER + layout.number(max(before_ms, 0))
        rows = self._keyspace.scan(layout.bucket_scope(bucket.id), layout.REMINDER, end, limit)
        return [Reminder(int.from_bytes(key[1:9], "big"), entry.value.decode()) for key, entry in rows]


def remind_of(tx: Transaction, row: BucketRow, key: str) -> None:
    """Schedule the bucket's lifecycle rules, if it has any, to be evaluated again for `key` as soon as possible."""
    if DOCUMENT in row.bucket.documents:
        tx.put(layout.reminder(0, key), key.encode())
