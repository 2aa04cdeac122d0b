"""The sweep loop in a worker: only one runs at a time, it is paced, and failures do not stop it."""

from __future__ import annotations

import itertools
import logging
from collections.abc import Iterator

import pytest

from bleepstore.core.background import BACKOFF_MAX_S, BACKOFF_MIN_S
from bleepstore.core.leases import LEASE_TTL_MS
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import BlobInfo
from tests.contract.storage_contract import FAR_FUTURE_MS
from tests.support.faulty import Countdown, faulty
from tests.unit.core.gc.sweeping import Loop
from tests.unit.core.world import World


@pytest.fixture
def world(metadata: MetadataStore) -> World:
    return World(metadata)


@pytest.mark.full
def test_garbage_is_deleted_soon_after_its_grace_period_and_orphans_in_two_hours(world: World) -> None:
    loop = Loop(world)
    loop.run(10)
    world.put("k", b"old")
    world.delete("k")
    orphan = world.blob(b"nobody's")
    loop.run(80)
    assert world.blobs() == {orphan}
    loop.run(7_300)
    assert world.blobs() == set()


@pytest.mark.full
def test_a_long_sweep_of_orphans_does_not_delay_garbage(world: World) -> None:
    world.put("kept", b"kept")
    (kept,) = world.storage.scan(FAR_FUTURE_MS)

    class Endless:
        def __getattr__(self, name: str) -> object:
            return getattr(world.storage, name)

        def scan(self, before_ms: int) -> Iterator[BlobInfo]:
            return itertools.repeat(kept)

    loop = Loop(world, storage=Endless())  # type: ignore[arg-type]
    world.put("k", b"old")
    world.delete("k")
    world.later(55)
    loop.run(12)
    assert loop.sweeper.report.blobs_deleted == 1
    assert world.read("kept") == b"kept"


def test_an_idle_sweep_sleeps_nearly_all_the_time(world: World) -> None:
    loop = Loop(world)
    loop.run(600)
    assert len(loop.sleeps) < 300


def test_only_the_holder_of_the_lease_sweeps_and_another_takes_over_when_it_dies(world: World) -> None:
    first, second = Loop(world, "one"), Loop(world, "two")
    first.run(1)
    world.put("k", b"old")
    world.delete("k")
    world.later(65)
    world.metadata.lease("sweep", "one", world.clock_ms, LEASE_TTL_MS)
    second.run(30)
    assert len(world.blobs()) == 1
    second.run(60)  # the lease was not renewed and expires
    assert world.blobs() == set()


def test_the_lease_is_renewed_well_before_it_expires(world: World) -> None:
    loop = Loop(world)
    for _ in range(20):
        loop.run(LEASE_TTL_MS / 1_000)
        assert not world.metadata.lease("sweep", "two", world.clock_ms, LEASE_TTL_MS)


def test_a_failing_step_is_logged_and_retried_with_exponential_backoff(
    world: World, caplog: pytest.LogCaptureFixture
) -> None:
    world.put("k", b"old")
    world.delete("k")
    world.later(100)
    countdown = Countdown(0)

    def fail(*args: object) -> object:
        countdown.calls += 1
        raise ServiceUnavailable("The disk is on fire.")

    class Broken:
        def __getattr__(self, name: str) -> object:
            return fail if name.startswith("condemn") else getattr(world.metadata, name)

    loop = Loop(world, metadata=Broken())  # type: ignore[arg-type]
    with caplog.at_level(logging.INFO, "bleepstore.sweep"):
        loop.run(2_000)
    events = [record for record in caplog.records if record.message == "sweep.failed"]
    waits = [vars(record)["retry_s"] for record in events]
    assert waits[:3] == [BACKOFF_MIN_S, 2 * BACKOFF_MIN_S, 4 * BACKOFF_MIN_S]
    assert max(waits) == BACKOFF_MAX_S
    assert len(events) < 20
    assert vars(events[0])["step"] == "garbage"
    assert vars(events[0])["error"] == "ServiceUnavailable"


def test_a_step_that_recovers_resumes_and_logs_its_result(world: World, caplog: pytest.LogCaptureFixture) -> None:
    world.put("k", b"old")
    world.delete("k")
    world.later(100)
    broken = faulty(world.metadata, Countdown(1, error=ServiceUnavailable), ["garbage"])
    loop = Loop(world, metadata=broken)
    with caplog.at_level(logging.INFO, "bleepstore.sweep"):
        loop.run(60)
    assert [record.message for record in caplog.records] == ["sweep.failed", "sweep.finished"]
    assert vars(caplog.records[1])["blobs_deleted"] == 1
    assert world.blobs() == set()


def test_a_failed_lease_request_is_retried(world: World) -> None:
    broken = faulty(world.metadata, Countdown(1, error=ServiceUnavailable), ["lease"])
    loop = Loop(world, metadata=broken)
    world.put("k", b"old")
    world.delete("k")
    loop.run(120)
    assert world.blobs() == set()
