"""The time that a cluster takes to start, and the CPU time of an idle node."""

from __future__ import annotations

from pathlib import Path

from tests.limits.conftest import Figure
from tests.limits.laps import Laps
from tests.support.cluster import Cluster
from tests.support.process_tree import cpu_s
from tests.support.waiting import let_pass

IDLE_S = 10


def test_three_nodes_start_quickly_and_idle_cheaply(tmp_path: Path, figure: Figure) -> None:
    cluster, took = Cluster(tmp_path), Laps()
    try:
        with took:
            cluster.start()
        figure("three empty nodes form a cluster and serve", took[0], "s", at_most=10)
        cluster.nodes[0].store_sample()
        cluster.kill9()
        with took:
            cluster.start()
        figure("three nodes serve again after kill -9 of all", took[1], "s", at_most=10)

        leader = cluster.leader()
        leader.assert_intact()
        before_s = cpu_s(leader.pid)
        let_pass(IDLE_S)
        figure("CPU of an idle leader", 100 * (cpu_s(leader.pid) - before_s) / IDLE_S, "%", at_most=7)
    finally:
        cluster.kill9()
