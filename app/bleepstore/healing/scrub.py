"""The scrub, which verifies every block on this node's disks and heals the blobs in which it finds damage."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from bleepstore.core.clock.moment import Moment
from bleepstore.domain.types import BlobRef
from bleepstore.healing import scrub_state, survey_state
from bleepstore.healing.fenced_disks import FencedDisks
from bleepstore.healing.repairs import Repairs
from bleepstore.healing.scrub_state import ScrubState
from bleepstore.healing.survey_state import SurveyState
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.erasure.code import BLOCK_BYTES, COPY
from bleepstore.storage.erasure.disk import (
    READ_BLOCKS_MAX,
    Disk,
    Fragment,
    FragmentDamaged,
    FragmentMissing,
    Listed,
    is_full,
)
from bleepstore.storage.erasure.layout import SETS, Member, set_of

DAY_MS: Final = 86_400_000
BATCH_S: Final = 2  # a batch reads what the rate allows in this time
READ_COST_MIN_BYTES: Final = 1 << 18  # a smaller read counts as this much, because it also costs a seek


@dataclass(slots=True)
class Batch:
    """What one batch has done on one disk."""

    state: ScrubState
    cost_bytes: int = 0
    verified_bytes: int = 0
    damaged: list[BlobRef] = field(default_factory=list)
    has_failed: bool = False  # the disk stopped answering


class Scrub:
    """The automatic scrub. Each disk stores its own progress, so a restart repeats at most one batch."""

    def __init__(self, repairs: Repairs, every_days: int, bytes_per_s: int) -> None:
        self.duration_s = 0.0  # how long the last batch should have taken at the limited rate
        self._repairs = repairs
        self._every_ms = every_days * DAY_MS
        self._bytes_per_s = bytes_per_s
        self._verifier = Verifier(repairs)
        self._unsaved: dict[Member, ScrubState] = {}  # the progress on disks that are full or read-only

    def run(self, now: Moment) -> bool:
        """Start the scrubs that are due, verify one batch on each disk, and return whether any scrub continues."""
        disks = self._repairs.disks()
        local = [each for each in disks.ready if each.node == self._repairs.pool.node]
        stored = disks.ask(local, lambda disk: scrub_state.read(disk, disks.layout.pool))
        stored |= {member: state for member, state in self._unsaved.items() if member in stored}
        states = {member: self._scheduled(state, now) for member, state in stored.items()}
        running = {member: state for member, state in states.items() if state.after is not None}
        if any(state != stored[member] for member, state in running.items()):
            # Verifying the fragments that exist cannot reveal those that are missing.
            survey_state.update(self._repairs.metadata, disks.layout, SurveyState.restarted)
        batches = self._verifier.run(disks, running, self._bytes_per_s * BATCH_S, now)
        for member, state in (states | {member: batch.state for member, batch in batches.items()}).items():
            if state != stored[member] or member in self._unsaved:
                self._unsaved[member] = state
                if save(disks, member, state):
                    del self._unsaved[member]
        self.duration_s = max((each.cost_bytes for each in batches.values()), default=0) / self._bytes_per_s
        return any(each.state.after is not None and not each.has_failed for each in batches.values())

    def _scheduled(self, state: ScrubState | None, now: Moment) -> ScrubState:
        """Start a disk's scrub if it is due. The interval is measured in steady time, which no wall clock affects."""
        if state is None:
            return ScrubState(now.steady_ms)
        # Steady time goes back only if the metadata was replaced. The age of the last scrub is then unknown.
        if state.after is None and not 0 <= now.steady_ms - state.since_ms < self._every_ms:
            return state._replace(after="")
        return state


class Verifier:
    """Reads the fragments of several disks in the order of their references."""

    def __init__(self, repairs: Repairs) -> None:
        self._repairs = repairs
        self._pages: dict[Member, tuple[ScrubState, deque[Listed], str | None]] = {}  # the rest of each disk's listing

    def run(
        self, disks: FencedDisks, states: Mapping[Member, ScrubState], budget_bytes: int, now: Moment
    ) -> dict[Member, Batch]:
        """Verify about `budget_bytes` on each disk, from where its state says, and heal what is damaged."""
        batches = in_parallel(lambda each: self._verify(disks, each, states[each], budget_bytes, now), list(states))
        self._repairs.report.bytes_verified += sum(each.verified_bytes for each in batches.values())
        self._repairs.heal_or_queue(disks, {ref: None for each in batches.values() for ref in each.damaged})
        return batches

    def _verify(self, disks: FencedDisks, member: Member, state: ScrubState, budget_bytes: int, now: Moment) -> Batch:
        batch = Batch(state)
        known, page, following = self._pages.pop(member, (None, deque(), None))
        if known != state:
            page, following = deque(), state.after
        while batch.cost_bytes < budget_bytes and not batch.has_failed:
            if page:
                _read(disks, member, page, batch)
            elif following is None:
                batch.state = ScrubState(now.steady_ms, now.date_ms)
                return batch
            else:
                number = int(following[:2] or "0", 16)
                listed = disks.listing(member, number, following)
                if listed is None:
                    batch.has_failed = True
                    return batch
                page = deque(listed)
                following = listed[-1].ref if is_full(listed) else f"{number + 1:02x}" if number + 1 < SETS else None
        self._pages[member] = batch.state, page, following
        return batch


def save(disks: FencedDisks, member: Member, state: ScrubState) -> bool:
    """Store a scrub's progress on its disk, and return whether that succeeded."""
    return bool(disks.ask([member], lambda disk: scrub_state.write(disk, disks.layout.pool, state)))


def _read(disks: FencedDisks, member: Member, page: deque[Listed], batch: Batch) -> None:
    """Verify the next blocks of the first fragment in `page`, and remove the fragment from `page` when it is done."""
    listed, state = page[0], batch.state
    name = f"{listed.code}/{listed.ref}"
    first = state.block if state.partial == name else 0

    def read(disk: Disk) -> tuple[Fragment | None, int]:
        try:
            fragment, blocks = disk.read(listed.ref, listed.code, first, READ_BLOCKS_MAX)
        except FragmentMissing:
            return None, 0  # deleted since it was listed
        except FragmentDamaged:
            batch.damaged.append(listed.ref)
            return None, 0
        return fragment, len(blocks)

    answer = disks.ask([member], read).get(member)
    if answer is None:
        batch.has_failed = True
        return
    fragment, size_bytes = answer
    batch.verified_bytes += size_bytes
    batch.cost_bytes += max(size_bytes, READ_COST_MIN_BYTES)
    if fragment is not None and first * BLOCK_BYTES + size_bytes < fragment.code.fragment_bytes(fragment.blob_bytes):
        batch.state = state._replace(block=first + READ_BLOCKS_MAX, partial=name)
        return
    places = disks.layout.disks_of(set_of(listed.ref))
    if (
        fragment is not None
        and fragment.code != COPY
        and places[fragment.position : fragment.position + 1] != (member,)
    ):
        batch.damaged.append(listed.ref)  # a listing does not show that a fragment has the wrong position
    page.popleft()
    is_last_of_blob = not page or page[0].ref != listed.ref
    batch.state = state._replace(after=listed.ref if is_last_of_blob else state.after, block=0, partial="")
