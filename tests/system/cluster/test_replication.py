"""Replication in both directions between three nodes and an embedded server."""

from __future__ import annotations

from pathlib import Path

from tests.conftest import StartServer
from tests.support.cluster import SAMPLE, Cluster, free_address
from tests.support.comparer import assert_alike
from tests.support.replication import Site, listing, put_rules, rule, settings


def test_both_sites_are_equal_after_each_has_missed_the_writes_of_the_other(
    start_server: StartServer, tmp_path: Path
) -> None:
    """The cluster comes back without one node, so the others must send that node's writes."""
    single, cluster = Site(start_server(environ=settings())), Cluster(tmp_path, environ=settings())
    for node in cluster.nodes:
        node.environ = {**node.environ, "BLEEPSTORE_SERVER_ADMIN_BIND": free_address()}
    with cluster.running():
        first, second, third = map(Site, cluster.nodes)
        on_cluster, on_single = third.pair(single)
        put_rules(single.s3, on_single, rule(single.add_target(on_single, second, on_cluster)))

        single.server.kill9()
        for number, site in enumerate((first, second, third)):
            site.s3.put_object(Bucket=on_cluster, Key="shared", Body=SAMPLE[number:], ServerSideEncryption="AES256")
            site.s3.put_object(Bucket=on_cluster, Key=f"small{number}", Body=b"inline", Tagging=f"n={number}")
        third.s3.delete_object(Bucket=on_cluster, Key="small0")
        cluster.kill9()

        single.server.start()
        single.s3.put_object(Bucket=on_single, Key="shared", Body=SAMPLE[::-1])
        cluster.start(*cluster.nodes[:2])
        first.settle(on_cluster)
        single.settle(on_single)

        assert len(listing(single.s3, on_single)) == 8
        assert_alike(single.s3, on_single, first.s3, on_cluster)
        assert first.s3.get_object(Bucket=on_cluster, Key="shared")["Body"].read() == SAMPLE[::-1]
