"""The shipper, the evictor and the compactor, step by step, on the simulation's machine."""

from __future__ import annotations

import shutil
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

import apsw
import pytest

from bleepstore.core.background import Background, Step
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.leases import ExpiringLease
from bleepstore.core.mode import Mode
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import InternalError, ServiceUnavailable
from bleepstore.metadata.sqlite.commit_log import Fenced
from bleepstore.tiering.compactor import DAY_MS, MERGE_MIN
from bleepstore.tiering.history import Gap
from bleepstore.tiering.ownership import Overtaken
from bleepstore.tiering.status import read_status
from tests.support.waiting import NEVER_S
from tests.system.tiering.simulation import KEEP_MS, Clock, Killed, Machine, UnreliableService, name_of, rebuild_in


class Scene:
    def __init__(self, folder, stack):
        self.folder, self._stack = folder, stack
        self.service, self.clock = UnreliableService(), Clock()
        self.machine = stack.enter_context(closing(Machine.new(folder / "first", self.service, self.clock)))
        self.machine.flush()

    def start(self, name, adopt=""):
        return self._stack.enter_context(closing(Machine(self.folder / name, self.service, self.clock, adopt)))

    def rebuilt(self, name="rebuilt", time_ms=None):
        rebuild_in(self.folder / name, self.service, time_ms)
        return self.start(name)

    def ship(self, key, data):
        return self.machine.ship(key, data)

    def names(self, kind):
        return sorted(name for name in self.service.objects if name.endswith(kind))


@pytest.fixture
def scene(tmp_path, monkeypatch):
    monkeypatch.setattr("bleepstore.tiering.ownership.FIRST_CONTACT_MAX_S", NEVER_S)
    with ExitStack() as stack:
        yield Scene(tmp_path, stack)


@pytest.fixture
def machine(scene):
    return scene.machine


def test_eviction_takes_the_least_recently_read_of_the_shipped_blobs(scene, machine):
    refs = {key: scene.ship(key, bytes(100)) for key in "abcd"}
    refs["e"] = machine.put("e", bytes(100))
    machine.get("a")
    machine.tier.hot.save_reads()
    for max_bytes, kept in ((1_000, "abcde"), (400, "ade"), (0, "e")):
        machine.evict(max_bytes)
        assert "".join(key for key, ref in refs.items() if machine.tier.hot.has(ref)) == kept


def test_eviction_never_removes_the_last_copy(scene, machine):
    ref, damaged = scene.ship("a", b"data"), scene.ship("b", b"right")
    right, scene.service.objects = scene.service.objects, {}
    with pytest.raises(Overtaken):
        machine.evict()
    assert (machine.tier.hot.has(ref), scene.service.objects) == (True, {})
    scene.service.objects = {name: data for name, data in right.items() if "/blobs/" not in name}
    Path(machine.storage.hot.files.path(damaged)).write_bytes(b"wrong")
    machine.evict()
    assert [machine.tier.hot.has(each) for each in (ref, damaged)] == [False, True]
    assert scene.service.blob(ref) == b"data"


def test_a_write_learns_that_its_blob_was_lost_behind_a_barrier(scene):
    machine = scene.rebuilt()
    before = machine.log.last_commit()
    Path(machine.storage.hot.files.path(machine.put("a", b"right"))).write_bytes(b"wrong")
    machine.flush()
    assert machine.log.has_lost_since(before, None, None)
    assert not machine.log.has_lost_since(machine.log.last_commit(), None, None)


@pytest.mark.parametrize("moment", ["running", "restarted", "killed in a restart"])
def test_a_rebuild_follows_the_marker_past_a_rival_that_sorts_later(scene, machine, moment, monkeypatch):
    with (
        monkeypatch.context() as patch,
        closing(Machine.new(scene.folder / "rival", UnreliableService(), scene.clock)) as rival,
    ):
        for number in range(5):
            rival.publish("a", b"unconfirmed %d" % number)
        patch.setattr("secrets.token_hex", lambda count: "ff" * count)
        rival.flush()
    scene.service.objects = rival.service.objects | scene.service.objects
    early = scene.rebuilt("early")
    scene.ship("a", b"confirmed")
    with pytest.raises(Fenced):
        early.flush()
    time_ms = scene.clock()
    if moment != "running":
        machine.tier.ownership.claim()
    if moment == "killed in a restart":
        del scene.service.objects[scene.names(".fork")[0]]
    assert scene.rebuilt().contents() == scene.rebuilt("by time", time_ms).contents() == {"a": b"confirmed"}


@pytest.mark.parametrize("marker", ["outdated", "damaged", "missing"])
def test_a_rebuild_finds_the_newest_state_without_a_good_marker(scene, machine, marker):
    (name,) = scene.names("identity.json")
    old = scene.service.objects[name]
    machine.restart_tasks()
    scene.ship("a", b"newest")
    del scene.service.objects[name]
    scene.service.objects |= {"outdated": {name: old}, "damaged": {name: b"{"}, "missing": {}}[marker]
    assert scene.rebuilt().contents() == {"a": b"newest"}


@pytest.mark.ci
@pytest.mark.parametrize("is_killed", [False, True])
@pytest.mark.parametrize("is_rival", [False, True])
def test_a_slow_takeover_gives_way_to_a_server_that_has_shipped_meanwhile(scene, machine, is_rival, is_killed):
    slow, fast, service = scene.rebuilt("slow"), scene.rebuilt("fast") if is_rival else machine, scene.service

    def replace_late(name, content):
        del service.replace
        fast.put("a", b"confirmed")
        fast.flush()
        service.replace(name, content)
        if is_killed:
            raise Killed

    service.replace = replace_late
    for error in (Killed, Overtaken, Fenced)[not is_killed :]:
        with pytest.raises(error):
            slow.flush()
        assert scene.rebuilt(error.__name__).contents() == {"a": b"confirmed"}
    fast.flush()


def test_a_deleted_blob_stays_cold_for_the_kept_time_whatever_the_wall_clock_says(scene, machine):
    ref = scene.ship("a", b"old")
    before_ms = scene.clock()
    scene.ship("a", b"new")
    machine.sweep()
    machine.compactor.step(forces_checkpoint=True)
    machine.later(KEEP_MS // 2)
    scene.clock.jump_ms += 365 * DAY_MS
    machine.later(0)
    machine.compactor.step()
    assert scene.rebuilt("earlier", before_ms).contents() == {"a": b"old"}
    machine.later(KEEP_MS // 2)
    machine.compactor.step()
    assert (scene.service.blob(ref), len(scene.names(".checkpoint"))) == (None, 1)
    with pytest.raises(Gap, match="The oldest state"):
        scene.rebuilt("too late", before_ms)


def test_merged_segments_keep_every_state(scene, machine):
    times_ms = [(scene.ship("a", b"%d" % number), scene.clock())[1] for number in range(MERGE_MIN)]
    machine.compactor.step()
    assert len(scene.names(".segment")) == 1
    assert scene.rebuilt(time_ms=times_ms[3]).contents() == {"a": b"3"}


def test_a_missing_segment_stops_a_rebuild_until_a_new_checkpoint_covers_it(scene, machine):
    scene.ship("a", b"1")
    scene.ship("b", b"2")
    del scene.service.objects[scene.names(".segment")[0]]
    with pytest.raises(Gap, match="lacks the commit"):
        scene.rebuilt()
    machine.compactor.step()
    assert scene.rebuilt().contents() == {"a": b"1", "b": b"2"}


def test_a_rebuild_gets_around_a_damaged_checkpoint(scene, machine):
    scene.ship("a", b"1")
    machine.compactor.step(forces_checkpoint=True)
    scene.service.objects[scene.names(".checkpoint")[-1]] = b"damaged"
    assert scene.rebuilt().contents() == {"a": b"1"}


def test_a_rebuild_of_an_earlier_time_gets_around_a_damaged_segment_that_overlaps_others(scene, machine):
    machine.put("a", b"first")
    inside_ms = scene.clock()
    scene.ship("a", b"second")
    end_ms, intact = machine.log.committed_ms(machine.log.state().hwm), dict(scene.service.objects)
    for number in range(MERGE_MIN):
        scene.ship("a", b"%d" % number)
    machine.compactor.step()
    (merged,) = scene.names(".segment")
    scene.service.objects |= intact | {merged: b"damaged"}
    with pytest.raises(Gap, match=f"The last state before it is that of {exact_time(end_ms)}"):
        scene.rebuilt()
    assert scene.rebuilt("advised", end_ms).contents() == {"a": b"second"}
    assert scene.rebuilt("inside", inside_ms).contents() == {"a": b"first"}
    with pytest.raises(Gap, match="is damaged or gone"):
        scene.rebuilt("too late", end_ms + 1)


def test_a_damaged_hot_blob_is_reported_and_kept_and_does_not_stop_the_log(scene, machine):
    path = Path(machine.storage.hot.files.path(ref := machine.put("a", b"right")))
    path.write_bytes(b"wrong")
    scene.ship("b", b"later")
    machine.evict()
    assert (scene.service.blob(ref), path.exists(), read_status(machine.tier).blobs_lost) == (None, True, 1)
    path.write_bytes(b"right")
    machine.compactor.step()
    assert (scene.service.blob(ref), read_status(machine.tier).problems) == (b"right", {})


@pytest.mark.parametrize("refills", [True, False])
def test_a_damaged_cold_blob_is_neither_served_nor_cached(scene, machine, refills):
    ref = scene.ship("a", b"right")
    machine.evict()
    scene.service.objects[name_of(ref)], machine.storage.refills = b"wrong", refills
    with pytest.raises(InternalError):
        machine.get("a")
    assert not machine.tier.hot.has(ref)


def test_the_audit_uploads_missing_blobs_and_lets_unknown_ones_expire(scene, machine):
    ref, stray = scene.ship("a", b"data"), "f" * 32
    scene.service.objects[name_of(stray)] = scene.service.objects.pop(name_of(ref))
    machine.compactor.step()
    machine.compactor.step(forces_checkpoint=True)
    assert (scene.service.blob(ref), scene.service.blob(stray)) == (b"data", b"data")
    machine.later(KEEP_MS)
    machine.compactor.step()
    assert (scene.service.blob(ref), scene.service.blob(stray)) == (b"data", None)


def test_a_new_store_changes_nothing_in_a_used_cold_tier(scene):
    before, other = dict(scene.service.objects), scene.start("other")
    with pytest.raises(Fenced, match="last used by the server"):
        other.flush()
    other.compactor.step(forces_checkpoint=True)
    assert scene.service.objects == before


def test_a_rebuilt_store_does_not_take_over_from_a_server_that_still_ships(scene):
    copy = scene.rebuilt()
    scene.ship("a", b"newer")
    with pytest.raises(Fenced):
        copy.flush()


def test_a_replaced_machine_is_fenced_and_keeps_its_data(scene, machine):
    ref = scene.ship("a", b"shipped")
    scene.rebuilt().flush()
    machine.put("b", b"only here")
    for error in (Overtaken, Fenced):
        with pytest.raises(error):
            machine.flush()
    for write in (lambda: machine.put("c", b"blob"), lambda: machine.delete("a")):
        with pytest.raises(Fenced):
            write()
    machine.evict()
    assert machine.tier.hot.has(ref)
    assert machine.contents() == {"a": b"shipped", "b": b"only here"}
    assert scene.rebuilt("again").contents() == {"a": b"shipped"}


def test_an_old_copy_of_the_database_is_fenced_until_the_operator_adopts_the_tier(scene, machine):
    scene.ship("a", b"old")
    (scene.folder / "copy").mkdir()
    with machine.metadata.copy(str(scene.folder / "snapshot"), lambda _: None, keeps_commit_log=True):
        shutil.copy(scene.folder / "snapshot", scene.folder / "copy/metadata.db")
    scene.ship("a", b"new")
    before_ms, copy = scene.clock(), scene.start("copy")
    copy.put("b", b"at the same position")
    with pytest.raises(Fenced, match="an old copy"):
        copy.flush()
    token = copy.log.state().token
    copy.close()
    scene.start("copy", token).flush()
    assert scene.rebuilt().contents() == {"a": b"old", "b": b"at the same position"}
    assert scene.rebuilt("regretted", before_ms).contents() == {"a": b"new"}


def test_a_fence_ends_when_the_right_cold_tier_is_back(scene, machine):
    right, scene.service.objects = scene.service.objects, {}
    machine.restart_tasks()
    with pytest.raises(Fenced, match="Check the bucket and the prefix"):
        machine.flush()
    assert scene.service.objects == {}
    scene.service.objects = right
    machine.flush()
    assert scene.service.blob(scene.ship("a", b"data")) == b"data"


def test_an_old_copy_of_the_cold_tier_is_noticed_before_the_first_write(scene, machine):
    old = dict(scene.service.objects)
    scene.ship("a", b"data")
    machine.evict()
    complete, scene.service.objects = scene.service.objects, old
    assert "old or incomplete copy" in machine.tier.ownership.check_at_start()
    with pytest.raises(ServiceUnavailable, match="tier status"):
        machine.get("a")
    scene.service.objects = complete
    assert machine.tier.ownership.check_at_start() == ""


def test_each_empty_cold_tier_has_its_own_token(scene, machine):
    scene.service.objects, tokens = {}, set()
    for machine.tier.cold.address in ("s3://bucket/right", "s3://bucket/mistyped"):
        machine.tier.ownership.check_at_start()
        tokens.add(machine.log.state().token)
    assert len(tokens) == 2


def test_writes_of_a_release_without_the_log_are_shipped_as_a_checkpoint(scene, machine):
    machine.put("a", b"data")
    machine.close()
    with closing(apsw.Connection(machine.metadata.path)) as connection:
        connection.execute("UPDATE versions SET key = 'b'; UPDATE plan SET sequence = sequence + 1")
    scene.start("first").flush()
    assert scene.rebuilt().contents() == {"b": b"data"}


def test_background_work_pauses_for_as_long_as_the_store_is_fenced(scene, machine):
    store, runs, pauses = replace(machine.tier.store, mode=Mode()), [], []
    machine.storage.report_states(store.mode, store.metadata)

    def lift_fence(_):
        pauses.append(len(runs))
        machine.log.update(fence="")

    task = Background("test", store, ExpiringLease(store, "test", "holder"), SweepReport(), sleep=lift_fence)
    task.steps = [Step("work", runs.append, NEVER_S)]
    machine.log.update(fence="fenced")
    task.run_forever(lambda: bool(runs))
    assert pauses == [0]
