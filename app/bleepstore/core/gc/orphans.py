"""Finds orphans (blobs that no metadata row refers to) and deletes them when that is safe."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice

from bleepstore import runtime
from bleepstore.core.clock.moment import Moment
from bleepstore.core.gc import quarantine
from bleepstore.core.gc.delete_guard import DeleteGuard
from bleepstore.core.gc.garbage import DELETE_WITHIN_S, delete_all
from bleepstore.core.gc.pins import is_pinned
from bleepstore.core.gc.quarantine import Census, Quarantine
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.store import Store
from bleepstore.domain.errors import InternalError, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.metadata.base import GARBAGE_SLICE_MAX
from bleepstore.storage.base import MAIN, BlobInfo, ObjectStorage, name_in

_log = logging.getLogger("bleepstore.sweep")


def record_backend_names(store: Store) -> None:
    """Try to record the name of every storage backend in the metadata. Call this before storing any blobs.

    If the metadata is not writable now, no error is raised. A later server start or garbage collection run tries again.
    """
    if store.placement is None:
        return
    with suppress(SlowDown, ServiceUnavailable):
        for name in store.storage.members().keys() - {MAIN, *store.metadata.backends()}:
            store.metadata.remember_backend(name)


class OrphanScanner:
    """Scans one backend, in batches, for orphans (blobs that the metadata does not refer to) and deletes them.

    Orphans can be quarantined, which means that they are kept for a waiting period before deletion. In that case, the
    scanner first completes the scan, and then deletes the orphans whose waiting period has ended. If the quarantine is
    disabled, each batch deletes the orphans that it finds.

    `report` counts the orphans found and deleted. This class is not thread-safe or greenlet-safe.
    """

    def __init__(
        self, store: Store, name: str, storage: ObjectStorage, guard: DeleteGuard, report: SweepReport
    ) -> None:
        self._store = store
        self._name = name
        self._storage = storage
        self._guard = guard
        self._report = report
        # Scan a remote backend in its own thread pool, so that a slow network cannot block object listings.
        is_local = storage.threads is runtime.DISK
        self._offload_scan = runtime.offload_scan if is_local else storage.threads.offload
        self._scan: Iterator[BlobInfo] | None = None
        self._batch: Sequence[BlobInfo] = ()
        self._census: Census | None = None  # the current scan's findings, if the quarantine is enabled
        self._due: list[BlobRef] = []  # orphans from the last scan whose quarantine has ended

    def reset(self) -> None:
        """Abandon the current scan. The next batch starts a new one."""
        self._scan, self._batch, self._census, self._due = None, (), None, []

    def run(self, now: Moment) -> bool:
        """Do one batch of work, finding or deleting orphans (unreferenced blobs). Return whether to call again.

        Return False if the work is complete or if deleting is currently not allowed.

        Raises: InternalError if the backend has been renamed in the configuration. Its blobs then look like orphans,
        although the metadata still refers to them under the old name.
        """
        if self._due:
            has_more = self._delete_due(now)
        elif self._scan is None and not (self._guard.may_scan_orphans() and self._guard.rejection(self._name) is None):
            has_more = False
        else:
            has_more = self._continue_scan(now)
        if not has_more:
            self.reset()
        return has_more

    def _continue_scan(self, now: Moment) -> bool:
        if not self._batch:
            self._batch = self._next_batch(now)
        if self._guard.rejection(self._name) is not None:  # check for every batch, because a scan can take hours
            return False
        if not self._batch:
            return self._conclude(now)
        orphans = self._store.metadata.unreferenced([blob.ref for blob in self._batch])
        known = refs_under_other_names(self._store, self._name, orphans)
        if known:
            self.reset()
            raise InternalError(
                f"Blobs on the storage backend {self._name} are on record under the name {name_in(next(iter(known)))}: "
                "the backend had that name when they were written. Give it that name again in the configuration. "
                "Nothing was deleted."
            )
        if self._census is not None:
            remnants = {blob.ref for blob in self._batch if self._census.is_remnant(blob)}.intersection(orphans)
            self._census.add(len(self._batch) - len(remnants), [blob for blob in orphans if blob not in remnants])
            orphans = self._census.add_remnants(sorted(remnants))
        if orphans and not self._delete(orphans, now):
            return False
        self._batch = ()
        return True

    def _next_batch(self, now: Moment) -> Sequence[BlobInfo]:
        if self._scan is None:
            self._census = Census(self._store, self._name, now) if self._store.limits.orphan_keep_s else None
            self._scan = self._storage.scan_roughly(now.before(self._store.limits.orphan_grace_s))
        try:
            return self._offload_scan(take_batch, self._scan)
        except BaseException:
            self._scan = None  # a scan cannot resume after an error, so the next attempt starts a new one
            raise

    def _conclude(self, now: Moment) -> bool:
        """Record the orphans (unreferenced blobs) that the scan found, once it has covered the whole backend.

        Orphans are deleted only after a waiting period, the quarantine. Return whether that period has ended for any of
        them.
        """
        census = self._census
        self.reset()
        if census is None:
            # Without a quarantine, the scan has deleted all orphans, including any that an earlier sweep quarantined.
            quarantine.change(self._store.metadata, self._name, lambda old: old if old.is_suspended else Quarantine())
            return False
        state, new, self._due = census.conclude(now)
        self._report.orphans_found += new
        if state.is_suspended:
            _log.error("sweep.suspended", extra={"backend": self._name, "advice": state.advice()})
        return bool(self._due)

    def _delete_due(self, now: Moment) -> bool:
        some, self._due = self._due[:GARBAGE_SLICE_MAX], self._due[GARBAGE_SLICE_MAX:]
        if not self._delete(some, now):
            return False
        quarantine.change(self._store.metadata, self._name, lambda old: old.without(some))
        return bool(self._due)

    def _delete(self, blobs: Sequence[BlobRef], now: Moment) -> bool:
        """Delete the given blobs if they are still unreferenced. Return False if deleting is not allowed now.

        The blobs are first marked for deletion in the metadata. A slow upload that later tries to commit one of them
        therefore fails, instead of creating an object without data (invariant I3 in app/DESIGN.md).
        """
        metadata, until_s = self._store.metadata, time.monotonic() + DELETE_WITHIN_S
        if self._guard.rejection(self._name) is not None or quarantine.suspensions(self._store):
            return False
        orphans = metadata.condemn_orphans(blobs, now.steady_ms)
        if is_pinned(metadata, self._store.now_ms()):
            return False  # a backup is running
        deleted: list[BlobRef] = []
        self._storage.threads.offload(delete_all, self._storage, orphans, until_s, deleted)
        self._report.orphans_deleted += len(deleted)
        return True


def refs_under_other_names(store: Store, own_name: str, blobs: Sequence[BlobRef]) -> set[BlobRef]:
    """Look up a backend's `blobs` in the metadata under every other backend name, and return the references found.

    This detects a renamed backend. For example, after "old" is renamed to "new", the blob "new:ID" looks unreferenced,
    because the metadata still calls it "old:ID". The result then contains "old:ID".

    `blobs` must be unreferenced under the backend's current name.
    """
    found: set[BlobRef] = set()
    known = {MAIN, *store.storage.members(), *store.metadata.backends()} if blobs else set()
    for name in sorted(known - {own_name}):
        # Blob ids are random, so the same id under another backend name is certainly the same blob.
        others = [_renamed(blob, name) for blob in blobs]
        found |= set(others) - set(store.metadata.unreferenced(others))
    return found


def bare_ref(blob: BlobRef) -> str:
    """Return a blob reference without its backend name."""
    return blob.rpartition(":")[2]


def _renamed(blob: BlobRef, name: str) -> BlobRef:
    # References on the main backend have no name prefix, so becoming the main backend also counts as a rename.
    return BlobRef(bare_ref(blob) if name == MAIN else f"{name}:{bare_ref(blob)}")


def take_batch(scan: Iterator[BlobInfo]) -> list[BlobInfo]:
    return list(islice(scan, GARBAGE_SLICE_MAX))
