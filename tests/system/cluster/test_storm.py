"""A cluster under load loses no acknowledged write and applies none twice, whatever happens to one of its nodes.

tests/system/mutants/test_cluster_mutants.py shows that each check can fail.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster import Cluster
from tests.support.namespaces import NetworkedCluster
from tests.system.cluster import faults
from tests.system.cluster.storm_checks import CODES, endure

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]


def test_killed_and_frozen_nodes(tmp_path: Path) -> None:
    """C-06, C-07"""
    endure(Cluster(tmp_path), faults.PROCESS_FAULTS)


def test_partitions(tmp_path: Path) -> None:
    """The code is 2+1, so the nodes store copies while they are partitioned, and encode them afterwards."""
    endure(NetworkedCluster(tmp_path, environ=CODES["2+1"]), faults.NETWORK_FAULTS, has_copies=False)
