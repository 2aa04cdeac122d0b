"""Zones are added to a running cluster, and `cluster rebalance` applies them. test_verdict.py forms clusters with zones."""

from __future__ import annotations

from pathlib import Path
from urllib.request import urlopen

import pytest

from tests.support.advice import advised
from tests.support.cluster import Cluster, have_ended
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.cluster import ledger
from tests.system.cluster.load import Load
from tests.system.cluster.operating import (
    assert_serves,
    fails,
    fill,
    healthy,
    kill_at,
    set_zones,
    status,
    succeeds,
    wait_for_spare_zone,
)

pytestmark = [pytest.mark.full, pytest.mark.timeout(1_200)]


def test_zones_are_added_to_a_running_cluster_and_removed_again(unformed: Cluster) -> None:
    cluster = unformed
    first, second, third = cluster.nodes
    objects = fill(cluster.start().nodes[0], "kept")
    set_zones([first, second], "ab")
    for node in (first, second):
        healthy(node.restart())
    assert "but not on node3" in fails(first, "cluster", "rebalance")
    assert "but not on node3" in str(healthy(third)["warnings"])
    set_zones([third], "c")
    healthy(third.restart())
    assert "No data has to move" in succeeds(first, "cluster", "rebalance")
    wait_for_spare_zone(first)

    third.wipe()
    third.start(wait=False)
    succeeds(first, "cluster", "replace", "node3")
    wait_for_spare_zone(first)

    fourth = cluster.add_node()
    assert "node4 has none" in fails(first, "cluster", "join", fourth.start(wait=False).address)
    fourth.kill9()
    set_zones([fourth], "a")
    succeeds(first, "cluster", "join", fourth.start(wait=False).address)
    wait_for_spare_zone(first)
    refusal = fails(first, "cluster", "leave", "node3")
    succeeds(first, *advised(refusal, "cluster leave", "no longer survive the loss of a zone"))
    assert "The zone a has 2 of the 3 voters" in str(healthy(first)["zone_obstacles"])

    for node in (first, second, fourth):
        node.environ = {}
        healthy(node.restart())
    succeeds(first, "cluster", "rebalance")
    assert healthy(first)["zone_obstacles"] == ["The layout has no zones."]
    assert_serves(second, objects)


def test_a_rebalance_moves_blobs_and_votes_while_clients_write(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    code = {"BLEEPSTORE_STORAGE_ERASURE_DATA": "2", "BLEEPSTORE_STORAGE_ERASURE_PARITY": "1"}
    with Cluster(tmp_path, 6, environ=code).running() as cluster:
        *lost, _, last = cluster.nodes
        last.store_sample()
        objects = fill(last, "kept", 30)
        cluster.terminate()
        set_zones(cluster.nodes, "aaaabc")
        python, _, _, *arguments = (dying := lost[1]).command()
        monkeypatch.setattr(
            dying, "command", lambda: [python, "-m", "tests.system.cluster.killed", "add_member", *arguments]
        )
        for node in lost[1:]:  # one of the three nodes that must give up their votes becomes the leader
            node.start(wait=False)
        monkeypatch.undo()
        cluster.leader()
        cluster.start(lost[0], *cluster.nodes[4:])
        healthy(last)
        command = advised(succeeds(last, "cluster", "status"), "cluster rebalance", "A rebalance is due")
        assert "The voters become node1, node5, node6." in succeeds(last, *command, "--dry-run")
        assert status(last)["storage"]["layout_version"] == 1
        with Load(cluster) as load:
            load.wait_for_writes(1)
            pids = dying.pids()
            kill_at("Pool.publish", last, *command)
            wait_until(lambda: have_ended(pids), "a node to die while it is outside Raft", 5 * PATIENCE_S)
            dying.restart()
            wait_until(lambda: sum(each.is_voter for each in last.raft_members()) == 3, "three voters", 5 * PATIENCE_S)
            load.wait_for_writes(1)
        wait_for_spare_zone(last)
        assert "nothing to change" in succeeds(last, *command)
        assert status(last)["storage"]["layout_version"] == 2
        with urlopen(f"http://{last.host}:{last.port}/metrics") as metrics:
            assert b"\nbleepstore_cluster_can_lose_zone 1" in metrics.read()
        for node in lost:
            node.wipe()
        last.assert_intact()
        assert_serves(last, objects)
        assert load.complaints() + ledger.complaints_of_reading([last], load.ledger.acknowledged) == []
