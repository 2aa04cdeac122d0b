"""Keeps the hot tier within its size, by removing the least recently read blobs that the cold tier has."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import compress, islice
from math import inf
from typing import Final

from bleepstore.config.sections.tiered import NO_LIMIT
from bleepstore.domain.types import BlobRef
from bleepstore.tiering.log import Blob
from bleepstore.tiering.tier import Tier
from bleepstore.tiering.uploads import ship_blob

# Eviction starts before the tier is full, so that writers need not wait. Each run frees a tenth, so scans are rare.
START_SHARE: Final = 0.9
STOP_SHARE: Final = 0.8
BATCH_BLOBS: Final = 128  # blobs per check of the cold copies; small, because writers may be waiting for space


class Evictor:
    def __init__(self, tier: Tier) -> None:
        self._tier = tier

    def is_due(self) -> bool:
        hot, budget_bytes = self._tier.hot, self._budget_bytes()  # this also tells a pool which disks answer
        return hot.max_bytes != NO_LIMIT and hot.used_bytes > START_SHARE * budget_bytes

    def step(self) -> bool:
        """Measure the hot tier, and evict if it is nearly full. Return False if too little could be evicted.

        Raises: S3Error if the cold tier cannot confirm its copies.
        """
        hot = self._tier.hot
        oldest = hot.oldest()
        if not self.is_due() or self._tier.log.is_fenced():
            return not self.is_due()
        goal_bytes = STOP_SHARE * self._budget_bytes()
        while (excess_bytes := hot.used_bytes - goal_bytes) > 0:
            page = list(islice(oldest, BATCH_BLOBS))
            if not page:
                return not self.is_due()
            self.evict(page, excess_bytes)
        return True

    def evict(self, refs: Sequence[BlobRef], excess_bytes: float = inf) -> None:
        """Evict the shipped blobs among `refs`, in order, until `excess_bytes` have been freed."""
        # The blob of an upload in progress has no row, so it is kept, like any blob that is not shipped (T5).
        safe = {blob.ref: blob for blob in self._tier.log.blobs(refs) if blob.is_shipped and not blob.is_lost}
        batch = []
        for ref in refs:
            if ref in safe and excess_bytes > 0:
                batch.append(safe[ref])
                excess_bytes -= safe[ref].size_bytes
        if batch:
            self._remove(batch)

    def _remove(self, blobs: Sequence[Blob]) -> None:
        """Remove hot copies once the service has confirmed the cold ones (I14). Missing ones are uploaded again."""
        tier = self._tier
        timeline = self._tier.log.state().timeline
        tier.ownership.require(timeline)

        def is_cold(blob: Blob) -> bool:
            if tier.cold.has_blob(blob, reads=False):
                return True
            tier.ownership.require(timeline)
            return ship_blob(tier, timeline, blob)

        tier.hot.remove(compress(blobs, tier.concurrently(is_cold, blobs)))

    def _budget_bytes(self) -> int:
        return self._tier.hot.budget_bytes(self._tier.log.database_bytes())
