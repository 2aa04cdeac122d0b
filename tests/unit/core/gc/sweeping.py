"""A store with several backends, and sweepers that run once or in simulated time."""

from __future__ import annotations

import dataclasses

from bleepstore.config.values.backends import Backend
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.placement import Placement
from bleepstore.core.store import Store
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef, Body, Content, Health
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.memory.backend import MemoryStorage
from bleepstore.storage.multi import MultiBackend
from tests.contract.storage_contract import put
from tests.unit.core.world import World, md5


class Service(MemoryStorage):
    """A backend that can be made unavailable, and counts the calls that it receives meanwhile."""

    is_away = False
    asked = 0

    def _ask(self) -> None:
        self.asked += self.is_away
        if self.is_away:
            raise ServiceUnavailable("nobody answers")

    def delete(self, ref: BlobRef) -> None:
        self._ask()
        super().delete(ref)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        self._ask()
        return super().read(ref, start, length)

    def scan(self, before_ms: int):  # type: ignore[no-untyped-def]
        self._ask()
        return super().scan(before_ms)

    def check(self) -> Health:
        return Health(ok=not self.is_away)


class Town(World):
    def __init__(self, metadata: MetadataStore) -> None:
        self.main, self.cold = MemoryStorage(now_ms=self.now_ms), Service(now_ms=self.now_ms)
        super().__init__(metadata, MultiBackend(self.main, {"cold": self.cold}))
        self.store = self.store_over(self.main, cold=self.cold)

    def store_over(self, main: MemoryStorage, **named: MemoryStorage) -> Store:
        storage = MultiBackend(main, named) if named else main
        storage.open()
        placement = Placement(storage, [Backend(name, "memory") for name in named]) if named else None
        return dataclasses.replace(self.store, storage=storage, placement=placement)

    def put_at(self, name: str, key: str) -> BlobRef:
        blob = put(self.storage.members()[name], key.encode())
        self.publish(key, Content(blob=blob), len(key), md5(key.encode()))
        return blob


def sweep(store: Store) -> SweepReport:
    return Sweeper(store, "test").run_once()


class Loop:
    """A sweeper whose sleep advances the simulated time. `run(seconds)` runs it for that long."""

    def __init__(
        self,
        world: World,
        holder: str = "one",
        metadata: MetadataStore | None = None,
        storage: ObjectStorage | None = None,
    ) -> None:
        self.world = world
        self.seconds = 0.0
        self.sleeps: list[float] = []
        engines = {"metadata": metadata or world.metadata, "storage": storage or world.storage}
        store = dataclasses.replace(world.store, **engines)  # type: ignore[arg-type]
        self.sweeper = Sweeper(store, holder, monotonic=lambda: self.seconds, sleep=self.sleep)

    def sleep(self, seconds: float) -> None:
        assert seconds > 0
        self.sleeps.append(seconds)
        self.seconds += seconds
        self.world.later(seconds)

    def run(self, seconds: float) -> None:
        end = self.seconds + seconds
        self.sweeper.run_forever(lambda: self.seconds >= end)
