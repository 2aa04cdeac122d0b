"""Verifies that the checks in tests/system/cluster can fail. Each runs on nodes with a fault from serve_node.py."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster import Cluster
from tests.support.namespaces import NetworkedCluster
from tests.system.cluster import faults, ledger, released_store
from tests.system.cluster.conversion_checks import check_conversion
from tests.system.cluster.load import Load
from tests.system.cluster.outage_checks import orphans_left_by_a_dead_node, outlast_a_minority
from tests.system.cluster.registers import Registers
from tests.system.cluster.storm import Storm, prepared
from tests.system.mutants import serve_node
from tests.system.released.stores import unpack


def mutated(cluster: Cluster, fault: str) -> Cluster:
    for node in cluster.nodes:
        node.environ = {serve_node.VARIABLE: fault}
    return prepared(cluster, serve_node.__name__)


def kinds(complaints: list[str]) -> set[str]:
    return {each.partition(":")[0] for each in complaints}


def test_storm_detects_writes_that_are_applied_twice(tmp_path: Path) -> None:
    """C-06"""
    with mutated(Cluster(tmp_path), "commits_are_repeated_under_new_ids").running() as cluster:
        storm = Storm(cluster)
        storm.run([], 2)
    assert kinds(storm.complaints) == {"twice"}


def test_storm_detects_a_node_that_acknowledges_writes_without_a_majority(tmp_path: Path) -> None:
    """C-06, C-07"""
    with mutated(NetworkedCluster(tmp_path), "failed_commits_are_acknowledged").running() as cluster:
        with Load(cluster) as load, faults.leader_cut_off(cluster):
            load.wait_for_writes(3)
        assert "lost" in kinds(load.ledger.complaints_of_listing(cluster.nodes[0]))


@pytest.mark.parametrize(
    ("fault", "damage", "kind"),
    [
        ("nothing_is_healed", faults.follower_killed, "unhealed"),
        ("checksums_always_match", faults.bits_flipped, "changed"),
    ],
)
def test_storm_detects_blobs_that_lack_a_copy_or_are_damaged(
    tmp_path: Path, fault: str, damage: faults.Fault, kind: str
) -> None:
    """C-11"""
    with mutated(Cluster(tmp_path), fault).running() as cluster:
        storm = Storm(cluster)
        storm.run([damage], 15)
        storm.check_copies()
        storm.complaints += ledger.complaints_of_reading(cluster.nodes[:1], storm.load.ledger.blobs())
    assert kind in kinds(storm.complaints)


@pytest.mark.parametrize("fault", ["reads_are_cached", "commits_ignore_conditions"])
def test_histories_that_are_not_linearizable_are_detected(tmp_path: Path, fault: str) -> None:
    """C-10. The sweep stays away, because a stale row whose blob is gone would be an error, and end the run early."""
    cluster = mutated(Cluster(tmp_path), fault)
    for node in cluster.nodes:
        node.environ = {**node.environ, "BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "3600"}
    with cluster.running():
        assert kinds(Registers(cluster).run([], 500)) == {"not linearizable"}


def test_a_minority_that_serves_reads_is_detected(tmp_path: Path) -> None:
    """C-09"""
    with pytest.raises(AssertionError, match="a read without a majority"):
        outlast_a_minority(mutated(Cluster(tmp_path), "reads_need_no_leader"))


def test_orphans_that_remain_on_other_nodes_are_detected(tmp_path: Path) -> None:
    """C-12. The check waits for as long as a sound cluster usually needs."""
    assert orphans_left_by_a_dead_node(mutated(Cluster(tmp_path), "deletes_stay_on_this_node"), timeout_s=30)


def test_a_conversion_that_drops_versions_is_detected(tmp_path: Path) -> None:
    """C-14"""
    embedded = unpack(released_store.RELEASED, tmp_path)
    environ = {**released_store.SETTINGS, serve_node.VARIABLE: "conversion_drops_old_versions"}
    cluster = Cluster(tmp_path, environ=environ)
    cluster.nodes[0].data_dir, cluster.nodes[0].module = embedded.data_dir, serve_node.__name__
    try:
        with pytest.raises(AssertionError, match=r"versions: \d+ entries before"):
            check_conversion(embedded, cluster, tmp_path)
    finally:
        embedded.kill9()
        cluster.kill9()
