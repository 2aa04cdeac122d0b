"""The survey, the changes of disks that start it, and the status that it leads to."""

from __future__ import annotations

import json
import os
from contextlib import nullcontext, suppress
from itertools import count

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.healing import disk_changes, disk_watch, survey, survey_state
from bleepstore.storage.erasure import disk as disk_interface
from bleepstore.storage.erasure.disks import local
from tests.support.waiting import wait_until
from tests.unit.healing.rig import Process, killed_at


def surveyed(rig):
    healer = Process(rig)
    healer.finish()
    assert rig.status().is_healthy
    return healer


@pytest.mark.ci
def test_a_replaced_disk_is_rebuilt_and_the_status_follows(new_rig) -> None:
    rig = new_rig(2, 2)
    refs = [rig.put() for _ in range(4)]
    assert rig.status().tolerated == 0  # nothing is known before the first survey
    healer = surveyed(rig)
    assert rig.status().tolerated == 2
    rig.wipe(1)
    assert (rig.conditions(), rig.status().tolerated) == (["up", "missing", "up", "up"], 1)
    rig.replace_disk(1)
    assert (rig.conditions(), rig.status().tolerated) == (["up", "draining", "up", "up", "rebuilding"], 1)
    healer.finish()
    assert (rig.conditions(), rig.status().tolerated) == (["up"] * 4, 2)
    assert all(map(rig.is_in_place, refs))


@pytest.mark.full
def test_adding_and_draining_move_the_blobs_and_never_lower_the_tolerance(new_rig) -> None:
    rig = new_rig(2, 1)
    refs = [rig.put() for _ in range(12)]
    healer = surveyed(rig)
    disk_changes.add(rig.metadata, rig.pool, rig.new_path())
    assert rig.status().tolerated == 1
    healer.finish()
    assert any(rig.files(3, ref) for ref in refs)
    disk_changes.remove(rig.metadata, rig.pool, str(rig.paths[0]))
    healer.finish(healer.watch)
    assert (rig.conditions()[0], rig.status().tolerated) == ("draining", 1)
    healer.finish()
    assert [each.path for each in rig.pool.refresh().disks] == [str(each) for each in rig.paths[1:]]
    assert all(map(rig.is_in_place, refs))


@pytest.mark.full
def test_positions_are_checked_once_after_an_upgrade_and_on_a_disk_that_was_away_then(new_rig) -> None:
    rig = new_rig(2, 2)
    rig.arrange(0, 1, 2, 3)
    refs, healer = [rig.put(), rig.put()], surveyed(rig)
    for number, ref in enumerate(refs):
        rig.put_position(rig.member(number), ref, 3)
    older = {name: value for name, value in json.loads(rig.metadata.note("survey")).items() if name != "checked"}
    assert rig.metadata.put_note("survey", json.dumps(older), rig.metadata.note("survey"))
    assert (rig.status().tolerated, rig.status().is_healthy) == (0, False)
    rig.unplug(1)
    healer.finish()
    assert (rig.status().tolerated, min(map(rig.spare, refs))) == (1, 1)
    rig.plug(1)
    surveyed(rig)
    assert all(map(rig.is_in_place, refs))
    assert not healer.survey.run(rig.now())


@pytest.mark.parametrize("is_readable", [True, False])
def test_a_read_reports_a_fragment_at_a_wrong_position(new_rig, is_readable) -> None:
    rig = new_rig(2, 1)
    ref = rig.put()
    rig.put_position(rig.holders(ref)[1], ref, 0)
    if not is_readable:
        rig.unplug(rig.holders(ref)[2])
    with nullcontext() if is_readable else pytest.raises(ServiceUnavailable):
        assert rig.reads_everything()
    wait_until(lambda: rig.pending(ref), "the report")


@pytest.mark.full
def test_a_blob_that_does_not_fit_on_its_disk_stops_no_other(new_rig, monkeypatch) -> None:
    rig = new_rig(2, 1)
    large, small = rig.put(200_000, set_number=1), rig.put(set_number=2)
    surveyed(rig)
    rig.wipe(0)
    rig.replace_disk(0)
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((1, 1, 10**9, *[50_000] * 7)))
    Process(rig).finish()
    status = rig.status()
    assert (status.survey_sets_left, status.waiting, status.tolerated) == (0, 1, 0)
    assert (rig.is_in_place(small), rig.pending(large)) == (True, 2)


def test_the_survey_resumes_at_its_cursor_in_another_process(new_rig, monkeypatch) -> None:
    monkeypatch.setattr(survey, "BATCH_BLOBS_MAX", 5)
    for module in (disk_interface, local):
        monkeypatch.setattr(module, "PAGE_MAX", 4)
    rig = new_rig(1, 1)
    refs = sorted(rig.put(set_number=5) for _ in range(10))
    for ref in refs[:7]:
        rig.lose(1, ref)  # the pages of the two disks then end at different blobs
    first, second = Process(rig), Process(rig)
    assert first.survey.run(rig.now())
    rig.lose(0, refs[0])  # only a survey that started over would notice
    second.finish(second.survey)
    assert (first.report.blobs_healed, second.report.blobs_healed) == (5, 2)
    assert [rig.is_in_place(ref) for ref in refs] == [False] + [True] * 9


@pytest.mark.full
def test_a_remnant_is_healed_only_if_it_is_on_a_draining_disk(new_rig) -> None:
    rig = new_rig(1, 2, 4)
    rig.arrange(0, 1, 2)
    healer = Process(rig)
    healer.finish(healer.survey)
    draining, remnant = rig.put(is_published=False), rig.put(is_published=False)
    for number, ref in ((0, draining), (1, draining), (1, remnant), (2, remnant)):
        rig.lose(number, ref)
    rig.world.later(2 * rig.world.store.limits.orphan_grace_s)
    rig.arrange(0, 1, 3)
    healer.finish()
    assert rig.is_in_place(draining)
    assert len(rig.codes(remnant)) == 1


def test_a_young_blob_is_healed_although_nothing_refers_to_it(new_rig) -> None:
    rig = new_rig(1, 1)
    ref = rig.put(is_published=False)
    rig.lose(1, ref)
    healer = Process(rig)
    healer.finish(healer.survey)
    assert rig.is_in_place(ref)


@pytest.mark.full
@pytest.mark.parametrize("fault", ["away", "rolled back"])
def test_a_disk_that_may_have_forgotten_fragments_is_surveyed(new_rig, fault) -> None:
    rig = new_rig(1, 1)
    healer = surveyed(rig)
    roll_back = rig.snapshot(0)
    ref = rig.put()
    if fault == "away":
        rig.lose(0, ref)
        rig.unplug(0)
        healer.finish()
        rig.plug(0)
    else:
        rig.world.later(disk_watch.TICK_EVERY_MS / 1_000)
        healer.finish()
        roll_back()
    healer = Process(rig)
    healer.finish(healer.watch)
    assert (rig.conditions(), rig.status().tolerated) == (["rebuilding", "up"], 0)
    healer.finish()
    assert rig.is_in_place(ref)
    rig.world.later(disk_watch.TICK_EVERY_MS / 1_000)
    healer.finish(healer.watch, healer.watch)
    assert (rig.status().is_healthy, rig.status().survey_sets_left) == (True, 0)


@pytest.mark.ci
def test_a_draining_disk_stays_while_it_has_part_of_a_lost_blob(new_rig) -> None:
    rig = new_rig(2, 1, 4)
    rig.arrange(0, 1, 2)
    ref = rig.put()
    rig.lose(0, ref)
    rig.lose(1, ref)
    rig.arrange(0, 1, 3)
    healer = Process(rig)
    for _ in range(2):
        healer.pending.retry_now()
        healer.finish()
    assert (rig.status().lost, rig.conditions()[2]) == ((ref,), "draining")
    rig.sweep_away(ref)
    healer.finish()
    assert rig.conditions() == ["up"] * 3


@pytest.mark.full
def test_a_fragment_that_reaches_a_draining_disk_after_the_survey_is_moved_first(new_rig) -> None:
    rig = new_rig(1, 1, 3)
    rig.arrange(0, 1)
    ref, healer = rig.put(), Process(rig)
    healer.finish(healer.survey)
    rig.put_position(rig.member(2), ref, 0)
    rig.lose(0, ref)
    healer.finish(healer.watch)
    assert rig.conditions()[2] == "draining"
    healer.finish()
    assert (rig.conditions(), rig.is_in_place(ref)) == (["up", "up"], True)


@pytest.mark.full
def test_a_draining_disk_stays_while_its_successor_is_missing(new_rig) -> None:
    rig = new_rig(1, 1, 3)
    rig.arrange(0, 1)
    rig.put()
    healer = Process(rig)
    healer.finish(healer.survey)
    rig.arrange(0, 2)
    rig.unplug(1)
    rig.unplug(2)
    healer.finish()
    assert rig.conditions() == ["up", "draining", "missing"]


@pytest.mark.ci
def test_missing_disks_that_may_have_the_only_copies_stay_until_they_return_or_are_abandoned(new_rig) -> None:
    rig = new_rig(1, 1, 4)
    rig.arrange(0, 1)
    ref, healer = rig.put(), Process(rig)
    healer.finish(healer.survey)
    rig.unplug(0)
    rig.unplug(1)
    rig.arrange(2, 3)
    healer.finish()
    assert rig.conditions()[:2] == ["draining"] * 2
    assert (rig.status().has_unreadable, rig.status().tolerated) == (True, 0)
    disk_changes.abandon(rig.metadata, rig.pool, str(rig.paths[0]))
    healer.finish()
    rig.plug(1)
    healer.finish()
    assert rig.is_in_place(ref)
    assert rig.status().is_healthy


@pytest.mark.full
@pytest.mark.parametrize("abandons", [False, True], ids=["both awaited", "one abandoned"])
def test_two_missing_disks_stay_because_a_write_may_have_reached_only_them(new_rig, abandons) -> None:
    rig = new_rig(1, 2, 5)
    rig.arrange(0, 1, 2)
    healer = Process(rig)
    healer.finish(healer.survey)
    rig.unplug(2)
    ref = rig.put()
    rig.plug(2)
    rig.unplug(0)
    rig.unplug(1)
    rig.arrange(3, 4, 2)
    healer.finish()
    if abandons:
        disk_changes.abandon(rig.metadata, rig.pool, str(rig.paths[1]))
        healer.finish()
    assert (len(rig.status().awaited), rig.status().is_healthy) == (1 if abandons else 2, False)
    rig.plug(0)
    healer.finish()
    assert (rig.is_in_place(ref), rig.conditions()) == (True, ["up"] * 3)


@pytest.mark.full
def test_a_disk_that_is_lost_before_the_first_survey_is_named_until_the_operator_gives_it_up(new_rig) -> None:
    rig = new_rig(1, 2, 4)
    rig.arrange(0, 1, 2)
    ref, healer = rig.put(), Process(rig)
    survey_state.update(rig.metadata, rig.pool.layout, lambda _: survey_state.SurveyState((rig.pool.layout,)))
    rig.unplug(0)
    rig.arrange(3, 1, 2)
    healer.finish()
    (awaited,) = rig.status().awaited
    disk_changes.abandon(rig.metadata, rig.pool, awaited.id[:8])
    healer.finish()
    assert (rig.is_in_place(ref), rig.status().is_healthy) == (True, True)


@pytest.mark.full
def test_abandoning_the_last_missing_disks_lets_the_pool_become_healthy(new_rig) -> None:
    rig = new_rig(1, 1, 4)
    rig.arrange(0, 1)
    healer = Process(rig)
    healer.finish(healer.survey)
    rig.wipe(0)
    rig.wipe(1)
    rig.arrange(2, 3)
    healer.finish()
    for number in (0, 1):
        disk_changes.abandon(rig.metadata, rig.pool, str(rig.paths[number]))
    healer.finish()
    assert (rig.status().is_healthy, rig.status().tolerated) == (True, 1)


@pytest.mark.full
def test_a_drain_survives_a_crash_at_any_step(new_rig) -> None:
    for step in count(1):
        rig = new_rig(2, 1, 4)
        refs = [rig.put() for _ in range(4)]
        surveyed(rig)
        process, path = Process(rig, killed_at(step)), str(rig.paths[0])
        with suppress(ServiceUnavailable):
            disk_changes.remove(process.store.metadata, process.pool, path)
            process.finish()
        assert all(rig.spare(ref) == 1 for ref in refs)
        if step < 3:  # the command was killed before it had changed the layout
            disk_changes.remove(rig.metadata, rig.pool, path)
        Process(rig).finish()
        assert rig.conditions() == ["up"] * 3
        assert all(map(rig.is_in_place, refs))
        if len(process.changes) < step:
            break
    assert step > 10
