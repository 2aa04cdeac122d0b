"""MINIO_STORAGE_CLASS_STANDARD sets the parity of a new pool, and does not stop an existing one."""

from __future__ import annotations

import random
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import LAYOUT
from bleepstore.storage.erasure.layout import Layout
from tests.support.cluster import Cluster, free_range
from tests.system.cluster.url_nodes import UrlNode, url_nodes

VARIABLE = "MINIO_STORAGE_CLASS_STANDARD"
BODY = random.Random(0).randbytes(1 << 20)


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[UrlNode]]:
    yield from url_nodes(tmp_path, 4)


@pytest.fixture
def machine(nodes: list[UrlNode]) -> UrlNode:
    """Provide a single machine with eight drives."""
    node = nodes[0]
    node.peers, node.address = [f"{node.data_dir}/d{{1...8}}"], f"127.0.0.1:{free_range(7)}"
    return node


def code_of(node: UrlNode) -> Code:
    return Layout.load(next(node.data_dir.glob(f"d?/**/{LAYOUT}")).read_bytes()).code


def test_objects_survive_the_loss_of_as_many_drives_as_the_storage_class_says(machine, tmp_path):
    machine.environ = {VARIABLE: "EC:4"}
    Cluster(tmp_path, 0).start(machine)
    machine.client().create_bucket(Bucket="data")
    machine.client().put_object(Bucket="data", Key="k", Body=BODY)
    machine.terminate()
    without_voter = [each for each in machine.data_dir.glob("d?") if not any(each.rglob("raft.db"))]
    assert len(without_voter) == 5
    for drive in without_voter[:4]:
        shutil.rmtree(drive)
        drive.mkdir()
    Cluster(tmp_path, 0).start(machine)
    assert machine.client().get_object(Bucket="data", Key="k")["Body"].read() == BODY
    assert "pool.parity_differs" not in machine.log()


def test_an_existing_pool_keeps_its_code_and_logs_the_difference(machine, tmp_path):
    Cluster(tmp_path, 0).start(machine)
    machine.terminate()
    machine.environ = {VARIABLE: "EC:4"}
    Cluster(tmp_path, 0).start(machine)
    assert machine.log().count(f"{VARIABLE} is EC:4, but the pool has the code 6+2") == 1
    assert code_of(machine) == Code(6, 2)


def test_more_parity_than_the_drives_can_hold_creates_no_pool(machine):
    machine.environ = {VARIABLE: "EC:8"}
    machine.start_until(f"{VARIABLE} is EC:8, but the pool has only 8 disks")
    assert not any(machine.data_dir.rglob(LAYOUT))


def test_urls_take_the_parity_and_a_node_may_change_its_variable(nodes, tmp_path):
    cluster, members = Cluster(tmp_path, 0), nodes[:3]
    for node in members:
        node.environ = {VARIABLE: "EC:3"}
    cluster.start(*members)
    assert code_of(members[0]) == Code(3, 3)
    members[2].terminate()
    members[2].environ = {VARIABLE: "EC:2"}
    cluster.start(members[2])
    assert f"{VARIABLE} is EC:2, but the pool has the code 3+3" in members[2].log()
