"""`cluster move` and `cluster recover`, which both continue a cluster from the metadata of one node."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from bleepstore.cluster.greetings import hello
from bleepstore.cluster.node.state import raft_id
from tests.support.advice import advised
from tests.support.cluster import Cluster, RunningNode, free_address
from tests.support.databases import Postgres
from tests.support.waiting import wait_until
from tests.system.cluster.operating import assert_serves, copies_on, fails, fill, gives_up, kill_at, status, succeeds

pytestmark = pytest.mark.timeout(900)  # each test starts its nodes several times


def test_all_addresses_change_at_once_although_the_logs_differ(formed: Cluster) -> None:
    """The command runs on a node that lacks acknowledged writes, and which comes first in every order."""
    behind, second, third = formed.nodes
    behind.kill9()
    second.assert_intact()
    objects = fill(second, "acknowledged")
    formed.kill9()
    _readdress(formed, free_address(), third.address, behind.address)
    move = advised(behind.start(wait=False).reason("have new addresses too"), "cluster move", "new addresses too")
    assert "cluster move" in fails(behind, "cluster", "status")
    assert "Only 1 of the 3 voters answer" in gives_up(behind, *move)
    second.start(wait=False)
    for function in ("newest_log", "wait_until_serving"):
        kill_at(function, behind, *move)
    succeeds(behind, *move)
    assert_serves(behind, objects)

    formed.start(third)  # it has missed the move
    _wait_for_voters(*formed.nodes)
    second.wipe()
    third.assert_intact()
    assert_serves(third, objects)


def test_a_copy_of_a_cluster_leaves_the_original_alone(formed: Cluster, tmp_path: Path) -> None:
    first, second, third = originals = list(formed.nodes)
    formed.kill9()
    (tmp_path / "copy").mkdir()
    copy = Cluster(tmp_path / "copy")
    formed.nodes += copy.nodes
    for node, twin in zip(originals, copy.nodes, strict=True):
        shutil.copytree(node.data_dir, twin.data_dir, symlinks=True)
    layout = (first.directory / "layout.json").read_bytes()
    formed.start(first, second)
    copy.nodes[2].start(wait=False).reason("Unless this node is a copy")  # although its original is down
    assert "If these nodes are a copy" in fails(copy.nodes[2], "cluster", "move")

    formed.kill9()
    for twin in copy.nodes:
        twin.start(wait=False).reason("cluster move")
    succeeds(copy.nodes[0], "cluster", "move")
    formed.start(*originals)
    assert_serves(copy.nodes[1], fill(copy.nodes[0], "copied"))
    third.assert_intact()
    assert [each["Name"] for each in third.client().list_buckets()["Buckets"]] == ["sample"]
    assert {(node.disk / "documents/layout").read_bytes() for node in originals} == {layout}


def test_all_addresses_change_with_the_metadata_in_postgresql(tmp_path: Path) -> None:
    with Postgres.running(tmp_path) as database, Cluster(tmp_path, environ=database.environ).running() as cluster:
        first, second, third = cluster.nodes
        first.store_sample()
        objects = fill(first, "kept")
        cluster.kill9()
        _readdress(cluster, second.address, first.address, free_address())
        cluster.start().nodes[2].assert_intact()  # no command is needed if all nodes are there

        cluster.kill9()
        _readdress(cluster, free_address(), free_address(), free_address())
        second.start(wait=False).reason("cluster move")
        succeeds(first, *advised(first.start(wait=False).reason("cluster move"), "cluster move"))
        cluster.start(third)
        first.wipe()
        third.assert_intact()
        assert_serves(third, objects)


def test_two_survivors_of_four_keep_every_blob_and_one_has_a_new_address(tmp_path: Path) -> None:
    with Cluster(tmp_path, 4).running() as cluster:
        first, second, third, fourth = cluster.nodes
        first.store_sample()
        objects = fill(first, "kept", 60)
        wait_until(lambda: status(first)["nodes"][0]["lag_entries"] == 0, "the survivor to have everything")
        cluster.kill9()
        blobs, old_id = copies_on(second), raft_id(second.state())
        assert blobs - copies_on(first)
        _readdress(cluster, free_address(), second.address, third.address, fourth.address)
        first.start(wait=False).reason("cluster move")
        recover = advised(gives_up(first, "cluster", "move"), "cluster recover", "the latest writes may be missing")
        first.kill9()
        succeeds(third, *recover)  # by mistake
        succeeds(first, *recover)
        first.start(wait=False)

        for function in ("follow", "set_aside"):
            kill_at(function, second, "serve")
        started = second.log().count(f"raft_id={old_id} directory")
        second.start(wait=False).wait_for(hello.SERVING)
        assert second.log().count(f"raft_id={old_id} directory") == started
        assert copies_on(second) >= blobs
        assert_serves(second, objects)

        refusal = third.start(wait=False).wait_for(hello.REFUSED).reason
        succeeds(first, *advised(refusal, "cluster replace", "were made the only voter"))
        shutil.rmtree(fourth.directory / "raft")
        fourth.start(wait=False)
        succeeds(first, "cluster", "replace", "node4")
        _wait_for_voters(*cluster.nodes)
        assert_serves(third, objects)


def test_a_recovery_is_killed_and_its_node_is_lost_before_another_has_the_metadata(formed: Cluster) -> None:
    first, second, _ = formed.nodes
    objects = fill(second, "kept")
    wait_until(lambda: status(second)["nodes"][1]["lag_entries"] == 0, "the survivor to have everything")
    formed.kill9()
    recover = ("cluster", "recover", "--accept-data-loss")
    kill_at("save_layout", first, *recover)
    first.start(wait=False).wait_for(hello.SERVING)
    kill_at("Voter.step", second, "serve")
    assert not (second.directory / "raft").exists()
    first.wipe()
    succeeds(second, *recover)
    second.start(wait=False).wait_for(hello.SERVING)
    assert_serves(second, objects)


def _readdress(cluster: Cluster, *addresses: str) -> None:
    for node, address in zip(cluster.nodes, addresses, strict=True):
        node.address, node.peers = address, addresses


def _wait_for_voters(*nodes: RunningNode) -> None:
    wanted = {raft_id(node.state()) for node in nodes}
    wait_until(lambda: all({*node.state().voters} == wanted for node in nodes), "the nodes to vote")
