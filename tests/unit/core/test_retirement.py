"""A worker that a reload has replaced ends its background work, and releases its leases at once."""

from __future__ import annotations

from dataclasses import make_dataclass, replace
from pathlib import Path

import pytest

from bleepstore.core.background import Background, Step
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.feed.consumer import FeedObserver
from bleepstore.core.feed.state import FeedState
from bleepstore.core.feed.subscriptions import subscribe
from bleepstore.core.feed.supervisor import Supervisor
from bleepstore.core.leases import ExpiringLease, FileLease, HeartbeatLease
from bleepstore.core.mode import Retired
from bleepstore.metadata import properties
from tests.unit.core.world import World


@pytest.mark.parametrize("kind", ["row", "file"])
@pytest.mark.parametrize("when", ["asleep", "in a batch", "in an interrupted batch"])
def test_a_task_releases_its_lease_as_soon_as_no_batch_runs(tmp_path: Path, kind: str, when: str) -> None:
    world, was_free = World(), []
    own, other = (
        ExpiringLease(world.store, "task", holder) if kind == "row" else FileLease(str(tmp_path), 1) for holder in "ab"
    )

    def retire() -> None:
        world.store.mode.retire()
        was_free.append(other.take(StoreClock(world.store).read()))

    def batch(_: object) -> bool:
        if when != "asleep":
            retire()
        if when == "in an interrupted batch":
            raise Retired
        return when != "asleep"

    task = Background(
        "task", world.store, own, make_dataclass("Report", [])(), sleep=lambda _: when == "asleep" and retire()
    )
    task.steps = [Step("step", batch, 3_600)]
    task.run_forever()
    assert was_free == [when == "asleep"]
    assert other.take(StoreClock(world.store).read())
    assert not task.steps[0].failures


def test_a_heartbeat_lease_is_released_and_not_taken_again() -> None:
    store = World().store
    lease = HeartbeatLease(store, "task")
    lease.keep()
    assert lease.is_held
    store.mode.retire()
    for _ in range(2):
        lease.keep()
        assert not lease.is_held
        assert properties.LEASES.of("task").as_json().read(store.metadata)["holder"] is None


def test_a_retired_worker_runs_no_consumer_but_still_writes_to_the_feed() -> None:
    store = World().store
    store.mode.retire()
    subscribe(replace(store, feed=FeedState()), "test")  # in another worker
    Supervisor(store, {"test": pytest.fail}, FeedObserver()).check()
    assert store.feed.is_on
    assert properties.LEASES.of("test").text(store.metadata) is None
