"""An idle store makes about one commit a minute, and all its guards still work (decision 0092)."""

# ruff: noqa: F811 - tests take the imported fixtures as parameters

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from bleepstore.core import tasks
from bleepstore.core.clock.store_clock import SAVE_EVERY_MS, loaded
from bleepstore.core.clock.ticks import TICK_S, Ticks
from bleepstore.core.leases import LEASE_EVERY_S, LEASE_TTL_MS
from bleepstore.core.ownership.monitor import HEARTBEAT_S, WENT_BACK
from bleepstore.core.peers import Peers
from bleepstore.healing import survey_state
from bleepstore.healing.disk_watch import TICK_EVERY_MS
from bleepstore.healing.healer import LOOK_EVERY_S
from bleepstore.metadata import properties
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.storage.base import MAIN
from tests.support.damage import flip
from tests.support.databases import Rqlite
from tests.unit.core.idle.workers import SETTLE_S, CountingRig
from tests.unit.metadata.engines.rqlite_scenes import Rig, node, rig  # noqa: F401 - fixtures

pytestmark = pytest.mark.full

HOUR_S = 3_600
LEASES = {"places", "sweep", "lifecycle", "heal:", "survey", "scrub:"}


@pytest.fixture
def site(rig: Rig, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[CountingRig]:
    """Four disks with rqlite and one object. The worker "one" has been idle for a while."""
    site = CountingRig(tmp_path, rig.another(), monkeypatch)
    with closing(site.storage):
        site.gate = site.start_worker("one")
        site.ref = site.put()
        site.run(SETTLE_S)
        yield site


def test_an_idle_hour_on_rqlite_takes_little_more_than_one_commit_a_minute(site: CountingRig) -> None:
    site.start_worker("two")
    site.run_counted(HOUR_S)
    assert site.commits <= 80
    assert site.reads <= 100 * 60
    assert site.documents["marker"] <= 4 * 15
    assert site.documents["tick"] <= 4 * 2
    assert site.documents.keys() <= {"marker", "tick"}
    assert site.holders_now() == dict.fromkeys(LEASES, "one")


def test_an_idle_hour_on_sqlite_takes_little_more_than_one_commit_a_minute(tmp_path: Path, monkeypatch) -> None:
    with closing(SqliteStore(str(tmp_path / "metadata.db"))) as metadata:
        metadata.migrate()
        metadata.open()
        site = CountingRig(tmp_path / "disks", metadata, monkeypatch)
        with closing(site.storage):
            site.start_worker("one", heals=False)
            site.start_worker("two", heals=False)
            site.put()
            site.run(SETTLE_S)
            site.run_counted(HOUR_S)
    assert site.commits <= 75
    assert site.documents["marker"] <= 4 * 6


# -- leases and the clock ----------------------------------------------------------------------------------------------


def test_no_lease_lapses_and_the_clock_is_saved_every_minute(site: CountingRig) -> None:
    for _ in range(200):
        site.run(1)
        assert site.holders_now() == dict.fromkeys(LEASES, "one")
        saved = loaded(properties.CLOCK.text(site.metadata))
        assert site.world.clock_ms - saved.machines[-1].reading.wall_ms <= SAVE_EVERY_MS


def test_another_worker_takes_over_all_leases_as_soon_as_ever(site: CountingRig) -> None:
    site.start_worker("two")
    site.run(100)
    site.kill("one")
    site.run(LEASE_TTL_MS / 1_000 + LEASE_EVERY_S + 2)
    assert {name for name, holder in site.holders_now().items() if holder == "two"} >= LEASES - {"places"}
    site.run(30)
    assert site.holders_now() == dict.fromkeys(LEASES, "two")


def test_a_jump_of_the_wall_clock_is_saved_at_the_next_reading(site: CountingRig) -> None:
    before = loaded(properties.CLOCK.text(site.metadata))
    site.world.jump(-HOUR_S)
    site.run(LEASE_EVERY_S)
    assert loaded(properties.CLOCK.text(site.metadata)).spans != before.spans


# -- rollbacks ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("delay_s", [0, 25])
def test_the_loss_of_one_write_is_detected_by_a_running_worker(site: CountingRig, node: Rqlite, delay_s: int) -> None:
    """The write comes from another process, as a command's does. Fails if only the worker's own writes count."""
    site.run(delay_s)
    dump = node.dump()
    site.world.put_inline("lost", b"data")
    site.run(2 * TICK_S)
    node.load(dump)
    assert site.gate.rejection(MAIN) == WENT_BACK
    site.run(TICK_S)
    assert site.gate.is_outdated


def test_the_loss_of_one_write_is_detected_at_the_next_start(site: CountingRig, node: Rqlite) -> None:
    dump = node.dump()
    site.put()
    site.run(HEARTBEAT_S)
    site.kill("one")
    node.load(dump)
    assert site.monitor().start() == {}
    assert "an older copy was restored" in site.monitor().why_suspended(MAIN)


def test_a_new_worker_does_not_count_its_way_past_a_rollback(site: CountingRig, node: Rqlite) -> None:
    """The worker ticks while it waits for the restored lease. Fails if the marker stays one count above the dump."""
    dump, dumped_s = node.dump(), site.world.seconds
    site.put()
    site.run(SETTLE_S)
    site.kill("one")
    node.load(dump)
    site.world.jump(dumped_s - site.world.seconds)  # the lease of the heartbeat is valid again
    gate = site.start_worker("two")
    for number in range(24):
        site.world.put_inline(f"key {number}", b"data")
        site.run(TICK_S)
    assert gate.why_suspended(MAIN) == WENT_BACK


def test_a_write_between_the_look_and_the_commit_of_a_tick_is_counted_later(site: CountingRig) -> None:
    ticks = Ticks(site.metadata)

    def propose_and_write(session):
        proposal = Ticks.propose(ticks, session)
        site.world.put_inline("late", b"data")
        return proposal

    ticks.propose = propose_and_write
    ticks.count(json.loads(properties.SESSION.read(site.metadata))["session"])
    assert not ticks.newest().is_counted


@pytest.mark.parametrize("delay_s", [0, 10])
def test_a_starting_server_sees_that_an_idle_one_is_running(site: CountingRig, delay_s: int) -> None:
    """Earlier releases also renew their lease while they wait, and those commits wake the counter."""
    site.run(delay_s)
    with Peers(site.metadata, site.world.now_ms, site.run) as peers:
        assert peers.are_running()
    site.kill("one")
    with Peers(site.metadata, site.world.now_ms, site.run) as peers:
        assert not peers.are_running()


# -- work that arrives -------------------------------------------------------------------------------------------------


def test_garbage_is_deleted_within_seconds_of_its_grace_period(site: CountingRig) -> None:
    site.world.delete(site.ref)
    site.run(SETTLE_S)
    site.world.unwatched(site.world.store.garbage_grace_s - SETTLE_S - 60)
    site.run(59)
    assert site.codes(site.ref)
    site.run(7)
    assert not site.codes(site.ref)


def test_a_task_that_another_process_announces_starts_within_seconds(site: CountingRig) -> None:
    tasks.record(site.metadata, "late")
    site.run(tasks.CHECK_EVERY_S)
    assert site.started == ["one"]


def test_damage_that_a_read_has_met_is_healed_at_the_next_look(site: CountingRig) -> None:
    site.lose(0, site.ref)
    site.disk(1).add_pending(site.ref)
    site.run(LOOK_EVERY_S + 1)
    assert site.is_in_place(site.ref)


def test_a_disk_that_goes_or_returns_is_noticed_at_the_next_look(site: CountingRig) -> None:
    member = site.member(0)
    site.unplug(0, is_noticed=False)
    site.run(LOOK_EVERY_S)
    assert survey_state.read(site.metadata, site.pool.layout).absent == (member.id,)
    site.run(SETTLE_S)
    site.plug(0)
    site.run(LOOK_EVERY_S)
    assert not survey_state.read(site.metadata, site.pool.layout).absent


@pytest.mark.parametrize("writer", ["client", "healer"])
def test_a_disk_that_is_rolled_back_over_a_write_is_noticed(site: CountingRig, writer: str, caplog) -> None:
    """Fails for the healer if its writes come without a commit, because the disks' counters then rest."""
    ref = site.ref
    if writer == "healer":
        (file,) = site.files(0, ref)
        flip(file, 0)  # a missing fragment would start a survey, which commits anyway
    roll_back = site.snapshot(0)
    if writer == "healer":
        site.disk(1).add_pending(ref)
    else:
        ref = site.put()
    site.run(TICK_EVERY_MS / 1_000 + 2 * LOOK_EVERY_S)
    assert site.is_in_place(ref)
    roll_back()
    site.run(LOOK_EVERY_S)
    assert [vars(each)["rolled_back"] for each in caplog.records if each.message == "survey.disk_returned"] == [True]
