"""Runs a storm on a cluster, and checks that it has no complaints."""

from __future__ import annotations

from tests.support.cluster import Cluster
from tests.system.cluster import faults
from tests.system.cluster.storm import Storm, prepared

WRITES_EACH = 8
CODES = {"copies": {}, "2+1": {"BLEEPSTORE_STORAGE_ERASURE_DATA": "2", "BLEEPSTORE_STORAGE_ERASURE_PARITY": "1"}}


def endure(cluster: Cluster, plan: tuple[faults.Fault, ...], *, has_copies: bool = True) -> None:
    with prepared(cluster).running():
        if faults.disk_wiped in plan:
            faults.heal(cluster)  # before its first complete survey, a pool gives up a missing disk only with --force
        storm = Storm(cluster)
        storm.run(plan, WRITES_EACH)
        assert storm.complaints == []
        storm.lose_each_node(has_copies=has_copies)
        assert storm.complaints == []
