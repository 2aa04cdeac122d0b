"""Nodes with `cluster.peers` form no second cluster when the volumes of all of them are missing."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from bleepstore.cluster.node import volumes
from bleepstore.cluster.node.state import Waiting
from tests.support.cluster import Cluster, RunningNode
from tests.support.components import require, require_root
from tests.support.disks import mount_tmpfs, unmount

pytestmark = pytest.mark.timeout(600)


@contextmanager
def mounted(cluster: Cluster) -> Iterator[None]:
    """Mount each node's volume at its data directory, and kill the nodes before the volumes go."""
    require_root()
    with ExitStack() as stack:
        for node in cluster.nodes:
            for folder in (volume := cluster.folder / f"{node.name}-volume", node.data_dir):
                folder.mkdir(exist_ok=True)
            subprocess.run([require("mount"), "--bind", volume, node.data_dir], check=True)
            stack.callback(unmount, node.data_dir)
        stack.callback(cluster.kill9)
        yield


def start_in_vain(cluster: Cluster) -> str:
    """Start all nodes, and return the reason why they wait."""
    try:
        for node in cluster.nodes:
            node.start(wait=False)
        reasons = [node.reason("Mount its volume") for node in cluster.nodes]
        assert [(node.state().pool, node.is_ready()) for node in cluster.nodes] == [("", False)] * len(cluster.nodes)
        return reasons[0]
    finally:
        cluster.kill9()


def test_nodes_whose_data_directories_are_not_mounted_wait_for_them(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path)
    with mounted(cluster):
        cluster.start().nodes[0].store_sample()
    start_in_vain(cluster)
    with mounted(cluster):
        cluster.start().nodes[0].assert_intact()


def test_nodes_that_have_lost_everything_begin_again_only_with_the_token(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path / "volumes")
    cluster.folder.mkdir()
    for node in cluster.nodes:  # the server's data directory is elsewhere, as it is with a configuration file
        node.environ["BLEEPSTORE_METADATA_SQLITE_PATH"] = str(tmp_path / "etc/data/metadata.db")
    tokens = set()
    for _ in range(2):
        with cluster.running():
            assert cluster.nodes[0].client().list_buckets()["Buckets"] == []
            cluster.nodes[0].store_sample()
        for node in cluster.nodes:
            node.wipe()
        tokens.add(token := re.findall(r"--storage.adopt ([\w-]+)", start_in_vain(cluster))[0])
        for node in cluster.nodes:
            node.environ["BLEEPSTORE_STORAGE_ADOPT"] = token
    assert len(tokens) == 2  # a token that is left in the settings does not give up the next cluster


@pytest.mark.parametrize("setting", ["CLUSTER_DATA_DIR", "STORAGE_ERASURE_DISKS"])
def test_a_node_that_remembers_nothing_waits_for_a_volume_in_fstab(tmp_path: Path, monkeypatch, setting: str) -> None:
    (point := tmp_path / "my volume").mkdir()
    config = RunningNode(
        tmp_path / "data", environ={f"BLEEPSTORE_{setting}": str(point / "node")}, peers=["127.0.0.1:9300"]
    ).config()
    monkeypatch.setattr(volumes, "FSTAB", str(fstab := tmp_path / "fstab"))
    line = f"UUID=1\t{tmp_path}/my\\040volume/ ext4 nofail 0 2\n"
    fstab.write_text(f"/dev/a / ext4 rw\n/dev/b none swap sw\n/dev/c {tmp_path}/my ext4 rw\n # {line}#{line}")
    volumes.Volumes(config).check_new()

    fstab.write_text(line)
    started_early = volumes.Volumes(config)
    mount_tmpfs(point, "1m")
    try:
        volumes.Volumes(config).check_new()
        with pytest.raises(Waiting, match="my volume is not mounted"):
            started_early.check_new()
    finally:
        unmount(point)
