"""This release never serves beside one before 0.28, and both upgrade steps that its refusal names work."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore.cluster.greetings.hello import REFUSED
from tests import ROOT
from tests.support.cluster import Cluster, RunningNode
from tests.support.releases import BEFORE_BLOCKS, unpack_release
from tests.support.waiting import wait_until
from tests.system.cluster.operating import assert_serves, fails, fill, healthy

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]

LAST_REFUSED = "7db3fde3c2b9b80c4a8623b47aaad9f6b6bac2e6"  # 0.27.1
EARLY = "04733c38b0e812907a3cb92d1bef594c37c84d20"  # 0.11.2
PACKS = "BLEEPSTORE_STORAGE_ERASURE_PACKS"
STEP = "Stop all such nodes, and upgrade them. To avoid an outage, upgrade the whole cluster to 0.28.1 first"


def switch(node: RunningNode, release: Path) -> RunningNode:
    """Stop a node, and start it with the code in this directory."""
    node.terminate()
    node.cwd = release
    return node.start(wait=False)


def assert_gives_way(node: RunningNode) -> None:
    node.wait_for(REFUSED, STEP)
    wait_until(lambda: node.probe("/readyz") == 503, f"{node.name} to stop serving")
    assert not node.rqlited_pids()


@pytest.mark.parametrize(
    "commit", [pytest.param(LAST_REFUSED, id="0.27.1"), pytest.param(EARLY, id="0.11.2", marks=pytest.mark.nightly)]
)
def test_an_old_cluster_keeps_serving_until_all_nodes_are_stopped_for_the_upgrade(
    unformed: Cluster, tmp_path: Path, commit: str
) -> None:
    cluster, old = unformed, unpack_release(commit, tmp_path / "old")
    for node in cluster.nodes:
        node.cwd = old
    first, second, third = cluster.start().nodes
    objects = fill(first, "before")

    assert_gives_way(switch(first, ROOT))
    newcomer = cluster.add_node().start(wait=False)
    assert_gives_way(newcomer)
    assert STEP in fails(second, "cluster", "join", newcomer.address)
    newcomer.kill9()
    objects |= fill(second, "meanwhile")

    switch(first, unpack_release(BEFORE_BLOCKS, tmp_path / "0.28.1")).wait_until_ready()
    assert_serves(first, objects)

    cluster.terminate()
    for node in (first, second, third):
        node.cwd = ROOT
    cluster.start(first, second, third)
    healthy(first)
    assert_serves(third, objects)


def test_an_old_node_cannot_found_or_join_and_stops_the_others_only_as_a_member(
    unformed: Cluster, tmp_path: Path
) -> None:
    cluster, old = unformed, unpack_release(LAST_REFUSED, tmp_path / "old")
    first, second, third = cluster.nodes
    first.cwd = old  # it has the lowest id, and so would create the cluster
    third.environ[PACKS] = "false"  # or its disk would keep the old release from starting
    for node in cluster.nodes:
        node.start(wait=False)
    first.reason("to be ready to form the cluster")
    for node in (second, third):
        assert_gives_way(node)
    assert not any(each.state().pool for each in cluster.nodes)
    switch(first, ROOT)
    for node in cluster.nodes:
        node.wait_until_ready()
    first.store_sample()

    newcomer = cluster.add_node()
    newcomer.cwd = old
    assert STEP in fails(first, "cluster", "join", newcomer.start(wait=False).address)
    assert len(healthy(first)["nodes"]) == 3
    newcomer.kill9()

    del third.environ[PACKS]
    switch(third, old)
    for node in (first, second):
        assert_gives_way(node)
    third.kill9()
    first.wait_until_ready()
    first.assert_intact()
