"""The sweep: the only code that deletes published bytes (I4). It also finds what crashes have left behind.

All its state is in the metadata and the storage. So it may be killed at any point, and several processes may run it at
once: each step repeats what an earlier one did not finish, and repeating is harmless. specs/crash-only.md draws the
life of a blob. The sweep works in slices of about SLICE_ROWS_MAX rows; between slices the hub serves requests (I8).
"""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial

from bleepstore import runtime
from bleepstore.core.background import LEASE_TTL_MS, Background
from bleepstore.core.clock.store_clock import Moment
from bleepstore.core.gc.delete_guard import Permission, members_of
from bleepstore.core.gc.garbage import GarbageCollector
from bleepstore.core.gc.orphans import OrphanHunt, remember_names
from bleepstore.core.gc.quarantine import suspensions
from bleepstore.core.gc.stale_uploads import Expiry
from bleepstore.core.gc.sweep_steps import Step, SweepReport, Watch
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.storage.base import MAIN, ObjectStorage

LEASE = "sweep"
PERMISSION_EVERY_S = 20.0


class Sweeper(Background):
    """`holder` names this process in the lease. Use by one thread or greenlet at a time."""

    def __init__(
        self,
        store: Store,
        holder: str,
        *,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], object] = runtime.sleep,
        watch: Watch | None = None,
    ) -> None:
        self.report = SweepReport()
        super().__init__(LEASE, store, holder, self.report, monotonic=monotonic, sleep=sleep, watch=watch)
        self._permission = Permission(store)
        members = members_of(store.storage)
        self._hunts = {
            name: OrphanHunt(store, name, each, self._permission, self.report) for name, each in members.items()
        }
        garbage = GarbageCollector(store, self._permission, self.report, monotonic=monotonic)
        expiry = Expiry(store, self._permission, self.report, monotonic=monotonic)
        # Condemned blobs are forgotten before orphans are condemned, so that no run forgets those of its own.
        self.steps = (
            Step("permission", self._ask, PERMISSION_EVERY_S),
            *(
                Step(_step("temporary", name), partial(self._clean_up, name, each), 600)
                for name, each in members.items()
            ),
            Step("condemned", expiry.expire_condemned, every_s=3_600),
            Step("uploads", expiry.expire_uploads, every_s=600),
            Step("garbage", garbage.run, every_s=5),
            Step("annotations", self._drop_annotations, every_s=600),
            *(Step(_step("orphans", name), partial(self._hunt, hunt), 3_600) for name, hunt in self._hunts.items()),
        )

    def run_once(self, progress: Callable[[SweepReport], object] | None = None) -> SweepReport:
        """Run every step to its end, whether a server runs or not. `progress` is called after every slice.

        Takes no lease, because several sweeps may run at once. The first error ends the run. If there are several back
        ends, it ends only its step, because the next step may concern another back end; it is raised at the end.
        Raises: ServiceUnavailable with the reasons, if nothing may be deleted on a back end, or no orphans.
        """
        now = self._clock.look()  # one moment for the whole run, so that it ends even beside a busy server
        failure: Exception | None = None
        for step in self.steps:
            is_done = False
            while not is_done:
                try:
                    is_done = not step.run(now)
                except (S3Error, OSError) as error:
                    if len(self._hunts) == 1:
                        raise
                    failure, is_done = failure or error, True
                if progress is not None:
                    progress(self.report)
        refusal = self._permission.error()
        if refusal is not None:
            raise refusal from failure
        if failure is not None:
            raise failure
        reasons = [
            f"On the storage back end {name}, {each.advice()}." for name, each in suspensions(self._store).items()
        ]
        if reasons:
            raise ServiceUnavailable(" ".join(reasons))
        return self.report

    def _attempted(self, now_s: float) -> None:
        self._permission.log(now_s)

    def _lost(self) -> None:
        for hunt in self._hunts.values():
            hunt.forget()

    # -- steps: each runs one slice, and returns whether there may be more ----------------------------------------

    def _ask(self, now: Moment) -> bool:
        """Ask for permission on all back ends, so that a reason is logged soon after it appears or ends."""
        self._permission.blocked()
        return False

    def _hunt(self, hunt: OrphanHunt, now: Moment) -> bool:
        """Delete blobs to which nothing refers: their writers died before publishing them, or lost a race."""
        remember_names(self._store)
        if not self._permission.is_whole:
            with self.renewing():  # the check may take minutes
                self._permission.may_hunt()
        return hunt.run(now)

    def _drop_annotations(self, now: Moment) -> bool:
        """Delete what deleted versions have left of their annotations."""
        return self._store.metadata.drop_annotations(now.date_ms)

    def _clean_up(self, name: str, storage: ObjectStorage, now: Moment) -> bool:
        """Remove what dead writers have left behind. Locks tell which writers live, not ages."""
        if self._permission.refusal(name) is None:
            self.report.temporary_removed += storage.threads.offload(storage.clean_up)
        return False


def _step(name: str, member: str) -> str:
    """Return the name of a step for one back end: "orphans" on the main one, "orphans.NAME" on a named one."""
    return name if member == MAIN else f"{name}.{member}"


__all__ = ["LEASE", "LEASE_TTL_MS", "Sweeper"]
