"""The code of a cluster that four nodes found with URLs. unit/cluster/test_founding.py has the other shapes."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests import ROOT
from tests.support.advice import advised
from tests.support.cluster import Cluster
from tests.system.cluster.operating import assert_serves, fails, fill, healthy, status, succeeds
from tests.system.cluster.url_nodes import UrlNode, url_nodes

pytestmark = [pytest.mark.full, pytest.mark.timeout(600)]

SIZE_BYTES = 4 << 20


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[UrlNode]]:
    """Provide five nodes that have not been started. The URLs name the first four."""
    yield from url_nodes(tmp_path, 5)


@pytest.fixture
def without_extra(tmp_path: Path) -> Path:
    """Provide a working directory in which a node cannot import PyECLib."""
    (folder := tmp_path / "without-extra").mkdir()
    (folder / "pyeclib.py").write_text("raise ImportError(name='pyeclib')")
    return folder


def copies_stored(node: UrlNode, folder: Path, bucket: str) -> float:
    """Store an object, and return how many times its size the drives have grown by."""

    def used_bytes() -> int:
        return sum(each.stat().st_size for each in folder.glob("n*/d*/fragments/**/*") if each.is_file())

    before, s3 = used_bytes(), node.client()
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="large", Body=random.Random(0).randbytes(SIZE_BYTES))
    return round((used_bytes() - before) / SIZE_BYTES, 1)


def test_four_nodes_keep_half_and_later_nodes_follow(nodes, tmp_path, without_extra):
    cluster, (first, second, third, fourth, fifth) = Cluster(tmp_path, 0), nodes
    cluster.start(first, second, third, fourth)
    healthy(first)
    assert copies_stored(first, tmp_path, "whole") == 2
    objects = fill(first, "kept")
    fourth.kill9()
    assert_serves(second, objects := objects | fill(third, "without-one"))

    fourth.wipe()
    succeeds(first, *advised(fourth.start_until("cluster replace"), "cluster replace"))
    healthy(first)

    third.terminate()
    third.peers = fifth.peers = [each.url for each in nodes]
    cluster.start(third)
    fifth.cwd = without_extra
    join = advised(fifth.start_until("cluster join"), "cluster join")
    assert 'the code 2+2 needs the extra "erasure"' in fails(first, *join)
    assert len(status(first)["nodes"]) == 4
    fifth.kill9()
    fifth.cwd = ROOT
    fifth.start_until("cluster join")
    succeeds(first, *join)
    assert not [each for each in healthy(fifth)["warnings"] if "differ" in each]
    assert copies_stored(fifth, tmp_path, "grown") == 2

    first.kill9()
    second.kill9()
    assert_serves(fifth, objects | fill(third, "without-two"))


def test_a_founder_without_the_extra_makes_the_cluster_keep_three_copies(nodes, tmp_path, without_extra):
    nodes[2].cwd = without_extra
    Cluster(tmp_path, 0).start(*nodes[:4])
    (line,) = [each for each in nodes[0].log().splitlines() if "cluster.three_copies" in each]
    assert f"node 127.0.0.1-{nodes[2].port}" in line
    assert "needs the extra" in line
    healthy(nodes[0])
    assert copies_stored(nodes[2], tmp_path, "whole") == 3
