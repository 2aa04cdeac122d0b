"""C-17 with evicted, refilled and unshipped blobs: what the status allows to be lost is taken away."""

from __future__ import annotations

import pytest

from bleepstore.tiering.evictor import START_SHARE
from tests.support import fault_proxy
from tests.support.fault_proxy import ALWAYS, Fault
from tests.support.tiered_cluster import evicted
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.cluster import faults
from tests.system.cluster.operating import assert_serves, fill, healthy, status, succeeds, verdicts
from tests.system.cluster.storm_checks import CODES
from tests.system.tiering.conftest import in_a_cluster

pytestmark = [pytest.mark.full, pytest.mark.timeout(1_200), in_a_cluster]

HOT_MAX_BYTES = 4 << 20


@pytest.mark.parametrize("code", CODES)
def test_each_node_can_be_lost_after_one_has_missed_evictions(site, code):
    site.gateway |= CODES[code]
    site.start(hot_max_bytes=HOT_MAX_BYTES)
    site.server.store_sample()
    objects = fill(site.server, "first", 45)
    objects |= miss_evictions(site)

    was_evicted = evicted_names(site.server)
    assert_serves(site.server, {name: objects[name] for name in sorted(was_evicted & objects.keys())[:4]})
    make_room(site)
    for method, target in (("PUT", ""), ("GET", "identity.json")):  # nothing more is shipped or evicted
        site.proxy.add(Fault(fault_proxy.answer(503), method, (target,), ALWAYS))
    objects |= fill(site.server, "unshipped", 5)
    assert was_evicted - evicted_names(site.server), "nothing was refilled"
    wait_until(lambda: verdicts(site.server) == {1}, "one verdict", LONG_PATIENCE_S)
    for number, node in enumerate(site.servers):
        lose(site, node, site.servers[number - 1], objects)
    assert site.metrics()["lag_bytes"] > len(objects["unshipped/2"])


def miss_evictions(site):
    """Evict while a node is away, and check that its return brings nothing back. Return the new objects."""
    *others, absent = site.servers
    healthy(site.server)
    absent.kill9()
    site.server.assert_intact()
    objects = {}
    for number in range(10):
        make_room(site)
        objects |= fill(site.server, f"later-{number}", 3)
    make_room(site)
    missed = evicted(site.server) & stored_on(site, absent)
    assert missed
    wait_until(lambda: not missed & stored_on(site, *others), "the evictions")
    site.proxy.clear()
    site.cluster.start(absent)
    healthy(site.server)
    faults.heal(site.cluster)
    assert not missed & stored_on(site, *others)
    wait_until(lambda: not missed & stored_on(site, absent), "the node to catch up with the evictions")
    assert missed <= evicted(site.server)
    assert not any(site.proxy.count("GET", ref) for ref in missed)
    return objects


def lose(site, node, survivor, objects):
    succeeds(survivor, "cluster", "status", "--wait", f"{LONG_PATIENCE_S:.0f}")  # degraded, because the marker fails
    cold = evicted_names(survivor)
    assert cold
    node.kill9()
    site.cluster.leader()
    survivor.wait_until_ready()
    assert not status(survivor)["can_lose_node"]
    site.proxy.go_away()  # the cold tier would hide a hot blob's lack of redundancy
    assert_serves(survivor, {name: data for name, data in objects.items() if name not in cold})
    site.proxy.come_back()
    assert_serves(survivor, objects)
    site.cluster.start(node)


def make_room(site):
    site.settle()
    wait_until(lambda: site.metrics()["hot_bytes"] <= START_SHARE * HOT_MAX_BYTES, "the evictor")


def stored_on(site, *nodes):
    return {path.name for path in site.hot_files(*nodes)}


def evicted_names(node):
    refs = evicted(node)
    rows = node.query("SELECT name || '/' || key, blob FROM versions JOIN buckets ON buckets.id = bucket_id")
    return {name for name, ref in rows if ref in refs}
