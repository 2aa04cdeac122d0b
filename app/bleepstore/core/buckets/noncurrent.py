"""Finds out how many bytes the noncurrent versions of buckets take. No counter holds that, so it is summed from rows."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple, Self

from bleepstore.config.model import Config
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.types import BucketUsage
from bleepstore.metadata.base import MetadataStore
from bleepstore.runtime import may_hang

SMALL_MAX_VERSIONS: Final = 1_000  # a bucket with more is summed in the background
KEPT_S_PER_VERSION: Final = 0.001  # how long a large bucket's sum is reused, although the bucket has changed
KEPT_MAX_S: Final = 86_400  # how long a sum is reused if the bucket's counters are the same
WAIT_MAX_S: Final = 2.0  # for the sums of large buckets
BUCKETS_MAX: Final = 100_000  # whose sums a process keeps

_log = logging.getLogger("bleepstore.core")


class _Sum(NamedTuple):
    size_bytes: int | None
    counters: tuple[int, int, int]
    taken_s: float


class NoncurrentSizes:
    """One process's latest sums, as `store.features[NoncurrentSizes]`."""

    def __init__(self, clock_s: Callable[[], float] = time.monotonic, wait_max_s: float = WAIT_MAX_S) -> None:
        self._clock_s = clock_s
        self._wait_max_s = wait_max_s
        self._sums: dict[str, _Sum] = {}
        self._due: dict[str, tuple[MetadataStore, BucketUsage]] = {}
        self._job = may_hang.Job(self._sum_due)

    @classmethod
    def from_config(cls, _config: Config) -> Self:
        return cls()

    def of(self, metadata: MetadataStore, buckets: Sequence[BucketUsage]) -> dict[str, int | None]:
        """Return the bytes by bucket, or None where the first sum is not finished. Blocks, so call it in a thread."""
        is_waiting = False
        for usage in filter(self._is_due, buckets):
            if usage.versions <= SMALL_MAX_VERSIONS:
                self._sum(metadata, usage)
            else:
                self._due[usage.bucket], is_waiting = (metadata, usage), True
        if is_waiting:
            may_hang.run_all([self._job], self._wait_max_s)
        return {usage.bucket: self._latest(usage) for usage in buckets}

    def _latest(self, usage: BucketUsage) -> int | None:
        if not usage.noncurrent_versions:
            return 0
        last = self._sums.get(usage.bucket)
        return None if last is None or last.size_bytes is None else min(last.size_bytes, usage.size_bytes)

    def _is_due(self, usage: BucketUsage) -> bool:
        if not usage.noncurrent_versions:
            return False
        if (last := self._sums.get(usage.bucket)) is None:
            return True
        changed_s = 0.0 if usage.versions <= SMALL_MAX_VERSIONS else usage.versions * KEPT_S_PER_VERSION
        kept_s = max(changed_s, KEPT_MAX_S if last.counters == _counters(usage) else 0.0)
        return self._clock_s() - last.taken_s >= kept_s

    def _sum_due(self) -> None:
        for name in sorted(due := self._due.copy(), key=lambda name: due[name][1].versions):
            metadata, usage = self._due.pop(name)
            try:
                if self._is_due(usage):  # it may have been requested again while it was being summed
                    self._sum(metadata, usage)
            except S3Error as error:
                _log.warning("usage.noncurrent_unknown", extra={"bucket": name, "reason": str(error)})

    def _sum(self, metadata: MetadataStore, usage: BucketUsage) -> None:
        try:
            size_bytes = metadata.noncurrent_bytes(metadata.bucket(usage.bucket))
        except NoSuchBucket:
            return
        if len(self._sums) >= BUCKETS_MAX:
            self._sums.clear()
        self._sums[usage.bucket] = _Sum(size_bytes, _counters(usage), self._clock_s())


def _counters(usage: BucketUsage) -> tuple[int, int, int]:
    return usage.objects, usage.versions, usage.size_bytes
