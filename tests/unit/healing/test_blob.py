"""Healing one blob: what it repairs, what it leaves alone, and what a crash or a second process can do to it."""

from __future__ import annotations

from contextlib import suppress
from itertools import count

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.healing.blob import Outcome, heal
from bleepstore.healing.fenced_disks import StaleLayout
from bleepstore.storage.erasure import codec
from bleepstore.storage.erasure.code import BLOCK_BYTES, COPY
from tests.support.damage import flip
from tests.support.pools import put_fragment
from tests.unit.healing.rig import Process, killed_at, once_at, stripes


@pytest.mark.parametrize(("data", "parity"), [(1, 2), (4, 2)])
def test_missing_and_damaged_fragments_are_rebuilt(new_rig, data, parity) -> None:
    rig = new_rig(data, parity)
    healer = Process(rig)
    for size_bytes in (0, 1, stripes(rig.pool.layout.code, 17.3 if data == 1 else 8.3)):
        ref = rig.put(size_bytes)
        rig.lose(rig.holders(ref)[0], ref)
        rig.corrupt(rig.holders(ref)[-1], ref, offset=0 if size_bytes else -1)
        assert healer.heal(ref) is Outcome.HEALTHY
        assert rig.is_in_place(ref)
    assert (healer.report.blobs_healed, healer.report.fragments_damaged) == (3, 3)


def test_a_healthy_blob_is_not_touched(new_rig) -> None:
    rig = new_rig(2, 1)
    healer = Process(rig)
    ref = rig.put()
    healer.repairs.disks()
    healer.changes.clear()
    assert (healer.heal(ref), healer.changes) == (Outcome.HEALTHY, [])


def test_a_blob_is_repaired_when_every_fragment_is_damaged_in_a_different_stripe(new_rig) -> None:
    rig = new_rig(2, 1)
    ref = rig.put(stripes(rig.pool.layout.code, 3))
    for stripe, member in enumerate(rig.holders(ref)):
        rig.corrupt(member, ref, stripe * BLOCK_BYTES)
    assert Process(rig).heal(ref) is Outcome.HEALTHY
    assert rig.is_in_place(ref)


@pytest.mark.parametrize("is_cached", [False, True])
@pytest.mark.parametrize("block", [None, 0, 17])
def test_damage_that_a_rebuild_meets_in_its_sources_is_repaired_too(new_rig, block, is_cached) -> None:
    rig = new_rig(2, 2)
    ref = rig.put(stripes(rig.pool.layout.code, 17.3))
    first, second, *others = rig.holders(ref)
    rig.lose(first, ref)
    if block is not None:
        rig.corrupt(second, ref, block * BLOCK_BYTES)
    for file in rig.files(second, ref) if is_cached else ():
        file.read_bytes()
    listed = [(each, rig.pool.layout.code) for each in (second, *others)]
    assert heal(Process(rig).repairs.disks(), ref, listed).outcome is Outcome.HEALTHY
    assert rig.is_in_place(ref)


def test_damage_in_the_copy_that_is_read_first_is_repaired_too(new_rig) -> None:
    rig = new_rig(1, 2)
    ref = rig.put(2 * BLOCK_BYTES)
    missing, *others = rig.holders(ref)
    rig.lose(missing, ref)
    for block, member in enumerate(others):
        rig.corrupt(member, ref, block * BLOCK_BYTES)
    heal(Process(rig).repairs.disks(), ref, [(each, COPY) for each in others])
    assert rig.is_in_place(ref)


def test_nothing_of_a_lost_blob_is_changed(new_rig) -> None:
    rig = new_rig(2, 1, 4)
    rig.arrange(0, 1, 2)
    ref = rig.put(stripes(rig.pool.layout.code, 20))
    for number in (0, 1):
        rig.corrupt(number, ref, 19 * BLOCK_BYTES)
    rig.arrange(0, 1, 3)
    healer = Process(rig)
    assert (healer.heal(ref), healer.changes) == (Outcome.LOST, [])


def test_a_blob_is_not_called_lost_while_a_disk_is_missing(new_rig) -> None:
    rig = new_rig(2, 1)
    ref = rig.put()
    rig.lose(0, ref)
    rig.unplug(1)
    assert Process(rig).heal(ref) is Outcome.UNREADABLE


def test_a_surplus_fragment_stays_while_a_disk_of_the_set_is_missing(new_rig) -> None:
    rig = new_rig(1, 1, 3)
    rig.arrange(0, 1)
    ref = rig.put()
    rig.arrange(0, 2)
    rig.unplug(2)
    assert Process(rig).heal(ref) is Outcome.DEGRADED
    assert rig.files(1, ref)


def test_fragments_in_place_are_verified_before_a_surplus_one_is_deleted(new_rig) -> None:
    """The listing looks complete, but the surplus copy is the only intact one."""
    rig = new_rig(1, 1, 3)
    rig.arrange(0, 1)
    ref = rig.put()
    rig.put_position(rig.member(2), ref, 0)
    rig.corrupt(0, ref)
    rig.corrupt(1, ref)
    heal(Process(rig).repairs.disks(), ref, [(rig.member(number), COPY) for number in range(3)])
    assert rig.is_in_place(ref)


def test_fragments_that_disagree_about_the_blobs_size_are_all_kept(new_rig) -> None:
    rig = new_rig(1, 1, 3)
    rig.arrange(0, 1)
    ref = rig.put()
    put_fragment(rig.disk(2), ref, b"something else")
    healer = Process(rig)
    assert (healer.heal(ref), healer.changes) == (Outcome.LOST, [])


def test_a_copy_with_checksums_is_preferred_to_a_file_of_the_local_backend(new_rig) -> None:
    rig = new_rig(1, 2)
    healer = Process(rig)
    for position in range(3):
        ref = rig.put()
        holders = rig.holders(ref)
        file = rig.as_legacy(holders[position], ref)
        flip(file, 0)
        rig.lose(holders[position - 1], ref)
        assert healer.heal(ref) is Outcome.HEALTHY
        assert rig.is_in_place(ref)
        assert not file.exists()


# Each scenario leaves a blob that needs several writes and deletions.


def copies_to_be_encoded(new_rig):
    rig = new_rig(2, 1)
    rig.unplug(2)
    ref = rig.put(stripes(rig.pool.layout.code, 1.5))
    rig.plug(2)
    assert rig.codes(ref) == ["copies", "copies"]
    return rig, ref


def all_fragments_to_be_moved(new_rig):
    rig = new_rig(1, 1, 4)
    rig.arrange(0, 1)
    ref = rig.put()
    rig.arrange(2, 3)
    return rig, ref


def positions_to_be_rotated(new_rig):
    rig = new_rig(2, 1)
    rig.arrange(0, 1, 2)
    ref = rig.put()
    rig.arrange(1, 2, 0)
    return rig, ref


def one_file_of_the_local_backend(new_rig):
    rig = new_rig(2, 1)
    ref = rig.put()
    for number in range(3):
        rig.lose(number, ref)
    rig.as_legacy(rig.member(0), ref)
    return rig, ref


SCENARIOS = [
    copies_to_be_encoded,
    pytest.param(all_fragments_to_be_moved, marks=pytest.mark.ci),
    pytest.param(positions_to_be_rotated, marks=pytest.mark.full),
    pytest.param(one_file_of_the_local_backend, marks=pytest.mark.full),
]


def at_every_step(new_rig, scenario, before):
    """Yield the rig and the blob after a healer ran with `before(step, rig, ref)`, for each step that it takes."""
    for step in count(1):
        rig, ref = scenario(new_rig)
        Process(rig).repairs.disks()
        spare, healer = rig.spare(ref), Process(rig, before(step, rig, ref))
        with suppress(ServiceUnavailable):
            healer.heal(ref)
        if len(healer.changes) < step:
            assert step > 4, "the scenario has too few steps"
            assert rig.is_in_place(ref)
            return
        yield rig, ref, spare


@pytest.mark.ci
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_a_crash_at_any_step_costs_no_redundancy(new_rig, scenario) -> None:
    for rig, ref, spare in at_every_step(new_rig, scenario, lambda step, *_: killed_at(step)):
        assert rig.spare(ref) >= spare
        assert rig.reads_everything()
        assert Process(rig).heal(ref) is Outcome.HEALTHY
        assert rig.is_in_place(ref)


@pytest.mark.full
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_a_second_healer_may_run_between_any_two_steps(new_rig, scenario) -> None:
    def before(step, rig, ref):
        return once_at(step, lambda: Process(rig).heal(ref))

    for rig, ref, _ in at_every_step(new_rig, scenario, before):
        assert rig.is_in_place(ref)


def test_a_healer_with_a_stale_layout_deletes_nothing(new_rig) -> None:
    rig = new_rig(1, 1, 4)
    rig.arrange(0, 1)
    ref = rig.put()
    disks = Process(rig).repairs.disks()
    rig.arrange(2, 3)
    for number in (2, 3):  # another healer has written these, and is about to delete the others
        rig.put_position(rig.member(number), ref, 0)
    with pytest.raises(StaleLayout):
        heal(disks, ref)
    assert len(rig.intact(ref)) == 4


def test_a_healer_with_a_stale_layout_replaces_no_fragment_by_another_position(new_rig, monkeypatch) -> None:
    def rebuild_slowly(*arguments):
        monkeypatch.setattr(codec, "rebuild", rebuild)
        rig.arrange(1, 2, 0)
        Process(rig).heal(ref)
        return rebuild(*arguments)

    rig, rebuild = new_rig(2, 1), codec.rebuild
    rig.arrange(0, 1, 2)
    ref = rig.put()
    rig.lose(0, ref)
    monkeypatch.setattr(codec, "rebuild", rebuild_slowly)
    with pytest.raises(StaleLayout):
        Process(rig).heal(ref)
    assert rig.is_in_place(ref)


@pytest.mark.full
def test_a_layout_that_is_reverted_between_any_two_steps_leaves_the_blob_readable_and_pending(new_rig) -> None:
    def before(step, rig, ref):
        return once_at(step, lambda: (rig.arrange(0, 1), Process(rig).heal(ref)))

    for rig, ref, _ in at_every_step(new_rig, all_fragments_to_be_moved, before):
        assert rig.spare(ref) >= 0
        assert rig.pending(ref)
        healer = Process(rig)
        healer.finish(healer.pending)
        assert rig.is_in_place(ref)


@pytest.mark.ci
def test_a_blob_that_the_sweep_deletes_between_any_two_steps_is_not_reported_as_lost(new_rig) -> None:
    def before(step, rig, ref):
        return once_at(step, lambda: rig.sweep_away(ref))

    for rig, ref, _ in at_every_step(new_rig, copies_to_be_encoded, before):
        healer = Process(rig)
        for _ in range(2):
            healer.finish(healer.pending)
            healer.pending.retry_now()
        assert (rig.pending(ref), rig.status().lost) == (0, ())
