"""The sweep removes what a disk keeps of blobs that were deleted while it was away, and raises no false alarm."""

from __future__ import annotations

import dataclasses

import pytest

from bleepstore.core.maintenance.fsck import fsck
from bleepstore.core.maintenance.lost_and_found import adopt_orphans
from bleepstore.core.store import Limits
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef
from tests.support.erasure import Array, Arrays
from tests.unit.core.gc.orphans import GRACE_S, MANY, WEEK_S, assert_suspended
from tests.unit.core.gc.sweeping import sweep
from tests.unit.core.world import OWNER, World


def world_on(array: Array) -> World:
    world = World(storage=array.storage)
    world.store = dataclasses.replace(world.store, limits=Limits(orphan_keep_s=WEEK_S))
    world.later(GRACE_S)
    return world


def leave_remnants(array: Array, world: World) -> list[BlobRef]:
    blobs = [world.blob(b"deleted") for _ in range(MANY)]
    array.unplug(0)
    for blob in blobs:
        array.storage.delete(blob)
    array.plug(0)
    return blobs


@pytest.mark.parametrize(("data", "parity"), [(1, 2), pytest.param(2, 1, marks=pytest.mark.full)])
def test_remnants_suspend_nothing_and_are_deleted_after_a_week(arrays: Arrays, data: int, parity: int) -> None:
    array = arrays(data, parity)
    world = world_on(array)
    kept, blobs = world.put("key", b"kept"), leave_remnants(array, world)
    for number in (1, 2):
        array.disk(number).delete(kept)  # this looks like a remnant, but a row refers to it
    assert sweep(world.store).orphans_deleted == 0
    world.later(WEEK_S - 1)
    assert sweep(world.store).orphans_deleted == 0
    world.later(1)
    assert sweep(world.store).orphans_deleted == MANY
    assert [len(array.codes(blob)) for blob in (kept, *blobs)] == [1] + [0] * MANY


@pytest.mark.full
def test_whole_blobs_without_rows_suspend_the_sweep_while_a_disk_is_missing(arrays: Arrays) -> None:
    array = arrays(2, 1)
    world = world_on(array)
    for _ in range(MANY):
        world.blob(b"its row was lost")
    array.unplug(0)
    assert_suspended(world.store)


@pytest.mark.full
def test_fsck_neither_warns_of_remnants_nor_adopts_them(arrays: Arrays) -> None:
    array = arrays(2, 1)
    world = world_on(array)
    leave_remnants(array, world)
    assert fsck(world.store).orphans == 0
    assert adopt_orphans(world.store, OWNER).salvaged == 0


def test_a_delete_fails_if_it_would_leave_more_than_a_remnant(arrays: Arrays) -> None:
    array = arrays(1, 2)
    blob = world_on(array).blob(b"deleted")
    array.unplug(0)
    array.unplug(1)
    with pytest.raises(ServiceUnavailable, match="cannot be deleted"):
        array.storage.delete(blob)
