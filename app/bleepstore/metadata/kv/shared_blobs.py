"""Condemns a blob or an upload that several buckets may share, so that the sweep can delete it.

Each of those buckets has its own reference count, and one commit cannot span several buckets. Condemning therefore
takes several steps, which layout.py describes.
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Callable

from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.feed import Feed
from bleepstore.metadata.kv.keyspace import Conflict
from bleepstore.metadata.kv.rows import Age, ContentRow, RefCount, dump_content, load_content, load_ref_count


class Verdict(enum.Enum):
    CONDEMNED = enum.auto()
    IN_USE = enum.auto()  # a row refers to the content, or a newer garbage item exists for it


class SharedBlobs(Feed):
    def _content(self, content: bytes) -> ContentRow:
        value = self._value(layout.content_scope(content), content)
        return load_content(value) if value else ContentRow()

    def _condemn_content(self, content: bytes, age: Age | None, now_ms: int) -> Verdict:
        """Condemn a content (a blob, or an upload's parts), so that the sweep can delete it.

        The content is not condemned if it is in use, or if it gains a reference during this call. The parameter `age`
        is the creation time and id of the garbage item that is being swept, or None for an orphan. The call is safe to
        repeat after an interruption.
        """
        return self._retried(lambda: self._try_condemn(content, age, now_ms))

    def _try_condemn(self, content: bytes, age: Age | None, now_ms: int) -> Verdict:
        tx = self._in(layout.content_scope(content))
        value = tx.get(content)
        row = load_content(value) if value else ContentRow()
        if self._is_in_use(row, content, age):
            if row.condemned_ms is None:
                self._lift_fences(content, row)
            return Verdict.IN_USE
        if row.condemned_ms is not None:
            return Verdict.CONDEMNED
        for holder in row.holders:
            self._fence(holder, content, age)
        tx.put(content, dump_content(dataclasses.replace(row, condemned_ms=now_ms)))
        tx.put(layout.CONDEMNED + layout.number(now_ms) + content, b"")
        tx.commit()
        return Verdict.CONDEMNED

    def _is_in_use(self, row: ContentRow, content: bytes, age: Age | None) -> bool:
        return any(_is_used(self._ref_count(holder, content), age) for holder in row.holders)

    def _ref_count(self, bucket_id: int, content: bytes) -> RefCount:
        return load_ref_count(self._value(layout.bucket_scope(bucket_id), layout.REF_COUNT + content))

    def _fence(self, bucket_id: int, content: bytes, age: Age | None) -> None:
        tx = self._in(layout.bucket_scope(bucket_id))
        ref_count = load_ref_count(tx.get(layout.REF_COUNT + content))
        if _is_used(ref_count, age):
            raise Conflict
        if not ref_count.is_fenced:
            self._put_ref_count(tx, content, dataclasses.replace(ref_count, is_fenced=True))
            tx.commit()

    def _lift_fences(self, content: bytes, row: ContentRow) -> None:
        """Allow new references to a content (a blob, or an upload's parts) again, by lifting its fences.

        Before the sweep condemns a content, it *fences* it: it sets `is_fenced` in each bucket's reference count, so
        that the bucket rejects new references. The fences stay set if the sweep is interrupted or then finds the
        content in use. This method clears them.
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
        for holder in fenced:
            self._change_ref_count(holder, content, lambda ref_count: dataclasses.replace(ref_count, is_fenced=False))

    def _change_ref_count(self, bucket_id: int, content: bytes, change: Callable[[RefCount], RefCount]) -> None:
        def attempt() -> None:
            tx = self._in(layout.bucket_scope(bucket_id))
            ref_count = load_ref_count(tx.get(layout.REF_COUNT + content))
            self._put_ref_count(tx, content, change(ref_count))
            tx.commit()

        self._retried(attempt)


def _is_used(ref_count: RefCount, age: Age | None) -> bool:
    """Return whether one bucket still needs the shared content, so that the sweep must not condemn it.

    The bucket needs the content in either of these cases:

     * Metadata rows in the bucket still refer to the content.
     * The bucket has a garbage item for the content that is newer than the garbage item being swept.

    The parameter `age` is the creation time and id of the item being swept. An orphan has no such item, so `age` is
    then None, and any garbage item in the bucket counts as newer.
    """
    if ref_count.count or ref_count.garbage is None:
        return bool(ref_count.count)
    return age is None or ref_count.garbage > age
