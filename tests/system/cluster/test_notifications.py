"""Bucket notifications and listeners on three nodes."""

from __future__ import annotations

from itertools import islice
from pathlib import Path

from tests.api.s3.notified import configure, heard, listening, messages, rule, summary, webhooks
from tests.support.cluster import Cluster
from tests.support.waiting import wait_until
from tests.support.webhooks import Receiver


def test_the_writes_of_all_nodes_arrive_in_order_whichever_node_delivers_them(tmp_path: Path) -> None:
    with Receiver() as receiver, Cluster(tmp_path, environ=webhooks(primary=receiver)).running() as cluster:
        clients, keys = [node.client() for node in cluster.nodes], [f"key-{number}" for number in range(6)]
        clients[0].create_bucket(Bucket="box")
        configure(clients[1], "box", rule())
        with listening(cluster.nodes[2], "box") as response, receiver.hanging():
            for number, key in enumerate(keys):
                clients[number % 3].put_object(Bucket="box", Key=key)
            assert [key for _, key in summary(list(islice(heard(response), len(keys))))] == keys
            wait_until(lambda: len(receiver.requests) > 1, "a delivery after the test event")
            cluster.kill9()
        cluster.start(*cluster.nodes[:2])
        assert [key for _, key in summary(messages(receiver, "box", len(keys)))] == keys
