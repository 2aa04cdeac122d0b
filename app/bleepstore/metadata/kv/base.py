"""The base class of the key-value store, with the code that its mixins share.

It provides retries, bucket lookup, sequence numbers and reference counts, and it queues changes for the change feed.
"""

from __future__ import annotations

import dataclasses
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from random import random
from typing import NamedTuple

from bleepstore import runtime
from bleepstore.domain.errors import NoSuchBucket, ServiceUnavailable, SlowDown
from bleepstore.domain.types import Bucket
from bleepstore.metadata.base import BlobCondemned
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Conflict, Entry, Keyspace, Transaction
from bleepstore.metadata.kv.rows import (
    Age,
    BucketRow,
    ContentRow,
    RefCount,
    dump,
    dump_bucket,
    dump_content,
    dump_ref_count,
    load,
    load_bucket,
    load_content,
    load_ref_count,
)

ATTEMPTS_MAX = 100  # attempts at one change before the client gets SlowDown
PAUSE_MIN_S, PAUSE_MAX_S = 0.0005, 0.5  # Bounds of the pause between two attempts. The pause grows with each attempt.
SEQUENCE_BLOCK_MIN, SEQUENCE_BLOCK = 8, 256
# How long a process may use a reserved block of sequence numbers when other processes share the database. This must be
# shorter than a day as lifecycle rules count it, even in tests, which shorten that day.
SEQUENCES_S = 0.5
SCAN_PAGE = 1_000
KNOWN_IDS_MAX = 10_000


class _Block(NamedTuple):
    """A block of unused sequence numbers, [first, end), that this process has reserved and may use until `until_s`.

    `owner` identifies the block's bucket by name and creation time. The bucket id is not enough: if the metadata is
    restored to an earlier state, the same id can be assigned to a different bucket.
    """

    first: int
    end: int
    until_s: float
    owner: tuple[str, int]
    size: int  # as reserved


class KeyValueBase:
    """Base class of the mixins that make up `KeyValueStore`. `clock_ms` supplies the timestamps of the change feed."""

    def __init__(
        self,
        keyspace: Keyspace,
        *,
        inline_max_bytes: int,
        clock_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
        sleep: Callable[[float], None] = runtime.sleep,
    ) -> None:
        self.name = keyspace.name
        self.shared = keyspace.shared
        self.is_remote = keyspace.is_remote
        self.inline_max_bytes = min(inline_max_bytes, keyspace.value_max_bytes)
        self._keyspace = keyspace
        self._clock_ms = clock_ms
        self._sleep = sleep
        self._blocks: dict[int, _Block] = {}  # by bucket id
        self._block_sizes: dict[int, int] = {}  # of the next block, if the last one was not used up
        self._blocks_lock = threading.Lock()
        self._known_ids: dict[str, int] = {}  # cache: bucket name -> bucket id
        self._identities_generation = 0
        self._identities_lock = threading.Lock()

    # -- retries -------------------------------------------------------------------------------------------------

    def _retried[T](self, attempt: Callable[[], T]) -> T:
        """Call `attempt` until it does not raise Conflict, and return its result.

        Raises: SlowDown after ATTEMPTS_MAX attempts.
        """
        for count in range(ATTEMPTS_MAX):
            began_s = time.monotonic()
            try:
                return attempt()
            except Conflict:
                self._back_off(count, began_s)
        raise SlowDown

    def _back_off(self, count: int, began_s: float) -> None:
        """Pause after a conflict. The pause grows with the attempt's duration and the `count` of earlier attempts."""
        # For n competing writers to take turns, each must back off for about n times the length of an attempt.
        took_s = time.monotonic() - began_s
        self._sleep(min(PAUSE_MAX_S, max(PAUSE_MIN_S, took_s) * count) * random())

    def _in(self, scope: bytes) -> Transaction:
        return Transaction(self._keyspace, scope)

    def _in_chunks(
        self, keys: Iterable[tuple[bytes, bytes]], rows_each: int
    ) -> Iterator[tuple[Transaction, list[bytes]]]:
        """Divide (scope, key) pairs among as few transactions as possible, each of which has prefetched its keys.

        `rows_each` is the number of rows that the caller will read or write for each key.
        """
        by_scope, size = defaultdict[bytes, list[bytes]](list), self._keyspace.batch_max // rows_each
        for scope, key in keys:
            by_scope[scope].append(key)
        for scope, all_keys in by_scope.items():
            for first in runtime.paced(range(0, len(all_keys), size)):
                tx, some = self._in(scope), all_keys[first : first + size]
                tx.read_ahead(*some)
                yield tx, some

    def _value(self, scope: bytes, key: bytes) -> bytes | None:
        entry = self._keyspace.get(scope, key)
        return entry.value if entry else None

    def _walk(self, scope: bytes, start: bytes, end: bytes, page: int = SCAN_PAGE) -> Iterator[tuple[bytes, Entry]]:
        """Yield every entry with start <= key < end in one partition (`scope`) of the store, reading page by page."""
        while True:
            rows = self._keyspace.scan(scope, start, end, page)
            yield from rows
            if len(rows) < page:
                return
            start = rows[-1][0] + b"\x00"

    def _under(self, scope: bytes, prefix: bytes, page: int = SCAN_PAGE) -> Iterator[tuple[bytes, Entry]]:
        return self._walk(scope, prefix, layout.prefix_end(prefix), page)

    # -- buckets -------------------------------------------------------------------------------------------------

    def _bucket_id(self, name: str) -> int:
        value = self._value(layout.CATALOGUE, layout.NAME + name.encode())
        if value is None:
            raise NoSuchBucket(BucketName=name)
        id_: int = load(value)[0]
        return id_

    def _bucket_ids(self, name: str) -> Iterator[int]:
        """Yield the ids that the bucket `name` may have: first the cached id, if any, then the id in the database.

        If the metadata has been restored to an earlier state, the cached id may belong to a different bucket. Callers
        must therefore check the name in the bucket record that they read. Raises: NoSuchBucket.
        """
        known = self._known_ids.get(name)
        if known is not None:
            yield known
        self._known_ids.pop(name, None)
        id_ = self._bucket_id(name)
        if len(self._known_ids) >= KNOWN_IDS_MAX:
            self._known_ids.clear()
        self._known_ids[name] = id_
        yield id_

    def _read_bucket(self, name: str) -> Bucket:
        """Return the bucket with this name. Raises: NoSuchBucket."""
        for id_ in self._bucket_ids(name):
            bucket = self._live_bucket(id_)
            if bucket is not None and bucket.name == name:
                return bucket
        raise NoSuchBucket(BucketName=name)

    def _live_bucket(self, bucket_id: int) -> Bucket | None:
        """Return the bucket with this id, or None if it has been deleted."""
        entry = self._keyspace.get(layout.bucket_scope(bucket_id), layout.BUCKET)
        row = load_bucket(entry.value) if entry else None
        return None if row is None or row.is_deleted else row.bucket

    def _change_in(self, name: str, ahead: Sequence[bytes] = ()) -> tuple[Transaction, BucketRow]:
        """Begin a transaction on the rows of the bucket `name`. Return the transaction and the bucket's record.

        The commit fails if another writer changes the bucket's record first. If the commit succeeds while DeleteBucket
        is checking that the bucket is empty, DeleteBucket has to repeat its check.

        The row keys in `ahead` are prefetched.

        Raises: NoSuchBucket.
        """
        for id_ in self._bucket_ids(name):
            tx = self._in(layout.bucket_scope(id_))
            tx.read_ahead(layout.BUCKET, *ahead)
            value = tx.get(layout.BUCKET)
            row = load_bucket(value) if value else None
            if row is None or row.is_deleted or row.bucket.name != name:
                continue
            if row.is_fenced:
                # DeleteBucket sets this flag while it checks that the bucket is empty. Clearing the flag changes the
                # record, so DeleteBucket's commit conflicts and it starts again.
                row = dataclasses.replace(row, is_fenced=False)
                tx.put(layout.BUCKET, dump_bucket(row))
            return tx, row
        raise NoSuchBucket(BucketName=name)

    def _scope_ids(self) -> list[int]:
        """Return the ids of all buckets that may still have rows in the key-value store, in ascending order.

        The list includes deleted buckets whose garbage has not been collected yet.
        """
        return self._ids_under(layout.SCOPE)

    def _ids_under(self, tag: bytes) -> list[int]:
        return [layout.number_in(key) for key, _ in self._under(layout.CATALOGUE, tag)]

    # -- sequences -----------------------------------------------------------------------------------------------

    def _sequence(self, bucket: Bucket, above: int = 0) -> int:
        """Return a new sequence number greater than `above`.

        Processes that share the database can issue numbers out of order, because each reserves its own block of them.
        For example, one process may issue 2 after another has issued 257.

        Blocks expire, so two numbers can be out of order only if they are issued close together: within SEQUENCES_S
        seconds, plus the time taken by database commits. Lifecycle rules rely on this limit (see lifecycle.py).

        Raises: SlowDown, ServiceUnavailable.
        """
        # If another thread of this process wins the race to reserve a block, the retry takes a number from that block.
        return self._take(bucket, above) or self._retried(
            lambda: self._take(bucket, above) or self._reserve(bucket, above)
        )

    def _take(self, bucket: Bucket, above: int) -> int | None:
        """Take the next sequence number from the block of numbers that this process has reserved for the bucket.

        Return None if there is no such block, if it is used up or has expired, or if its next number is not greater
        than `above`.
        """
        now_s = time.monotonic() if self.shared else 0.0
        owner = bucket.name, bucket.created_ms
        with self._blocks_lock:
            block = self._blocks.pop(bucket.id, None)
            if block and above < block.first < block.end and now_s <= block.until_s and block.owner == owner:
                self._blocks[bucket.id] = _Block(block.first + 1, block.end, block.until_s, owner, block.size)
                return block.first
            if block and block.first < block.end:  # the rest is wasted, and a bucket's numbers are limited
                used = block.size - (block.end - block.first)
                self._block_sizes[bucket.id] = min(max(2 * used, SEQUENCE_BLOCK_MIN), SEQUENCE_BLOCK)
        return None

    def _reserve(self, bucket: Bucket, above: int) -> int:
        """Reserve a new block of sequence numbers for this process, and return the block's first number.

        The remaining numbers are kept for `_take`, and expire after SEQUENCES_S seconds.

        Raises: Conflict; ServiceUnavailable if the bucket has no numbers left.
        """
        size = self._block_sizes.get(bucket.id, SEQUENCE_BLOCK)
        first = self._reserve_range(bucket, above, size).start
        self._block_sizes.pop(bucket.id, None)
        until_s = time.monotonic() + SEQUENCES_S
        block = _Block(first + 1, first + size, until_s, (bucket.name, bucket.created_ms), size)
        with self._blocks_lock:  # if two threads have each reserved a block, keep the higher one
            self._blocks[bucket.id] = max(block, self._blocks.get(bucket.id, block))
        return first  # not checked for expiry, so the caller gets a number however long the reservation took

    def _reserve_range(self, bucket: Bucket, above: int, size: int) -> range:
        """Reserve `size` sequence numbers that are greater than `above`. Raises: the errors of `_reserve`."""
        tx = self._in(layout.bucket_scope(bucket.id))
        value = tx.get(layout.NEXT_SEQUENCE)
        first: int = max(load(value) if value else (bucket.id << layout.SEQUENCE_BITS) + 1, above + 1)
        if layout.bucket_of(first + size) != bucket.id:
            raise ServiceUnavailable(
                f"The bucket {bucket.name} has used all of its sequence numbers, and accepts no more changes. "
                "Copy its objects to a new bucket."
            )
        tx.put(layout.NEXT_SEQUENCE, dump(first + size))
        tx.commit()
        return range(first, first + size)

    # -- reference counts and garbage ----------------------------------------------------------------------------

    def _content(self, content: bytes) -> ContentRow:
        value = self._value(layout.content_scope(content), content)
        return load_content(value) if value else ContentRow()

    def _ref_count(self, bucket_id: int, content: bytes) -> RefCount:
        return load_ref_count(self._value(layout.bucket_scope(bucket_id), layout.REF_COUNT + content))

    def _register(self, content: bytes, bucket_id: int, *, home: int | None = None) -> None:
        """Record that a bucket may refer to `content`, which identifies a blob or a multipart upload.

        Call this before committing a row that refers to the content. It adds the bucket to `ContentRow.holders`, the
        list of buckets that the garbage collector checks before it deletes the content.

        `home` is the id of the bucket that stores an upload's parts. Pass it only when registering a new upload.

        Raises: BlobCondemned if the garbage collector has already marked the content for deletion.
        """
        self._retried(lambda: self._register_in(layout.content_scope(content), (content,), bucket_id, home))

    def _register_in(self, scope: bytes, contents: Sequence[bytes], bucket_id: int, home: int | None = None) -> None:
        """Make one attempt at `_register` for content items of one scope. Raises: BlobCondemned, Conflict."""
        tx = self._in(scope)
        if len(contents) > 1:
            tx.read_ahead(*contents)
        for content in contents:
            value = tx.get(content)
            if value is None and content.startswith(layout.UPLOAD) and home is None:
                raise BlobCondemned  # the upload was swept so long ago that even its record has expired
            row = load_content(value) if value else ContentRow(home=home)
            if row.condemned_ms is not None:
                raise BlobCondemned
            if bucket_id not in row.holders:
                tx.put(content, dump_content(dataclasses.replace(row, holders=(*row.holders, bucket_id))))
        tx.commit()

    def _count(self, tx: Transaction, bucket: Bucket, deltas: Mapping[bytes, int], released_ms: int) -> None:
        """Apply `deltas` to the bucket's reference counts.

        `deltas` maps each blob or multipart upload to the change in its count. If a count drops to zero, the blob or
        upload is queued for garbage collection.

        Raises: BlobCondemned on an attempt to refer to data that the garbage collector is about to delete; Conflict.
        """
        for content, delta in deltas.items():
            ref_count = load_ref_count(tx.get(layout.REF_COUNT + content))
            # The garbage collector sets `is_fenced` before it deletes the data, to prevent new references.
            if ref_count.is_fenced and delta >= 0:
                raise BlobCondemned
            count = ref_count.count + delta
            if count < 0:
                tx.confirm()
                raise AssertionError(f"{content!r} has {ref_count.count} references and loses {-delta}")
            garbage = ref_count.garbage
            if count and garbage:
                self._drop_garbage(tx, garbage)
                garbage = None
            if not count and delta < 0:
                kind = "blob" if content.startswith(b"b") else "manifest"
                garbage = self._add_garbage(tx, bucket, kind, content[1:].decode(), released_ms)
            self._put_ref_count(tx, content, RefCount(count, garbage, ref_count.is_fenced))

    def _put_ref_count(self, tx: Transaction, content: bytes, ref_count: RefCount) -> None:
        tx.put(layout.REF_COUNT + content, None if ref_count == RefCount() else dump_ref_count(ref_count))

    def _add_garbage(self, tx: Transaction, bucket: Bucket, kind: str, ref: str, created_ms: int) -> Age:
        id_ = self._sequence(bucket)  # entries in the garbage queue use sequence numbers as their ids
        tx.put(layout.GARBAGE + layout.number(id_), dump([kind, ref, created_ms]))
        tx.put(layout.GARBAGE_BY_AGE + layout.number(created_ms) + layout.number(id_), b"")
        return created_ms, id_

    def _drop_garbage(self, tx: Transaction, age: Age) -> None:
        created_ms, id_ = age
        tx.delete(layout.GARBAGE + layout.number(id_))
        tx.delete(layout.GARBAGE_BY_AGE + layout.number(created_ms) + layout.number(id_))

    # -- the outbox ----------------------------------------------------------------------------------------------

    def _log(self, tx: Transaction, row: BucketRow, op_id: str, kind: str, key: str = "", version_id: str = "") -> None:
        """Record a change for the change feed, by appending it to the bucket's queue of changes (its outbox).

        Do nothing if the change feed has no consumer.
        """
        if not row.feeds:
            return
        tx.read_ahead(layout.OUTBOX_HEAD, layout.ANNOUNCED)
        value = tx.get(layout.OUTBOX_HEAD)  # before the bucket is activated (layout.py)
        if tx.get(layout.ANNOUNCED) is None:
            self._activate(row.bucket.id)
            tx.put(layout.ANNOUNCED, b"")
        head, last_ms = load(value) if value else (0, 0)
        # The outboxes are merged by time, so a bucket's timestamps must not decrease, even if the clock is set back.
        now_ms = max(self._clock_ms(), last_ms)
        tx.put(layout.OUTBOX_HEAD, dump([head + 1, now_ms]))
        tx.put(layout.OUTBOX + layout.number(head + 1), dump([op_id, kind, row.bucket.name, key, version_id, now_ms]))

    def _activate(self, bucket_id: int) -> None:
        """Make the readers of the change feed look at a bucket's outbox."""
        tx = self._in(layout.CATALOGUE)
        tx.put(layout.ACTIVE + layout.number(bucket_id), b"")
        self._retried(tx.commit)
