"""What the pending lists, the survey and the scrub share: healing batches of blobs, and counting that work."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final

from bleepstore.core.gc.delete_guard import DeleteGuard
from bleepstore.core.store import Store
from bleepstore.domain.types import BlobRef
from bleepstore.healing.blob import Files, Outcome, heal
from bleepstore.healing.fenced_disks import FencedDisks, StaleLayout
from bleepstore.healing.layout_changes import reconcile, synchronise
from bleepstore.metadata.base import GARBAGE_SLICE_MAX
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.base import MAIN
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.pool import Pool

BLOBS_AT_ONCE: Final = 4
BATCH_BLOBS_MAX: Final = 128


@dataclass(slots=True)
class HealReport:
    blobs_healed: int = 0
    bytes_written: int = 0
    fragments_damaged: int = 0  # those that were replaced; a blob that cannot be repaired is reported as lost instead
    bytes_verified: int = 0  # by the scrub


class Repairs:
    """Heals blobs for one task. The methods block, and only one thread at a time may call them."""

    def __init__(self, store: Store, pool: Pool, calls: DiskCalls) -> None:
        self.report = HealReport()
        self.gaps: set[str] = set()  # the ids of the disks on which the last batch has filled gaps
        self.metadata = store.metadata
        self.pool = pool
        self._calls = calls
        self._guard = DeleteGuard(store)

    def disks(self) -> FencedDisks:
        """Begin a batch: find the newest layout, and bring it to every disk that answers."""
        try:
            return FencedDisks(self._calls, synchronise(self.metadata, self.pool))
        except StaleLayout:
            return FencedDisks(self._calls, reconcile(self.metadata, self.pool))

    def heal(self, disks: FencedDisks, blobs: Mapping[BlobRef, Files | None]) -> dict[BlobRef, Outcome]:
        """Heal several blobs in parallel. The values of `blobs` are the argument `listed` of `blob.heal`."""
        results = in_parallel(lambda ref: heal(disks, ref, blobs[ref]), list(blobs), BLOBS_AT_ONCE)
        self.gaps = {member.id for result in results.values() for member in result.gaps}
        for result in results.values():
            self.report.blobs_healed += bool(result.written)
            self.report.bytes_written += result.written_bytes
            self.report.fragments_damaged += result.replaced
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
        return found
