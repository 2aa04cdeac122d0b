"""Zones are added to a running cluster, and `cluster rebalance` applies them. test_verdict.py forms clusters with zones."""

from __future__ import annotations

from pathlib import Path
from urllib.request import urlopen

import pytest

from bleepstore.cluster.greetings import hello
from tests import ROOT
from tests.support.advice import advised
from tests.support.cluster import Cluster, have_ended
from tests.support.releases import unpack_release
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

BEFORE_ZONES = "a6d4c6e2a3f0cb87a0170a644ea8ca9ced7576b0"  # 0.18.0


def test_zones_wait_for_the_upgrade_and_then_keep_the_old_release_out(unformed: Cluster, tmp_path: Path) -> None:
    cluster, old = unformed, unpack_release(BEFORE_ZONES, tmp_path / "old")
    first, second, third = cluster.nodes
    third.cwd = old  # it must read the layout that the first node writes
    objects = fill(cluster.start().nodes[0], "kept")
    set_zones([first, second], "ab")
    for node in (first, second):
        healthy(node.restart())
    assert "First upgrade node3" in fails(first, "cluster", "rebalance")
    assert_serves(third, objects)
    third.cwd = ROOT
    assert "but not on node3" in str(healthy(third.restart())["warnings"])
    set_zones([third], "c")
    healthy(third.restart())
    assert "No data has to move" in succeeds(first, "cluster", "rebalance")
    wait_for_spare_zone(first)

    third.kill9()
    layouts = {path: path.read_bytes() for path in (third.disk / "documents/layout", third.directory / "layout.json")}
    third.cwd, third.environ = old, {}
    assert "written by a newer version" in third.refusal()
    assert layouts == {path: path.read_bytes() for path in layouts}
    third.wipe()
    third.start(wait=False).wait_for(hello.WAITING)
    assert "First upgrade node3" in fails(first, "cluster", "replace", "node3")
    third.kill9()
    third.cwd = ROOT
    set_zones([third], "c")
    third.start(wait=False)
    succeeds(first, "cluster", "replace", "node3")
    wait_for_spare_zone(first)

    fourth = cluster.add_node()
    for fourth.cwd, refusal in ((old, "First upgrade node4"), (ROOT, "node4 has none")):
        fourth.start(wait=False)
        assert refusal in fails(first, "cluster", "join", fourth.address)
        fourth.kill9()
    set_zones([fourth], "a")
    succeeds(first, "cluster", "join", fourth.start(wait=False).address)
    wait_for_spare_zone(first)
    refusal = fails(first, "cluster", "leave", "node3")
    succeeds(first, *advised(refusal, "cluster leave", "no longer survive the loss of a zone"))
    assert "The zone a has 2 of the 3 voters" in str(healthy(first)["zone_obstacles"])

    for node in (first, second, fourth):  # without zones, the old release can return
        node.environ = {}
        healthy(node.restart())
    succeeds(first, "cluster", "rebalance")
    healthy(first)
    second.cwd = old
    healthy(second.restart())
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
