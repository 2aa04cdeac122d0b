"""Moves changes from the buckets' outboxes to the change feed's log. layout.py describes the protocol.

Only the outboxes of *active* buckets are read, so the cost of a poll does not depend on the number of idle buckets.
"""

from __future__ import annotations

import dataclasses
import threading
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from heapq import merge
from typing import Any, NamedTuple

from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.base import KeyValueBase
from bleepstore.metadata.kv.keyspace import BATCH_MAX, Conflict, Transaction
from bleepstore.metadata.kv.rows import FeedRow, dump, dump_feed, load, load_bucket, load_feed

ROUNDS_MAX = 1_000  # the most pages that one call takes from an outbox, or trims from the log
IDLE_MS = 1_000  # a bucket stops being active when its outbox has been empty for this long
TURN_MAX_S = 1.0  # how long a thread waits for another one's collection before it collects as well


class _Queued(NamedTuple):
    """A change in an outbox. The fields are in the order by which outboxes are merged."""

    committed_ms: int
    bucket_id: int
    number: int
    change: list[Any]


class Outboxes(KeyValueBase):
    def __init__(self, *args: Any, **named: Any) -> None:
        super().__init__(*args, **named)
        # A commit has a key for each change, and two for each bucket. There are half as many buckets as changes.
        self._moved_max = self._keyspace.batch_max * 2 // 5
        self._idle_since_ms: dict[int, int] = {}  # by bucket id
        self._has_checked_all = False
        self._turn = threading.Lock()
        self._turns_begun = self._turns_done = 0

    def _collect(self) -> None:
        """Move every change that has been committed so far to the log. Without a consumer, discard them.

        The threads of a process take turns, and one collection serves all those that were waiting when it began.
        """
        begun = self._turns_begun
        # Only remote engines are sure to run outside the hub, where waiting for a lock is safe.
        if not (self._keyspace.is_remote and self._turn.acquire(timeout=TURN_MAX_S)):
            self._collect_active()
            return
        try:
            if self._turns_done <= begun:
                self._turns_begun += 1
                self._collect_active()
                self._turns_done = self._turns_begun
        finally:
            self._turn.release()

    def _collect_active(self) -> None:
        now_ms = self._clock_ms()
        self._activate_waiting()
        active = self._ids_under(layout.ACTIVE)
        busy, known = self._drain(active), self._idle_since_ms
        idle = self._idle_since_ms = {id_: known.get(id_, now_ms) for id_ in active if id_ not in busy}
        for bucket_id, since_ms in idle.items():
            if abs(now_ms - since_ms) >= IDLE_MS:
                self._deactivate(bucket_id)

    def _activate_waiting(self) -> None:
        """Once in each process, activate the buckets with changes from a release that kept no list of active buckets."""
        if not self._has_checked_all:
            for bucket_id in self._scope_ids():
                if self._queued(bucket_id, 1):
                    self._activate(bucket_id)
            self._has_checked_all = True

    def _deactivate(self, bucket_id: int) -> None:
        """Take a bucket off the list of active buckets, unless it has changes or a writer gets in between."""
        with suppress(Conflict):
            catalogue, tx = self._in(layout.CATALOGUE), self._in(layout.bucket_scope(bucket_id))
            if catalogue.get(layout.ACTIVE + layout.number(bucket_id)) is None:
                return
            head = tx.get(layout.OUTBOX_HEAD)
            if self._queued(bucket_id, 1):
                return
            if tx.get(layout.BUCKET) is not None:
                tx.put(layout.OUTBOX_HEAD, head or dump([0, 0]))  # fails the commit of every writer that is under way
            tx.delete(layout.ANNOUNCED)
            tx.commit()
            self._retire(bucket_id)
            catalogue.delete(layout.ACTIVE + layout.number(bucket_id))
            catalogue.commit()

    def _queued(self, bucket_id: int, limit: int) -> list[_Queued]:
        rows = self._keyspace.scan(
            layout.bucket_scope(bucket_id), layout.OUTBOX, layout.prefix_end(layout.OUTBOX), limit
        )
        changes = ((layout.number_in(key), load(entry.value)) for key, entry in rows)
        return [_Queued(change[-1], bucket_id, number, change) for number, change in changes]

    # -- moving changes ------------------------------------------------------------------------------------------

    def _drain(self, bucket_ids: Sequence[int]) -> set[int]:
        """Move the changes that these buckets have now to the log, and return the buckets that had any.

        A bucket is finished after a page that is not full, so writers cannot keep the caller here.
        """
        busy: set[int] = set()
        step = self._moved_max // 2
        for first in range(0, len(bucket_ids), step):
            waiting = bucket_ids[first : first + step]
            for _ in range(ROUNDS_MAX):
                pages = {id_: page for id_ in waiting if (page := self._queued(id_, self._moved_max))}
                if not pages:
                    break
                busy.update(pages)
                oldest = list(merge(*pages.values()))[: self._moved_max]
                done = self._retried(partial(self._move, oldest))
                self._retried(partial(self._forget, oldest, done))
                waiting = [
                    id_
                    for id_, page in pages.items()
                    if len(page) == self._moved_max or done.get(id_, 0) < page[-1].number
                ]
        return busy

    def _move(self, oldest: Sequence[_Queued]) -> dict[int, int]:
        """Append the changes that are not in the log yet. Return the number of each bucket's last change in the log."""
        tx = self._in(layout.CATALOGUE)
        last = {each.bucket_id: each.number for each in oldest}
        tx.read_ahead(layout.FEED, *(tag + layout.number(id_) for id_ in last for tag in (layout.CURSOR, layout.SCOPE)))
        feed = load_feed(tx.get(layout.FEED))
        if not feed.consumers:
            return last
        done: dict[int, int] = {}
        for id_, number in last.items():
            cursor = tx.get(layout.CURSOR + layout.number(id_))
            is_retired = tx.get(layout.SCOPE + layout.number(id_)) is None  # all its changes have been moved
            done[id_] = number if is_retired else load(cursor or b"0")
        changes = []
        for _, id_, number, change in oldest:
            # A scan need not be a snapshot, so it can miss a change and see the next one. A gap is real only if the
            # missing changes were discarded while the feed had no consumer.
            if number == done[id_] + 1 or (number > done[id_] and not self._has_queued(id_, number - 1)):
                done[id_] = number
                changes.append(change)
                tx.put(layout.CURSOR + layout.number(id_), dump(number))
        if changes:
            self._append(tx, feed, changes)
            tx.commit()
        return done

    def _has_queued(self, bucket_id: int, number: int) -> bool:
        return self._value(layout.bucket_scope(bucket_id), layout.OUTBOX + layout.number(number)) is not None

    def _append(self, tx: Transaction, feed: FeedRow, changes: Sequence[Sequence[Any]]) -> None:
        for number, change in enumerate(changes, feed.head + 1):
            tx.put(layout.LOG + layout.number(number), dump(change))
        tx.put(layout.FEED, dump_feed(dataclasses.replace(feed, head=feed.head + len(changes))))

    def _forget(self, changes: Iterable[_Queued], done: Mapping[int, int]) -> None:
        """Delete the changes that are in the log from their outboxes."""
        outboxes = {id_: self._in(layout.bucket_scope(id_)) for id_ in done}
        deleted = set()
        for _, id_, number, (_, kind, *_) in changes:
            if number <= done[id_]:
                outboxes[id_].delete(layout.OUTBOX + layout.number(number))
                if kind == "delete_bucket":
                    deleted.add(id_)
        for outbox in outboxes.values():
            outbox.commit()
        for id_ in deleted:
            self._retire(id_)

    # -- scopes that are no longer needed ------------------------------------------------------------------------

    def _retire(self, bucket_id: int) -> None:
        """Remove the remaining rows of a deleted bucket.

        Do nothing while the bucket still has uploads, object annotations, data that awaits garbage collection, or
        changes queued for the change feed. The deleting request, the feed and the sweep may all try this at once.
        """
        self._retried(partial(self._try_to_retire, bucket_id))

    def _try_to_retire(self, bucket_id: int) -> None:
        tx = self._in(layout.bucket_scope(bucket_id))
        value = tx.get(layout.BUCKET)
        if value is None or not load_bucket(value).is_deleted:
            return
        for tag in (layout.UPLOAD, layout.GARBAGE, layout.SLICE, layout.OUTBOX, layout.ANNOTATED):
            if tx.scan(tag, layout.prefix_end(tag), 1):
                return
        # Delete the bucket's scheduled rechecks, idempotency tokens and quota claims. This may take several commits.
        for tag in (layout.REMINDER, layout.TOKEN, layout.CLAIM):
            while leftovers := tx.scan(tag, layout.prefix_end(tag), BATCH_MAX):
                rest = self._in(tx.scope)
                for key, _ in leftovers:
                    rest.delete(key)
                rest.commit()
        for key in (layout.BUCKET, layout.NEXT_SEQUENCE, layout.OUTBOX_HEAD, layout.ANNOUNCED):
            tx.delete(key)
        tx.commit()
        self._unlist_scope(bucket_id)

    def _unlist_scope(self, bucket_id: int) -> None:
        tx = self._in(layout.CATALOGUE)
        tx.delete(layout.SCOPE + layout.number(bucket_id))
        tx.delete(layout.CURSOR + layout.number(bucket_id))
        tx.commit()
        self._blocks.pop(bucket_id, None)
