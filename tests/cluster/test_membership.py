"""Adding, removing and replacing nodes. The tests share one cluster, and each leaves it with three healthy nodes."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import pytest

from bleepstore.cluster import hello
from bleepstore.cluster.state import raft_id
from tests.cluster.impatient import NO_HEALER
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
from tests.support.advice import advised
from tests.support.cluster import Cluster, RunningNode, free_address
from tests.support.commands import start_command
from tests.support.databases import Postgres
from tests.support.waiting import LONG_PATIENCE_S, NEVER_S, wait_until

pytestmark = pytest.mark.timeout(900)  # a test runs up to twenty commands, and may wait for a dead node's leases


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
    command = advised(third.start(wait=False).reason("cluster replace"), "cluster replace", "another data directory")
    assert command == advised(fails(first, "cluster", "join", third.address), "cluster replace", "that member has lost")
    assert not copies_on(third)
    succeeds(first, *command)
    filled.assert_whole()


def test_replace_outlasts_a_silent_address_and_another_node_at_it(filled: Filled) -> None:
    """An old answer from DNS leads to one or the other."""
    first, _, third = filled.nodes
    third.wipe()
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    third.name = "stranger"
    third.start(wait=False).reason("cluster join")
    command = advised(fails(first, "cluster", "join", third.address), "cluster replace", "in that member's place")
    with start_command(first, *command) as process:
        try:
            assert process.stderr is not None
            assert "has the id stranger" in process.stderr.readline()
            third.kill9()
            assert any("Start the new node first" in line for line in process.stderr)
            third.name = "node3"
            third.start(wait=False)
            assert process.wait(LONG_PATIENCE_S) == 0, process.stderr.read()
        finally:
            process.kill()
    filled.assert_whole()


@pytest.mark.parametrize("damaged", ["raft/stamp", "raft/raft.db", "node.json"])
def test_a_node_with_a_damaged_file_is_replaced_as_it_advises(filled: Filled, damaged: str) -> None:
    first, _, third = filled.nodes
    third.kill9()
    (third.directory / damaged).write_bytes(b"x" * 65_536)
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    if damaged == "node.json":
        assert "Rename it and start the node" in third.refusal()
        (third.directory / damaged).rename(third.directory / "damaged")
        third.start(wait=False).reason("cluster replace")
        command = advised(fails(first, "disk", "status"), "cluster replace", "data directory that the cluster knows")
    elif damaged == "raft/stamp":
        command = advised(
            third.start(wait=False).wait_for(hello.REFUSED).reason, "cluster replace", "the right one back"
        )
    else:
        command = advised(
            third.start(wait=False).wait_for(hello.REFUSED).reason, "cluster replace", "rebuild its metadata"
        )
    succeeds(first, *command)
    filled.assert_whole()


def test_a_new_machine_replaces_a_dead_one_although_the_command_is_killed_at_every_step(
    filled: Filled, tmp_path: Path
) -> None:
    first, second, _ = filled.nodes
    second.kill9()
    second.data_dir.rename(tmp_path / "dead")
    old_address = second.address
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    assert "Start the new node first" in gives_up(first, "cluster", "replace", "node2")
    second.address = free_address()
    command = advised(second.start(wait=False).reason("cluster replace"), "cluster replace")
    for function in ("change", "Pool.publish", "Membership._remove_former_members"):
        kill_at(function, first, *command)
    done = first.run(*command)  # the node may have done the rest by itself
    assert done.returncode == 0 or "nothing to replace" in done.stderr, done.stderr
    filled.assert_whole()

    second.wipe()  # the new machine dies, and the old one has been repaired
    (tmp_path / "dead").rename(second.data_dir)
    second.address = old_address
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    refusal = second.start(wait=False).wait_for(hello.REFUSED).reason
    succeeds(first, *advised(refusal, "cluster replace", "If its successor is lost"))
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
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    succeeds(first, *advised(fails(first, "cluster", "status"), "cluster replace", "restored from a snapshot"))
    filled.assert_whole()
    assert inodes == {path: path.stat().st_ino for path in inodes}


def test_a_node_joins_and_another_leaves_although_the_commands_are_killed_at_every_step(filled: Filled) -> None:
    first, second, third = filled.nodes
    new = filled.cluster.add_node()
    join = advised(new.start(wait=False).reason("cluster join"), "cluster join", "this node is not a member")
    for function in ("change", "Pool.publish", "wait_until_serving"):
        kill_at(function, first, *join)
    succeeds(second, *join)
    healthy(first)
    assert copies_on(new)
    for function in ("Pool.publish", "wait_until_drained", "removed"):
        kill_at(function, first, "cluster", "leave", "node3")
    succeeds(third, "cluster", "leave", "node3")
    succeeds(first, *advised(third.wait_for(hello.REFUSED).reason, "cluster join", "has left the cluster"))
    healthy(first)
    assert copies_on(third)

    new.wipe()
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    stuck = gives_up(first, "cluster", "leave", "node3")
    new.start(wait=False)
    succeeds(first, *advised(stuck, "cluster replace", "is lost, start an empty node with its id"))
    succeeds(first, *advised(stuck, "cluster leave node3", "cannot leave yet"))
    third.wipe()
    filled.nodes.remove(third)
    filled.assert_whole()


def test_two_dead_nodes_of_five_leave(filled: Filled) -> None:
    first, *dead = filled.nodes
    for name in ("node5", "node6"):
        new = filled.cluster.add_node(name)
        new.data_dir = new.data_dir.with_name(name)
        new.start(wait=False)
        succeeds(first, "cluster", "join", new.address)
    healthy(first)
    for node in dead:
        node.wipe()
        filled.nodes.remove(node)
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    one = gives_up(first, "cluster", "leave", dead[0].name)
    other = gives_up(first, *advised(one, "cluster leave", "is gone for good"))
    for node in dead:
        succeeds(first, *advised(other, "disk remove", f"To give up {node.name}"))
    for stuck in (other, one):
        succeeds(first, *advised(stuck, "cluster leave", "Then run"))
    filled.assert_whole()


def test_a_dead_node_leaves(filled: Filled) -> None:
    first, _, dead = filled.nodes
    new = filled.cluster.add_node("node7")
    new.data_dir = new.data_dir.with_name("node7")
    new.start(wait=False)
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
    recover = advised(gives_up(survivor, "cluster", "replace", lost[0].name), "cluster recover", "has no quorum")
    survivor.kill9()
    assert recover == advised(fails(survivor, "cluster", "recover", status=2), "cluster recover", "this node did not")
    steps = succeeds(survivor, *recover)
    survivor.start(wait=False)
    for node in lost:
        node.peers = [each.address for each in filled.nodes]
        node.start(wait=False)
        succeeds(survivor, *advised(steps.partition(f"If {node.name}")[2], "cluster replace", "is lost: "))
    for _ in lost:
        succeeds(survivor, *advised(survivor.run(*advised(steps, "cluster status")).stdout, "disk remove"))
    filled.assert_whole()
    succeeds(survivor, *advised(steps, "fsck"))


def test_nodes_join_and_leave_a_cluster_whose_metadata_is_in_postgresql(tmp_path: Path) -> None:
    with Postgres.running(tmp_path) as database, Cluster(tmp_path, 2, environ=database.environ).running() as cluster:
        first, second = cluster.nodes
        objects = fill(first, "kept")
        assert healthy(first)["spare_voters"] is None
        assert "needs the rqlite" in fails(first, "cluster", "snapshot", status=2)

        second.wipe()
        first.disk.rename(tmp_path / "unmounted")
        refusal = fails(first, "cluster", "leave", "node2")
        (tmp_path / "unmounted").rename(first.disk)
        second.start(wait=False)
        succeeds(first, *advised(refusal, "cluster replace", "may hold the last copy of some blobs"))
        wait_until(lambda: len(status(first)["storage"]["disks"]) == 2, "the lost disk to leave", LONG_PATIENCE_S)

        third = cluster.add_node()
        third.environ = {**database.environ, "BLEEPSTORE_STORAGE_RESERVE_BYTES": str(1 << 50)}
        third.start(wait=False)
        succeeds(first, "cluster", "join", third.address)
        leave = advised(fails(second, "cluster", "leave", "node1"), "cluster leave", "would survive fewer failures")
        assert f"full or read-only: {third.disk} of node3" in gives_up(second, *leave)
        third.kill9()
        third.environ = dict(database.environ)
        third.disk.rename(tmp_path / "failed")
        third.disk.mkdir()
        third.start(wait=False).wait_for(hello.SERVING)
        replacement = advised(gives_up(second, *leave), "disk replace", "must receive blobs")
        assert advised(second.run("cluster", "status").stdout, "disk replace", "If it is new") == replacement
        succeeds(third, *replacement)
        succeeds(second, *leave)
        first.wipe()

        for node in (second, third):  # their disks still answer, but no healer runs
            hello.pause(node.config(), node.address, NEVER_S)
        hasty = replace(third, environ={**third.environ, NO_HEALER: "1"})
        stuck = gives_up(hasty, "cluster", "leave", "node2", "--reduce-redundancy")
        succeeds(third, *advised(stuck, "scrub", "makes no progress"))
        succeeds(third, *advised(stuck, "cluster leave"))
        second.wipe()
        assert_serves(third.restart(), objects)
