"""Deletes garbage (blobs that are no longer referenced) after a grace period. See invariant I4 in DESIGN.md.

A batch of up to a thousand blobs takes only a few commits, so the sweep outpaces the writes that make garbage.

If a storage backend is unavailable, or deletes on it are suspended, the collector skips it so that the other backends
are not delayed. It tries that backend again after all other garbage is gone.
"""

from __future__ import annotations

import logging
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from bleepstore import runtime
from bleepstore.core.clock.moment import Moment
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.gc import quarantine
from bleepstore.core.gc.delete_guard import DeleteGuard, backends_of
from bleepstore.core.gc.pins import is_pinned
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.iterate import parts_of
from bleepstore.core.store import Store
from bleepstore.domain.types import BlobRef, Content, Garbage, GarbageKind, Upload
from bleepstore.metadata.base import GARBAGE_BATCH_MAX
from bleepstore.storage.base import ObjectStorage, name_in

BATCH_ROWS_MAX = GARBAGE_BATCH_MAX
SINGLES_MAX = 64  # rows in a batch that need commits of their own
BATCH_SLOW_S = 15.0  # a batch of twice this time still ends before DELETE_WITHIN_S, and before the lease does
BACKLOG_MAX = 100_000
DEFERRED_MAX = 10_000  # the number of deferred garbage rows that one batch can skip
FAR_FUTURE_MS = 1 << 50
AHEAD_ROWS_MAX = 1_000  # the most rows searched for future timestamps; few enough to read on the gevent hub at once
RECHECK_AFTER_S = 10.0
DELETE_WITHIN_S = 60.0  # a delete must start within this time after the `DeleteGuard` was checked
DISK_THREADS = 4  # that delete at a time; the rest of the pool stays free for requests
REMOTE_THREADS = 16


_log = logging.getLogger("bleepstore.sweep")


class GarbageCollector:
    """Deletes unreferenced blobs in batches, and counts them in `report`. Not thread-safe or greenlet-safe."""

    def __init__(
        self,
        store: Store,
        guard: DeleteGuard,
        report: SweepReport,
        *,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._store = store
        self._guard = guard
        self._report = report
        self._monotonic = monotonic
        self._deferred: set[int] = set()  # ids of the garbage rows that could not be deleted
        self._allowed: dict[str, float] = {}  # backends that allowed deletes in this batch, and until when
        self._refused: set[str] = set()  # backends found to block deletes since `_deferred` was last cleared
        self._unavailable: set[str] = set()  # backends that failed since then (only with several backends)
        self._failure: Exception | None = None  # the first error from an unavailable backend
        self._left = Counter[str]()  # by backend name, this batch's blobs on backends that are not configured
        self._names = frozenset(backends_of(store.storage))
        self._batch_rows = SINGLES_MAX
        self._may_exist = True

    def run(self, now: Moment) -> bool:
        """Delete one batch of the blobs that have been unreferenced for the grace period.

        Return whether more may remain.

        If the store has only one backend, a failed delete raises its error after the batch. If it has several, the
        first error is saved. A later call to `run()` raises it, once the garbage on the working backends has been
        deleted.
        """
        self._may_exist = True
        if is_pinned(self._store.metadata, self._store.now_ms()):
            return False  # a backup is running
        # Read extra rows to skip the deferred ones, so that they do not block the garbage after them.
        limit = self._batch_rows + min(len(self._deferred), DEFERRED_MAX)
        rows = rows_older_than(self._store.metadata.garbage, now, self._store.garbage_grace_s, limit)
        waiting = self._not_deferred(rows)
        if not waiting:
            failure, self._failure = self._failure, None
            if failure is None and self._refused and self._is_still_refused():
                return False  # the remaining garbage is blocked until the operator acts
            self._deferred.clear()
            self._unavailable.clear()
            self._refused.clear()
            if failure is not None:
                raise failure
            waiting = list(rows)
        if waiting:
            self._collect(waiting[: self._batch_rows], now)
        while self._left:
            quarantine.expect(self._store.metadata, *self._left.popitem(), now)
        return bool(waiting)

    def exists(self) -> bool:
        """Return whether there is any garbage, however young. Once there is none, only `run` looks again."""
        self._may_exist = self._may_exist and bool(self._store.metadata.garbage(FAR_FUTURE_MS, 1))
        return self._may_exist

    def _is_still_refused(self) -> bool:
        return all(self._guard.rejection(name) is not None for name in self._refused)

    def _collect(self, rows: Sequence[Garbage], now: Moment) -> None:
        """Collect one batch, and choose the size of the next: larger while that helps, and smaller if this one is slow.

        After a failure of the metadata, batches start again from a single row, which singles out a row that causes it.
        """
        size, self._batch_rows, began_s = self._batch_rows, 1, self._monotonic()
        try:
            left, errors = self._condemn_and_delete(rows, now)
        except Exception:
            if len(rows) == 1:
                self._deferred.add(rows[0].id)
            raise
        if self._monotonic() - began_s > BATCH_SLOW_S:
            self._batch_rows = max(len(rows) // 2, 1)
        else:
            self._batch_rows = max(len(rows) - left, 1) if left else min(2 * size, BATCH_ROWS_MAX)
        if errors and len(self._names) == 1:
            raise errors[0]
        self._failure = self._failure or next(iter(errors), None)

    def _condemn_and_delete(self, rows: Sequence[Garbage], now: Moment) -> tuple[int, list[Exception]]:
        """Return the number of rows for which the batch had no room, and the errors of the backends."""
        metadata, until_s = self._store.metadata, time.monotonic() + DELETE_WITHIN_S
        self._allowed.clear()
        self._deferred.update([row.id for row in runtime.paced(rows) if self._must_wait(row)])
        together = metadata.condemn_each(self._not_deferred(rows), now.steady_ms)
        others = [row for row in self._not_deferred(rows) if row not in together]
        singles = others[:SINGLES_MAX]
        found = runtime.gather([partial(self._condemn, row, now) for row in singles], metadata.writes_at_once)
        condemned = {**together, **dict(zip(singles, found, strict=True))}
        # Check for a GC pin only now, after the blobs are condemned. A backup that started before they were condemned
        # may need them.
        is_paused = is_pinned(metadata, self._store.now_ms())
        for row, blobs in condemned.items():
            if is_paused or any(self._is_blocked(name_in(blob)) for blob in blobs):
                self._deferred.add(row.id)
        due = {blob: row for row in self._not_deferred(rows) for blob in condemned.get(row, ())}
        gone, errors = self._delete(due, until_s)
        forgets = [partial(metadata.forget, row.id, gone.pop(row)) for row in singles if row in gone]
        runtime.gather([partial(metadata.forget_each, gone), *forgets], metadata.writes_at_once)
        return len(others) - len(singles), errors

    def _not_deferred(self, rows: Iterable[Garbage]) -> list[Garbage]:
        return [row for row in rows if row.id not in self._deferred]

    def _condemn(self, row: Garbage, now: Moment) -> Sequence[BlobRef]:
        self._recheck(row)
        return self._store.metadata.condemn(row.id, now.steady_ms)

    def _recheck(self, row: Garbage) -> None:
        """Ask the metadata engine to confirm that no object needs the blobs that `row` lists for deletion.

        If a blob is still needed, the engine cancels its deletion, and this method logs an error.
        """
        if self._store.metadata.spare(row):
            self._report.garbage_spared += 1
            advice = "Blobs recorded as garbage were kept because an object still needs them. Run `bleepstore fsck`"
            _log.error("sweep.garbage_spared", extra={"kind": row.kind.value, "ref": row.ref, "advice": advice})

    def _must_wait(self, row: Garbage) -> bool:
        """Return whether to postpone `row`, because some of its blobs may be on a backend that cannot delete now."""
        if row.kind is GarbageKind.BLOB:
            return self._is_blocked(name_in(BlobRef(row.ref)))
        closed = {name for name in self._names if self._is_blocked(name)}
        if not closed:
            return False
        # A deleted bucket's open uploads cannot be listed, so their parts may be on any backend.
        return closed == self._names or row.kind is GarbageKind.BUCKET or has_parts_on(self._store, row.ref, closed)

    def _is_blocked(self, name: str) -> bool:
        """Return whether garbage collection must skip the storage backend `name` for now.

        A backend is skipped if it has failed, or if the safety checks in `DeleteGuard` do not allow deletes on it.
        """
        if name in self._unavailable or name in self._refused:
            return True
        if time.monotonic() > self._allowed.get(name, 0.0):
            try:
                if self._guard.rejection(name) is not None:
                    self._refused.add(name)
                    return True
            except Exception as error:
                if len(self._names) == 1:
                    raise
                self._unavailable.add(name)
                self._failure = self._failure or error
                return True
            self._allowed[name] = time.monotonic() + RECHECK_AFTER_S
        return False

    def _delete(
        self, rows: Mapping[BlobRef, Garbage], until_s: float
    ) -> tuple[dict[Garbage, list[BlobRef]], list[Exception]]:
        """Delete the blobs of `rows` until the deadline. Return the deleted blobs by row, and the backends' errors."""
        by_name = defaultdict[str, list[BlobRef]](list)
        for blob in rows:
            by_name[name_in(blob)].append(blob)
        deleted: list[BlobRef] = []
        errors: dict[str, Exception] = {}  # by backend

        def delete_share(holder: ObjectStorage, share: Sequence[BlobRef]) -> None:
            name, own = name_in(share[0]), list[BlobRef]()
            try:
                if name not in errors:
                    holder.threads.offload(delete_all, holder, share, until_s, own)
            except Exception as error:
                errors.setdefault(name, error)
                self._deferred.update(rows[blob].id for blob in share[len(own) :][: holder.deletes_at_once])
                if len(self._names) > 1:
                    self._unavailable.add(name)
            deleted.extend(own)

        jobs = []
        for blobs in by_name.values():
            holder = self._store.storage.holder(blobs[0])
            threads = DISK_THREADS if holder.threads is runtime.DISK else REMOTE_THREADS
            count = min(threads, len(blobs))
            jobs += [partial(delete_share, holder, blobs[first::count]) for first in range(count)]
        runtime.gather(jobs, REMOTE_THREADS)
        gone = defaultdict[Garbage, list[BlobRef]](list)
        for blob in deleted:
            gone[rows[blob]].append(blob)
        self._count([blob for blob in deleted if not Content(blob).origin_ref])  # the others are only forgotten
        return gone, [*errors.values()]

    def _count(self, deleted: Sequence[BlobRef]) -> None:
        self._report.blobs_deleted += len(deleted)
        if self._store.limits.orphan_keep_s:
            self._left.update(name for name in map(name_in, deleted) if name not in self._names)


class Backlog(NamedTuple):
    """The garbage rows whose grace period has ended, up to BACKLOG_MAX, and how long ago that of the oldest ended."""

    rows: int
    age_s: float


def backlog(store: Store) -> Backlog:
    before_ms = StoreClock(store).peek().moment().before(store.garbage_grace_s)
    oldest = store.metadata.garbage(before_ms, 1)
    if not oldest:
        return Backlog(0, 0.0)
    return Backlog(store.metadata.count_garbage(before_ms, BACKLOG_MAX), (before_ms - oldest[0].created_ms) / 1_000)


def rows_older_than[Row: (Garbage, Upload)](
    read: Callable[[int, int], Sequence[Row]], now: Moment, age_s: float, limit: int
) -> Sequence[Row]:
    """Return up to `limit` rows that are at least `age_s` seconds old, oldest first.

    The rows are fetched by calling `read(before_ms, limit)`.

    A row can have a timestamp in the future if the wall clock has been set back. Such a row is returned only if its
    real age is at least `age_s` and no correctly dated row is old enough.
    """
    rows = read(now.before(age_s), limit)
    if rows or not now.was_ahead():
        return rows
    # `is_past` works out a row's real age from the history of wall-clock readings that `now` carries.
    return [row for row in read(FAR_FUTURE_MS, AHEAD_ROWS_MAX) if now.is_past(row.created_ms, age_s)][:limit]


def has_parts_on(store: Store, upload_id: str, names: Collection[str]) -> bool:
    """Return whether any part of an upload is stored on one of the named backends."""
    return any(name_in(part.blob) in names for part in parts_of(store.metadata, upload_id))


def delete_all(storage: ObjectStorage, blobs: Sequence[BlobRef], until_s: float, deleted: list[BlobRef]) -> None:
    """Delete blobs in order until the monotonic clock reaches `until_s`, or one fails, and add them to `deleted`.

    The deadline exists because the caller's check that the blobs are safe to delete can go stale. For example, if this
    process were suspended for hours, an operator might meanwhile restore older metadata that still refers to them.

    Blobs that miss the deadline are left for a later batch, which checks them again.
    """
    for first in range(0, len(blobs), storage.deletes_at_once):
        if time.monotonic() > until_s:
            return
        some = blobs[first : first + storage.deletes_at_once]
        if len(some) == 1:
            storage.delete(some[0])
        else:
            storage.delete_many(some)
        deleted.extend(some)
