"""A tiered cluster under load loses no acknowledged write. tests/limits/test_tiered_cluster.py has the full size."""

from __future__ import annotations

import pytest

from tests.support import fault_proxy
from tests.support.fault_proxy import ALWAYS, Fault
from tests.system.cluster import faults
from tests.system.cluster.storm import Storm, prepared
from tests.system.tiering.conftest import in_a_cluster
from tests.system.tiering.storm_checks import endure_and_rebuild

pytestmark = [pytest.mark.full, pytest.mark.timeout(3_600), in_a_cluster]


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
