"""A tiered cluster under load loses no acknowledged write. tests/limits/test_tiered_cluster.py has the full size."""

from __future__ import annotations

import pytest

from tests.cluster import faults
from tests.cluster.storm import Storm, prepared
from tests.support import fault_proxy, tiered_cluster
from tests.support.fault_proxy import ALWAYS, Fault
from tests.tiering.conftest import in_a_cluster

pytestmark = [pytest.mark.full, pytest.mark.timeout(3_600), in_a_cluster]

HOT_TIERS = 10  # the size of the data set


def endure_and_rebuild(site, hot_max_bytes, writes_each, writes_min=0):
    """Run a storm, wipe all nodes, and check two rebuilds. Return the storm, which has the complaints."""
    site.form(prepared(site.new_cluster(hot_max_bytes=hot_max_bytes)))
    storm = Storm(site.cluster)
    storm.run(faults.TIER_FAULTS, writes_each, writes_min, HOT_TIERS * hot_max_bytes)
    assert storm.complaints == []
    assert len(tiered_cluster.evicted(site.server)) > len(storm.load.ledger.blobs()) / 2
    site.assert_rebuilds_exactly()
    exported = site.export()
    storm.check_writes(site.servers)
    site.rebuild_cluster(hot_max_bytes=hot_max_bytes)
    assert site.export() == exported
    storm.check_writes(site.servers)
    site.server.store_sample()
    return storm


def test_killed_paused_and_wiped_nodes_lose_nothing_and_two_rebuilds_agree(site):
    """T-02, T-06, T-07."""
    assert endure_and_rebuild(site, 6 << 20, writes_each=3).complaints == []


def test_with_ack_cold_wiping_all_nodes_under_load_loses_nothing(site):
    """T-06. The service is slow, so that this test fails with `ack: hot`."""
    site.proxy.add(Fault(fault_proxy.late(0.2), "PUT", times=ALWAYS))
    site.form(prepared(site.new_cluster(ack="cold")))
    storm = Storm(site.cluster)
    with storm.load as load:
        load.wait_for_writes(3)
        with faults.shipping_node_killed(site.cluster) as victims:
            load.wait_for_writes(3, without=victims)
        load.wait_for_writes(3)
        site.wipe()
    site.rebuild_machine()
    storm.check_writes(site.servers)
    assert load.complaints() + storm.complaints == []
