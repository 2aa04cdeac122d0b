"""The power fails at each step of a first start, a join and a heal."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from bleepstore.cluster.voters.rqlite_files import SNAPSHOTS
from tests.system.power.disks import Kept
from tests.system.power.gate import Call
from tests.system.power.sites import FOUR_DISKS, THREE_NODES, Installation
from tests.system.power.snapshots import apart_from_snapshots, snapshot_all

pytestmark = pytest.mark.timeout(3_600)


@pytest.mark.parametrize("setup", ["one-disk", FOUR_DISKS, THREE_NODES])
def test_each_step_of_the_first_start(tmp_path: Path, setup: str) -> None:
    with Installation.built(setup, tmp_path) as site:
        site.cut_at_each_step(apart_from_snapshots, site.wait_until_serving)
        site.assert_returns_whole()
        site.load.fill(site.servers[0].client(), 5)
        if setup != "one-disk":
            site.wait_until_healthy()


def test_each_step_of_a_join(tmp_path: Path) -> None:
    def step_of(call: Call) -> str:
        if call.path.startswith("node4/"):
            return f"the new node's {call.shape}"
        return call.shape if "layout" in call.path else ""

    def join() -> None:
        site.wait_until_serving(3)
        site.wait(lambda: site.run("cluster", "join", new.address).returncode == 0, "the join")
        site.wait_until_healthy()

    with Installation.built(THREE_NODES, tmp_path) as site:
        site.start()
        snapshot_all(site)  # so that the new node needs a snapshot
        site.add(new := site.cluster.add_node())
        site.cut_at_each_step(step_of, join)
        assert any(f"new node's rqlited: rename node#/cluster/raft/{SNAPSHOTS}" in each for each in site.cuts)
        site.assert_returns_whole()
        site.wait_until_healthy()
        site.servers.pop(0).kill9()
        assert site.load.complaints(site.servers) == []


@pytest.mark.parametrize("setup", ["erasure-sqlite", FOUR_DISKS])
def test_each_step_of_a_heal(tmp_path: Path, setup: str) -> None:
    """The first disk is replaced. With the metadata on the disks, it has also had a voter."""

    def step_of(call: Call) -> str:
        if call.path.startswith("disk1/"):
            return f"the new disk's {call.shape}"
        return call.shape if call.path.startswith("disk") and "/raft" not in call.path else ""

    def heal() -> None:
        site.wait_until_serving()
        site.run("disk", "replace", lost)  # refused once it has taken effect
        site.wait_until_healthy()

    def wipe(disk: Path) -> None:
        site.kill()
        for each in disk.iterdir():
            shutil.rmtree(each) if each.is_dir() else each.unlink()
        site.cut(Kept.NAMES, f"{disk.name} is wiped")

    with Installation.built(setup, tmp_path, "xfs") as site:
        site.start(60)
        site.excused = ("metadata.voter_lost",)
        wipe(lost := tmp_path / "disk1")
        site.cut_at_each_step(step_of, heal)
        assert any("new disk's bleepstore: sync disk#/fragments" in each for each in site.cuts)
        wipe(tmp_path / "disk2")  # the last verdict was that any disk can be lost
        site.assert_returns_whole()
