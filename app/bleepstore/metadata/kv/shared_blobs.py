"""Garbage collection of blobs and multipart uploads that several buckets may share.

Before the garbage collector deletes such data, it *condemns* the data: it records that no new references are allowed.
Each bucket counts its own references to the data, and one commit cannot span several buckets. Condemning therefore
takes several steps, which layout.py describes.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from contextlib import suppress

from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.feed import Feed
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.rows import Age, ContentRow, RefCount, dump_content, load_content, load_ref_count


class SharedBlobs(Feed):
    def _condemn_content(self, content: bytes, age: Age | None, now_ms: int) -> bool:
        """Mark a blob or an upload's parts for deletion by the garbage collector, and forbid new references to them.

        Return False if a row refers to the data or a newer garbage item exists for it, even if only since this call
        began. The call is safe to repeat after an interruption.

        `age` identifies the garbage queue entry that is being processed, as a (creation time, id) pair. It is None for
        an orphan, which was found by scanning the storage and has no such entry.
        """
        return self._retried(lambda: self._try_condemn(content, age, now_ms))

    def _try_condemn(self, content: bytes, age: Age | None, now_ms: int) -> bool:
        tx = self._in(layout.content_scope(content))
        value = tx.get(content)
        row = load_content(value) if value else ContentRow()
        if self._is_in_use(row, content, age):
            if row.condemned_ms is None:
                self._lift_fences(content, row)
            return False
        if row.condemned_ms is not None:
            return True
        for holder in row.holders:
            self._fence(holder, content, age)
        _mark_condemned(tx, content, row, now_ms)
        tx.commit()
        return True

    def _condemn_unshared(self, bucket_id: int, ages: Mapping[bytes, Age], now_ms: int) -> set[bytes]:
        """Condemn many content items with one commit for each scope, and return those that are now condemned.

        This takes the same steps as `_condemn_content`, but only for unused items of which the bucket is the only
        holder. The caller passes all others to that method, including those whose commit met a conflict.
        """
        records = list(self._in_chunks(((layout.content_scope(each), each) for each in ages), rows_each=2))
        rows = {each: load_content(value) for tx, some in records for each in some if (value := tx.get(each))}
        own = [each for each, row in rows.items() if row.condemned_ms is None and [*row.holders] == [bucket_id]]
        fenced, condemned = set[bytes](), set[bytes]()
        for tx, keys in self._in_chunks(((layout.bucket_scope(bucket_id), layout.REF_COUNT + each) for each in own), 1):
            unused = [key[1:] for key in keys if load_ref_count(tx.get(key)) == RefCount(0, ages[key[1:]])]
            for content in unused:
                self._put_ref_count(tx, content, RefCount(0, ages[content], is_fenced=True))
            with suppress(Conflict):
                tx.commit()
                fenced.update(unused)
        for tx, some in records:
            for content in fenced.intersection(some):
                _mark_condemned(tx, content, rows[content], now_ms)
            with suppress(Conflict):
                tx.commit()
                condemned |= fenced.intersection(some)
        return condemned

    def _is_in_use(self, row: ContentRow, content: bytes, age: Age | None) -> bool:
        return any(_is_used(self._ref_count(holder, content), age) for holder in row.holders)

    def _fence(self, bucket_id: int, content: bytes, age: Age | None) -> None:
        tx = self._in(layout.bucket_scope(bucket_id))
        ref_count = load_ref_count(tx.get(layout.REF_COUNT + content))
        if _is_used(ref_count, age):
            raise Conflict
        if not ref_count.is_fenced:
            self._put_ref_count(tx, content, dataclasses.replace(ref_count, is_fenced=True))
            tx.commit()

    def _lift_fences(self, content: bytes, row: ContentRow) -> None:
        """Let every bucket accept new references to a blob or an upload's parts again.

        Before the garbage collector deletes data, it blocks new references by setting the flag `is_fenced` in each
        bucket's `RefCount` record. This method clears those flags when the data turns out to be in use after all. That
        includes any flags that an earlier, interrupted collection had set.
        """
        fenced = [holder for holder in row.holders if self._ref_count(holder, content).is_fenced]
        if not fenced:
            return
        tx = self._in(layout.content_scope(content))
        value = tx.get(content)
        if value is None or load_content(value) != row:
            raise Conflict
        # Rewrite the record first. Any attempt that relies on these fences has read the old record, and will conflict.
        tx.put(content, dump_content(dataclasses.replace(row, epoch=row.epoch + 1)))
        tx.commit()
        self._lift_each_fence([(holder, content) for holder in fenced])

    def _lift_each_fence(self, fences: Sequence[tuple[int, bytes]]) -> None:
        """Clear the flag `is_fenced` for each pair of a bucket's id and a content item."""

        def attempt() -> None:
            keys = ((layout.bucket_scope(holder), layout.REF_COUNT + content) for holder, content in fences)
            for tx, some in self._in_chunks(keys, rows_each=1):
                for key in some:
                    self._put_ref_count(tx, key[1:], dataclasses.replace(load_ref_count(tx.get(key)), is_fenced=False))
                tx.commit()

        self._retried(attempt)


def _mark_condemned(tx: Transaction, content: bytes, row: ContentRow, now_ms: int) -> None:
    tx.put(content, dump_content(dataclasses.replace(row, condemned_ms=now_ms)))
    tx.put(layout.CONDEMNED + layout.number(now_ms) + content, b"")


def _is_used(ref_count: RefCount, age: Age | None) -> bool:
    """Return whether one bucket still needs a shared blob or upload, so that the garbage collector must keep it.

    `age` is the (creation time, id) of the garbage queue entry that the collector is processing. It is None if the
    collector found the data by scanning the storage.

    The data is kept if metadata rows in the bucket refer to it. It is also kept if the bucket has queued it for
    deletion more recently than `age`. The deletion is then left to that newer entry.
    """
    if ref_count.count or ref_count.garbage is None:
        return bool(ref_count.count)
    # Data that was found by a scan has no entry of its own, so any entry counts as newer.
    return age is None or ref_count.garbage > age
