"""Tests that the current code reads the state files that version 0.6 wrote for a node and for a single machine."""

from __future__ import annotations

import shutil
from pathlib import Path

from bleepstore import managed_rqlite
from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import NodeState
from bleepstore.cluster.voters.roster import Roster, Seat, VoterDisk
from bleepstore.runtime.may_hang import run_all
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.layout import Member, Node
from tests.support.waiting import PATIENCE_S
from tests.system.released.stores import HERE

SAMPLES = HERE / "node-v0.6"  # never change these files; add a directory for a new format
POOL = "9e" * 16


def test_the_state_of_a_released_node_is_read() -> None:
    assert state.load(str(SAMPLES)) == NodeState(
        node="node1",
        incarnation="1a" * 16,
        pool=POOL,
        counter=7,
        seen={"2a" * 16: 5, "3a" * 16: 6},
        is_formed=True,
        raft_counter=7,
        raft_address="node1.example:9302",
        voters=("node1-1a1a1a1a", "node2-2a2a2a2a", "node3-3a3a3a3a"),
    )


def test_the_layout_of_a_released_cluster_is_read() -> None:
    layout = managed_rqlite.load_layout(str(SAMPLES))
    assert layout is not None
    assert (layout.pool, layout.version, layout.code) == (POOL, 1, Code(2, 1))
    assert layout.nodes == tuple(Node(f"node{each}", f"node{each}.example:9300", f"{each}a" * 16) for each in (1, 2, 3))
    assert tuple(layout.disks_of(0x4F)) == (
        Member("21" * 16, "node2", "/disk1", 1 << 40),
        Member("32" * 16, "node3", "/disk2", 2 << 40),
        Member("12" * 16, "node1", "/disk2", 2 << 40),
    )


def test_the_roster_of_a_released_machine_is_read(tmp_path: Path) -> None:
    shutil.copytree(SAMPLES / "raft", tmp_path / "raft")
    disk = VoterDisk(str(tmp_path))
    run_all([disk.job], PATIENCE_S)
    seats = (Seat("voter-5f6c42a3", 2, True), Seat("voter-ef36dd97", 3, True), Seat("voter-e97e8db9", 3, True))
    assert disk.roster == Roster("cc9cc14388fdba0dbeab22e78fe7296c", 10, 22310, seats, is_formed=True)
