"""C-17: all reports give one verdict, and what it allows to be lost is taken away from real servers."""

from __future__ import annotations

import re
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.cluster import Cluster
from tests.support.databases import Postgres
from tests.support.namespaces import NetworkedCluster
from tests.support.one_machine import Machine
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.cluster.operating import (
    MAINTENANCE,
    assert_serves,
    fails,
    fill,
    healthy,
    set_zones,
    status,
    verdicts,
    wait_for_spare_zone,
)
from tests.system.cluster.storm import prepared

pytestmark = pytest.mark.timeout(1_800)


def test_no_node_may_stop_while_two_followers_cannot_reach_each_other(tmp_path: Path) -> None:
    with prepared(NetworkedCluster(tmp_path)).running() as cluster:
        leader = cluster.leader()
        leader.store_sample()
        wait_until(lambda: verdicts(leader) == {1}, "one verdict, although the blobs have three copies", 3 * PATIENCE_S)
        one, other = (each for each in cluster.nodes if each is not leader)
        one.drop_packets(other)
        wait_until(lambda: f"{one.name} cannot reach {other.name}" in str(status(leader)["obstacles"]), "the obstacle")
        wait_until(lambda: leader.probe(MAINTENANCE) == 412, "a refusal of maintenance")
        wait_until(lambda: verdicts(leader) == {0}, "every report to agree", 3 * PATIENCE_S)
        cluster.reconnect()
        healthy(leader)
        leader.kill9()
        one.assert_intact()


@pytest.mark.full
@pytest.mark.parametrize(("engine", "zones"), [("raft", "aaabbc"), ("postgres", "aaabc")])
def test_reads_and_writes_go_on_without_each_zone(tmp_path: Path, engine: str, zones: str) -> None:
    """The zone a has half of the nodes or more, and three of the first five."""
    with ExitStack() as stack:
        environ = {"BLEEPSTORE_STORAGE_ERASURE_DATA": "2", "BLEEPSTORE_STORAGE_ERASURE_PARITY": "1"}
        environ |= stack.enter_context(Postgres.running(tmp_path)).environ if engine == "postgres" else {}
        cluster = Cluster(tmp_path, len(zones), environ=environ)
        set_zones(cluster.nodes, zones)
        stack.enter_context(cluster.running()).nodes[0].store_sample()
        objects = fill(cluster.nodes[0], "before", 30)
        for zone in "abc":
            lost = [node for node, each in zip(cluster.nodes, zones, strict=True) if each == zone]
            survivor = next(node for node in cluster.nodes if node not in lost)
            wait_for_spare_zone(survivor)
            for node in lost:
                node.kill9()
            survivor.assert_intact()
            survivor.restart().assert_intact()
            objects |= fill(survivor, f"without-{zone}")
            assert_serves(survivor, objects)
            assert not status(survivor)["can_lose_zone"]
            cluster.start(*lost)


def test_a_single_machine_counts_the_voters_that_answer(tmp_path: Path) -> None:
    machine = Machine(tmp_path / "data", count=3)
    try:
        machine.start().store_sample()
        wait_until(lambda: verdicts(machine) == {1}, "one verdict, although the blobs have three copies")
        assert "nothing to change" in machine.run("cluster", "rebalance").stdout
        machine.disks[1].rename(tmp_path / "unmounted")
        machine.assert_intact()
        wait_until(lambda: verdicts(machine) == {0}, "the verdict to follow the voters")
        assert "Only 2 of the metadata's 3 voters are in the quorum" in fails(machine, "disk", "status")
    finally:
        machine.kill9()


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_a_machine_waits_for_its_pool_instead_of_founding_another(tmp_path: Path, is_upgraded: bool) -> None:
    machine = Machine(tmp_path / "data", count=3)

    def start_unmounted(suffix: str) -> str:
        machine.kill9()
        for disk in machine.disks:
            disk.rename(disk.with_suffix(suffix))
            disk.mkdir()
        token = waiting_for("Mount them")
        assert not any(path for disk in machine.disks for path in disk.iterdir())
        return token

    def waiting_for(reason: str) -> str:
        before = len(machine.log())
        machine.start(wait=False)
        wait_until(lambda: reason in machine.log()[before:], "the reason")
        assert machine.probe("/readyz") == 503
        return re.findall(r"--storage.adopt ([\w-]+)", machine.log())[-1]

    def mount(suffix: str) -> None:
        for disk in machine.disks:
            disk.with_suffix(suffix).rename(disk)

    try:
        machine.start().store_sample()
        if is_upgraded:
            (machine.directory / "pool").unlink()
        start_unmounted(".first")
        mount(".first")
        machine.wait_until_ready()
        machine.assert_intact()
        if is_upgraded:
            return
        machine.environ = {"BLEEPSTORE_STORAGE_ADOPT": start_unmounted(".first")}
        assert machine.restart().client().list_buckets()["Buckets"] == []
        start_unmounted(".second")  # the token has been used up
        machine.kill9()
        mount(".first")
        machine.environ = {"BLEEPSTORE_STORAGE_ADOPT": waiting_for("but the disks hold the pool")}
        machine.restart().assert_intact()
    finally:
        machine.kill9()
