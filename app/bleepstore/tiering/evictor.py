"""Keeps the hot tier within its size, by removing the least recently read blobs that the cold tier has."""

from __future__ import annotations

import heapq
import shutil
from collections.abc import Iterator, Sequence
from itertools import compress
from typing import Final

from bleepstore.core.ownership.check import FAR_FUTURE_MS
from bleepstore.domain.types import BlobRef
from bleepstore.storage.local.files import default_reserve_bytes
from bleepstore.tiering.log import Blob
from bleepstore.tiering.tier import Tier
from bleepstore.tiering.uploads import ship_blob

# Eviction starts before the tier is full, so that writers need not wait. It frees enough to pay for its scan.
START_SHARE: Final = 0.9
STOP_SHARE: Final = 0.8
CANDIDATES_MAX: Final = 100_000  # per scan
BATCH_BLOBS: Final = 128  # confirmed together; few, because writers may be waiting for the space


class Evictor:
    """`reserve_bytes` is the free space below which the backend rejects writes, or None for the default."""

    def __init__(self, tier: Tier, reserve_bytes: int | None = None) -> None:
        self._tier = tier
        self._reserve_bytes = reserve_bytes

    def is_due(self) -> bool:
        return self._tier.hot.used_bytes > START_SHARE * self._budget_bytes()

    def step(self) -> bool:
        """Measure the hot tier, and evict if it is nearly full. Return False if too little could be evicted.

        Raises: S3Error if the cold tier cannot confirm its copies.
        """
        hot, log = self._tier.hot, self._tier.log
        oldest = [ref for _, ref in heapq.nsmallest(CANDIDATES_MAX, self._scan())]
        if not self.is_due() or log.is_fenced():
            return not self.is_due()
        goal_bytes, hot.wanted_bytes = STOP_SHARE * self._budget_bytes(), 0
        for start in range(0, len(oldest), BATCH_BLOBS):
            page, excess_bytes = oldest[start : start + BATCH_BLOBS], hot.used_bytes - goal_bytes
            if excess_bytes <= 0:
                return True
            # The blob of an upload in progress has no row, and is kept like one beyond the high-water mark (T5).
            safe = {blob.ref: blob for blob in log.blobs(page) if blob.is_shipped and not blob.is_lost}
            batch = []
            for ref in page:
                if ref in safe and excess_bytes > 0:
                    batch.append(safe[ref])
                    excess_bytes -= safe[ref].size_bytes
            if batch:
                self._evict(batch)
        return not self.is_due()

    def _evict(self, blobs: Sequence[Blob]) -> None:
        """Remove hot copies once the service has confirmed the cold ones (I14). Missing ones are uploaded again."""
        tier, timeline = self._tier, self._tier.log.state().timeline
        tier.ownership.require(timeline)

        def is_cold(blob: Blob) -> bool:
            if tier.cold.has_blob(blob, reads=False):
                return True
            tier.ownership.require(timeline)
            return ship_blob(tier, timeline, blob)

        tier.hot.remove(compress(blobs, tier.concurrently(is_cold, blobs)))

    def _scan(self) -> Iterator[tuple[int, BlobRef]]:
        hot = self._tier.hot
        error_bytes = -hot.used_bytes
        for blob in hot.files.scan(FAR_FUTURE_MS):
            error_bytes += blob.size_bytes
            yield blob.modified_ms, blob.ref
        hot.count(error_bytes)

    def _budget_bytes(self) -> int:
        """Return `hot.max_bytes`, or less if the disk would otherwise have no room for writes and a checkpoint."""
        hot = self._tier.hot
        disk = shutil.disk_usage(hot.root_dir)
        reserve_bytes = default_reserve_bytes(disk.total) if self._reserve_bytes is None else self._reserve_bytes
        needed_bytes = reserve_bytes + sum(self._tier.log.metadata.file_bytes().values())
        room_bytes = hot.used_bytes + disk.free - needed_bytes
        return min(hot.max_bytes, room_bytes - (hot.wanted_bytes if hot.wanted_bytes <= room_bytes else 0))
