"""The background tasks of a worker."""

from __future__ import annotations

import logging

import pytest

from bleepstore.domain.errors import InternalError
from bleepstore.healing.healer import Task
from bleepstore.metadata.base import MetadataUnavailable
from tests.unit.healing.rig import Process


@pytest.mark.parametrize("knows_layout", [False, True], ids=["before the start", "while running"])
def test_a_task_waits_quietly_while_all_disks_are_unmounted(new_rig, caplog, knows_layout) -> None:
    rig = new_rig(1, 1)
    ref = rig.put()
    rig.lose(0, ref)
    rig.disk(1).add_pending(ref)
    rig.unplug(0)
    rig.unplug(1)
    process = Process(rig)
    if knows_layout:
        process.pool.adopt(rig.pool.layout)
    clocks = {"monotonic": lambda: rig.world.seconds, "sleep": rig.world.unwatched}
    task = Task("heal", "heal:", process.store, "me", process.report, **clocks)
    task.add("disks", process.watch.run, 5)
    task.add("pending", process.pending.run, 5)

    def run_for(seconds: float) -> None:
        until_s = rig.world.seconds + seconds
        task.run_forever(stop=lambda: rig.world.seconds > until_s)

    with caplog.at_level(logging.WARNING, "bleepstore.heal"):
        run_for(11)
    assert [each.exc_info for each in caplog.records if each.exc_info] == []
    rig.plug(0)
    rig.plug(1)
    run_for(11)
    assert rig.is_in_place(ref)


@pytest.mark.parametrize("error", [MetadataUnavailable("It has no leader."), InternalError()], ids=["outage", "bug"])
def test_an_outage_of_the_metadata_is_logged_without_a_traceback(new_rig, caplog, error) -> None:
    def step(_: object) -> bool:
        raise error

    rig = new_rig(1, 1)
    clocks = {"monotonic": lambda: rig.world.seconds, "sleep": rig.world.unwatched}
    task = Task("heal", "heal:", rig.world.store, "me", Process(rig).report, **clocks)
    task.add("pending", step, 5)
    with caplog.at_level(logging.WARNING, "bleepstore.heal"):
        task.run_forever(stop=lambda: "heal.failed" in caplog.messages)
    (record,) = (each for each in caplog.records if each.message == "heal.failed")
    assert bool(record.exc_info) == isinstance(error, InternalError)
