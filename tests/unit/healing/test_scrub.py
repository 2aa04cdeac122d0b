"""The automatic scrub, and the one that the command runs."""

from __future__ import annotations

import pytest

from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.leases import LEASE_TTL_MS
from bleepstore.healing import scrub, scrub_state
from bleepstore.healing.full_scrub import FullScrub
from bleepstore.healing.healer import Task
from bleepstore.healing.scrub import Scrub
from bleepstore.storage.erasure.code import BLOCK_BYTES
from tests.unit.healing.rig import Process

DAY_S = 86_400
MIB = 1 << 20


def scrubber(rig, bytes_per_s=1 << 30, before=bool):
    process = Process(rig, before)
    return process, Scrub(process.repairs, 1, bytes_per_s)


def due(rig):
    process, step = scrubber(rig)
    process.finish(step)
    rig.world.later(DAY_S)


def test_a_scrub_waits_for_its_interval_whatever_the_wall_clock_says(new_rig) -> None:
    rig = new_rig(1, 1)
    ref = rig.put()
    rig.corrupt(1, ref)
    process, step = scrubber(rig)
    process.finish(step)
    for jump_s in (400 * DAY_S, -800 * DAY_S):
        rig.world.jump(jump_s)
        process.finish(step)
    assert process.report.bytes_verified == 0
    rig.world.later(DAY_S)
    process.finish(step, step)
    assert (process.report.bytes_verified, process.report.fragments_damaged) == (1_000, 1)
    assert rig.is_in_place(ref)
    assert all(each.scrub.finished_ms for each in rig.status().disks)


def test_a_scrub_keeps_its_rate_and_resumes_within_a_fragment(new_rig) -> None:
    rig = new_rig(1, 1)
    ref = rig.put(2 * MIB + BLOCK_BYTES, set_number=0)
    rig.corrupt(0, ref, 2 * MIB)
    due(rig)
    for _ in range(2):
        process, step = scrubber(rig, MIB // scrub.BATCH_S)  # a new process for each batch
        assert step.run(rig.now())
        assert (process.report.bytes_verified, step.duration_s) == (2 * MIB, scrub.BATCH_S)
    process, step = scrubber(rig)
    process.finish(step)
    assert (process.report.bytes_verified, process.report.fragments_damaged) == (BLOCK_BYTES, 1)


@pytest.mark.ci
def test_a_scrub_passes_a_lost_blob_and_starts_a_survey_for_missing_fragments(new_rig) -> None:
    rig = new_rig(1, 1)
    lost, damaged, missing = (rig.put(set_number=number) for number in (1, 2, 3))
    Process(rig).finish()
    for number, ref in ((0, lost), (1, lost), (0, damaged)):
        rig.corrupt(number, ref)
    rig.lose(0, missing)
    due(rig)
    process, step = scrubber(rig)
    process.finish(step, process.survey)
    assert (rig.is_in_place(damaged), rig.is_in_place(missing)) == (True, True)
    assert (len(rig.codes(lost)), rig.pending(lost)) == (2, 2)


@pytest.mark.ci
def test_a_scrub_ends_on_a_disk_that_cannot_store_its_progress(new_rig, monkeypatch) -> None:
    rig = new_rig(1, 1)
    rig.put(3 * MIB)
    due(rig)
    monkeypatch.setattr(scrub, "save", lambda *_: False)
    process, step = scrubber(rig, MIB // scrub.BATCH_S)
    process.finish(step, step)
    assert process.report.bytes_verified == 2 * 3 * MIB


@pytest.mark.ci
def test_the_command_finds_fragments_in_the_wrong_position_and_lost_blobs(new_rig) -> None:
    rig = new_rig(2, 1)
    twice, lost = rig.put(), rig.put()
    rig.put_position(rig.holders(twice)[0], twice, 1)
    for number in (0, 1):
        rig.corrupt(number, lost)
    phases = []
    work = FullScrub(rig.world.store, rig.pool, lambda phase, *_: phases.append(phase))
    work.run()
    assert rig.is_in_place(twice)
    assert (rig.status().lost, work.unverified) == ((lost,), [])
    assert list(dict.fromkeys(phases)) == ["verifying", "comparing", "healing"]
    assert scrub_state.read(rig.disk(0), rig.pool.layout.pool).finished_ms


def test_a_task_waits_out_the_duration_of_each_batch_and_counts_its_actions_at_once(new_rig) -> None:
    class Watch:
        def __init__(self) -> None:
            self.verified = []
            self.ran = self.failed = lambda *_: None

        def did(self, action, count) -> None:
            if action == "bytes_verified" and count:
                self.verified.append((rig.world.seconds - began_s, count))

    rig = new_rig(1, 1)
    rig.put(3 * MIB, set_number=0)
    due(rig)
    began_s, watch, (process, step) = rig.world.seconds, Watch(), scrubber(rig, MIB // 8)
    clocks = {"monotonic": lambda: rig.world.seconds, "sleep": rig.world.unwatched}
    task = Task("scrub", "scrub:a", process.store, "me", process.report, watch=watch, **clocks)
    task.add("fragments", step.run, 60, lambda: step.duration_s)
    task.run_forever(stop=lambda: len(watch.verified) == 3)
    assert watch.verified == [(pytest.approx(seconds), 2 * MIB) for seconds in (0, 8, 16)]
    assert not rig.metadata.lease("scrub:a", "other", StoreClock(process.store).read().steady_ms, LEASE_TTL_MS)
