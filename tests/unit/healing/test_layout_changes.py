"""Changing the layout, and the refusals of the commands that change disks."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.healing import disk_changes, records
from bleepstore.healing.layout_changes import change, synchronise
from bleepstore.metadata import properties
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.storage.erasure.disk import DOCUMENT_MAX_BYTES, PoolRefused
from bleepstore.storage.erasure.layout import SETS
from tests.unit.healing.rig import Process, killed_at, once_at


def resized(index, size_bytes):
    def edit(layout):
        disks = list(layout.disks)
        disks[index] = replace(disks[index], size_bytes=size_bytes)
        return replace(layout, disks=tuple(disks))

    return edit


def versions(rig):
    return [rig.disk(number).state().layout_version for number in range(len(rig.paths))]


@pytest.mark.parametrize("step", [1, 2, 3])
def test_two_changes_at_once_both_apply(new_rig, step) -> None:
    rig = new_rig(1, 1)
    process = Process(rig, once_at(step, lambda: change(rig.metadata, rig.pool, resized(0, 10))))
    layout = change(process.store.metadata, process.pool, resized(1, 11))
    assert (layout.version, [each.size_bytes for each in layout.disks]) == (3, [10, 11])
    assert versions(rig) == [3, 3]


@pytest.mark.parametrize(("step", "version"), [(3, 1), (4, 2), (5, 2)])
def test_an_interrupted_change_is_completed_or_absent(new_rig, step, version) -> None:
    rig = new_rig(1, 1)
    process = Process(rig, killed_at(step))
    with suppress(ServiceUnavailable):
        change(process.store.metadata, process.pool, resized(0, 10))
    Process(rig).repairs.disks()
    assert versions(rig) == [version] * 2


def test_the_disks_overrule_metadata_that_is_older_or_of_another_pool(new_rig) -> None:
    rig, other = new_rig(1, 1), new_rig(1, 1)
    first = rig.pool.layout
    second = change(rig.metadata, rig.pool, resized(0, 10))
    for noted in (first, replace(other.pool.layout, version=9)):
        restored = MemoryStore()
        restored.put_note(properties.LAYOUT.name, noted.dump().decode(), None)
        assert synchronise(restored, rig.pool) == second
        assert restored.note(properties.LAYOUT.name) == second.dump().decode()


@pytest.mark.full
def test_two_layouts_that_got_one_version_after_a_rollback_are_merged(new_rig) -> None:
    rig = new_rig(1, 1, 3)
    rig.arrange(0, 1)
    Process(rig).finish(Process(rig).survey)
    backup = {name: rig.metadata.note(name) for name in (properties.LAYOUT.name, properties.SURVEY.name)}
    added = rig.pool.prepare(rig.new_path())
    rig.unplug(0)
    rig.unplug(1)
    change(rig.metadata, rig.pool, lambda layout: replace(layout, disks=(*layout.disks, added), sets=((2, 3),) * SETS))
    ref = rig.put()
    for name, text in backup.items():
        assert rig.metadata.put_note(name, text, rig.metadata.note(name))
    for action, number in ((rig.unplug, 2), (rig.unplug, 3), (rig.plug, 0), (rig.plug, 1)):
        action(number)
    healer = Process(rig)
    assert change(rig.metadata, healer.pool, resized(0, 10)).version == rig.pool.layout.version
    rig.plug(2)
    rig.plug(3)
    healer.finish(healer.watch)
    assert rig.status().survey_sets_left == SETS
    healer.finish()
    assert (rig.is_in_place(ref), rig.conditions(), rig.pool.layout.disks[0].size_bytes) == (True, ["up"] * 2, 10)


def test_a_process_gives_up_a_layout_whose_version_the_metadata_has_given_to_another(new_rig) -> None:
    rig = new_rig(1, 1)
    process, first = Process(rig), rig.pool.layout
    process.pool.adopt(replace(resized(1, 11)(first), version=2))
    second = change(rig.metadata, rig.pool, resized(0, 10))
    assert synchronise(rig.metadata, process.pool) == process.pool.layout == replace(second, version=3)


def test_a_record_of_a_newer_format_is_refused_and_a_damaged_one_is_ignored() -> None:
    with pytest.raises(ServiceUnavailable, match="newer version"):
        records.load("p", '{"format":2,"pool":"p"}')
    for text in (None, b"\xff", "[]", "7", '{"pool":"p"}', records.dump("other", {"tick": 1})):
        assert records.load("p", text) == {}


def test_mistakes_are_refused_by_name_and_change_nothing(new_rig, tmp_path) -> None:
    rig = new_rig(1, 2)
    paths, empty, used = [str(each) for each in rig.paths], tmp_path / "empty", tmp_path / "used"
    empty.mkdir()
    used.mkdir()
    (used / "photo.jpg").touch()

    def refused(command, path, reason) -> None:
        with pytest.raises(PoolRefused, match=reason):
            command(rig.metadata, rig.pool, str(path))
        assert (rig.pool.refresh().version, list(empty.iterdir())) == (1, [])

    refused(disk_changes.add, paths[0], "already a disk")
    refused(disk_changes.add, tmp_path / "absent", "not a directory")
    refused(disk_changes.add, used, "photo.jpg")
    refused(disk_changes.replace, paths[0], "is a working disk")
    refused(disk_changes.replace, empty, "no disk of this machine is missing")
    refused(disk_changes.remove, empty, "not a disk of the pool")
    refused(disk_changes.remove, paths[0], "could not keep the redundancy")
    refused(disk_changes.abandon, paths[0], "can be drained")
    rig.unplug(0)
    rig.unplug(1)
    refused(disk_changes.add, paths[0], "disk replace")
    refused(disk_changes.replace, empty, "several disks are missing")
    refused(disk_changes.abandon, paths[0], "still in use")


def test_a_disk_for_which_the_layout_has_no_room_is_left_empty(new_rig, tmp_path) -> None:
    rig, new = new_rig(1, 1, 3), tmp_path / "new"
    new.mkdir()
    first, *others = rig.pool.layout.disks
    padded = replace(first, path=first.path + "/" * (DOCUMENT_MAX_BYTES - len(rig.pool.layout.dump()) - 20))
    change(rig.metadata, rig.pool, lambda layout: replace(layout, disks=(padded, *others)))
    with pytest.raises(PoolRefused, match="the layout would exceed"):
        disk_changes.add(rig.metadata, rig.pool, str(new))
    assert list(new.iterdir()) == []


def test_a_drain_leaves_enough_disks_for_the_metadata_and_can_be_called_off(new_rig) -> None:
    rig = new_rig(1, 1, 3)
    with pytest.raises(PoolRefused, match="the metadata needs 3 disks"):
        disk_changes.remove(rig.metadata, rig.pool, str(rig.paths[0]), voters=3)
    member = disk_changes.remove(rig.metadata, rig.pool, rig.member(0).id[:8])
    assert rig.pool.layout.draining == (member,)
    assert disk_changes.add(rig.metadata, rig.pool, member.path) == member
    assert rig.pool.layout.draining == ()
