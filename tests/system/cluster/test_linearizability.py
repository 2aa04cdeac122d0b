"""C-10: with the default read consistency, all nodes together behave like a single server."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster import Cluster
from tests.support.namespaces import NetworkedCluster
from tests.system.cluster import faults
from tests.system.cluster.registers import Registers
from tests.system.cluster.storm import REAL_TIMEOUTS

pytestmark = pytest.mark.full

REQUESTS_EACH = 150


def assert_linearizable(cluster: Cluster, plan: list[faults.Fault]) -> None:
    registers = Registers(cluster)
    violations = registers.run(plan, REQUESTS_EACH)
    print(f"{registers.outcomes.total()} requests: {sorted(registers.outcomes.items())}")
    assert violations == []
    assert all(registers.outcomes[kind, status] for kind in ("create", "replace") for status in (200, 412))


def test_puts_conditional_puts_gets_and_deletes_are_linearizable_while_nodes_are_killed(tmp_path: Path) -> None:
    """C-10. tests/system/mutants/test_cluster_mutants.py shows that this detects stale reads and unchecked conditions."""
    with Cluster(tmp_path, environ=REAL_TIMEOUTS).running() as cluster:
        plan = [faults.leader_killed, faults.follower_killed, faults.leader_frozen, faults.all_killed]
        assert_linearizable(cluster, plan)


def test_a_leader_that_is_cut_off_serves_nothing_stale(tmp_path: Path) -> None:
    """C-10"""
    with NetworkedCluster(tmp_path, environ=REAL_TIMEOUTS).running() as cluster:
        assert_linearizable(cluster, [faults.leader_cut_off, faults.leader_cut_off])
