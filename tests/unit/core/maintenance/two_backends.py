"""A store with two backends, between which tests move buckets."""

from __future__ import annotations

import dataclasses

from bleepstore.config.values.backends import Backend
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.maintenance.move_bucket import Mover, MoveReport
from bleepstore.core.placement import Placement
from bleepstore.core.store import Limits, Store
from bleepstore.domain.types import NewBucket, VersionQuery
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import ObjectStorage, name_in
from bleepstore.storage.memory.backend import MemoryStorage
from bleepstore.storage.multi import MultiBackend
from tests.unit.core.world import BUCKET, OWNER, World

OTHER = "other"


class Town(World):
    """A test store with two backends, the main one and "cold". Streamed objects are never stored inline."""

    def __init__(self, metadata: MetadataStore) -> None:
        self.main, self.cold = MemoryStorage(now_ms=self.now_ms), MemoryStorage(now_ms=self.now_ms)
        self.pauses: list[float] = []
        super().__init__(metadata, MultiBackend(self.main, {"cold": self.cold}))
        self.use(self.storage)
        self.metadata.create_bucket(NewBucket(OTHER, OWNER, "us-east-1", self.clock_ms), self.op())

    def use(self, storage: ObjectStorage, metadata: MetadataStore | None = None) -> Store:
        """Rebuild the store with this backend and engine, and return it."""
        self.store = dataclasses.replace(
            self.store, storage=storage, metadata=metadata or self.metadata, limits=Limits(inline_max_bytes=0),
            placement=Placement(storage, [Backend("cold", "memory", location="cold")]),
        )  # fmt: skip
        return self.store

    def move(self, backend: str = "cold", store: Store | None = None, *, is_dry: bool = False) -> MoveReport:
        """Move the bucket as a newly started process would."""
        return Mover(store or self.store, BUCKET, backend, is_dry=is_dry, sleep=self.pauses.append).run()

    def places(self, bucket: str = BUCKET) -> set[str]:
        """Return the names of the backends that hold the blobs of a bucket's versions."""
        rows = self.metadata.list_versions(VersionQuery(bucket)).entries
        found = {name_in(row.content.blob) for row in rows if row.content.blob is not None}
        for manifest in (row.content.manifest for row in rows):
            for run in manifest.runs if manifest is not None else ():
                last = run.first_number + run.count - 1
                assert manifest is not None
                parts = self.metadata.parts(manifest.upload_id, run.first_number, last, run.count)
                found |= {name_in(part.blob) for part in parts}
        return found

    def sweep(self) -> None:
        """Advance time past all grace periods, and sweep."""
        self.later(4_000)
        Sweeper(self.store, "test").run_once()

    def counts(self) -> tuple[int, int]:
        return tuple(len(list(each.scan(1 << 60))) for each in (self.main, self.cold))  # type: ignore[return-value]
