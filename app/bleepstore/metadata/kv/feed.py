"""The change feed of a key-value store.

Each commit records its change in a per-bucket queue, the *outbox*. When a consumer reads the feed, the changes are
first moved from the outboxes to a single log (outboxes.py). layout.py describes the protocol.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from functools import partial

from bleepstore.domain.types import Change, FeedPositions
from bleepstore.metadata.base import CHANGES_PAGE_MAX
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.outboxes import ROUNDS_MAX, Outboxes
from bleepstore.metadata.kv.rows import dump_bucket, dump_feed, load, load_bucket, load_feed


class Feed(Outboxes):
    def register_consumer(self, name: str) -> int:
        self._drain(self._scope_ids())

        def attempt() -> int:
            tx = self._in(layout.CATALOGUE)
            feed = load_feed(tx.get(layout.FEED))
            if name not in feed.consumers:
                feed = dataclasses.replace(feed, consumers={**feed.consumers, name: feed.head})
                tx.put(layout.FEED, dump_feed(feed))
                tx.commit()
            return feed.consumers[name]

        position = self._retried(attempt)
        self._update_feed_flags()
        return position

    def unregister_consumer(self, name: str) -> None:
        def attempt() -> None:
            tx = self._in(layout.CATALOGUE)
            feed = load_feed(tx.get(layout.FEED))
            consumers = {other: position for other, position in feed.consumers.items() if other != name}
            tx.put(layout.FEED, dump_feed(dataclasses.replace(feed, consumers=consumers)))
            tx.commit()

        self._retried(attempt)
        self._update_feed_flags()
        self._drain(self._scope_ids())
        for bucket_id in self._ids_under(layout.ACTIVE):
            self._deactivate(bucket_id)
        self._trim()

    def changes(self, after_sequence: int, limit: int) -> Sequence[Change]:
        self._collect()
        start = layout.LOG + layout.number(after_sequence + 1)
        end = layout.prefix_end(layout.LOG)
        rows = self._keyspace.scan(layout.CATALOGUE, start, end, min(limit, CHANGES_PAGE_MAX))
        return [Change(layout.number_in(key), *load(entry.value)) for key, entry in rows]

    def acknowledge(self, consumer: str, sequence: int) -> None:
        def attempt() -> None:
            tx = self._in(layout.CATALOGUE)
            feed = load_feed(tx.get(layout.FEED))
            position = feed.consumers.get(consumer)
            if position is not None and position < sequence:
                consumers = {**feed.consumers, consumer: min(sequence, feed.head)}
                tx.put(layout.FEED, dump_feed(dataclasses.replace(feed, consumers=consumers)))
                tx.commit()

        self._retried(attempt)
        self._trim()

    def feed_positions(self) -> FeedPositions:
        if not self._has_consumers():
            return FeedPositions(0, {})
        self._collect()
        feed = load_feed(self._value(layout.CATALOGUE, layout.FEED))
        return FeedPositions(feed.head, feed.consumers)

    def _update_feed_flags(self) -> None:
        """Update the `feeds` flag in every bucket's record: true if the change feed has consumers, and otherwise false.

        If a bucket's flag changes, transactions that are running in that bucket fail with a conflict. They then retry
        with the new value.
        """

        def attempt(bucket_id: int) -> None:
            tx = self._in(layout.bucket_scope(bucket_id))
            value = tx.get(layout.BUCKET)
            row = load_bucket(value) if value else None
            feeds = self._has_consumers()
            if row is not None and row.feeds != feeds:
                tx.put(layout.BUCKET, dump_bucket(dataclasses.replace(row, feeds=feeds)))
                tx.commit()

        for bucket_id in self._scope_ids():
            self._retried(partial(attempt, bucket_id))

    def _has_consumers(self) -> bool:
        return bool(load_feed(self._value(layout.CATALOGUE, layout.FEED)).consumers)

    def _trim(self) -> None:
        """Delete the changes that all consumers have acknowledged."""

        def attempt() -> bool:
            tx = self._in(layout.CATALOGUE)
            feed = load_feed(tx.get(layout.FEED))
            acknowledged = min(feed.consumers.values(), default=feed.head)
            last = min(acknowledged, feed.first + self._keyspace.batch_max - 2)
            for number in range(feed.first, last + 1):
                tx.delete(layout.LOG + layout.number(number))
            if last >= feed.first:
                tx.put(layout.FEED, dump_feed(dataclasses.replace(feed, first=last + 1)))
                tx.commit()
            return last < acknowledged

        for _ in range(ROUNDS_MAX):
            if not self._retried(attempt):
                return
