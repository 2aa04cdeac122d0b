"""Nodes form a cluster in any order, and find it again after restarts and changes of address."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from bleepstore import managed_rqlite, registry
from bleepstore.cluster.greetings import hello
from bleepstore.cluster.membership.arrival import patiently
from bleepstore.cluster.node import state
from bleepstore.healing import layout_changes
from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.layout import Layout
from bleepstore.storage.erasure.pool import Pool
from tests.support.cluster import Cluster, RunningNode, free_address
from tests.support.components import require, require_root
from tests.support.databases import Postgres
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.ports import free_port
from tests.support.waiting import attempts, wait_until


@pytest.mark.ci
def test_nodes_wait_for_each_other_and_survive_the_loss_of_the_leader_and_of_all(unformed: Cluster) -> None:
    first, second, third = unformed.nodes
    third.start(wait=False)
    third.wait_for("waiting", f"{first.address}: Connection refused")
    assert (third.probe("/healthz"), third.probe("/readyz"), third.probe("/sample")) == (200, 503, 503)
    assert not third.rqlited_pids()
    unformed.start(second, first)
    third.wait_until_ready()
    third.store_sample()

    leader = unformed.leader()
    leader.kill9()
    next(node for node in unformed.nodes if node is not leader).assert_intact()

    unformed.kill9()
    leader.start(wait=False)
    leader.wait_for("waiting", "a majority of the 3 voters")
    assert (leader.probe("/healthz"), leader.probe("/readyz")) == (200, 503)
    unformed.start(next(node for node in unformed.nodes if node is not leader))
    leader.wait_until_ready()
    leader.assert_intact()


@pytest.mark.parametrize(
    ("step", "victims"),
    [
        pytest.param(step, victims, marks=pytest.mark.nightly if (row + column) % 2 else ())
        for row, step in enumerate(
            ["node.json", "disk/disk.json", "layout.json", "raft/stamp", "raft/raft.db", ".lock"]
        )
        for column, victims in enumerate(["node1 node2 node3", "node1"])
    ],
)
def test_formation_resumes_after_a_crash(unformed: Cluster, step: str, victims: str) -> None:
    """The nodes are killed as soon as the last of them has the file that a step of the formation creates."""
    killed = [node for node in unformed.nodes if node.name in victims.split()]
    for node in unformed.nodes:
        node.start(wait=False)
    assert any((killed[-1].directory / step).exists() for _ in attempts(pause_s=0.001))
    for node in killed:
        node.freeze()
    for node in killed:
        node.kill9()
    unformed.start(*killed)
    for node in unformed.nodes:
        node.wait_until_ready()
    assert len({node.state().pool for node in unformed.nodes}) == 1
    assert [each.is_voter for each in killed[0].raft_members()] == [True] * 3
    killed[0].store_sample()
    unformed.nodes[1].assert_intact()


def test_founders_that_crashed_before_they_recorded_their_votes_elect_a_leader(formed: Cluster) -> None:
    formed.kill9()
    for node in formed.nodes[1:]:
        state.save(str(node.directory), replace(node.state(), is_formed=False, raft_address="", voters=()))
    formed.start()
    assert [each.is_voter for each in formed.nodes[1].raft_members()] == [True] * 3
    formed.nodes[1].assert_intact()


def test_a_node_restarts_while_another_is_frozen(formed: Cluster) -> None:
    first, _, third = formed.nodes
    for node in formed.nodes:
        node.environ = real_timeouts("storage.peers.client", "metadata.rqlite.client")
    formed.kill9()
    formed.start()
    third.freeze()
    first.restart().assert_intact()


def test_a_node_moves_to_another_address(formed: Cluster) -> None:
    first, second, third = formed.nodes
    third.terminate()
    third.address = free_address()
    third.start()

    def addresses() -> list[str]:
        layout = managed_rqlite.load_layout(str(first.directory))
        return [each.address for each in layout.nodes] if layout else []

    wait_until(lambda: third.address in addresses(), "the layout to list the new address")
    assert managed_rqlite.raft_address(third.address) in [each.address for each in first.raft_members()]
    second.kill9()  # the quorums of Raft and of the disks need the moved node
    first.assert_intact()


def test_the_only_node_of_a_cluster_moves_to_another_address(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1).running() as cluster:
        (node,) = cluster.nodes
        node.store_sample()
        node.address = free_address()
        node.peers = [node.address]
        node.restart().assert_intact()


def test_a_node_serves_from_the_others_when_its_disk_is_lost(formed: Cluster) -> None:
    third = formed.nodes[2]
    third.kill9()
    shutil.rmtree(third.disk)
    third.start().assert_intact()
    assert not third.disk.exists()


def test_the_sixth_node_does_not_vote_until_a_voter_has_left(tmp_path: Path) -> None:
    with Cluster(tmp_path, 5).running() as cluster:
        first, leaving, sixth = cluster.nodes[0], cluster.nodes[1], cluster.add_node()
        sixth.start(wait=False).wait_for("waiting", "bleepstore cluster join")
        node, disks = patiently(lambda: hello.prepare(first.config(), sixth.address), print)
        assert patiently(lambda: hello.prepare(first.config(), sixth.address), print) == (node, disks)
        _change(first, lambda old: placement.rebalanced(old, [*old.disks, *disks], [*old.nodes, node]))
        sixth.wait_until_ready()
        assert _voters(sixth) == ["node1", "node2", "node3", "node4", "node5"]

        def without_second(old: Layout) -> Layout:
            kept = [each for each in old.disks if each.node != leaving.name]
            return placement.rebalanced(old, kept, [each for each in old.nodes if each.id != leaving.name])

        _change(first, without_second)
        leaving.wait_for("refused", "has left the cluster")
        wait_until(lambda: _voters(first) == ["node1", "node3", "node4", "node5", "node6"], "the promotion")
        wait_until(lambda: not leaving.rqlited_pids() and leaving.probe("/readyz") == 503, "the node to stop serving")


def test_with_postgresql_no_rqlited_runs(tmp_path: Path) -> None:
    with Postgres.running(tmp_path) as database:
        environ = {**database.environ, "BLEEPSTORE_CLUSTER_RQLITED": "not-installed"}
        with Cluster(tmp_path, environ=environ).running() as cluster:
            first, second, third = cluster.nodes
            first.store_sample()
            assert not first.rqlited_pids()
            assert not (first.directory / "raft").exists()
            first.kill9()
            second.assert_intact()
            third.restart().assert_intact()


@dataclass
class Pod(RunningNode):
    """A node in its own mount namespace, in which the file `hosts` is /etc/hosts."""

    def command(self) -> list[str]:
        script = 'mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/host.conf" /etc/host.conf && exec "$@"'
        return [require("unshare"), "--mount", "sh", "-c", script, str(self.data_dir.parent), *super().command()]


def test_pods_find_each_other_by_dns_and_keep_their_names_when_their_addresses_change(unformed: Cluster) -> None:
    require_root()
    if subprocess.run([require("unshare"), "--mount", "true"], check=False).returncode:
        pytest.skip("component missing: mount namespaces. Get it by: run where unshare(2) is allowed")
    port, folder = free_port(), unformed.folder
    (folder / "host.conf").write_text("multi on\n")

    def schedule(pods: Sequence[Pod], first_host: int) -> None:
        for number, pod in enumerate(pods):
            pod.address = f"127.0.0.{first_host + number}:{port}"
        hosts = [(pod.address.partition(":")[0], pod.name) for pod in pods]
        (folder / "hosts").write_text("".join(f"{host} {name}.test\n{host} pods.test\n" for host, name in hosts))

    def pod(name: str) -> Pod:
        environ = {"BLEEPSTORE_CLUSTER_DISCOVERY": "dns", "BLEEPSTORE_CLUSTER_ADVERTISE_ADDR": f"{name}.test:{port}"}
        return Pod(folder / name, environ=environ, name=name, peers=[f"pods.test:{port}"])

    pods = [pod(f"pod-{number}") for number in range(3)]
    unformed.nodes[:] = pods
    schedule(pods[:2], 10)
    for each in pods[:2]:
        each.start(wait=False)
    pods[0].wait_for("waiting", "DNS lists 2, and cluster.expected_nodes is 3")
    schedule(pods, 10)
    unformed.start(pods[2]).nodes[2].store_sample()

    unformed.kill9()
    schedule(pods, 20)
    unformed.start().nodes[0].assert_intact()


def _change(node: RunningNode, edit: Callable[[Layout], Layout]) -> None:
    config = node.config()
    with closing(registry.metadata_store("raft", config)) as metadata, closing(Pool.from_config(config)) as pool:
        metadata.open()
        layout_changes.change(metadata, pool, edit)


def _voters(node: RunningNode) -> list[str]:
    return sorted(each.id.partition("-")[0] for each in node.raft_members() if each.is_voter)
