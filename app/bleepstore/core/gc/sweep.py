"""The garbage collector, also called the sweep. It deletes unreferenced blobs and cleans up after crashes.

Once a blob has been committed to the metadata, no other code may delete it (invariant I4 in DESIGN.md).

The sweep keeps all its state in the metadata and the storage, and every step is safe to repeat. It can therefore be
killed at any point, and several processes can run it concurrently.

It works in batches of at most BATCH_ROWS_MAX rows, so that the event loop (the gevent hub) can serve requests between
batches (invariant I8). specs/crash-only.md shows the life cycle of a blob.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Unpack

from bleepstore.core.background import Background, Options, Rest, Step
from bleepstore.core.clock.moment import Moment
from bleepstore.core.gc.delete_guard import DeleteGuard, backends_of
from bleepstore.core.gc.garbage import GarbageCollector
from bleepstore.core.gc.orphans import OrphanScanner, record_backend_names
from bleepstore.core.gc.quarantine import suspensions
from bleepstore.core.gc.stale_uploads import Expiry
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.integrity.block_records import UnusedRecords
from bleepstore.core.leases import ExpiringLease
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.storage.base import MAIN, ObjectStorage

LEASE = "sweep"
GUARD_CHECK_EVERY_S = 20.0
SPACE_STEP_S = 0.1  # from one step to the next, so that writes keep most of the database's time


class Sweeper(Background):
    """Runs the steps of the sweep (garbage collection). `holder` identifies this process in the lease."""

    def __init__(self, store: Store, holder: str, **options: Unpack[Options]) -> None:
        self.report = SweepReport()
        super().__init__(LEASE, store, ExpiringLease(store, LEASE, holder), self.report, **options)
        self._guard = DeleteGuard(store)
        backends = backends_of(store.storage)
        self._scanners = {
            name: OrphanScanner(store, name, each, self._guard, self.report) for name, each in backends.items()
        }
        garbage = GarbageCollector(store, self._guard, self.report, monotonic=self._monotonic)
        expiry = Expiry(store, self._guard, self.report, monotonic=self._monotonic)
        block_records = UnusedRecords(store.metadata)
        # "condemned" comes before "orphans", so that a run never expires the records of orphans that it condemned
        # itself.
        self.steps = (
            Step("permission", self._check_guard, GUARD_CHECK_EVERY_S, rest=Rest()),
            *(
                Step(_step("temporary", name), partial(self._clean_up, name, each), 600)
                for name, each in backends.items()
            ),
            Step("condemned", expiry.expire_condemned, every_s=3_600),
            Step("uploads", expiry.expire_uploads, every_s=600),
            Step("garbage", garbage.run, every_s=5, rest=Rest(garbage.exists)),
            Step("space", lambda _: store.metadata.release_space(), 5, duration_s=lambda: SPACE_STEP_S, rest=Rest()),
            Step("annotations", lambda now: store.metadata.drop_annotations(now.date_ms), every_s=600),
            *(
                Step(_step("orphans", name), partial(self._scan_orphans, scanner), 3_600)
                for name, scanner in self._scanners.items()
            ),
            Step("checksums", lambda _: block_records.delete_some(), every_s=86_400),
        )

    def run_once(self, progress: Callable[[SweepReport], object] | None = None) -> SweepReport:
        """Run every step of garbage collection to completion, with or without a running server.

        `progress` is called after every batch. This method takes no lock or lease, because concurrent runs are safe.

        If the store has one backend, the first error ends the run. If it has several, an error ends only the current
        step, because later steps may work on other backends. The first error is then raised after the last step.

        Raises: ServiceUnavailable, with the reasons, if a safety check prevents deleting some or all of a backend's
        unreferenced blobs.
        """
        now = self._clock.read()  # a fixed time for the whole run, so that it ends even if the server is busy
        failure: Exception | None = None
        for step in self.steps:
            is_done = False
            while not is_done:
                try:
                    is_done = not step.run(now)
                except (S3Error, OSError) as error:
                    if len(self._scanners) == 1:
                        raise
                    failure, is_done = failure or error, True
                if progress is not None:
                    progress(self.report)
        rejection = self._guard.error()
        if rejection is not None:
            raise rejection from failure
        if failure is not None:
            raise failure
        reasons = [
            f"On the storage backend {name}, {each.advice()}." for name, each in suspensions(self._store).items()
        ]
        if reasons:
            raise ServiceUnavailable(" ".join(reasons))
        return self.report

    def _attempted(self, now_s: float) -> None:
        self._guard.log(now_s)

    def _lost(self) -> None:
        for scanner in self._scanners.values():
            scanner.reset()

    # -- steps: each runs one batch, and returns whether more may remain -------------------------------------------

    def _check_guard(self, now: Moment) -> bool:
        """Check on each backend whether deleting blobs is allowed, and record the result for the log.

        This lets the sweep report promptly that deletes have been blocked, or are allowed again.
        """
        self._guard.blocked()
        return False

    def _scan_orphans(self, scanner: OrphanScanner, now: Moment) -> bool:
        """Run one batch of the scan for orphans, which are blobs that the metadata has no record of.

        A request leaves an orphan if it stores a blob but never commits it to the metadata. This happens if the process
        dies, or if the request loses a race with another request.
        """
        record_backend_names(self._store)
        if not self._guard.is_metadata_intact:
            with self.renewing():  # checking the metadata can take minutes
                self._guard.may_scan_orphans()
        return scanner.run(now)

    def _clean_up(self, name: str, storage: ObjectStorage, now: Moment) -> bool:
        """Remove the temporary files that processes left on a backend when they died while writing a blob.

        A writing process holds a lock on its file. The lock, not the file's age, shows whether the process is alive.
        """
        if self._guard.rejection(name) is None:
            self.report.temporary_removed += storage.threads.offload(storage.clean_up)
        return False


def _step(name: str, backend: str) -> str:
    """Return the name of a garbage collection step for one backend.

    For example, the step "orphans" keeps that name on the main backend, and is "orphans.archive" on a backend called
    "archive".
    """
    return name if backend == MAIN else f"{name}.{backend}"
