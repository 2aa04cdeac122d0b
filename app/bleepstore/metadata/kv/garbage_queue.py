"""Reads the garbage queue of a key-value store, and postpones its items."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Sequence
from functools import partial
from heapq import merge
from itertools import groupby, islice

from bleepstore.domain.types import Garbage, GarbageKind
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.garbage_check import GarbageCheck
from bleepstore.metadata.kv.rows import Age, load, load_bucket, load_ref_count


class GarbageQueue(GarbageCheck):
    def garbage(self, before_ms: int, limit: int) -> Sequence[Garbage]:
        lists = [self._garbage_in(bucket_id, before_ms, limit) for bucket_id in self._scope_ids()]
        ids = sorted(id_ for _, id_ in islice(merge(*lists), max(limit, 0)))
        found = [each for at, some in groupby(ids, layout.bucket_of) for each in self._garbage_items(at, list(some))]
        return sorted(found, key=lambda each: (each.created_ms, each.id))

    def count_garbage(self, before_ms: int, limit: int) -> int:
        count = 0
        for bucket_id in self._scope_ids():
            count += len(self._garbage_in(bucket_id, before_ms, limit - count))
        return count

    def postpone_garbage(self, contents: Sequence[tuple[GarbageKind, str]], now_ms: int) -> None:
        for kind, ref in contents:
            content = layout.blob_content(ref) if kind is GarbageKind.BLOB else layout.upload_content(ref)
            for holder in self._content(content).holders:
                if self._retried(partial(self._postpone, holder, content, kind, ref, now_ms)):
                    break  # this item supersedes the older ones of all other buckets

    def _postpone(self, bucket_id: int, content: bytes, kind: GarbageKind, ref: str, now_ms: int) -> bool:
        """Replace a bucket's garbage item by a new one. A sweep that has read the old item finds it superseded.

        Return whether the bucket has an item from `now_ms` or later.
        """
        tx = self._in(layout.bucket_scope(bucket_id))
        ref_count = load_ref_count(tx.get(layout.REF_COUNT + content))
        old = ref_count.garbage
        if old is None or ref_count.is_fenced:
            return False
        if old[0] >= now_ms:
            return True
        item, bucket = tx.get(layout.GARBAGE + layout.number(old[1])), tx.get(layout.BUCKET)
        if item and bucket and load(item)[:2] == [kind, ref]:  # a part's blob has the item of its whole upload
            self._drop_garbage(tx, old)
            new = self._add_garbage(tx, load_bucket(bucket).bucket, kind.value, ref, now_ms)
            self._put_ref_count(tx, content, dataclasses.replace(ref_count, garbage=new))
            tx.commit()
            return True
        return False

    def _garbage_in(self, bucket_id: int, before_ms: int, limit: int) -> list[Age]:
        tag = layout.GARBAGE_BY_AGE
        end = tag + layout.number(max(before_ms, 0))
        rows = self._keyspace.scan(layout.bucket_scope(bucket_id), tag, end, limit)
        return [(int.from_bytes(key[1:9], "big"), int.from_bytes(key[9:], "big")) for key, _ in rows]

    def _garbage_items(self, bucket_id: int, ids: Sequence[int]) -> Iterable[Garbage]:
        """Yield the items with these ascending ids. Items of a similar age have similar ids, so a scan finds most."""
        scope, keys = layout.bucket_scope(bucket_id), [layout.GARBAGE + layout.number(id_) for id_ in ids]
        scanned = dict(self._keyspace.scan(scope, keys[0], keys[-1] + b"\x00", 2 * len(keys)))
        for id_, key in zip(ids, keys, strict=True):
            if entry := scanned.get(key) or self._keyspace.get(scope, key):
                kind, ref, created_ms = load(entry.value)
                yield Garbage(id_, GarbageKind(kind), ref, created_ms)
