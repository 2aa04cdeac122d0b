"""An operator's mistake gets a refusal that names it, and the node works again when the mistake is undone."""

from __future__ import annotations

import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.cluster.greetings import hello
from bleepstore.cluster.membership.arrival import patiently
from bleepstore.cluster.node.state import Refusal
from bleepstore.storage.peers.errors import PeerUnavailable
from tests import ROOT
from tests.support.cluster import Cluster, RunningNode
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, attempts, wait_until
from tests.system.cluster.operating import healthy
from tests.system.server.clocked import Clock


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Like `formed`, for tests that undo their mistakes and leave all three nodes running."""
    with Cluster(tmp_path_factory.mktemp("mistakes")).running() as cluster:
        cluster.nodes[0].store_sample()
        yield cluster


def test_a_wrong_secret(shared: Cluster) -> None:
    third = shared.nodes[2]
    third.kill9()
    third.environ = {"BLEEPSTORE_CLUSTER_SECRET": "another-secret-of-a-test-cluster-012"}
    third.start(wait=False).wait_for("waiting", "different secrets")
    assert not third.rqlited_pids()
    third.environ = {}
    third.restart().assert_intact()


@pytest.mark.parametrize(
    ("variable", "value", "setting"),
    [
        ("AUTH_SECRET_KEY", "another-secret-key-0123456789", "auth.secret_key"),
        ("STORAGE_ERASURE_DATA", "2", "storage.erasure.data"),
        ("METADATA_RAFT_URLS", "http://127.0.0.1:{port}", "metadata.raft.urls"),
    ],
)
def test_nodes_that_disagree_do_not_form_a_cluster(unformed: Cluster, variable: str, value: str, setting: str) -> None:
    first, _, third = unformed.nodes
    third.environ = {f"BLEEPSTORE_{variable}": value.format(port=third.port)}
    for node in unformed.nodes:
        node.start(wait=False)
    first.wait_for("refused", f"node node3 differs from this node in {setting}")
    assert not (first.disk / "disk.json").exists()
    third.kill9()
    third.environ = {}
    unformed.start(third)


def test_two_empty_nodes_with_one_id(unformed: Cluster) -> None:
    unformed.nodes[2].name = "node2"
    for node in unformed.nodes:
        node.start(wait=False)
    for node in unformed.nodes:
        node.wait_for("refused", "2 nodes have the id node2")


def test_a_second_node_with_the_id_or_a_copy_of_the_directory_of_a_member(formed: Cluster) -> None:
    second, twin = formed.nodes[1], formed.add_node("node2")
    twin.start(wait=False).wait_for("waiting", "two nodes have the id node2")
    twin.wipe()
    second.terminate()
    shutil.copytree(second.data_dir, twin.data_dir, symlinks=True)
    second.start()
    twin.start(wait=False).wait_for("refused", "two nodes have the id node2")
    second.assert_intact()
    _wait_until_seen(formed, second, twin.state().counter)
    second.kill9()
    twin.wait_for("refused", "restored from a snapshot or copied")
    second.start().assert_intact()


def test_swapped_data_directories_and_a_second_supervisor(formed: Cluster) -> None:
    first, second, third = formed.nodes
    intruder = formed.add_node("node1")
    intruder.data_dir = first.data_dir
    assert "is in use" in intruder.refusal()
    formed.kill9()
    second.data_dir, third.data_dir = third.data_dir, second.data_dir
    assert "belongs to node node3, but cluster.node_id is node2" in second.refusal()
    second.data_dir, third.data_dir = third.data_dir, second.data_dir
    formed.start(first, second, third).nodes[1].assert_intact()


def test_an_unmounted_data_directory(formed: Cluster, tmp_path: Path) -> None:
    first, second, third = formed.nodes
    formed.kill9()
    for node in (first, second):
        node.data_dir.rename(tmp_path / f"{node.name}-volume")
        node.start(wait=False)
    first.wait_for("waiting", f"{third.address}: Connection refused")  # two empty nodes do not form another cluster
    third.start(wait=False)
    first.wait_for("waiting", "If that is not mounted, mount it")
    for node in (first, second):
        node.wipe()
        (tmp_path / f"{node.name}-volume").rename(node.data_dir)
    formed.start(first, second).nodes[0].assert_intact()


def test_a_lost_or_emptied_raft_directory(formed: Cluster, tmp_path: Path) -> None:
    third = formed.nodes[2]
    third.kill9()
    raft = third.directory / "raft"
    raft.rename(tmp_path / "raft")
    third.start(wait=False).wait_for("refused", f"the Raft directory {raft} has been lost")
    third.kill9()
    shutil.copytree(tmp_path / "raft", raft)
    (raft / "raft.db").write_bytes(b"")  # rqlited would found a cluster of its own
    third.start(wait=False).wait_for("refused", "has been lost")
    third.kill9()
    shutil.rmtree(raft)
    shutil.copytree(tmp_path / "raft", raft)
    third.start().assert_intact()
    third.kill9()
    shutil.rmtree(raft)
    (tmp_path / "raft").rename(raft)
    third.start(wait=False).wait_for("refused", "is older than node.json")


def test_a_node_restored_from_a_snapshot_does_not_vote(formed: Cluster, tmp_path: Path) -> None:
    first, second, third = formed.nodes
    _snapshot(formed, tmp_path, third)
    _restore(tmp_path, third)
    started = third.log().count("rqlited.started")
    old = third.start(wait=False).wait_for("refused", "restored from a snapshot")
    assert (third.probe("/healthz"), third.probe("/readyz")) == (200, 503)

    formed.kill9()  # the node remembers the verdict without its witnesses
    third.start(wait=False).wait_for("refused", "restored from a snapshot")
    assert third.log().count("rqlited.started") == started
    node, _ = patiently(lambda: hello.prepare(first.config(), third.address), print)
    assert node.incarnation != old.incarnation
    third.wait_for("waiting", "bleepstore cluster replace node3")
    formed.start(first, second).nodes[0].assert_intact()
    for _ in attempts():
        with pytest.raises((Refusal, PeerUnavailable)) as refused:
            hello.prepare(first.config(), second.address)
        if "still starting" not in str(refused.value):
            break
    assert isinstance(refused.value, Refusal)
    assert "belongs to a cluster already" in str(refused.value)


def test_an_operator_may_accept_a_restored_node(shared: Cluster, tmp_path: Path) -> None:
    third = shared.nodes[2]
    _snapshot(shared, tmp_path, third)
    _restore(tmp_path, third)
    third.start(wait=False).wait_for("refused", "restored from a snapshot")
    (third.directory / "accept-restored").touch()
    third.wait_until_ready()
    third.assert_intact()
    assert not (third.directory / "accept-restored").exists()


def test_a_directory_or_a_disk_of_another_cluster(shared: Cluster, tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    with Cluster(tmp_path / "other").running() as other:
        stranger = other.nodes[2]
    third = shared.nodes[2]
    third.kill9()
    own, third.data_dir = third.data_dir, stranger.data_dir
    third.start(wait=False).wait_for("waiting", "belong to different clusters")
    assert not third.rqlited_pids()
    third.kill9()
    third.data_dir, third.environ = own, {"BLEEPSTORE_STORAGE_ERASURE_DISKS": str(stranger.disk)}
    assert "pool" in third.refusal()
    third.environ = {}
    third.start().assert_intact()


@pytest.mark.parametrize(
    ("script", "message"),
    [
        (None, "was not found. Build it with `sh rqlite/build.sh"),
        ("echo rqlited v8.26.8 linux amd64", "is rqlited v8.26.8, but only 8.43"),
        ("echo rqlited v10.0.1 linux amd64", "is rqlited v10.0.1, but only 8.43"),
        ("echo rqlite shell", "does not report a version"),
    ],
)
def test_a_missing_or_unusable_rqlited(unformed: Cluster, tmp_path: Path, script: str | None, message: str) -> None:
    node, program = unformed.nodes[0], tmp_path / "rqlited"
    if script is not None:
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o700)
    node.environ = {"BLEEPSTORE_CLUSTER_RQLITED": str(program)}
    assert message in node.run("config", "check").stderr
    assert not node.data_dir.exists()
    assert message in node.refusal()


@pytest.mark.parametrize("offset", [0, 1, 2, None])
def test_a_port_in_use(unformed: Cluster, offset: int | None) -> None:
    node = unformed.nodes[0]
    port = node.port if offset is None else int(node.address.rpartition(":")[2]) + offset
    with socket.create_server(("127.0.0.1", port)):
        refusal = node.refusal()
    assert f"port {port} is already in use" in refusal
    assert ("server.port" if offset is None else "cluster.bind_addr, which takes 3") in refusal


def test_cluster_settings_on_an_embedded_store_and_the_reverse(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, 1)
    (node,) = cluster.nodes
    embedded = RunningServer(node.data_dir)
    embedded.start().terminate()
    assert "run `bleepstore cluster init`" in node.refusal()
    (node.data_dir / "metadata.db.converted").touch()
    assert "has been converted to a cluster. If the directory is not mounted" in node.refusal()
    shutil.rmtree(node.data_dir)
    with cluster.running():
        pass
    for directory in (node.data_dir, node.directory):
        embedded = RunningServer(directory).start(wait=False)
        try:
            assert embedded.process is not None
            assert embedded.process.wait(PATIENCE_S) == 1
        finally:
            embedded.kill9()
        assert "holds the data of a cluster's node, but cluster.peers is not set" in embedded.log()
        assert not (directory / "metadata.db").exists()


def test_gunicorn_without_the_supervisor(unformed: Cluster, tmp_path: Path) -> None:
    command = [sys.executable, "-m", "gunicorn", "-c", str(ROOT / "gunicorn.conf.py"), "wsgi:app"]
    environ = unformed.nodes[0].environment()
    done = subprocess.run(command, cwd=tmp_path, env=environ, capture_output=True, timeout=PATIENCE_S, check=False)
    assert done.returncode != 0
    assert b"Run `bleepstore serve` instead" in done.stderr


def test_a_clock_that_differs_is_reported(unformed: Cluster, tmp_path: Path) -> None:
    first, second, _ = unformed.nodes
    clock = Clock(tmp_path)
    clock.jump(-86_400)
    second.module, second.environ = clock.fields["module"], clock.fields["environ"]
    for node in (first, second):
        node.start(wait=False)
    expected = f"cluster.clock_differs address={second.address} node=node2 ahead_s=-86"
    wait_until(lambda: expected in first.log(), "the warning")


def test_the_status_is_not_healthy_while_the_disks_do_not_match_the_metadata(unformed: Cluster) -> None:
    first = unformed.start().nodes[0]
    unformed.terminate()
    markers = {path: path.read_bytes() for node in unformed.nodes for path in node.disk.rglob("marker")}
    for path in markers:
        path.unlink()
    for node in unformed.nodes:
        node.start(wait=False)
    wait_until(lambda: "do not match the metadata" in first.run("cluster", "status").stdout, "the verdict")
    assert not any(node.is_ready() for node in unformed.nodes)
    for path, contents in markers.items():
        path.write_bytes(contents)
    healthy(first)
    first.wait_until_ready()


def _snapshot(cluster: Cluster, folder: Path, node: RunningNode) -> None:
    """Copy a node's directory, and run the node until the first node has heard that it is newer than the copy."""
    node.kill9()
    shutil.copytree(node.data_dir, folder / "snapshot", symlinks=True)
    counter = node.state().counter
    _wait_until_seen(cluster, node.start(), counter)


def _wait_until_seen(cluster: Cluster, node: RunningNode, counter: int) -> None:
    incarnation = node.state().incarnation
    wait_until(lambda: (found := cluster.nodes[0].hello()) and found.seen[incarnation] > counter, "a greeting")


def _restore(folder: Path, node: RunningNode) -> None:
    node.wipe()
    (folder / "snapshot").rename(node.data_dir)
