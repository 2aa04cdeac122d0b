"""The work of `bleepstore scrub`: verifies this node's disks at full speed, and heals everything that can be healed."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from bleepstore.core.clock.moment import Moment
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.store import Store
from bleepstore.healing import scrub, survey_state
from bleepstore.healing.disk_watch import DiskWatch
from bleepstore.healing.fenced_disks import StaleLayout
from bleepstore.healing.pending import PendingBlobs
from bleepstore.healing.repairs import HealReport, Repairs
from bleepstore.healing.scrub_state import ScrubState
from bleepstore.healing.survey import Survey
from bleepstore.healing.survey_state import SurveyState
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.layout import SETS, Member
from bleepstore.storage.erasure.pool import Pool

BATCH_BYTES: Final = 64 << 20  # for each disk

Progress = Callable[[str, float, HealReport], object]  # gets the phase, the fraction of it that is done, and the counts


class FullScrub:
    """A scrub that needs no lease and can run beside the server. `report` counts the work, even if `run` raises."""

    def __init__(self, store: Store, pool: Pool, progress: Progress) -> None:
        self._repairs = Repairs(store, pool, DiskCalls(pool))
        self.report = self._repairs.report
        self.unverified: list[Member] = []  # this node's disks that could not be read to the end
        self._store = store
        self._progress = progress
        self._clock = StoreClock(store)
        self._verifier = scrub.Verifier(self._repairs)
        self._states: dict[Member, ScrubState] = {}

    def run(self) -> None:
        repairs = self._repairs
        layout = repairs.disks().layout
        self.unverified = [each for each in layout.disks if each.node == repairs.pool.node]
        self._states = dict.fromkeys(self.unverified, ScrubState(0, after=""))
        self._repeat(
            "verifying", self._verify, lambda: min((each.share or 0 for each in self._states.values()), default=1)
        )
        watch = DiskWatch(repairs)
        self._repeat("comparing", watch.run)
        survey_state.update(repairs.metadata, repairs.pool.layout, SurveyState.restarted)
        self._repeat("comparing", Survey(repairs, self._store.limits.orphan_grace_s).run, self._surveyed)
        pending = PendingBlobs(repairs, starts_surveys=False)
        for _ in range(2):  # a blob counts as lost only after its second failure
            self._repeat("healing", pending.run, lambda: pending.share)
            pending.retry_now()
        self._repeat("healing", watch.run)

    def _repeat(self, phase: str, step: Callable[[Moment], bool], share: Callable[[], float] | None = None) -> None:
        has_more = True
        while has_more:
            if share is not None:
                self._progress(phase, share(), self.report)
            try:
                has_more = step(self._clock.read())
            except StaleLayout:
                has_more = step(self._clock.read())  # each batch begins by reading the newest layout

    def _verify(self, now: Moment) -> bool:
        disks = self._repairs.disks()
        states = {member: state for member, state in self._states.items() if member in disks.ready}
        batches = self._verifier.run(disks, states, BATCH_BYTES, now)
        self._states = {}
        for member, batch in batches.items():
            if batch.state.after is None:
                scrub.save(disks, member, batch.state)
                self.unverified.remove(member)
            elif not batch.has_failed:
                self._states[member] = batch.state
        return bool(self._states)

    def _surveyed(self) -> float:
        return 1 - survey_state.read(self._repairs.metadata, self._repairs.pool.layout).cursor.sets_left / SETS
