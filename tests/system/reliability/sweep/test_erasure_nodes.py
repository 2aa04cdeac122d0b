"""R-34: the nodes of a cluster share one storage location, and may restart in any order without raising an alarm."""

from __future__ import annotations

from pathlib import Path
from random import Random

from tests.support.cluster import Cluster, RunningNode

BUCKET = "nodes"


def test_two_plus_one_is_served_through_restarts_and_no_node_suspends_deletes(tmp_path: Path) -> None:
    random, objects = Random(1), dict[str, bytes]()

    def write_and_read_all(writer: RunningNode, reader: RunningNode) -> None:
        for size_bytes in (50_000, 5_000_000):
            key, body = str(len(objects)), random.randbytes(size_bytes)
            # A node may have to notice first that another has gone or returned.
            writer.client(retries={"total_max_attempts": 10}).put_object(Bucket=BUCKET, Key=key, Body=body)
            objects[key] = body
        s3 = reader.client(retries={"total_max_attempts": 10})
        for key, body in objects.items():
            assert s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == body

    code = ("--storage.erasure.data", "2", "--storage.erasure.parity", "1")
    with Cluster(tmp_path, args=code).running() as cluster:
        first, second, third = cluster.nodes
        first.client().create_bucket(Bucket=BUCKET)
        write_and_read_all(first, second)

        third.kill9()
        write_and_read_all(first, second)
        for node in (first, second):  # the third node's marker falls several sessions behind
            node.kill9()
        cluster.start(first, second)
        first.kill9()
        cluster.start(third)
        cluster.start(first)
        write_and_read_all(third, first)

        cluster.kill9()
        cluster.start()
        write_and_read_all(second, third)
        assert "errors 0" in first.run("fsck").stdout
        for node in cluster.nodes:
            assert "place.unsettled" not in node.log()
