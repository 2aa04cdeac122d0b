"""Deletes garbage (blobs that are no longer referenced) after a grace period. See invariant I4 in DESIGN.md.

If a storage backend is unavailable, or deletes on it are suspended, the collector skips it so that the other backends
are not delayed. It tries that backend again after all other garbage is gone.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import TypeVar

from bleepstore import runtime
from bleepstore.core.clock.moment import Moment
from bleepstore.core.gc import quarantine
from bleepstore.core.gc.delete_guard import DeleteGuard, backends_of
from bleepstore.core.gc.pins import is_pinned
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.iterate import parts_of
from bleepstore.core.store import Store
from bleepstore.domain.types import BlobRef, Content, Garbage, GarbageKind, Upload
from bleepstore.metadata.base import GARBAGE_SLICE_MAX
from bleepstore.storage.base import ObjectStorage, name_in

BATCH_ROWS_MAX = GARBAGE_SLICE_MAX
BATCH_MAX_S = 0.020
DEFERRED_MAX = 10_000  # the number of deferred garbage rows that one batch can skip
FAR_FUTURE_MS = 1 << 50
AHEAD_ROWS_MAX = 1_000  # the most rows searched for future timestamps; few enough to read on the gevent hub at once
RECHECK_AFTER_S = 10.0
DELETE_WITHIN_S = 60.0  # a delete must start within this time after the `DeleteGuard` was checked
CONCURRENCY_MAX = 16  # garbage rows processed concurrently if a backend is remote, where deleting is mostly waiting


Row = TypeVar("Row", Garbage, Upload)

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
        backends = backends_of(store.storage)
        self._names = frozenset(backends)
        is_remote = any(each.threads is not runtime.DISK for each in backends.values())
        self._concurrency = CONCURRENCY_MAX if is_remote else 1

    def run(self, now: Moment) -> bool:
        """Delete one batch of the blobs that have been unreferenced for the grace period.

        Return whether more may remain.

        If the store has only one backend, a failed delete raises its error immediately. If the store has several, the
        first error is saved. A later call to `run()` raises it, once the garbage on the working backends has been
        deleted.
        """
        if is_pinned(self._store.metadata, self._store.now_ms()):
            return False  # a backup is running
        grace_s = max(self._store.limits.garbage_grace_s, self._store.storage.garbage_grace_s)
        # Read extra rows to skip the deferred ones, so that they do not block the garbage after them.
        limit = BATCH_ROWS_MAX + min(len(self._deferred), DEFERRED_MAX)
        rows = rows_older_than(self._store.metadata.garbage, now, grace_s, limit)
        waiting = [row for row in rows if row.id not in self._deferred]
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
        self._collect_some(waiting, now)
        while self._left:
            quarantine.expect(self._store.metadata, *self._left.popitem(), now)
        return bool(waiting)

    def _is_still_refused(self) -> bool:
        return all(self._guard.rejection(name) is not None for name in self._refused)

    def _collect_some(self, rows: Sequence[Garbage], now: Moment) -> None:
        """Delete the unreferenced blobs that `rows` list, stopping at the batch's time limit or blob limit.

        Errors are raised immediately, except for a backend's failure in a store that has several backends. That error
        is saved for `run()` to raise later, so that deleting can continue on the other backends.
        """
        self._allowed.clear()
        deadline_s = self._monotonic() + BATCH_MAX_S
        deleted = 0
        for first in range(0, len(rows), self._concurrency):
            some = rows[first : first + self._concurrency]
            for outcome in runtime.gather([partial(self._collect, row, now) for row in some], self._concurrency):
                if isinstance(outcome, Exception):
                    raise outcome
                deleted += outcome
            if deleted >= BATCH_ROWS_MAX or self._monotonic() > deadline_s:
                break

    def _collect(self, row: Garbage, now: Moment) -> int | Exception:
        """Delete one batch of the unreferenced blobs that `row` lists, and delete the row once it has no blobs left.

        Return either the number of blobs deleted or, if an error should stop the batch, the exception. The caller must
        raise that exception.
        """
        names: set[str] = set()
        blobs: Sequence[BlobRef] = ()
        until_s = time.monotonic() + DELETE_WITHIN_S
        try:
            if self._must_wait(row):
                self._deferred.add(row.id)
                return 0
            self._recheck(row)
            blobs = self._store.metadata.condemn(row.id, now.steady_ms)
            names = {name_in(blob) for blob in blobs}
            # Check for a GC pin only now, after the blobs are condemned. A backup that started before they were
            # condemned may need them.
            if any(map(self._is_blocked, names)) or is_pinned(self._store.metadata, self._store.now_ms()):
                self._deferred.add(row.id)
                return 0
            if blobs:
                blobs = self._delete(blobs, until_s)
                self._store.metadata.forget(row.id, blobs)
        except Exception as error:
            self._deferred.add(row.id)
            if not names or len(self._names) == 1:
                return error
            self._unavailable |= names
            self._failure = self._failure or error
            return 0
        except BaseException:
            self._deferred.add(row.id)
            raise
        own = [blob for blob in blobs if not Content(blob).origin_ref]  # the others were only forgotten
        self._report.blobs_deleted += len(own)
        if self._store.limits.orphan_keep_s:
            self._left.update(name for name in map(name_in, own) if name not in self._names)
        return len(blobs)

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

    def _delete(self, blobs: Sequence[BlobRef], until_s: float) -> list[BlobRef]:
        """Delete blobs until the deadline `until_s`. Return the blobs that were deleted."""
        by_holder: dict[int, tuple[ObjectStorage, list[BlobRef]]] = {}
        for blob in blobs:
            holder = self._store.storage.holder(blob)
            by_holder.setdefault(id(holder), (holder, []))[1].append(blob)
        gone: list[BlobRef] = []
        for holder, refs in by_holder.values():
            gone += holder.threads.offload(delete_all, holder, refs, until_s)
        return gone


def rows_older_than(read: Callable[[int, int], Sequence[Row]], now: Moment, age_s: float, limit: int) -> Sequence[Row]:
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


def delete_all(storage: ObjectStorage, blobs: Sequence[BlobRef], until_s: float) -> Sequence[BlobRef]:
    """Delete blobs until the monotonic clock reaches `until_s`. Return the blobs that were deleted.

    The deadline exists because the caller's check that the blobs are safe to delete can go stale. For example, if this
    process were suspended for hours, an operator might meanwhile restore older metadata that still refers to them.

    Blobs that miss the deadline are left for a later batch, which checks them again.
    """
    for count, blob in enumerate(blobs):
        if time.monotonic() > until_s:
            return blobs[:count]
        storage.delete(blob)
    return blobs
