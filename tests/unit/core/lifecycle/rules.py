"""A store whose clock the tests control, and functions that set and apply its lifecycle rules."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.core.lifecycle import rules as lifecycle
from bleepstore.core.lifecycle.worker import LifecycleRunner
from bleepstore.domain.config.lifecycle import DAY_MS, Configuration, Filter, Rule
from bleepstore.domain.types import Removal, Version
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.core.world import BUCKET, OWNER, START_MS, World

DAY_S = 86_400.0
NOON_S = (DAY_MS - START_MS % DAY_MS) / 1_000 + DAY_S / 2  # seconds from the start time to a noon


@pytest.fixture(params=["memory", pytest.param("sqlite", marks=pytest.mark.ci)])
def world(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[World]:
    engine: MetadataStore = MemoryStore()
    if request.param == "sqlite":
        engine = SqliteStore.from_path(tmp_path / "metadata.db")
        engine.migrate()
        engine.open()
    world = World(engine)
    world.later(NOON_S)
    yield world
    engine.close()


def rules(world: World, *given: Rule) -> None:
    lifecycle.put_configuration(world.store, world.metadata.bucket(BUCKET), Configuration(given))


def expire(days: int = 1, prefix: str = "", **more: object) -> Rule:
    return Rule("expire", True, Filter(prefix), expiration_days=days, **more)  # type: ignore[arg-type]


def run(world: World, runner: LifecycleRunner | None = None) -> LifecycleRunner:
    """Apply all lifecycle actions that are due."""
    runner = runner or LifecycleRunner(world.store, "test", monotonic=lambda: world.seconds)
    while runner.run(runner._clock.read()):
        pass
    return runner


def keys(world: World) -> list[str]:
    return sorted({each.key for each in rows(world) if each.is_current and not each.is_delete_marker})


def rows(world: World) -> list[Version]:
    return list(world.metadata.scan_versions(0, 10_000))


def remove(world: World, key: str, version_id: str | None = None) -> None:
    world.metadata.remove(Removal(BUCKET, key, version_id, world.op(), OWNER, world.clock_ms), None, world.op())
