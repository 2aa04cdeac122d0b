"""The status of a cluster, as the command, the admin API, the metrics and MinIO's client report it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.api.admin.api import Admin, Keys, operations
from tests.clients.tools.mc import Mc
from tests.support import comparer
from tests.support.bucket_jobs import BucketJobs
from tests.support.cluster import Cluster
from tests.support.components import require_mc
from tests.support.ports import free_port
from tests.support.waiting import wait_until
from tests.system.cluster.operating import (
    MAINTENANCE,
    assert_serves,
    copies_on,
    fails,
    fill,
    gives_up,
    healthy,
    samples,
    status,
    succeeds,
)

TOKEN = "token-of-the-operator-0123456789"


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path_factory.mktemp("operation"), environ={"BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN})
    first = cluster.nodes[0]
    first.environ = {**first.environ, "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"}
    with cluster.running():
        yield cluster


@pytest.fixture
def cluster(shared: Cluster) -> Cluster:
    """The shared cluster, in full health."""
    if stopped := [node for node in shared.nodes if not node.pids()]:
        shared.start(*stopped)
    healthy(shared.nodes[0])
    return shared


@pytest.fixture
def admin(cluster: Cluster) -> Admin:
    return Admin(int(cluster.nodes[0].environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)


def test_the_status_of_a_healthy_cluster_lists_its_nodes_and_their_roles(cluster: Cluster) -> None:
    lines = succeeds(cluster.nodes[1], "cluster", "status", "--wait", "180").splitlines()
    assert lines[0] == "The cluster is healthy. Any one node can be stopped now."
    rows = [line.split() for line in lines if line.startswith("node")]
    assert [row[:3] for row in rows] == [[node.name, node.address, "serving"] for node in cluster.nodes]
    assert sorted(row[4] for row in rows) == ["follower", "follower", "leader"]


def test_every_node_sees_a_rewind_and_a_frozen_fork(cluster: Cluster) -> None:
    jobs, s3 = BucketJobs(cluster.nodes[0]), cluster.nodes[1].client()
    fill(cluster.nodes[1], "rewound", 6)
    s3.put_bucket_versioning(Bucket="rewound", VersioningConfiguration={"Status": "Enabled"})
    good = comparer.snapshot(s3, "rewound")
    time = jobs.fork("rewound", "frozen", read_only=True)["began"]
    for key in (*good, "new"):
        s3.put_object(Bucket="rewound", Key=key, Body=b"bad")
    jobs.rewind("rewound", time, delete=True)
    for node in cluster.nodes:
        with pytest.raises(s3.exceptions.ClientError, match="frozen fork"):
            node.client().put_object(Bucket="frozen", Key="new", Body=b"bad")
        for bucket in ("rewound", "frozen"):
            comparer.assert_holds(node.client(), bucket, good, (comparer.HISTORY, *comparer.IDS_AND_TIMES))


def test_a_command_with_the_wrong_secret_does_not_blame_the_quorum(shared: Cluster, monkeypatch) -> None:
    node = shared.nodes[0]
    monkeypatch.setitem(node.environ, "BLEEPSTORE_CLUSTER_SECRET", "the-secret-of-another-cluster-0123456789")
    said = fails(node, "cluster", "status")
    assert "No node accepts this command's secret" in said
    assert "no quorum" not in said


def test_the_admin_api_answers_as_documented(admin: Admin) -> None:
    assert wait_until(lambda: admin.ask("GET", "/admin/cluster/status").body["can_lose_node"], "a healthy status")
    nodes = admin.ask("GET", "/admin/cluster/nodes").body["nodes"]
    assert [each["id"] for each in nodes] == ["node1", "node2", "node3"]
    before = [each["stats"] for each in admin.ask("GET", "/admin/cluster/raft/stats").body["nodes"]]
    assert [len(each["voters"]) for each in before] == [3, 3, 3]
    taken = admin.ask("POST", "/admin/cluster/raft/snapshot").body["nodes"]
    assert all(after["index"] > each["last_snapshot_index"] for after, each in zip(taken, before, strict=True))
    assert admin.answered == {name for name, each in operations().items() if each.node["tags"] == ["Cluster"]}


def test_the_admin_api_needs_the_documented_actions(admin: Admin) -> None:
    keys = {}
    for name, policies in (("nobody", []), ("watcher", ["diagnostics"])):
        admin.ask("POST", "/admin/users", {"name": name, "policies": policies})
        made = admin.ask("POST", "/admin/credentials", {"user": name}).body
        keys[name] = Keys(made["access_key"], made["secret_key"])
    for each in (each for each in operations().values() if each.node["tags"] == ["Cluster"]):
        assert admin.ask(each.method, each.path, headers={}).status == 401
        assert admin.ask(each.method, each.path, keys=keys["nobody"]).status == 403
        assert admin.ask(each.method, each.path, keys=keys["watcher"]).status == (200 if each.method == "GET" else 403)


def test_a_snapshot_can_be_repeated(cluster: Cluster) -> None:
    for _ in range(2):
        assert succeeds(cluster.nodes[0], "cluster", "snapshot").count("the snapshot covers the log") == 3


def test_every_report_follows_the_loss_of_one_node_and_of_the_quorum(
    cluster: Cluster, admin: Admin, tmp_path: Path
) -> None:
    first, second, third = cluster.nodes
    mc = Mc([require_mc(), "--config-dir", str(tmp_path), "--no-color"], tmp_path, first)
    mc = mc.by(first.access_key, first.secret_key)
    wait_until(lambda: first.probe(MAINTENANCE) == 200, "permission for maintenance")
    assert "3 drives online, 0 drives offline" in mc("admin", "info", "b")
    assert samples(first)["bleepstore_cluster_spare_voters"] == 1

    third.kill9()
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    objects = fill(first, "degraded")
    found = status(third)  # a stopped node can tell, too
    assert (found["health"], found["can_lose_node"]) == ("degraded", False)
    assert [each["state"] for each in found["nodes"]] == ["serving", "serving", "down"]
    assert [each["state"] for each in found["storage"]["disks"]][2] == "missing"
    assert found["storage"]["blobs_waiting"] == 8
    wait_until(lambda: first.probe(MAINTENANCE) == 412, "a refusal of maintenance")
    assert first.probe("/minio/health/cluster") == 200
    servers = json.loads(mc("--json", "admin", "info", "b"))["info"]["servers"]
    assert [each["state"] for each in servers] == ["online", "online", "offline"]
    ours, minios = samples(first), samples(first, "/minio/v2/metrics/cluster")
    assert (ours["bleepstore_cluster_spare_voters"], ours['bleepstore_cluster_nodes{state="down"}']) == (0, 1)
    assert (minios["minio_cluster_nodes_online_total"], minios["minio_cluster_nodes_offline_total"]) == (2, 1)
    assert (minios["minio_cluster_drive_online_total"], minios["minio_cluster_drive_offline_total"]) == (2, 1)
    assert minios["minio_cluster_health_status"] == 1
    assert "node3: " in fails(first, "cluster", "snapshot")
    assert "would lose its quorum" in fails(first, "cluster", "leave", "node2", "--reduce-redundancy")

    second.kill9()
    assert "The cluster is unavailable. No node should be stopped now:\n  The metadata has no quorum" in fails(
        first, "cluster", "status"
    )
    wait_until(lambda: admin.ask("GET", "/admin/cluster/status").body["health"] == "unavailable", "the API to agree")
    assert samples(first)["bleepstore_cluster_spare_voters"] < 0
    assert samples(first, "/minio/v2/metrics/cluster")["minio_cluster_health_status"] == 0
    assert json.loads(mc("--json", "admin", "info", "b"))["info"]["mode"] == "offline"
    wait_until(lambda: first.probe("/minio/health/cluster") == 503, "the probe to fail")
    assert "no quorum" in gives_up(first, "cluster", "replace", "node3")
    assert "needs a majority of its voters" in fails(first, "fsck", status=2)

    cluster.start(second, third)
    assert healthy(first)["storage"]["blobs_waiting"] == 0
    assert_serves(third, objects)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("replace", "node2"), "node2 is running with its data"),
        (("replace", "node9"), "node9 is not a member. The members are node1, node2, node3"),
        (("leave", "node9"), "node9 is not a member"),
        (("leave", "node3"), "--reduce-redundancy"),
        (("join", f"127.0.0.1:{free_port()}"), "must be its cluster.advertise_addr"),
        (("init",), "belongs to a cluster already"),
        (("recover", "--accept-data-loss"), "Stop the server first"),
    ],
    ids=["replace healthy", "replace unknown", "leave unknown", "leave third", "join nothing", "init", "recover"],
)
def test_a_mistaken_command_is_refused_and_changes_nothing(
    shared: Cluster, arguments: tuple[str, ...], message: str
) -> None:
    first = shared.nodes[0]
    layout = (first.directory / "layout.json").read_bytes()
    assert message in gives_up(first, "cluster", *arguments)
    assert (first.disk / "documents/layout").read_bytes() == layout


def test_a_rolling_restart_fails_no_request(cluster: Cluster) -> None:
    objects = {}
    for number, node in enumerate(cluster.nodes):
        succeeds(node, "cluster", "status", "--wait", "180")
        assert node.terminate() == 0
        other = cluster.nodes[number - 1]
        objects |= fill(other, f"rolling-{number}", 3)
        assert_serves(other, objects)
        node.start(wait=False)
    healthy(cluster.nodes[0])
    assert len({frozenset(copies_on(node)) for node in cluster.nodes}) == 1
