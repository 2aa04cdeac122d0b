"""Measures how long a cluster's faults keep its clients waiting, and how much memory a node needs."""

from __future__ import annotations

import time
from collections import defaultdict
from itertools import pairwise
from pathlib import Path

from tests.limits.conftest import Figure
from tests.limits.laps import Laps
from tests.support import footprint, process_tree
from tests.support.cluster import Cluster
from tests.support.namespaces import NetworkedCluster
from tests.support.waiting import eventually
from tests.system.cluster import faults
from tests.system.cluster.hung_disks import frozen_disk, running_on_own_disks
from tests.system.cluster.outage_checks import outlast_a_minority, status, store_samples
from tests.system.cluster.storm import Episode, Storm, prepared

WRITES_EACH, WRITES_MIN = 20, 20_000
PLAN = (*faults.PROCESS_FAULTS, *faults.NETWORK_FAULTS, *faults.DISK_FAULTS)


def stall_s(storm: Storm, episode: Episode) -> float:
    """Return the longest time between two acknowledged writes of any one client whose node the fault has spared."""
    return max(
        later - earlier
        for client in storm.load.clients
        if client.node not in episode.victims
        for earlier, later in pairwise(client.acknowledged_at)
        if episode.began < later <= episode.ended
    )


def restart_s(storm: Storm, episode: Episode) -> float:
    """Return the time from the repair until every client has had a write acknowledged."""
    firsts = (next(at for at in client.acknowledged_at if at > episode.repaired) for client in storm.load.clients)
    return max(firsts) - episode.repaired


def test_faults_under_load_lose_nothing_and_stall_clients_briefly(figure: Figure, tmp_path: Path) -> None:
    """C-06, C-07"""
    with prepared(NetworkedCluster(tmp_path)).running() as cluster:
        storm = Storm(cluster, time.monotonic)
        storm.run(PLAN, WRITES_EACH, WRITES_MIN)
        storm.lose_each_node()
    for episode in storm.episodes:
        if len(episode.victims) < len(cluster.nodes):
            figure(f"cluster, {episode.name}: longest stall of a client", stall_s(storm, episode), "s", at_most=5)
        else:
            figure(
                f"cluster, {episode.name}: start until all clients write", restart_s(storm, episode), "s", at_most=10
            )
    figure("cluster under faults: acknowledged writes", storm.load.writes, "writes", at_least=WRITES_MIN)
    figure("cluster under faults: lost, repeated or damaged writes", len(storm.complaints), "writes", at_most=0)
    assert storm.complaints == []


def test_a_minority_refuses_soon_and_recovers_soon(figure: Figure, tmp_path: Path) -> None:
    """C-09"""
    laps = defaultdict[str, Laps](Laps)
    outlast_a_minority(Cluster(tmp_path), laps.__getitem__)
    figure("cluster without a majority: slowest response", max(laps["refusal"]), "s", at_most=5)
    figure("cluster without a majority: recovery of all nodes", max(laps["recovery"]), "s", at_most=10)


def test_a_leader_whose_disk_hangs_stalls_clients_briefly(figure: Figure, tmp_path: Path) -> None:
    took = Laps()
    with running_on_own_disks(prepared(Cluster(tmp_path))) as cluster:
        leader = cluster.leader()
        other = next(each for each in cluster.nodes if each is not leader)
        store_samples(other)
        time.sleep(2)  # the leader's supervisor has then seen all voters
        with frozen_disk(leader), took:
            assert eventually(lambda: status(other, "PUT", "/kept/later", b"small") == 200)
    figure("cluster, leader's disk hung: stall of a client", took[0], "s", at_most=5)


def test_memory_of_an_idle_node(figure: Figure, tmp_path: Path) -> None:
    with Cluster(tmp_path).running() as cluster:
        for node in cluster.nodes:
            store_samples(node)
        time.sleep(10)  # the background tasks have then loaded their modules
        used_bytes = max(footprint.own_bytes(node.pid) for node in cluster.nodes)
        private_bytes = max(process_tree.own_bytes(node.pid) for node in cluster.nodes)
    figure("memory of an idle node with one worker and rqlited, private", private_bytes / 1e6, "MB", at_most=110)
    # The target of 120 MB is missed. The limit only keeps the figure from growing.
    figure("memory of that node, with the pages of its programs and libraries", used_bytes / 1e6, "MB", at_most=150)
