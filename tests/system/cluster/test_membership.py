"""Adding and removing nodes. The tests share one cluster, and each leaves it with three healthy nodes."""

from __future__ import annotations

import pytest

from bleepstore.cluster.greetings import hello
from tests.support.advice import advised
from tests.support.waiting import wait_until
from tests.system.cluster.filled import Filled
from tests.system.cluster.operating import (
    copies_on,
    fails,
    gives_up,
    healthy,
    kill_at,
    status,
    succeeds,
)

pytestmark = pytest.mark.timeout(900)  # a test runs up to twenty commands, and may wait for a dead node's leases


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
