"""Damage from before `cluster init` stays visible after the healer has encoded the blobs with new checksums."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore.cluster.greetings import hello
from tests.conftest import StartServer
from tests.support.cluster import Cluster
from tests.support.damage import download, put_damaged
from tests.system.cluster.operating import assert_serves, fill, healthy, succeeds

pytestmark = pytest.mark.timeout(900)

SIZES = {"short": 100_000, "long": 3 << 20}


def test_no_node_serves_a_blob_that_was_damaged_before_the_conversion(
    start_server: StartServer, tmp_path: Path
) -> None:
    embedded = start_server()
    intact = fill(embedded, "data")
    for key, size_bytes in SIZES.items():
        put_damaged(embedded.client(), embedded.data_dir, Bucket="data", Key=key, Body=bytes(size_bytes))
    embedded.kill9()
    cluster = Cluster(tmp_path)
    first, *others = cluster.nodes
    first.data_dir = embedded.data_dir
    try:
        succeeds(first, "cluster", "init")
        cluster.start(first)
        for node in others:
            node.start(wait=False).wait_for(hello.WAITING, "cluster join")
            succeeds(first, "cluster", "join", node.address)
        healthy(first)
        scrub = others[0].run("scrub")
        assert (scrub.returncode, scrub.stdout.count("damaged: data/")) == (3, len(SIZES)), scrub
        for node in cluster.nodes:
            assert [download(node.client(), "data", key) for key in SIZES] == [None, None]
            assert_serves(node, intact)
    finally:
        cluster.kill9()
