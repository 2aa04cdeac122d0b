"""A cluster's pool as the hot tier: healing, eviction and reads, step by step."""

# ruff: noqa: F811 - imported fixtures
from __future__ import annotations

import os
import random

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.healing import disk_changes
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.storage.remote.retry import Kind
from bleepstore.tiering.raft.hot_pool import DATABASE_COPIES
from tests.system.tiering.nodes import COPIES, ENCODED, clock, cluster, rqlite  # noqa: F401 - fixtures
from tests.system.tiering.simulation import HOT_MAX_BYTES
from tests.unit.storage.remote.service import VendorError

pytestmark = pytest.mark.full
each_code = pytest.mark.parametrize("cluster", [COPIES, ENCODED], indirect=True, ids=["1+2", "2+1"])


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


def leave_remnant(cluster, node):
    """Evict a blob while one of its disks is away. Return the blob and that disk."""
    ref = node.ship("a", b"data")
    cluster.unplug(disk := cluster.holders(ref)[0])
    node.evict()
    cluster.plug(disk)
    assert len(cluster.fragments(ref)) == 1
    return ref, disk


@each_code
def test_healing_leaves_an_evicted_blob_alone_and_a_recount_removes_its_remnant(cluster, node):
    ref, disk = leave_remnant(cluster, node)
    cluster.pool.disk(disk).add_pending(ref)
    node.heal()
    assert (len(cluster.fragments(ref)), cluster.pending(ref), node.count_lost()) == (1, 0, 0)
    node.recount()
    assert (cluster.fragments(ref), node.get("a")) == ([], b"data")


@pytest.mark.parametrize("cluster", [ENCODED], indirect=True)
def test_a_drained_disk_leaves_although_it_has_remnants(cluster, node):
    _, disk = leave_remnant(cluster, node)
    disk_changes.remove(node.metadata, cluster.pool, disk.path)
    node.heal()
    assert disk not in cluster.pool.layout.disks
    cluster.unplug(disk)
    assert node.get("a") == b"data"


@each_code
def test_healing_repairs_a_shipped_blob_from_the_cold_tier_and_reports_an_unshipped_one(cluster, node):
    shipped, unshipped = node.ship("a", b"data"), node.put("b", b"data")
    for ref in (shipped, unshipped):
        cluster.ruin(ref)
    node.heal(surveys=False)
    cluster.service.objects.clear()
    cluster.unplug(cluster.holders(shipped)[0])
    assert (node.get("a"), node.count_lost()) == (b"data", 1)


@pytest.mark.parametrize("kind", [Kind.AWAY, Kind.REFUSED])
def test_healing_records_nothing_as_lost_while_the_service_fails(cluster, node, kind, monkeypatch):
    def fail():
        raise VendorError(kind)

    cluster.ruin(ref := node.ship("a", b"data"))
    with monkeypatch.context() as patch:
        patch.setattr(cluster.service, "interrupt", fail)
        node.heal(surveys=False)
    assert node.count_lost() == 0
    cluster.nodes[1].heal(surveys=False)
    assert cluster.storage.read(ref) == b"data"


def test_a_node_with_the_wrong_prefix_records_nothing_as_lost(cluster, node):
    cluster.ruin(node.ship("a", b"data"))
    node.log.cold_tier, cluster.service.objects = "a mistyped prefix", {}
    node.heal(surveys=False)
    assert node.count_lost() == 0


@each_code
def test_shipping_and_healing_wait_for_disks_that_may_have_a_blob(cluster, node):
    hwm, ref = node.log.state().hwm, node.put("a", b"data")
    damaged, *away = cluster.holders(ref)
    cluster.corrupt(damaged, ref)
    for disk in away:
        cluster.unplug(disk)
    with pytest.raises(ServiceUnavailable):
        node.flush()
    node.heal()
    assert (node.log.state().hwm, node.count_lost()) == (hwm, 0)
    for disk in away:
        cluster.plug(disk)
    node.flush()
    assert cluster.rebuilt_contents() == {"a": b"data"}


@each_code
@pytest.mark.parametrize(("start", "length"), [(0, None), (7, 2 * CHUNK_MAX_BYTES)])
def test_a_download_outlasts_the_eviction_of_its_blob(cluster, node, start, length):
    ref = node.ship("a", data := random.Random(0).randbytes(3 * CHUNK_MAX_BYTES))
    body = cluster.nodes[1].storage.read(ref, start, length)
    first = next(body)
    node.evict()
    assert not cluster.fragments(ref)
    assert b"".join([first, *body]) == data[start:][:length]


def test_a_download_from_the_page_cache_outlasts_the_eviction_of_its_blob(cluster, node):
    ref = node.ship("a", data := random.Random(0).randbytes(3 * CHUNK_MAX_BYTES))
    b"".join(node.storage.read(ref))
    if (body := node.storage.read_at_once(ref, 0, len(data))) is None:
        pytest.skip("this file system cannot read without blocking: use ext4 or XFS for temporary files")
    node.evict()
    assert b"".join(body) == data


def test_eviction_follows_the_reads_and_refills_of_all_nodes(cluster, node):
    refs, reader = {key: node.ship(key, bytes(100)) for key in "abcd"}, cluster.nodes[1]
    refs["e"] = node.put("e", bytes(100))
    for read, max_bytes, kept in (("a", 1_000, "abcde"), ("e", 400, "ade"), ("b", 300, "be"), ("b", 0, "e")):
        reader.get(read)
        reader.tier.hot.save_reads()
        node.evict(max_bytes)
        assert "".join(key for key, ref in refs.items() if cluster.fragments(ref)) == kept


def test_one_nearly_full_disk_lowers_the_budget(cluster, node, monkeypatch):
    refs, real = [node.ship(key, bytes(1_000)) for key in "abcde"], os.statvfs
    node.evict(HOT_MAX_BYTES)
    assert node.listed().keys() == {*refs}

    def nearly_full(path):
        """The disk has room for the metadata and three blobs."""
        if str(path) != str(cluster.paths[1]):
            return real(path)
        free_bytes = needed_bytes + 1_000 * (3 - sum(bool(cluster.files(1, ref)) for ref in refs))
        return os.statvfs_result((1, 1, 1 << 30, free_bytes, free_bytes, *real(path)[5:]))

    needed_bytes = DATABASE_COPIES * node.log.database_bytes()
    monkeypatch.setattr(os, "statvfs", nearly_full)
    node.evict(HOT_MAX_BYTES)
    assert [ref for ref in refs if cluster.fragments(ref)] == refs[3:]
