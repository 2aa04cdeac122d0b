"""Group commit and batched reads for the key-value engines.

Concurrent calls for one bucket share their round trips to the database (bucket_queues.py):

* A *batch* of reads fetches the bucket's record and the newest versions from one snapshot, and then all inline bytes. A
  call joins only a batch that has not been sent, so it sees every commit that was acknowledged before the call began.
* A *group* of writes prefetches the rows of all its members. Each member then runs the ordinary code against an overlay
  (overlay.py), and the group commits once.

A member's result can depend on the writes of earlier members, so nobody gets a result before the commit has succeeded.
If the commit fails, or its outcome is unknown, all members get that error.

A call that does not suit a group is performed separately, as on an engine without groups.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import groupby
from typing import Any, Final, NamedTuple

from bleepstore.domain import quotas
from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import (
    Bucket,
    Condition,
    Content,
    Lookup,
    NewVersion,
    Published,
    Removal,
    Removed,
    Version,
    Versioning,
)
from bleepstore.metadata.base import BlobCondemned
from bleepstore.metadata.batching import copy_of
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.bucket_queues import BucketQueues
from bleepstore.metadata.kv.key_rows import content_of, heads
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.overlay import Overlay, Ungrouped
from bleepstore.metadata.kv.quotas import limits_key
from bleepstore.metadata.kv.rows import BucketRow, load_version
from bleepstore.metadata.kv.store import KeyValueStore
from bleepstore.metadata.threads import THREADS_MAX, WAIT_MAX_S
from bleepstore.runtime import Threads, paced

# These methods never block the hub, and must not wait in a pool thread. Pass them to `in_threads` as `except_for`.
GROUPED_METHODS: Final = frozenset({"bucket", "look_up", "publish", "publish_each", "remove"})
READS_MAX: Final = 64  # in one batch
KEYS_PER_WRITE: Final = 16  # a group has this many of a commit's keys for each member; a new object needs six
# After this many conflicts the members try separately, so that one contended key does not fail them all.
GROUP_ATTEMPTS_MAX: Final = 8
DISTANT_S: Final = 0.001  # the database counts as distant if no batch of reads has been faster than this


class _Read(NamedTuple):
    key: str | None  # None reads only the bucket
    inline: bool = False


class _Write(NamedTuple):
    """A member of a group. `attempt` makes the change in the given transaction, and commits that transaction."""

    attempt: Callable[[Transaction, BucketRow], Published | Removed]
    key: str
    version_id: str  # the id that the new version or delete marker gets if versioning is enabled
    ahead: Sequence[bytes] = ()  # further rows that the change reads
    user_id: str | None = None  # the user whose quota applies


class GroupingStore(KeyValueStore):
    """A key-value store whose concurrent reads and writes of objects share round trips and commits.

    The keyspace must implement `get_many`. Its `batch_max` limits the size of a group.
    """

    def __init__(self, *args: Any, **named: Any) -> None:
        super().__init__(*args, **named)
        self._group_max = self._keyspace.batch_max // KEYS_PER_WRITE
        self._reads = BucketQueues("metadata-reads", self._read_batch, READS_MAX, self._is_distant)
        self._writes: BucketQueues[_Write, Any] = BucketQueues(
            "metadata-writes", self._write_group, self._group_max, self._is_distant, lingers=True
        )
        self._offload = Threads(THREADS_MAX, WAIT_MAX_S).offload

    def close(self) -> None:
        self._writes.stop()
        self._reads.stop()
        super().close()

    def _is_distant(self) -> bool:
        return self._reads.fastest_s > DISTANT_S

    # -- reads ---------------------------------------------------------------------------------------------------

    def bucket(self, name: str) -> Bucket:
        with suppress(Ungrouped):
            return self._reads.call(name, _Read(None)).bucket
        return self._offload(super().bucket, name)

    def look_up(self, bucket: str, key: str, version_id: str | None = None, *, inline: bool = False) -> Lookup:
        if version_id is None:
            with suppress(Ungrouped):
                return self._reads.call(bucket, _Read(key, inline))
        return self._offload(partial(super().look_up, bucket, key, version_id, inline=inline))

    def _read_batch(self, name: str, reads: Sequence[_Read]) -> list[Lookup | Exception]:
        row_keys = {read.key: heads(read.key)[:2] for read in reads if read.key is not None}
        tx, row = self._change_in(name, [row_key for pair in row_keys.values() for row_key in pair])
        versions: dict[str | None, Version] = {}
        for key, (current, marker) in row_keys.items():
            if value := tx.get(current) or tx.get(marker):
                versions[key] = _decoded(value, name)
        bodies = {
            read: layout.INLINE + layout.number(version.sequence)
            for read in reads
            if read.inline and (version := versions.get(read.key)) and version.content.is_inline
        }
        if bodies:
            tx.read_ahead(*bodies.values())
        results: list[Lookup | Exception] = []
        for read in reads:
            version = versions.get(read.key)
            if version is None or read not in bodies:
                results.append(Lookup(row.bucket, version))
            elif (body := tx.get(bodies[read])) is None:
                results.append(Ungrouped())  # the version has been replaced since its row was read
            else:
                results.append(Lookup(row.bucket, version._replace(content=Content(is_inline=True, inline=body))))
        return results

    # -- writes --------------------------------------------------------------------------------------------------

    def publish(self, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        with suppress(Ungrouped):
            content = content_of(new.content)
            holder = None if content is None else self._register_early(new, condition, content)
            published: Published = self._writes.call(new.bucket, self._member(new, condition, op_id, holder))
            return published
        return self._offload(super().publish, new, condition, op_id)

    def publish_each(self, versions: Sequence[tuple[NewVersion, str]]) -> Sequence[Published | S3Error]:
        outcomes: list[Any] = []
        for name, run in groupby(versions, lambda each: each[0].bucket):
            outcomes += self._publish_in_groups(name, list(run))
        left = [each for each, outcome in zip(versions, outcomes, strict=True) if isinstance(outcome, Ungrouped)]
        for outcome in outcomes:
            if not isinstance(outcome, Published | S3Error | Ungrouped):
                raise outcome
        separate = iter(super().publish_each(left))
        return [next(separate) if isinstance(outcome, Ungrouped) else outcome for outcome in outcomes]

    def remove(self, removal: Removal, condition: Condition | None, op_id: str) -> Removed:
        # Removing a version by its id, or for a lifecycle rule, usually scans the key's other versions.
        if removal.version_id is None and removal.premise is None:
            attempt = partial(self._remove, removal=removal, condition=condition, op_id=op_id)
            with suppress(Ungrouped):
                removed: Removed = self._writes.call(removal.bucket, _Write(attempt, removal.key, removal.marker_id))
                return removed
        return self._offload(super().remove, removal, condition, op_id)

    def _member(self, new: NewVersion, condition: Condition | None, op_id: str, holder: int | None) -> _Write:
        """Return a publish as a member of a group. `holder` is the bucket that is registered with its content."""

        def attempt(tx: Transaction, row: BucketRow) -> Published:
            if holder not in (None, row.bucket.id):
                raise Ungrouped  # the bucket has been deleted and created again
            return self._publish(tx, row, new, condition, op_id, is_registered=True)

        content = content_of(new.content)
        ahead = () if content is None else (layout.REF_COUNT + content,)
        return _Write(attempt, new.key, new.version_id, ahead, quotas.counted(new.writer, new.owner_id))

    def _publish_in_groups(self, name: str, versions: Sequence[tuple[NewVersion, str]]) -> Sequence[object]:
        """Commit one bucket's versions in full groups, without its queue. Return the result or the error of each."""
        try:
            holder = self._offload(self._register_all, name, [new for new, _ in versions])
        except (Ungrouped, S3Error) as error:
            return [copy_of(error) if _concerns_all(error) else Ungrouped() for _ in versions]
        writes = [self._member(new, None, op_id, holder) for new, op_id in paced(versions)]
        results: list[object] = []
        for first in range(0, len(writes), self._group_max):
            group = writes[first : first + self._group_max]
            try:
                results += self._offload(self._write_group, name, group)
            except (Ungrouped, S3Error) as error:
                results += [copy_of(error) for _ in group]
        return results

    def _register_all(self, name: str, versions: Sequence[NewVersion]) -> int:
        """Do what `_register_early` does, with one commit for each scope. Raises: Ungrouped, S3Error."""
        bucket, step = self._read_bucket(name), self._keyspace.batch_max
        if any(new.completes or (new.guard and new.guard[:2] != (bucket.id, bucket.generation)) for new in versions):
            raise Ungrouped
        by_scope: dict[bytes, list[bytes]] = {}
        for content in filter(None, {content_of(new.content) for new in versions}):
            by_scope.setdefault(layout.content_scope(content), []).append(content)
        for scope, contents in by_scope.items():
            for first in range(0, len(contents), step):
                self._retried(partial(self._register_in, scope, contents[first : first + step], bucket.id))
        return bucket.id

    def _register_early(self, new: NewVersion, condition: Condition | None, content: bytes) -> int:
        """Register the bucket with a new version's content (see layout.py), and return the bucket's id.

        A registration is a commit in another scope. A group would have to make them one after another, so each member
        makes its own before it joins.

        Raises: Ungrouped if the write may well be rejected, which would leave an unused registration behind.
        """
        bucket_id = self._known_ids.get(new.bucket)
        if bucket_id is None or condition is not None or new.completes is not None or new.guard is not None:
            raise Ungrouped
        try:
            self._offload(self._register, content, bucket_id)
        except BlobCondemned:
            raise Ungrouped from None  # another error may take precedence
        return bucket_id

    def _write_group(self, name: str, writes: Sequence[_Write]) -> Sequence[Published | Removed | Exception]:
        for count in range(GROUP_ATTEMPTS_MAX):
            began_s = time.monotonic()
            try:
                return self._attempt_group(name, writes)
            except Conflict:
                self._back_off(count, began_s)
        raise Ungrouped

    def _attempt_group(self, name: str, writes: Sequence[_Write]) -> list[Published | Removed | Exception]:
        """Run the members in order and commit their writes. Return the result or the error of each.

        Raises: Conflict; NoSuchBucket; the engine's errors; Ungrouped if the members must be committed separately.
        """
        tx, row = self._begin_group(name, writes)
        results: list[Published | Removed | Exception] = []
        has_written = False
        for write in writes:
            overlay = Overlay(tx)
            try:
                results.append(write.attempt(overlay, row))
            except Exception as error:
                if overlay.has_written or _concerns_all(error):
                    raise
                results.append(error)
            has_written |= overlay.has_written
        if not tx.fits:
            raise Ungrouped
        if has_written:
            try:
                tx.commit()
            except S3Error as error:
                if _concerns_all(error):
                    raise
                raise Ungrouped from None  # the database has rejected one member's data, or the group's size
        return results

    def _begin_group(self, name: str, writes: Sequence[_Write]) -> tuple[Transaction, BucketRow]:
        """Begin a group's transaction, and prefetch the rows that its members will read. Raises: NoSuchBucket."""
        tx, row = self._change_in(name, list({key for write in writes for key in (*heads(write.key), *write.ahead)}))
        if further := {key for write in writes for key in _further_rows(tx, row, write)}:
            tx.read_ahead(*further)
        if limits := {limits_key(write.user_id) for write in writes if write.user_id is not None}:
            tx.beside(layout.QUOTAS).read_ahead(*limits)
        return tx, row


def _further_rows(tx: Transaction, row: BucketRow, write: _Write) -> Iterator[bytes]:
    """Yield the keys of the other rows that a write reads: its version id's, or the old content's reference count."""
    if row.bucket.versioning is Versioning.ENABLED:
        yield layout.BY_ID + layout.ended(write.key) + write.version_id.encode()
    elif (value := tx.get(heads(write.key)[0])) and (content := content_of(_decoded(value, "").content)):
        yield layout.REF_COUNT + content


def _decoded(value: bytes, bucket: str) -> Version:
    """Decode a key's newest version. Raises: Ungrouped if the row is damaged, so that only its own callers fail."""
    try:
        return load_version(value, bucket, is_current=True)
    except ValueError, LookupError, TypeError:
        raise Ungrouped from None


def _concerns_all(error: Exception) -> bool:
    """Return whether an error is about the database or the whole transaction, and not about one member."""
    return isinstance(error, Conflict | ServiceUnavailable | SlowDown) and not isinstance(error, BlobCondemned)
