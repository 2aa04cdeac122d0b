"""The hot tier of a cluster: its pool of disks. The table `tier_hot` lists the blobs that the pool should have.

An eviction deletes the row first, and a refill adds it last. A crash or a pause in between leaves the table and the
disks in disagreement, but only about a blob that the cold tier has. A read then refills the blob, or `recount` finds it.
"""

# ruff: noqa: S608 - the statements are built from constants
from __future__ import annotations

import json
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import chain, islice
from math import inf
from typing import Final

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.config.kinds import chosen
from bleepstore.config.paths.description import describe_locations
from bleepstore.core.ownership.check import FAR_FUTURE_MS
from bleepstore.domain.errors import BlobMissing, S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef, Body
from bleepstore.metadata.sql.operations import NEWEST
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.base import BlobWriter
from bleepstore.storage.erasure.backend import ErasureStorage
from bleepstore.storage.erasure.calls import successes
from bleepstore.storage.erasure.disk import REFERENCE
from bleepstore.storage.erasure.layout import SETS, set_of
from bleepstore.storage.erasure.locate import locate
from bleepstore.tiering.hot import HotTier
from bleepstore.tiering.log import PAGE_ROWS, REFS, Blob
from bleepstore.tiering.raft.log import RaftLog

MEASURE_EVERY_S: Final = 2.0
DATABASE_COPIES: Final = 2  # each disk keeps space free for a checkpoint, and for the snapshot that a voter may receive
DELETES_AT_ONCE: Final = 4
REMOVAL_SHARE: Final = 64  # at most 1/64 of the tier counts as free while its fragments are still being deleted
SAVED_READS_MAX: Final = 2_000  # per process and `save_reads`, because they go through the Raft log

_ADD: Final = f"""
INSERT OR IGNORE INTO tier_hot (ref, size_bytes, used)
SELECT ref, size_bytes, :is_used * ({NEWEST}) FROM tier_blobs WHERE {REFS}
"""
_UNLISTED: Final = f"""
SELECT ref FROM tier_blobs, tier_state WHERE {REFS} AND NOT EXISTS (SELECT 1 FROM tier_hot WHERE ref = tier_blobs.ref)
"""
_EVICTED: Final = f"{_UNLISTED} AND position <= hwm AND NOT is_lost"
_OLDEST: Final = f"""
SELECT used, ref FROM tier_hot INDEXED BY tier_hot_by_use CROSS JOIN tier_blobs USING (ref) CROSS JOIN tier_state
WHERE (used, ref) > (:used, :ref) AND NOT holds AND position <= hwm ORDER BY used, ref LIMIT {PAGE_ROWS}
"""
_REMOVE: Final = f"""
DELETE FROM tier_hot WHERE {REFS}
    AND NOT (holds AND EXISTS (SELECT 1 FROM tier_blobs WHERE ref = tier_hot.ref AND dropped IS NULL))
"""
_LISTED: Final = f"SELECT ref FROM tier_hot WHERE {REFS}"
_HOLD: Final = "INSERT INTO tier_hot VALUES (:ref, :size_bytes, 0, 1) ON CONFLICT (ref) DO UPDATE SET holds = holds + 1"
_HELD: Final = f"""
SELECT ref FROM tier_hot CROSS JOIN tier_blobs USING (ref) CROSS JOIN tier_state
WHERE holds AND position <= hwm AND dropped IS NULL ORDER BY position DESC LIMIT {PAGE_ROWS}
"""
_RELEASE: Final = "UPDATE tier_hot SET holds = holds - 1 WHERE ref = :ref AND holds"
_USE: Final = f"UPDATE tier_hot SET used = ({NEWEST}) WHERE {REFS}"


class HotPool(HotTier):
    """A pool of disks as the hot tier. Sizes count each blob once, without its copies or parity.

    Until the log is active, only the attribute `storage` may be used.
    """

    storage: ErasureStorage
    log: RaftLog

    def __init__(self, config: Config, storage: ErasureStorage) -> None:
        address = describe_locations(config)["storage"]
        settings = config.storage
        reserve_bytes = chosen(settings.reserve_bytes, None)
        super().__init__(storage, address, config.cluster.data_dir, settings.tiered.hot.limit_bytes, reserve_bytes)
        self.answering: set[str] = set()  # the ids of the disks that answered when the budget was last measured
        self._capacity_bytes = 0
        self._measured_s = -inf

    @property
    def used_bytes(self) -> int:
        return self.log.view().hot_bytes

    def budget_bytes(self, database_bytes: int) -> int:
        if time.monotonic() - self._measured_s >= MEASURE_EVERY_S:
            self._capacity_bytes = (
                min(self._remaining_capacities(database_bytes), default=self.max_bytes) + self.used_bytes
            )
            self._measured_s = time.monotonic()
        return min(self.max_bytes, self._capacity_bytes)

    def has(self, ref: BlobRef) -> bool:
        return not self.evicted([ref]) and bool(locate(self.storage.calls, ref).fragments)

    def seems_to_have(self, ref: BlobRef) -> bool:
        if ref in self._reads_ns or not REFERENCE.fullmatch(ref):
            return True
        pool = self.storage.pool
        layout = pool.layout
        nearest = min(layout.disks_of(set_of(ref)), key=lambda each: (not pool.is_up(each), each.node != pool.node))
        if pool.disk(nearest).read_at_once(ref, layout.target.stored, 0, 0) is not None:
            return True
        return bool(runtime.offload(locate, self.storage.calls, ref, [nearest]).fragments)

    def evicted(self, refs: Sequence[BlobRef]) -> set[BlobRef]:
        return self._select(_EVICTED, refs)

    def oldest(self) -> Iterator[BlobRef]:
        used, ref = -1, ""
        while page := self.log.read(_OLDEST, used=used, ref=ref):
            yield from (ref for _, ref in page)
            used, ref = page[-1]

    def remove(self, blobs: Iterable[Blob]) -> None:
        for refs in _batches(blobs, self.max_bytes // REMOVAL_SHARE):
            self.log.write(_REMOVE, refs=json.dumps(refs))
            self.log.expire_view()
            kept = self._select(_LISTED, refs)
            in_parallel(self.storage.delete, [ref for ref in refs if ref not in kept], DELETES_AT_ONCE)

    def create(self, size_hint: int | None) -> BlobWriter:
        self.log.spend(self.max_bytes if size_hint is None else size_hint)
        return self.storage.create(size_hint)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        if not self.seems_to_have(ref) and self.evicted([ref]):  # the pool would search all its disks three times
            raise BlobMissing(f"blob {ref} is missing")
        return self.storage.read(ref, start, length)

    def refill(self, blob: Blob, contents: Iterator[bytes]) -> None:
        first = next(contents, b"")  # outside the `try`, so that a cold-tier outage does not become SlowDown
        self.log.spend(blob.size_bytes)
        try:
            super().refill(blob, chain([first], contents))
            self.log.write(_ADD, refs=json.dumps([blob.ref]), is_used=1)
        except ServiceUnavailable as error:
            raise SlowDown(error.message) from error

    @contextmanager
    def holding(self, blob: Blob, timeline: str) -> Iterator[None]:
        """Hold a blob. The hold is never released if the caller is killed, or fails after losing its timeline (T9)."""
        self.log.write(_HOLD, ref=blob.ref, size_bytes=blob.size_bytes)
        try:
            yield
        except S3Error:
            if self.log.state().timeline == timeline:
                self.log.write(_RELEASE, ref=blob.ref)
            raise
        self.log.write(_RELEASE, ref=blob.ref)

    def held(self) -> Sequence[BlobRef]:
        return [ref for (ref,) in self.log.read(_HELD)]

    def recount(self) -> Iterator[list[BlobRef]]:
        """Add the blobs that the disks have but `tier_hot` lacks to that table, as the least recently used.

        Yield pages of the evicted blobs that have left some fragments on the disks.
        """
        found = self.storage.scan_roughly(FAR_FUTURE_MS)
        while page := {each.ref: each.is_remnant for each in islice(found, PAGE_ROWS)}:
            unlisted = sorted(self._select(_UNLISTED, list(page)))
            # The disks are asked again, because the evictor has gone on during the scan.
            if whole := [ref for ref in unlisted if not page[ref] and locate(self.storage.calls, ref).fragments]:
                self.log.write(_ADD, refs=json.dumps(whole), is_used=0)
                self.log.expire_view()
            yield [ref for ref in unlisted if page[ref]]

    def _save_reads(self, reads_ns: dict[BlobRef, int]) -> None:
        with suppress(S3Error):  # the eviction order need not be exact
            if self.log.is_active:
                self.log.write(_USE, refs=json.dumps(list(islice(reads_ns, SAVED_READS_MAX))))

    def _remaining_capacities(self, database_bytes: int) -> Iterator[int]:
        """Yield, for each disk, how many more bytes of blobs the pool can store before that disk is full."""
        layout = self.storage.pool.layout
        states = successes(self.storage.calls.each(layout.disks, lambda disk: disk.state()))
        self.answering = {member.id for member in states}
        for index, sets in Counter(chain.from_iterable(layout.sets)).items():
            if state := states.get(layout.disks[index]):
                spare_bytes = self._spare_bytes(state.size_bytes, state.free_bytes) - DATABASE_COPIES * database_bytes
                yield spare_bytes * layout.target.data * SETS // sets

    def _select(self, sql: str, refs: Sequence[BlobRef]) -> set[BlobRef]:
        pages = (refs[start : start + PAGE_ROWS] for start in range(0, len(refs), PAGE_ROWS))
        return {ref for page in pages for (ref,) in self.log.read(sql, refs=json.dumps(page))}


def _batches(blobs: Iterable[Blob], batch_bytes: int) -> Iterator[list[BlobRef]]:
    """Yield the blobs' references in batches. Each ends with the blob that brings its size to `batch_bytes`."""
    refs: list[BlobRef] = []
    size_bytes = 0
    for blob in blobs:
        refs.append(blob.ref)
        size_bytes += blob.size_bytes
        if size_bytes >= batch_bytes:
            yield refs
            refs = []
            size_bytes = 0
    if refs:
        yield refs
