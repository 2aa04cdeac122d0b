"""Copies the commit log and its blobs to the cold tier, and advances the high-water mark."""

from __future__ import annotations

from functools import partial
from typing import Final

from bleepstore.domain.types import BlobRef
from bleepstore.tiering.checkpoints import record_checkpoint, upload_checkpoint
from bleepstore.tiering.log import PAGE_ROWS, Blob, State
from bleepstore.tiering.ownership import Overtaken
from bleepstore.tiering.tier import Tier
from bleepstore.tiering.uploads import ship_blob

SEGMENT_BYTES: Final = 4 << 20  # a segment ends with the commit that reaches this size
BATCH_BYTES: Final = 256 << 20  # or with the commit at which it and its blobs reach this size


class Shipper:
    """Ships the log in batches. Not thread-safe. A second shipper of the same database wastes work, but is safe."""

    def __init__(self, tier: Tier) -> None:
        # The lag falls only at the end of a batch, so a batch must be much smaller than the limit of the lag.
        self.batch_bytes = min(BATCH_BYTES, tier.settings.lag_limit_bytes // 4)
        self.is_owner = False
        self._tier = tier
        self._shipped: set[BlobRef] = set()  # the uploaded blobs of the current batch, which a retry skips

    def step(self) -> None:
        """Ship one batch, if there are unshipped commits. Raises: Fenced, S3Error, OSError."""
        tier = self._tier
        try:
            if not self.is_owner:
                self._shipped.clear()
                tier.ownership.claim()
                self.is_owner = True
            state = tier.log.state()
            if state.next_timeline or state.fence:
                raise Overtaken
            if state.hwm == state.lwm:
                tier.ownership.require(state.timeline)
            elif commits := tier.log.commits(state.hwm, SEGMENT_BYTES, self.batch_bytes):
                blobs = tier.log.published(state.hwm, commits[-1].position)
                tier.concurrently(partial(self._ship, state), blobs)
                tier.cold.put_segment(state.timeline, commits)
                self._advance(state, commits[-1].position)
                # The sweep kept the hot copies of deleted blobs until they were shipped, so remove them now.
                tier.hot.remove(each for each in tier.log.blobs([blob.ref for blob in blobs]) if each.is_dropped)
            else:
                self._pass_barrier(state)
        except Overtaken:
            self.is_owner = False
            raise

    def _pass_barrier(self, state: State) -> None:
        """Ship changes that the log has not recorded, such as all earlier contents of the store, as a checkpoint."""
        self._ship_through(state, state.lwm)  # this may take days, so do it before the snapshot occupies the disk
        file = upload_checkpoint(self._tier, state.timeline, "barrier.db", partial(self._ship_through, state))
        self._advance(state, file.last)
        record_checkpoint(self._tier, file)

    def _ship_through(self, state: State, last: int) -> None:
        """Ship the blobs published up to position `last` that the cold tier lacks. Save progress after each page."""
        tier = self._tier

        def ship(blob: Blob) -> None:
            reads = tier.settings.read_back and tier.hot.has(blob.ref)
            if blob.ref not in self._shipped and not tier.cold.has_blob(blob, reads=reads):
                self._ship(state, blob)

        while blobs := tier.log.published(state.hwm, last, PAGE_ROWS):
            tier.concurrently(ship, blobs)
            tier.ownership.require(state.timeline)
            # Position 0 marks a blob as shipped. A lost blob keeps its position, so that `has_lost_since` finds it.
            shipped = [each for each in tier.log.blobs([blob.ref for blob in blobs]) if not each.is_lost]
            tier.log.mark(shipped, position=0)
            self._shipped.clear()

    def _ship(self, state: State, blob: Blob) -> None:
        if blob.ref not in self._shipped:
            ship_blob(self._tier, state.timeline, blob)
            self._shipped.add(blob.ref)

    def _advance(self, state: State, hwm: int) -> None:
        # This check follows the upload. Otherwise a server could claim it in between, and never see the file.
        self._tier.ownership.require(state.timeline)
        if not self._tier.log.swap(state, hwm=hwm):
            raise Overtaken
        self._shipped.clear()
