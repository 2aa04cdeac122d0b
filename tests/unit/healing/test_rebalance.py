"""A rebalance on one machine, after a disk has grown."""

from __future__ import annotations

import os
from dataclasses import replace

import pytest

from bleepstore.cluster.membership import rebalance
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.status.cluster_view import Nodes
from bleepstore.healing import disk_changes
from tests.unit.healing.rig import Process, Rig

NO_NODES = Nodes((), has_raft=False)


def grow(monkeypatch: pytest.MonkeyPatch, rig: Rig, factor: float) -> None:
    statvfs = os.statvfs

    def grown(path):
        found = statvfs(path)
        blocks = int(found.f_blocks * (factor if str(path) == str(rig.paths[0]) else 1))
        return os.statvfs_result((*found[:2], blocks, *found[3:]))

    monkeypatch.setattr(os, "statvfs", grown)


def test_a_disk_that_has_grown_gets_its_share_once(new_rig, monkeypatch) -> None:
    rig = new_rig(1, 1, 4)
    refs = [rig.put(10_000, set_number=number) for number in range(0, 256, 16)]
    grow(monkeypatch, rig, 1.04)
    assert not rebalance.reason_for(NO_NODES, rig.status())
    grow(monkeypatch, rig, 3)
    status = rig.status()
    assert "sizes" in rebalance.reason_for(NO_NODES, status)
    plan = rebalance.propose(NO_NODES, status)
    assert f"{rig.paths[0]} goes from 128 to 256 of the 256 sets." in plan.changes(has_raft=False)
    assert rebalance.estimate_bytes(plan, rig.pool, status) == pytest.approx(80_000, rel=0.05)
    full = tuple(replace(each, state=each.state._replace(free_bytes=70_000)) for each in status.disks)
    with pytest.raises(Refusal, match="would receive about"):
        rebalance.estimate_bytes(plan, rig.pool, replace(status, disks=full))
    rebalance.carry_out(plan, rig.pool, rig.metadata)
    Process(rig).finish()
    assert all(rig.files(0, ref) and rig.is_in_place(ref) for ref in refs)
    assert rebalance.propose(NO_NODES, rig.status()).after == plan.after


def test_a_rebalance_does_not_undo_a_change_since_its_plan(new_rig, monkeypatch) -> None:
    rig = new_rig(1, 1, 3)
    grow(monkeypatch, rig, 2)
    plan = rebalance.propose(NO_NODES, rig.status())
    disk_changes.add(rig.metadata, rig.pool, rig.new_path())
    with pytest.raises(Refusal, match="has just changed"):
        rebalance.carry_out(plan, rig.pool, rig.metadata)
