"""Adding, removing and replacing nodes. The tests share one cluster, and each leaves it with three healthy nodes."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from bleepstore.cluster import hello
from bleepstore.cluster.state import raft_id
from tests.cluster.operating import (
    Objects,
    assert_serves,
    copies_on,
    fails,
    fill,
    gives_up,
    healthy,
    kill_at,
    status,
    succeeds,
)
from tests.support.cluster import Cluster, RunningNode, free_address
from tests.support.databases import Postgres
from tests.support.waiting import wait_until


class Filled(NamedTuple):
    cluster: Cluster
    objects: Objects

    @property
    def nodes(self) -> list[RunningNode]:
        return self.cluster.nodes

    def assert_whole(self) -> None:
        """Check that each of the three nodes is a voter, has a copy of every blob, and serves every object."""
        assert [each["id"] for each in healthy(self.nodes[0])["nodes"]] == [node.name for node in self.nodes]
        members = {each.id for each in self.cluster.leader().raft_members() if each.is_voter}
        assert members == {raft_id(node.state()) for node in self.nodes}
        for node in self.nodes:
            assert len(copies_on(node)) == sum(len(body) > 4_096 for body in self.objects.values())
            assert_serves(node, self.objects)


@pytest.fixture(scope="module")
def filled(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Filled]:
    with Cluster(tmp_path_factory.mktemp("membership")).running() as cluster:
        objects = fill(cluster.nodes[0], "first", 30)
        healthy(cluster.nodes[0])
        yield Filled(cluster, objects)


@pytest.mark.ci
def test_a_wiped_node_is_replaced_and_loses_nothing(filled: Filled) -> None:
    """C-11. Without the `replace`, or with a healer that skips new disks, the node has no copies."""
    first, _, third = filled.nodes
    third.wipe()
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    filled.objects.update(fill(first, "meanwhile"))
    third.start(wait=False).wait_for(hello.WAITING, "cluster replace node3")
    assert "cluster replace node3" in fails(first, "cluster", "join", third.address)
    assert not copies_on(third)
    succeeds(first, "cluster", "replace", "node3")
    filled.assert_whole()


def test_a_new_machine_replaces_a_dead_one_although_the_command_is_killed_at_every_step(filled: Filled) -> None:
    first, second, _ = filled.nodes
    second.wipe()
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    assert "Start the new node first" in gives_up(first, "cluster", "replace", "node2")
    second.address = free_address()
    second.start(wait=False).wait_for(hello.WAITING, "cluster replace node2")
    command = ("cluster", "replace", "node2", "--address", second.address)
    for function in ("change", "Pool.publish", "Membership._remove_former_members"):
        kill_at(function, first, *command)
    done = first.run(*command)  # the node may have done the rest by itself
    assert done.returncode == 0 or "nothing to replace" in done.stderr, done.stderr
    filled.assert_whole()


def test_a_node_restored_from_a_snapshot_keeps_its_blobs(filled: Filled, tmp_path: Path) -> None:
    first, second, third = filled.nodes
    third.kill9()
    shutil.copytree(third.data_dir, tmp_path / "snapshot")
    counter = third.state().counter
    filled.cluster.start(third)
    wait_until(lambda: second.state().seen.get(third.state().incarnation, 0) > counter, "the node to be seen again")
    filled.objects.update(fill(first, "later"))
    third.wipe()
    (tmp_path / "snapshot").rename(third.data_dir)
    inodes = {path: path.stat().st_ino for path in (third.disk / "fragments/copies").glob("*/*/*")}
    third.start(wait=False).wait_for(hello.REFUSED, "restored from a snapshot")
    assert "restored from a snapshot" in status(first)["nodes"][2]["reason"]
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    succeeds(first, "cluster", "replace", "node3")
    filled.assert_whole()
    assert inodes == {path: path.stat().st_ino for path in inodes}


def test_a_node_joins_and_another_leaves_although_the_commands_are_killed_at_every_step(filled: Filled) -> None:
    first, second, third = filled.nodes
    new = filled.cluster.add_node()
    new.start(wait=False).wait_for(hello.WAITING, "cluster join")
    for function in ("change", "Pool.publish", "wait_until_serving"):
        kill_at(function, first, "cluster", "join", new.address)
    succeeds(second, "cluster", "join", new.address)
    healthy(first)
    assert copies_on(new)
    for function in ("Pool.publish", "wait_until_drained", "removed"):
        kill_at(function, first, "cluster", "leave", "node3")
    succeeds(third, "cluster", "leave", "node3")
    third.wait_for(hello.REFUSED, "has left the cluster")
    third.wipe()
    filled.nodes.remove(third)
    filled.assert_whole()


def test_a_dead_node_leaves(filled: Filled) -> None:
    first, _, dead = filled.nodes
    new = filled.cluster.add_node("node5")
    new.data_dir = new.data_dir.with_name("node5")
    new.start(wait=False).wait_for(hello.WAITING, "cluster join")
    succeeds(first, "cluster", "join", new.address)
    healthy(first)
    dead.wipe()
    filled.nodes.remove(dead)
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    succeeds(first, "cluster", "leave", dead.name)
    filled.assert_whole()


def test_one_survivor_rebuilds_the_cluster_after_the_quorum_is_lost_for_good(filled: Filled) -> None:
    survivor, *lost = filled.nodes
    wait_until(lambda: status(survivor)["nodes"][0]["lag_entries"] == 0, "the survivor to have everything")
    for node in lost:
        node.wipe()
    survivor.kill9()
    assert "--accept-data-loss" in fails(survivor, "cluster", "recover", status=2)
    succeeds(survivor, "cluster", "recover", "--accept-data-loss")
    survivor.start(wait=False)
    wait_until(lambda: status(survivor)["leader"], "the survivor to lead")
    for node in lost:
        node.peers = [each.address for each in filled.nodes]
        node.start(wait=False).wait_for(hello.WAITING, "cluster replace")
        succeeds(survivor, "cluster", "replace", node.name)
    filled.assert_whole()
    succeeds(survivor, "fsck")


def test_nodes_join_and_leave_a_cluster_whose_metadata_is_in_postgresql(tmp_path: Path) -> None:
    with Postgres.running(tmp_path) as database, Cluster(tmp_path, 2, environ=database.environ).running() as cluster:
        first, second = cluster.nodes
        objects = fill(first, "kept")
        assert healthy(first)["spare_voters"] is None
        assert "needs the rqlite" in fails(first, "cluster", "snapshot", status=2)
        third = cluster.add_node()
        third.start(wait=False).wait_for(hello.WAITING, "cluster join")
        succeeds(first, "cluster", "join", third.address)
        for node in (first, second):
            succeeds(third, "cluster", "leave", node.name, "--reduce-redundancy")
            node.wipe()
        assert_serves(third, objects)
