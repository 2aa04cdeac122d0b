"""Working off the pending lists, and reporting lost blobs."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bleepstore.healing import pending
from bleepstore.healing.pending import PendingBlobs
from bleepstore.healing.repairs import Repairs
from bleepstore.storage.erasure import disk as disk_interface
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.disks import local
from tests.unit.healing.rig import Process


def lost_blob(rig):
    ref = rig.put()
    for number in (0, 1):
        rig.corrupt(number, ref)
    rig.disk(0).add_pending(ref)
    return ref


def test_blobs_written_during_an_outage_wait_for_the_disk_and_are_then_encoded(new_rig, monkeypatch) -> None:
    monkeypatch.setattr(pending, "BATCH_BLOBS_MAX", 3)
    for module in (disk_interface, local):
        monkeypatch.setattr(module, "PAGE_MAX", 2)
    rig = new_rig(2, 1)
    healer = Process(rig)
    healer.repairs.disks()
    rig.unplug(2)
    refs = [rig.put(set_number=number) for number in (0, 0, 0, 7, 255)]
    healer.changes.clear()
    healer.finish(healer.pending)
    assert (healer.changes, rig.status().waiting) == ([], 5)
    rig.plug(2)
    healer.finish(healer.pending)
    assert all(map(rig.is_in_place, refs))
    assert (healer.report.blobs_healed, rig.status().waiting) == (5, 0)


@pytest.mark.ci
@pytest.mark.parametrize("code", [(1, 1), (2, 1)])
def test_one_missing_fragment_starts_a_survey_of_its_disk_once_an_hour(new_rig, code) -> None:
    rig = new_rig(*code)
    healer, refs = Process(rig), [rig.put(set_number=number) for number in (0, 7, 255)]
    healer.finish()
    for after_ms, tolerated in ((0, 0), (0, 1), (pending.SURVEY_AGAIN_AFTER_MS, 0)):
        rig.world.later(after_ms / 1_000)
        for ref in refs[:1] if tolerated else refs:
            rig.lose(0, ref)
        rig.disk(1).add_pending(refs[0])
        healer.finish(healer.pending)
        assert (rig.status().waiting, rig.status().tolerated) == (0, tolerated)
        healer.finish(healer.survey)
    assert rig.status().tolerated == 1
    rig.unplug(1)
    assert rig.reads_everything()


def test_a_lost_blob_is_reported_at_its_second_failure_and_does_not_hold_up_others(new_rig, caplog) -> None:
    rig = new_rig(2, 1)
    ref, other = lost_blob(rig), rig.put(set_number=255)
    rig.lose(0, other)
    rig.disk(1).add_pending(other)
    healer = Process(rig)
    healer.finish(healer.pending, healer.pending)
    assert rig.is_in_place(other)
    assert (rig.status().lost, rig.status().waiting) == ((), 1)
    rig.world.later(pending.RETRY_MS / 1_000)
    healer.finish(healer.pending)
    assert (rig.status().lost, rig.status().waiting) == ((ref,), 0)
    assert [each.blobs for each in caplog.records if each.msg == "heal.blobs_lost"] == [[ref]]
    assert len(rig.codes(ref)) == 3


@pytest.mark.parametrize("cure", ["repaired", "deleted"])
def test_a_lost_blob_leaves_the_list(new_rig, cure) -> None:
    rig = new_rig(2, 1)
    ref, healer = lost_blob(rig), Process(rig)
    for _ in range(2):
        healer.pending.retry_now()
        healer.finish(healer.pending)
    assert rig.status().lost == (ref,)
    if cure == "repaired":
        rig.corrupt(0, ref)  # flips the bit back
        rig.world.later(pending.RETRY_LOST_MS / 1_000)
    else:
        rig.sweep_away(ref)
    healer.finish(healer.pending)
    assert (rig.status().lost, rig.pending(ref)) == ((), 0)


def test_a_blob_whose_publish_is_on_its_way_is_healed(new_rig) -> None:
    rig = new_rig(1, 2)
    rig.unplug(0)
    ref = rig.put(is_published=False)
    rig.plug(0)
    healer = Process(rig)
    healer.finish(healer.pending)
    assert rig.is_in_place(ref)


@pytest.mark.parametrize("is_published", [False, True])
def test_metadata_that_the_sweep_distrusts_only_reports_the_loss_of_its_own_blobs(new_rig, is_published) -> None:
    class Closed:
        def rejection(self, backend: str) -> str:
            return "the metadata has been rolled back"

    rig = new_rig(2, 1)
    ref = rig.put(is_published=is_published)
    rig.lose(0, ref)
    rig.lose(1, ref)
    rig.disk(2).add_pending(ref)
    step = PendingBlobs(Repairs(replace(rig.world.store, ownership=Closed()), rig.pool, DiskCalls(rig.pool)))
    for _ in range(2):
        Process(rig).finish(step)
        step.retry_now()
    assert (rig.status().lost, rig.pending(ref)) == ((ref,) if is_published else (), 1)
