"""`cluster.auto_join`: which nodes join by themselves, and when."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from bleepstore.cluster.greetings import hello
from bleepstore.cluster.membership import auto_join
from tests.support.cluster import Cluster, RunningNode, have_ended
from tests.support.comparer import assert_holds, snapshot
from tests.support.waiting import wait_until
from tests.system.cluster import ledger
from tests.system.cluster.load import Load
from tests.system.cluster.operating import assert_serves, fill, healthy, status, succeeds

pytestmark = pytest.mark.timeout(900)

CODED = {"BLEEPSTORE_STORAGE_ERASURE_DATA": "2", "BLEEPSTORE_STORAGE_ERASURE_PARITY": "1"}


@pytest.fixture
def cluster(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A cluster of one node, which knows no peers, and two nodes that have not been started."""
    made = Cluster(tmp_path, environ={"BLEEPSTORE_CLUSTER_AUTO_JOIN": "true", **getattr(request, "param", {})})
    first = made.nodes[0]
    peers, first.peers = first.peers, [first.address]
    try:
        made.start(first)
        first.peers = peers
        yield made
    finally:
        made.kill9()


def members(node: RunningNode) -> set[str]:
    return {each["id"] for each in status(node)["nodes"]}


@pytest.mark.parametrize("cluster", [{}, CODED], ids=["copies", "2+1"], indirect=True)
def test_one_node_grows_to_three_under_writes_and_may_then_be_lost(cluster: Cluster) -> None:
    first, second, third = cluster.nodes
    fill(first, "before")
    before = snapshot(first.client(), "before")
    with Load(cluster, clients=6) as load:
        second.start(wait=False).reason("waiting for all nodes in cluster.peers")
        load.wait_for_writes(5, without=[second, third])
        assert members(first) == {"node1"}
        cluster.start(third)
        second.wait_until_ready()
        load.wait_for_writes(5)
    assert not load.complaints()
    assert len(healthy(first)["nodes"]) == 3
    assert load.ledger.complaints_of_listing(first) == []

    first.wipe()
    cluster.leader()
    assert_holds(second.client(retries={"max_attempts": 10}), "before", before)
    assert ledger.complaints_of_reading([second, third], load.ledger.acknowledged) == []

    first.start(wait=False).reason("cluster replace node1")  # its volume might only be unmounted


def test_a_refused_node_says_why_and_joins_after_the_correction_despite_a_killed_member(cluster: Cluster) -> None:
    first, second, _ = cluster.nodes
    objects, environ = fill(first, "before"), second.environ
    second.peers = [first.address]
    second.environ = {**environ, "BLEEPSTORE_AUTH_IDENTITY_KEY": "another-key-than-the-member-has"}
    assert "auth.identity_key" in second.start(wait=False).reason("The last attempt has failed")
    assert members(first) == {"node1"}

    second.kill9()
    second.environ = environ
    second.start(wait=False)
    child = wait_until(lambda: joining_process(first), "the member's next attempt")
    os.kill(first.pid, signal.SIGKILL)
    wait_until(lambda: have_ended([child]), "the join to end with its supervisor")
    first.restart()
    second.wait_until_ready()
    assert_serves(second, objects)


def test_a_node_that_has_left_stays_out(cluster: Cluster) -> None:
    first, second, _ = cluster.nodes
    second.peers = [first.address]
    second.start()
    succeeds(first, "cluster", "leave", "node2", "--reduce-redundancy")
    second.kill9()
    second.start(wait=False).wait_for(hello.REFUSED, "has left the cluster")
    assert members(first) == {"node1"}


def joining_process(node: RunningNode) -> int | None:
    for pid in node.pids():
        with suppress(OSError):
            if auto_join.CHILD.encode() in Path(f"/proc/{pid}/cmdline").read_bytes():
                return pid
    return None
