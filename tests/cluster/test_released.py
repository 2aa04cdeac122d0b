"""A cluster that 0.11 left with fragments at wrong positions is served, checked and healed.

That release wrote the archive with `python -m tests.cluster.test_released`. A node of a 2+1 cluster died, a new one
joined, and the dead one left. The status then called the cluster healthy.
"""

from __future__ import annotations

import json
import shutil
import tempfile
from collections import defaultdict
from pathlib import Path

import pytest

from bleepstore.cluster import hello
from tests.cluster import hurried
from tests.cluster.operating import fill, healthy, status, succeeds
from tests.released.dump import differences, dump
from tests.released.make import pack
from tests.released.stores import unpack
from tests.support.cluster import Cluster
from tests.support.waiting import PATIENCE_S, wait_until

pytestmark = pytest.mark.timeout(900)

NAME = "cluster-v0.11/rqlite8-erasure"
ADDRESSES = [f"127.0.11.{number}:9300" for number in range(1, 5)]  # the archive records them
CODE = {"BLEEPSTORE_STORAGE_ERASURE_DATA": "2", "BLEEPSTORE_STORAGE_ERASURE_PARITY": "1"}
POSITION_AT = -29  # in a fragment's file


def cluster_in(folder: Path) -> Cluster:
    cluster = Cluster(folder / "data", len(ADDRESSES), environ=CODE)
    for node, address in zip(cluster.nodes, ADDRESSES, strict=True):
        node.address, node.peers, node.module = address, ADDRESSES[:3], hurried.__name__
    return cluster


def make() -> Path:
    with tempfile.TemporaryDirectory() as name:
        cluster = cluster_in(folder := Path(name))
        cluster.folder.mkdir()
        first, second, dead, new = cluster.nodes
        try:
            cluster.start(first, second, dead)
            first.store_sample()
            fill(first, "mixed", 2)
            for number in range(40):
                first.client().put_object(Bucket="mixed", Key=f"text/{number}", Body=b"object %d\n" % number * 999)
            healthy(first)
            dead.wipe()
            new.start(wait=False).wait_for(hello.WAITING, "cluster join")
            wait_until(lambda: status(first)["leader"], "a leader")
            succeeds(first, "cluster", "join", new.address)
            wait_until(lambda: status(first)["storage"]["survey_sets_left"] == 0, "the survey", 3 * PATIENCE_S)
            succeeds(first, "cluster", "leave", dead.name)
            healthy(first)
            (folder / "dump.json").write_text(json.dumps(dump(first.client(), "mixed"), sort_keys=True))
        finally:
            cluster.kill9()
        for node in (first, second, new):
            shutil.rmtree(node.directory / "tls")
        for log in folder.rglob("*.log"):
            log.unlink()
        return pack(NAME, folder)


def blobs_with_a_repeated_position(folder: Path) -> int:
    positions = defaultdict(set)
    for path in folder.glob("data/*/cluster/disk/fragments/2+1/*/*/*"):
        positions[path.name].add(path.read_bytes()[POSITION_AT])
    return sum(len(each) < 3 for each in positions.values())


def test_a_released_cluster_is_healed_before_it_is_called_safe(tmp_path: Path) -> None:
    unpack(NAME, tmp_path)
    before = json.loads((tmp_path / "dump.json").read_text())
    assert blobs_with_a_repeated_position(tmp_path) > 0
    cluster = cluster_in(tmp_path)
    del cluster.nodes[2]
    with cluster.running():
        healthy(cluster.nodes[0])
        assert blobs_with_a_repeated_position(tmp_path) == 0
        cluster.nodes[1].kill9()
        cluster.nodes[0].assert_intact()
        assert differences(before, dump(cluster.nodes[0].client(), "mixed")) == []


if __name__ == "__main__":
    print(make())
