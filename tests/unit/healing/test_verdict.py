"""C-17: whenever the status says that zones, nodes or disks can be lost, every object is read without them."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator

import pytest

from bleepstore.healing import repairs, survey
from bleepstore.storage.erasure import calls
from bleepstore.storage.erasure.code import Code
from tests.unit.healing.history import FULL, KEYS, History, Shape

SHAPES = (
    Shape(Code(2, 1), 3, 1),
    Shape(Code(1, 2), 3, 1),
    Shape(Code(4, 2), 0, 6),
    Shape(Code(2, 1), 0, 4),
    Shape(Code(4, 2), 3, 2),
    Shape(Code(1, 2), 0, 4),
    Shape(Code(4, 2), 6, 1),
)
ZONED = (
    Shape(Code(2, 1), 6, 1, "abc"),
    Shape(Code(4, 2), 6, 1, "abc"),
    Shape(Code(1, 2), 5, 1, "abc"),
    Shape(Code(2, 2), 4, 2, "ab"),
)
SEEDS = [  # `make test-full` runs each shape at least twice
    pytest.param(seed, marks=pytest.mark.ci if seed < 1 else pytest.mark.full if seed < 14 else pytest.mark.nightly)
    for seed in range(500)
]


@pytest.fixture
def new_history(tmp_path, monkeypatch, new_rig) -> Iterator[Callable[..., History]]:
    """`new_rig` lengthens the timeouts. A failed test prints its history."""
    statvfs, histories = os.statvfs, []

    def statvfs_or_full(path):
        found = statvfs(path)
        return os.statvfs_result((*found[:3], 0, 0, *found[5:])) if os.path.exists(f"{path}/{FULL}") else found

    def new(seed: int, shapes: tuple[Shape, ...] = SHAPES) -> History:
        histories.append(History(tmp_path, shapes[seed % len(shapes)], seed))
        return histories[-1]

    monkeypatch.setattr(os, "statvfs", statvfs_or_full)
    monkeypatch.setattr(survey, "BATCH_BLOBS_MAX", 3)  # a kill then leaves the survey halfway
    # Without threads, a seed always kills a healer at the same point, and a read's report is written when it returns.
    monkeypatch.setattr(repairs, "BLOBS_AT_ONCE", 1)
    monkeypatch.setattr(calls._DiskThreads, "put", lambda _, job: job())
    yield new
    for history in histories:
        history.close()
        print("\n".join(history.log))


@pytest.mark.parametrize("seed", SEEDS)
def test_every_promise_of_the_status_holds(new_history, seed: int) -> None:
    new_history(seed).run()


@pytest.mark.full
@pytest.mark.parametrize("seed", range(0, 8 * len(SHAPES), len(SHAPES)))
def test_every_promise_holds_while_nodes_come_and_go(new_history, seed: int) -> None:
    new_history(seed).run_changes_of_members()


@pytest.mark.ci
def test_a_dead_node_leaves_after_another_has_joined(new_history) -> None:
    """A surviving disk leaves some sets and returns to them at another position, with its old fragments."""
    history = new_history(0)
    history.begin()
    for action in (history.lose_node, history.join, history.heal, history.leave, history.heal):
        history.step(action)
    assert (history.status.is_healthy, history.status.tolerated) == (True, 1)


@pytest.mark.parametrize("seed", SEEDS[3:100])
def test_every_promise_holds_with_zones(new_history, seed: int) -> None:
    new_history(seed, ZONED).run()


@pytest.mark.ci
def test_no_zone_is_promised_until_the_blobs_have_moved(new_history) -> None:
    history = new_history(0, ZONED)
    history.begin()
    history.step(history.rebalance)
    assert any(map(history.unreadable_without, "abc"))
    history.step(history.heal)
    assert history.status.tolerated_zones == 1


@pytest.mark.ci
def test_a_write_beside_a_stopped_node_survives_the_loss_of_any_zone(new_history) -> None:
    """Five fragments of 4+2 would survive the loss of a node, but not that of a zone."""
    history = new_history(1, ZONED)
    history.begin()
    history.step(history.stop_node)
    history.step(history.overwrite, KEYS)
    assert not any(map(history.unreadable_without, "abc"))
