"""Works off the pending lists of this node's disks, and keeps the list of lost blobs."""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final

from bleepstore.core.clock.moment import Moment
from bleepstore.core.integrity import damage
from bleepstore.domain.types import BlobRef
from bleepstore.healing import lost, survey_state
from bleepstore.healing.blob import Outcome
from bleepstore.healing.fenced_disks import FencedDisks
from bleepstore.healing.repairs import BATCH_BLOBS_MAX, Repairs
from bleepstore.storage.erasure.disk import Disk, is_full
from bleepstore.storage.erasure.layout import SETS, set_of

RETRY_MS: Final = 30_000
RETRY_LOST_MS: Final = 3_600_000
POSTPONED_MAX: Final = 100_000
SURVEY_AGAIN_AFTER_MS: Final = 3_600_000  # a disk that often misses writes must not keep the survey running

_log = logging.getLogger("bleepstore.heal")


class PendingBlobs:
    """Heals the blobs that writers, readers, the survey and the scrub have put on the pending lists."""

    def __init__(self, repairs: Repairs, *, starts_surveys: bool = True) -> None:
        self._repairs = repairs
        self._starts_surveys = starts_surveys
        self._doubted_ms: dict[str, int] = {}  # by disk id: the steady time at which a gap last started a survey
        self._after: str | None = None  # the last blob of the previous batch; None between two passes
        self._has_wrapped = False
        self._postponed: dict[BlobRef, int] = {}  # the steady time of each blob's next attempt
        self._suspects: set[BlobRef] = set()  # blobs that looked lost at their last attempt

    @property
    def share(self) -> float:
        """How far the cursor has come through the sets, from 0 to 1."""
        return set_of(BlobRef(self._after or "00")) / SETS

    def run(self, now: Moment) -> bool:
        """Heal one batch of blobs, and return whether the pass over the lists continues."""
        disks = self._repairs.disks()
        known = lost.read(self._repairs.metadata, disks.layout.pool)
        if self._after is None:
            self._begin(disks, known, now)
        refs = list(islice(self._due(disks, known), BATCH_BLOBS_MAX))
        if refs:
            outcomes = self._repairs.heal(disks, dict.fromkeys(refs), may_stop=True)
            if self._starts_surveys:
                self._doubt_gaps(disks, now)  # while the blobs are still listed, so the status is never safe in between
            self._record(disks, outcomes, known, now)
            self._after = max(outcomes)
        else:
            self._after, self._has_wrapped = None if self._has_wrapped else "", True
        return self._after is not None

    def has_news(self) -> bool:
        """Return whether a local disk lists a blob. This does not read the metadata."""
        pool = self._repairs.pool
        local = [each for each in pool.layout.disks if each.node == pool.node]
        return any(self._repairs.glance(local, partial(_page, "")).values())

    def retry_now(self) -> None:
        """Let the next pass include the blobs whose last attempt failed."""
        self._postponed.clear()

    def _begin(self, disks: FencedDisks, known: Collection[BlobRef], now: Moment) -> None:
        # Several nodes list the same blobs. Each starts at a different set, so that they share the work.
        nodes = [each.id for each in disks.layout.nodes]
        first = SETS * nodes.index(self._repairs.pool.node) // len(nodes) if self._repairs.pool.node in nodes else 0
        self._after, self._has_wrapped = f"{first:02x}", not first
        self._postponed = {ref: due_ms for ref, due_ms in self._postponed.items() if due_ms > now.steady_ms}
        if deleted := self._repairs.orphans(known):
            self._forget(disks, deleted, known)

    def _due(self, disks: FencedDisks, known: Collection[BlobRef]) -> Iterator[BlobRef]:
        """Yield the blobs that follow the cursor, in order. Skip the sets that have an absent or full disk."""
        local = [each for each in disks.ready if each.node == self._repairs.pool.node]
        after = self._after or ""
        usable: list[int] | None = None
        while True:
            pages = disks.ask(local, partial(_page, after)).values()
            end = min((page[-1] for page in pages if is_full(page)), default="g")
            refs = sorted({ref for page in (*pages, known) for ref in page if after < ref <= end})
            if not refs:
                return
            usable = _usable_sets(disks) if usable is None else usable
            yield from (ref for ref in refs if set_of(ref) in usable and ref not in self._postponed)
            following = [] if end == "g" else [number for number in usable if number >= set_of(BlobRef(end))]
            if not following:
                return
            after = max(end, f"{following[0]:02x}")

    def _doubt_gaps(self, disks: FencedDisks, now: Moment) -> None:
        """Survey a disk again if it has lost a fragment since the last survey, because it may have lost more."""
        recent = {
            disk for disk, at_ms in self._doubted_ms.items() if 0 <= now.steady_ms - at_ms < SURVEY_AGAIN_AFTER_MS
        }
        if not (ids := self._repairs.gaps - recent):
            return
        state = survey_state.read(self._repairs.metadata, disks.layout)
        if state.is_settled and (ids := ids - {*state.absent}):
            survey_state.update(self._repairs.metadata, disks.layout, lambda state: state.missing_from(ids))
            self._doubted_ms |= dict.fromkeys(ids, now.steady_ms)
            _log.warning("survey.fragments_missing", extra={"disks": sorted(ids)})

    def _record(
        self, disks: FencedDisks, outcomes: Mapping[BlobRef, Outcome], known: Collection[BlobRef], now: Moment
    ) -> None:
        orphans = self._repairs.orphans(
            [ref for ref in outcomes if outcomes[ref] in (Outcome.UNREADABLE, Outcome.LOST)]
        )
        done = {ref for ref in outcomes if outcomes[ref] is Outcome.HEALTHY} | (orphans or set())
        self._forget(disks, done, known)
        # A blob also looks lost for a moment while the sweep deletes it, or while another healer moves it.
        suspects = {ref for ref in outcomes if outcomes[ref] is Outcome.LOST} - done
        if orphans is None:  # even metadata that is not trusted proves that an object needs a blob
            suspects -= self._repairs.unreferenced(suspects)
        if new := suspects & self._suspects - {*known}:
            damage.update(self._repairs.metadata, lambda record: record.with_subjects(sorted(new)))
            lost.update(self._repairs.metadata, disks.layout.pool, new, ())
            advice = "`bleepstore fsck` names the objects; restore them from a backup"
            _log.error("heal.blobs_lost", extra={"blobs": sorted(new), "advice": advice})
        if len(self._postponed) < POSTPONED_MAX:
            for ref in outcomes.keys() - done:
                is_lost = ref in suspects and (ref in known or ref in self._suspects)
                self._postponed[ref] = now.steady_ms + (RETRY_LOST_MS if is_lost else RETRY_MS)
        self._suspects -= outcomes.keys()
        self._suspects.update(islice(suspects, POSTPONED_MAX - len(self._suspects)))

    def _forget(self, disks: FencedDisks, refs: Collection[BlobRef], known: Collection[BlobRef]) -> None:
        """Remove blobs that are healthy or deleted from all lists."""

        def remove(disk: Disk) -> None:
            for ref in refs:
                disk.remove_pending(ref)

        disks.ask(disks.ready, remove)
        if not {*refs}.isdisjoint(known):
            lost.update(self._repairs.metadata, disks.layout.pool, (), refs)


def _page(after: str, disk: Disk) -> Sequence[BlobRef]:
    return disk.pending(after)


def _usable_sets(disks: FencedDisks) -> list[int]:
    states = disks.ask(disks.ready, lambda disk: disk.state())
    writable = {index for index, each in enumerate(disks.layout.disks) if each in states and states[each].is_writable}
    return [number for number, each in enumerate(disks.layout.sets) if writable.issuperset(each)]
