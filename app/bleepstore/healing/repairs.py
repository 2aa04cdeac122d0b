"""What the pending lists, the survey and the scrub share: healing batches of blobs, and counting that work."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from bleepstore.core.gc.delete_guard import DeleteGuard
from bleepstore.core.hooks import ColdCopies
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BlobRef
from bleepstore.healing import survey_state
from bleepstore.healing.blob import Files, Outcome, Result, heal
from bleepstore.healing.fenced_disks import FencedDisks, StaleLayout, ask
from bleepstore.healing.layout_changes import reconcile, synchronise
from bleepstore.healing.pace import Pace
from bleepstore.metadata.base import GARBAGE_SLICE_MAX
from bleepstore.metadata.features.upkeep import Position
from bleepstore.metadata.features.upkeep_engines import upkeep_tables
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.base import MAIN
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.disk import Disk
from bleepstore.storage.erasure.layout import Member
from bleepstore.storage.erasure.pool import Pool

BLOBS_AT_ONCE: Final = 8
BATCH_BLOBS_MAX: Final = 128


@dataclass(slots=True)
class HealReport:
    blobs_healed: int = 0
    bytes_written: int = 0
    fragments_damaged: int = 0  # those that were replaced; a blob that cannot be repaired is reported as lost instead
    bytes_verified: int = 0  # by the scrub


class Repairs:
    """Heals blobs for one task. The methods block, and only one thread at a time may call them."""

    def __init__(self, store: Store, pool: Pool, calls: DiskCalls, pace: Pace | None = None) -> None:
        self.pace = pace or Pace()
        self.report = HealReport()
        self.gaps: set[str] = set()  # the ids of the disks on which the last batch has filled gaps
        self.metadata = store.metadata
        self.pool = pool
        self._calls = calls
        self._guard = DeleteGuard(store)
        self._tiered = store.features.get(ColdCopies)
        self._tables = upkeep_tables(store.metadata)

    def disks(self) -> FencedDisks:
        """Begin a batch: find the newest layout, and bring it to every disk that answers."""
        try:
            return FencedDisks(self._calls, synchronise(self.metadata, self.pool))
        except StaleLayout:
            return FencedDisks(self._calls, reconcile(self.metadata, self.pool))

    def glance[R](self, members: Iterable[Member], read: Callable[[Disk], R]) -> dict[Member, R]:
        """Read from the disks that answer, without fencing them. Use the result only to decide on beginning a batch."""
        return ask(self._calls, members, read)

    def position(self) -> Position | None:
        """Return the metadata's newest commit, or None if the engine does not number its commits."""
        return None if self._tables is None else self._tables.position()

    def heal(
        self, disks: FencedDisks, blobs: Mapping[BlobRef, Files | None], *, may_stop: bool = False
    ) -> dict[BlobRef, Outcome]:
        """Heal several blobs in parallel. The values of `blobs` are the argument `listed` of `blob.heal`.

        If `may_stop` is true, leave out the blobs that have not begun when the batch has used up its share of the rate.
        """
        spend = partial(self.pace.spend, beat=partial(self._beat, disks))
        spent_max_bytes = self.pace.spent_bytes + self.pace.batch_bytes
        evicted = self._evicted(blobs)

        def attempt(ref: BlobRef) -> Result | None:
            if may_stop and self.pace.spent_bytes >= spent_max_bytes:
                return None
            return Result(Outcome.HEALTHY) if ref in evicted else self._heal(disks, ref, blobs[ref], spend)

        results = {ref: each for ref, each in in_parallel(attempt, list(blobs), BLOBS_AT_ONCE).items() if each}
        self.gaps = {member.id for result in results.values() for member in result.gaps}
        for result in results.values():
            self.report.blobs_healed += bool(result.written)
            self.report.bytes_written += result.written_bytes
            self.report.fragments_damaged += result.replaced
        if self._tables is not None and any(result.written for result in results.values()):
            self._beat(disks)  # the disks' counters advance only after commits (disk_watch.py)
        return {ref: result.outcome for ref, result in results.items()}

    def heal_or_queue(self, disks: FencedDisks, blobs: Mapping[BlobRef, Files | None]) -> None:
        """Heal several blobs, and leave those that fail to the pending lists.

        A blob that only lacks the fragment of an absent disk is not queued, because that disk's return starts a survey.
        """
        outcomes = self.heal(disks, blobs)
        for ref, outcome in outcomes.items():
            if outcome not in (Outcome.HEALTHY, Outcome.DEGRADED):
                disks.add_pending(ref)

    def orphans(self, refs: Collection[BlobRef]) -> set[BlobRef] | None:
        """Return those of the blobs that the metadata does not refer to, or None if the metadata cannot be trusted.

        The conditions are those under which the sweep deletes nothing, such as metadata that was rolled back.
        """
        return None if refs and self._guard.rejection(MAIN) is not None else self.unreferenced(refs)

    def unreferenced(self, refs: Collection[BlobRef]) -> set[BlobRef]:
        """Like `orphans`, for a caller that has other evidence and does not rely on the metadata alone."""
        ordered, found = list(refs), set[BlobRef]()
        for start in range(0, len(ordered), GARBAGE_SLICE_MAX):
            found.update(self.metadata.unreferenced(ordered[start : start + GARBAGE_SLICE_MAX]))
        return found | self._evicted(refs)

    def _beat(self, disks: FencedDisks) -> None:
        """Show a command that waits for the healer that it is working, however slowly."""
        with suppress(S3Error):  # the blob can be healed without the metadata
            survey_state.update(self.metadata, disks.layout, lambda state: replace(state, beats=state.beats + 1))

    def _heal(self, disks: FencedDisks, ref: BlobRef, listed: Files | None, spend: Callable[[int], object]) -> Result:
        """Heal a blob from the disks or, if they cannot supply it, from the cold tier."""
        result = heal(disks, ref, listed, spend)
        if self._tiered is None or result.outcome not in (Outcome.UNREADABLE, Outcome.LOST):
            return result
        try:
            is_fetched = not self._evicted([ref]) and self._tiered.refetch(ref)
        except S3Error, OSError:  # the blob is not lost while the service is away
            return Result(Outcome.FAILED)
        return heal(disks, ref, None, spend) if is_fetched else result

    def _evicted(self, refs: Collection[BlobRef]) -> set[BlobRef]:
        """Return the blobs that only the cold tier needs to have. They count as healthy, and as unreferenced."""
        return set() if self._tiered is None else self._tiered.evicted(list(refs))
