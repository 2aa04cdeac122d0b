"""Tests that the current code continues the clusters that released versions left behind.

`python -m tests.system.cluster.test_released NAME [RQLITED]` writes one of these archives with the code of this checkout:

    REPEATED   Written by 0.11. A node of a 2+1 cluster died, a new one joined, and the dead one left. The status then
               called the cluster healthy, although some fragments were at wrong positions.
    TIERED     A tiered 2+1 cluster in three zones, with evicted blobs and one write that was not shipped. Its
               `data/cold` has the objects of the cold tier.
    URLS       Four nodes that were started with URLs, and chose the code 2+2.
    DISKS      One machine with four disks, which also hold its metadata.
"""

from __future__ import annotations

import json
import shutil
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from bleepstore.cluster.greetings import hello
from tests.support import gateways, tiered_cluster, tiers
from tests.support.cluster import Cluster
from tests.support.damage import stored_bytes
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.one_machine import Machine
from tests.support.origins import keys_in
from tests.support.servers import RunningServer
from tests.support.waiting import LONG_PATIENCE_S, PATIENCE_S, wait_until
from tests.system.cluster import hurried
from tests.system.cluster.operating import (
    assert_serves,
    fill,
    healthy,
    set_zones,
    status,
    succeeds,
    wait_for_spare_zone,
)
from tests.system.cluster.url_nodes import UrlNode
from tests.system.released.dump import differences, dump
from tests.system.released.fill import fill_versions
from tests.system.released.make import pack
from tests.system.released.ranges import assert_ranges, fill_ranges
from tests.system.released.stores import recorded, unpack

pytestmark = pytest.mark.timeout(900)

REPEATED, TIERED = "cluster-v0.11/rqlite8-erasure", "cluster-v0.20/rqlite8-tiered"
URLS, DISKS = "cluster-v0.28/rqlite8-urls", "cluster-v0.28/rqlite8-disks"
ADDRESSES = [f"127.0.11.{number}:9300" for number in range(1, 5)]  # the archive records them
CODE = {"BLEEPSTORE_STORAGE_ERASURE_DATA": "2", "BLEEPSTORE_STORAGE_ERASURE_PARITY": "1"}
POSITION_AT = -29  # in a fragment's file
COLD_HOST, COLD_PORT = "127.0.11.9", 9000  # the archive records these too
ZONES = {"node1": "a", "node2": "b", "node3": "c"}
UNSHIPPED = b"only in the hot tier\n" * 4_000


def cluster_in(folder: Path, environ: dict[str, str] | None = None) -> Cluster:
    cluster = Cluster(folder / "data", len(ADDRESSES), environ=CODE | (environ or {}))
    for node, address in zip(cluster.nodes, ADDRESSES, strict=True):
        node.address, node.peers, node.module = address, ADDRESSES[:3], hurried.__name__
    return cluster


def make_repeated(environ: dict[str, str]) -> Path:
    with tempfile.TemporaryDirectory() as name:
        cluster = cluster_in(folder := Path(name), environ)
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
        return pack_nodes(REPEATED, folder)


def make_tiered(environ: dict[str, str]) -> Path:
    with tempfile.TemporaryDirectory() as name, cold_service(folder := Path(name)) as service:
        cluster = tiered_cluster_in(folder, service, environ)
        cluster.folder.mkdir()
        with cluster.running():
            first = cluster.nodes[0]
            tiered_cluster.lease_holder(cluster.nodes)
            first.store_sample()
            succeeds(first, "tier", "flush", "--checkpoint")  # the later writes are only in segments
            fill_versions(first.client())
            (folder / "dump.json").write_text(json.dumps(dump(first.client()), sort_keys=True))
            succeeds(first, "tier", "flush")
            wait_until(lambda: tiered_cluster.evicted(first), "eviction", LONG_PATIENCE_S)
            wait_for_spare_zone(first)
            service.kill9()
            first.client().create_bucket(Bucket="unshipped")
            first.client().put_object(Bucket="unshipped", Key="last", Body=UNSHIPPED)
        s3 = service.start().client()
        for key in keys_in(s3, gateways.BUCKET):
            (path := folder / "data/cold" / key).parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(s3.get_object(Bucket=gateways.BUCKET, Key=key)["Body"].read())
        return pack_nodes(TIERED, folder)


def make_filled(name: str, environ: dict[str, str]) -> Path:
    with tempfile.TemporaryDirectory() as temporary:
        cluster = SET_UPS[name](folder := Path(temporary))
        for node in cluster.nodes:
            node.environ = environ
        with cluster.running():
            s3 = cluster.nodes[0].client()
            fill_versions(s3)
            fill_ranges(s3)
            (folder / "dump.json").write_text(json.dumps(dump(s3), sort_keys=True))
        return pack_nodes(name, folder)


class NodeOnOwnHost(UrlNode):
    def command(self) -> list[str]:
        return [f"{self.host}{each}" if each == f":{self.port}" else each for each in super().command()]


def url_cluster_in(folder: Path) -> Cluster:
    cluster = Cluster(folder / "data", 0)
    cluster.folder.mkdir(exist_ok=True)
    for number in range(1, 5):
        host = f"127.0.28.{number}"  # the archive records it
        cluster.nodes.append(NodeOnOwnHost(cluster.folder / f"n{number}", host=host, port=9000, address=f"{host}:9300"))
    for node in cluster.nodes:
        node.peers = [each.url for each in cluster.nodes]
    return cluster


def machine_in(folder: Path) -> Cluster:
    cluster = Cluster(folder / "data", 0)
    machine = Machine(cluster.folder / "machine", address="127.0.0.1:9728")  # the archive records the port
    cluster.nodes.append(machine)
    for disk in machine.disks:
        disk.mkdir(parents=True, exist_ok=True)
    return cluster


SET_UPS = {URLS: url_cluster_in, DISKS: machine_in}


def pack_nodes(name: str, folder: Path) -> Path:
    for certificates in list(folder.glob("data/**/tls")):
        shutil.rmtree(certificates)
    for log in folder.glob("data/**/*.log"):
        log.unlink()
    return pack(name, folder)


@contextmanager
def cold_service(folder: Path) -> Iterator[RunningServer]:
    """Run an S3 service whose bucket has the files in `data/cold`."""
    service, cold = RunningServer(folder / "service", host=COLD_HOST, port=COLD_PORT), folder / "data/cold"
    try:
        s3 = service.start().client()
        s3.create_bucket(Bucket=gateways.BUCKET)
        for path in filter(Path.is_file, cold.rglob("*")):
            s3.put_object(Bucket=gateways.BUCKET, Key=str(path.relative_to(cold)), Body=path.read_bytes())
        yield service
    finally:
        service.kill9()


def tier_settings(service: RunningServer) -> dict[str, str]:
    gateway = gateways.aws_environment(service.endpoint, service, prefix="cluster/")
    return tiers.tiered(gateway, hot_max_bytes="16MiB")  # `fill_versions` writes more


def tiered_cluster_in(folder: Path, service: RunningServer, environ: dict[str, str]) -> Cluster:
    cluster = cluster_in(folder, tier_settings(service) | environ)
    del cluster.nodes[len(ZONES) :]
    set_zones(cluster.nodes, ZONES.values())
    return cluster


def blobs_with_a_repeated_position(folder: Path) -> int:
    positions = defaultdict(set)
    for path in folder.glob("data/*/cluster/disk/fragments/2+1/*/*/*"):
        positions[path.name].add(stored_bytes(path)[POSITION_AT])
    return sum(len(each) < 3 for each in positions.values())


def test_a_released_cluster_is_healed_before_it_is_called_safe(tmp_path: Path) -> None:
    unpack(REPEATED, tmp_path)
    before = recorded(tmp_path)
    assert blobs_with_a_repeated_position(tmp_path) > 0
    cluster = cluster_in(tmp_path)
    del cluster.nodes[2]
    with cluster.running():
        healthy(cluster.nodes[0])
        assert blobs_with_a_repeated_position(tmp_path) == 0
        cluster.nodes[1].kill9()
        cluster.nodes[0].assert_intact()
        assert differences(before, dump(cluster.nodes[0].client(), "mixed")) == []


@pytest.mark.full
def test_a_released_tiered_cluster_keeps_its_zones_and_ships_the_rest(tmp_path: Path) -> None:
    """It fails if the archive's cold tier lacks an evicted blob, or if a node is given another zone."""
    unpack(TIERED, tmp_path)
    before = recorded(tmp_path)
    with cold_service(tmp_path) as service:
        # The shipper's lease was held on another machine, so it has to expire.
        with tiered_cluster_in(tmp_path, service, real_timeouts("core.leases")).running() as cluster:
            first, second, _ = cluster.nodes
            found = healthy(first)
            assert {node["id"]: node["zone"] for node in found["nodes"]} == ZONES
            assert not found["storage"]["rebalance_due"]
            wait_for_spare_zone(first)
            assert tiered_cluster.evicted(first)
            assert differences(before, dump(first.client())) == []
            assert "errors 0" in succeeds(first, "fsck")
            objects = fill(first, "later", 3) | {"unshipped/last": UNSHIPPED}
            succeeds(first, "tier", "flush")
            second.kill9()  # a whole zone
            first.assert_intact()
            assert_serves(first, objects)
        rebuilt = tiers.rebuilt(RunningServer(tmp_path, environ=tier_settings(service)), tmp_path / "rebuilt")
        try:
            assert_serves(rebuilt.start(), objects)
            del before["sample"]  # `assert_intact` has written to it
            assert differences(before, dump(rebuilt.client())) == []
        finally:
            rebuilt.kill9()


@pytest.mark.full
def test_a_new_cluster_is_rebuilt_from_the_cold_tier_of_a_released_one(tmp_path: Path) -> None:
    """It fails if the archive's cold tier lacks a blob or a segment."""
    unpack(TIERED, tmp_path)
    before = recorded(tmp_path)
    with cold_service(tmp_path) as service, Cluster(tmp_path, 1, environ=tier_settings(service)).running() as cluster:
        (node,) = cluster.nodes
        tiered_cluster.lease_holder(cluster.nodes)
        tiered_cluster.rebuild(cluster)
        now = dump(node.client())
        assert list(now) == list(before)
        assert differences(before, now) == []
        node.assert_intact()
        assert "errors 0" in succeeds(node, "fsck")


@pytest.mark.full
def test_a_released_cluster_of_four_is_served_whole_and_without_a_node(tmp_path: Path) -> None:
    unpack(URLS, tmp_path)
    before = recorded(tmp_path)
    with url_cluster_in(tmp_path).running() as cluster:
        first, second, *_, last = cluster.nodes
        assert_ranges(first.client())
        assert differences(before, dump(first.client())) == []
        healthy(first)
        assert "errors 0" in succeeds(first, "fsck")
        assert all(list(node.data_dir.glob("d?/fragments/2+2/*/*/*")) for node in cluster.nodes)
        objects = fill(first, "later", 3)
        last.kill9()
        wait_until(lambda: status(second)["leader"], "a leader")
        assert_serves(second, objects)
        assert differences(before, dump(second.client(), *before)) == []


@pytest.mark.full
@pytest.mark.parametrize("missing", [None, "disk1"])
def test_the_four_disks_of_a_released_machine_are_served_whole(missing: str | None, tmp_path: Path) -> None:
    unpack(DISKS, tmp_path)
    before = recorded(tmp_path)
    if missing:
        shutil.rmtree(tmp_path / "data" / missing)
    with machine_in(tmp_path).running() as cluster:
        (machine,) = cluster.nodes
        assert_ranges(machine.client())
        assert differences(before, dump(machine.client())) == []
        assert_serves(machine, fill(machine, "later", 3))
        assert missing or "errors 0" in succeeds(machine, "fsck")


if __name__ == "__main__":
    make = {REPEATED: make_repeated, TIERED: make_tiered}.get(sys.argv[1], partial(make_filled, sys.argv[1]))
    print(make({"BLEEPSTORE_CLUSTER_RQLITED": sys.argv[2]} if sys.argv[2:] else {}))
