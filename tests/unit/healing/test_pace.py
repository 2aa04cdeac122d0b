"""The rate limit of healing, on a clock that only its own pauses advance."""

from __future__ import annotations

import threading
from collections.abc import Callable

import pytest

from bleepstore.core.mode import Retired
from bleepstore.healing import repairs
from bleepstore.healing.pace import BATCH_S, BEAT_EVERY_S, BURST_S, Pace
from bleepstore.runtime.may_hang import in_parallel
from tests.unit.healing.rig import Process

pytestmark = pytest.mark.ci

MIB = 1 << 20


class Clock:
    def __init__(self, bytes_per_s: int, on_pause: Callable[[], object] = bool) -> None:
        self.now_s = 0.0
        self.pace = Pace(bytes_per_s, lambda: self.now_s, self._sleep)
        self._on_pause = on_pause

    def _sleep(self, seconds: float) -> None:
        self.now_s += seconds
        self._on_pause()


@pytest.mark.parametrize(
    ("data", "work", "cost"), [(4, "rebuild", 5), (4, "move", 7), (4, "pending", 10), (1, "rebuild", 2)]
)
def test_a_large_blob_pauses_for_every_piece_that_is_read_or_written(new_rig, data, work, cost) -> None:
    rig = new_rig(data, 2, data + 3)
    rig.arrange(*range(data + 2))
    ref, times = rig.put(data * 2 * MIB), []
    if work == "move":
        rig.arrange(data + 2, *range(1, data + 2))
    else:
        rig.lose(0, ref)
        rig.disk(1).add_pending(ref)
    clock = Clock(MIB, lambda: times.append(clock.now_s))
    process = Process(rig, pace=clock.pace)
    process.finish(process.pending if work == "pending" else process.survey)
    assert rig.is_in_place(ref)
    assert clock.now_s == 2 * cost
    assert times[-1] - times[-2] <= data + 1


@pytest.mark.parametrize("name", ["pending", "survey"])
def test_a_limited_batch_ends_early_and_the_next_ones_heal_the_rest(new_rig, monkeypatch, name) -> None:
    monkeypatch.setattr(repairs, "BLOBS_AT_ONCE", 1)
    rig = new_rig(1, 1)
    refs = [rig.put(1_024 * BATCH_S) for _ in range(3)]
    for ref in refs:
        rig.lose(0, ref)
        rig.disk(1).add_pending(ref)
    process = Process(rig, pace=Clock(1_024).pace)
    assert getattr(process, name).run(rig.now())
    assert sum(map(rig.is_in_place, refs)) == 1
    process.finish(getattr(process, name))
    assert all(map(rig.is_in_place, refs))


def test_the_status_shows_progress_within_a_slow_blob(new_rig) -> None:
    rig, seen = new_rig(1, 1), []
    rig.lose(0, rig.put(2 * int(BEAT_EVERY_S)))
    process = Process(rig, pace=Clock(1, lambda: seen.append(rig.status())).pace)
    process.finish(process.survey)
    assert [each.survey.beats for each in seen] == [0, 1, 2, 3]


def test_an_idle_task_saves_up_only_a_burst() -> None:
    clock = Clock(MIB)
    clock.now_s = 1_000
    clock.pace.spend(5 * MIB, bool)
    assert clock.now_s == 1_005 - BURST_S


def test_threads_share_one_allowance() -> None:
    own = threading.local()  # every thread starts at the time 0
    pace = Pace(MIB, lambda: getattr(own, "now_s", 0), lambda seconds: setattr(own, "now_s", seconds))

    def waited_s(_: int) -> float:
        own.now_s = 0
        pace.spend(MIB, bool)
        return own.now_s

    assert sorted(in_parallel(waited_s, range(4)).values()) == [1, 2, 3, 4]


@pytest.mark.parametrize("name", ["pending", "survey"])
def test_a_blob_that_a_retiring_worker_leaves_half_done_is_healed_by_the_next(new_rig, name) -> None:
    def retire() -> None:
        raise Retired

    rig = new_rig(2, 1)
    ref = rig.put(4 * MIB)
    rig.lose(0, ref)
    rig.disk(1).add_pending(ref)
    old, new = Process(rig, pace=Clock(MIB, retire).pace), Process(rig)
    with pytest.raises(Retired):
        old.finish(getattr(old, name))
    assert not rig.is_in_place(ref)
    new.finish(getattr(new, name))
    assert rig.is_in_place(ref)
