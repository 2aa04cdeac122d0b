"""What can happen to a cluster. Each fault is a context manager that yields the nodes which may stop serving.

When its block ends, a fault is repaired as an operator would repair it. It does not wait for the nodes to serve again.
"""

from __future__ import annotations

import os
import random
import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Any

from bleepstore.cluster.greetings import hello
from tests.support.cluster import Cluster, RunningNode
from tests.support.damage import flip, stored_at
from tests.support.namespaces import NetworkedCluster, NetworkedNode
from tests.support.tiered_cluster import lease_holder
from tests.support.waiting import PATIENCE_S, let_pass

Victims = Iterator[list[RunningNode]]
Fault = Callable[[Any], AbstractContextManager[list[RunningNode]]]

FLIPPED_SHARE = 0.25
COMMAND_ATTEMPTS = 30


@contextmanager
def follower_killed(cluster: Cluster) -> Victims:
    yield from _killed([_follower(cluster)])


@contextmanager
def leader_killed(cluster: Cluster) -> Victims:
    yield from _killed([cluster.leader()])


@contextmanager
def all_killed(cluster: Cluster) -> Victims:
    cluster.kill9()
    yield from _killed(cluster.nodes)


@contextmanager
def follower_frozen(cluster: Cluster) -> Victims:
    yield from _frozen(_follower(cluster))


@contextmanager
def leader_frozen(cluster: Cluster) -> Victims:
    yield from _frozen(cluster.leader())


@contextmanager
def leader_cut_off(cluster: NetworkedCluster) -> Victims:
    """The leader's clients still reach it, so it must not acknowledge their writes or serve them stale reads."""
    yield [_isolate(cluster, cluster.leader())]
    cluster.reconnect()


@contextmanager
def one_link_cut(cluster: NetworkedCluster) -> Victims:
    """A follower loses the leader, but both still reach the third node."""
    leader, follower = cluster.leader(), _follower(cluster)
    assert isinstance(follower, NetworkedNode)
    follower.drop_packets(*(each for each in [leader] if each is not follower))
    yield [follower, leader]
    cluster.reconnect()


@contextmanager
def leader_unplugged(cluster: NetworkedCluster) -> Victims:
    """Unlike after a kill, the other nodes do not learn that their connections have ended."""
    node = _isolate(cluster, cluster.leader())
    node.kill9()
    yield [node]
    cluster.reconnect()
    node.start(wait=False)


@contextmanager
def disk_wiped(cluster: Cluster) -> Victims:
    """The disk of a running node becomes an empty directory. The node keeps serving from the other disks."""
    node = cluster.leader()
    removed = node.disk.rename(node.data_dir / "removed")
    node.disk.mkdir()
    shutil.rmtree(removed, ignore_errors=True)  # a write may still be adding a file
    yield []
    operate(node, "disk", "replace", str(node.disk), done="is a working disk")
    heal(cluster)


@contextmanager
def node_wiped(cluster: Cluster) -> Victims:
    node = cluster.leader()
    node.wipe()
    yield [node]
    node.start(wait=False)
    node.wait_for(hello.WAITING, "cluster replace")
    operate(
        next(each for each in cluster.nodes if each is not node),
        "cluster",
        "replace",
        node.name,
        done="nothing to replace",
    )
    node.wait_until_ready(2 * PATIENCE_S)
    heal(cluster)


@contextmanager
def bits_flipped(cluster: Cluster) -> Victims:
    """One bit changes in a quarter of a node's fragments, in the data, the checksums or the footer."""
    dice = random.Random(1)
    for path in sorted(cluster.nodes[0].disk.glob("fragments/*/*/*/*")):
        if dice.random() < FLIPPED_SHARE:
            with suppress(FileNotFoundError):  # the sweep may have deleted it
                size_bytes = stored_at(path)[2]
                flip(path, dice.randrange(dice.choice((0, max(0, size_bytes - 40))), size_bytes), dice.randrange(8))
    yield []
    heal(cluster)


@contextmanager
def shipping_node_killed(cluster: Cluster) -> Victims:
    yield from _killed([lease_holder(cluster.nodes)[0]])


@contextmanager
def shipping_node_frozen(cluster: Cluster) -> Victims:
    node, _ = lease_holder(cluster.nodes)
    node.freeze()
    _await_takeover(cluster, node)
    yield [node]
    node.thaw()


@contextmanager
def shipper_paused(cluster: Cluster) -> Victims:
    """Only the process with the lease stops. When it resumes, it reaches the disks and the metadata immediately."""
    node, pid = lease_holder(cluster.nodes)
    os.kill(pid, signal.SIGSTOP)
    _await_takeover(cluster, node)
    yield []
    os.kill(pid, signal.SIGCONT)


def heal(cluster: Cluster) -> None:
    operate(cluster.nodes[0], "scrub")


def operate(node: RunningNode, *arguments: str, done: str | None = None) -> str:
    """Run a command until it succeeds or says `done`, and return its output.

    An election may interrupt any command, and `scrub` fails if a client has just added a blob that needs healing.
    """
    for _ in range(COMMAND_ATTEMPTS):
        result = node.run(*arguments)
        output = result.stdout + result.stderr
        if result.returncode == 0 or (done is not None and done in output):
            return output
        if result.returncode != 1 or "Traceback" in output:
            break
        let_pass(1)
    raise AssertionError(f"`{' '.join(arguments)}` ended with {result.returncode}: {output}")


def _follower(cluster: Cluster) -> RunningNode:
    leader = cluster.leader()
    return next(each for each in cluster.nodes if each is not leader)


def _killed(nodes: list[RunningNode]) -> Victims:
    for node in nodes:
        node.kill9()
    yield nodes
    for node in nodes:
        node.start(wait=False)


def _frozen(node: RunningNode) -> Victims:
    node.freeze()
    yield [node]
    node.thaw()


def _await_takeover(cluster: Cluster, former: RunningNode) -> None:
    successor, _ = lease_holder([each for each in cluster.nodes if each is not former])
    operate(successor, "tier", "flush")


def _isolate(cluster: NetworkedCluster, node: RunningNode) -> RunningNode:
    assert isinstance(node, NetworkedNode)
    node.drop_packets(*(each for each in cluster.nodes if each is not node))
    return node


PROCESS_FAULTS: tuple[Fault, ...] = (follower_killed, leader_killed, all_killed, follower_frozen, leader_frozen)
NETWORK_FAULTS: tuple[Fault, ...] = (leader_cut_off, one_link_cut, leader_unplugged)
DISK_FAULTS: tuple[Fault, ...] = (disk_wiped, node_wiped, bits_flipped)
TIER_FAULTS: tuple[Fault, ...] = (leader_killed, shipping_node_killed, shipper_paused, shipping_node_frozen, node_wiped)
