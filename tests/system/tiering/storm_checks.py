"""Checks that a tiered cluster loses no acknowledged write in a storm, nor in a rebuild afterwards."""

from __future__ import annotations

from tests.support import tiered_cluster
from tests.system.cluster import faults
from tests.system.cluster.storm import Storm, prepared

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
