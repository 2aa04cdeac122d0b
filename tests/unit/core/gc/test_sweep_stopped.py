"""A sweep that is suspended between condemning and deleting must not act on stale information when it resumes."""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Callable
from contextlib import suppress
from types import SimpleNamespace

import pytest

from bleepstore.core.gc import garbage
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.metadata.engines.memory import MemoryStore
from tests.unit.core.world import BUCKET, World


class Stopping:
    """A backend that suspends its caller for an hour during the first deletion, and calls `meanwhile` in that time."""

    def __init__(self, world: World, patch: pytest.MonkeyPatch, meanwhile: Callable[[], None]) -> None:
        self._storage = world.storage
        self._meanwhile: Callable[[], None] | None = meanwhile
        self._patch = patch

    def __getattr__(self, name: str) -> object:
        return getattr(self._storage, name)

    def holder(self, ref: BlobRef) -> Stopping:
        return self

    def members(self) -> dict[str, Stopping]:
        return {"main": self}

    def delete(self, ref: BlobRef) -> None:
        self._storage.delete(ref)
        if self._meanwhile is not None:
            self._meanwhile()
            self._meanwhile = None
            now_s = time.monotonic() + 3_600  # noqa: TID251 - the seeded fault is a jump of this clock
            self._patch.setattr(garbage, "time", SimpleNamespace(monotonic=lambda: now_s))


def what_an_older_backup_needs_stays(kind: str, patch: pytest.MonkeyPatch) -> None:
    """Check that only the blob being deleted when the process was suspended is lost. Raises: AssertionError."""
    world = World(MemoryStore())
    if kind == "garbage":
        upload_id = world.upload("k", [b"part %d" % number for number in range(5)])
        world.metadata.abort_upload(BUCKET, "k", upload_id, world.op(), world.clock_ms)
    else:
        for number in range(5):
            world.blob(b"orphan %d" % number)
    world.later(4_000)
    refuses = [False]
    delete_gate = SimpleNamespace(
        rejection=lambda name: "The metadata are older than its blobs." if refuses[0] else None
    )
    storage = Stopping(world, patch, lambda: refuses.__setitem__(0, True))
    store = dataclasses.replace(world.store, storage=storage, ownership=delete_gate)  # type: ignore[arg-type]
    before = len(world.blobs())
    with suppress(ServiceUnavailable):
        Sweeper(store, "test").run_once()
    assert len(world.blobs()) == before - 1
    patch.setattr(garbage, "time", time)
    refuses[0] = False
    Sweeper(store, "test").run_once()
    assert len(world.blobs()) == before - 5


@pytest.mark.parametrize("kind", ["garbage", "orphans"])
def test_a_resumed_sweep_rechecks_the_delete_gate_before_deleting_more(
    kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    what_an_older_backup_needs_stays(kind, monkeypatch)


@pytest.mark.parametrize("kind", ["garbage", "orphans"])
def test_without_the_time_limit_a_resumed_sweep_keeps_deleting(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in ("garbage", "orphans"):
        monkeypatch.setattr(f"bleepstore.core.gc.{module}.DELETE_WITHIN_S", 1e9)
    with pytest.raises((AssertionError, pytest.fail.Exception)):
        what_an_older_backup_needs_stays(kind, monkeypatch)
