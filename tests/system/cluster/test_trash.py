"""The trash in a cluster. test_upgrade.py shows that it waits for old nodes."""

from __future__ import annotations

from itertools import cycle
from pathlib import Path

import pytest

from tests.support import comparer
from tests.support.bucket_jobs import BucketJobs
from tests.support.cluster import Cluster, free_address
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.cluster.across_releases import RETRIES
from tests.system.cluster.operating import fill
from tests.system.cluster.storm import Storm, prepared

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]


def test_a_new_cluster_keeps_what_any_node_destroys_and_restores_it_through_another(tmp_path: Path) -> None:
    (state := tmp_path / "state.yaml").write_text("buckets: [{name: declared}]")
    flags = ("--trash.keep", "1d", "--server.default_buckets", "default", "--server.state_file", str(state))
    cluster = prepared(Cluster(tmp_path, args=flags))
    for node in cluster.nodes:
        node.environ = {**node.environ, "BLEEPSTORE_SERVER_ADMIN_BIND": free_address()}
    with cluster.running():
        first, second, third = cluster.nodes
        clients, storm = [each.client(**RETRIES) for each in cluster.nodes], Storm(cluster)
        wait_until(lambda: len(clients[0].list_buckets()["Buckets"]) == 2, "the configured buckets")
        trashes = BucketJobs(third).call("GET", "trash")["trashes"]
        assert [(each["bucket"], each["enabled"]) for each in trashes] == [("declared", True), ("default", True)]

        fill(first, "photos")
        before = comparer.snapshot(clients[0], "photos")
        for key, s3 in zip(before, cycle(clients)):
            s3.delete_object(Bucket="photos", Key=key)
        clients[2].delete_bucket(Bucket="photos")

        # The sweep goes by age, so once it has deleted this blob, it has also had the chance to delete the others.
        deleted = storm.deleted()
        BucketJobs(first).call("PUT", "buckets", "default", "trash", keep="off")
        clients[0].put_object(Bucket="default", Key="garbage", Body=bytes(200_000))
        clients[0].delete_object(Bucket="default", Key="garbage")
        wait_until(lambda: storm.deleted() > deleted, "the sweep to delete a blob", LONG_PATIENCE_S)

        first.kill9()
        clients[1].put_object(Bucket="default", Key="probe", Body=b"")  # its retries outlast an election
        BucketJobs(second).restore("photos")
        comparer.assert_holds(clients[2], "photos", before, comparer.IDS_AND_TIMES)
        cluster.start(first)
        assert ", errors 0," in first.run("fsck").stdout
