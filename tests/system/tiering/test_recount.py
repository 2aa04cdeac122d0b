"""A recount of a cluster's hot tier runs beside the evictor."""

# ruff: noqa: F811 - imported fixtures
from __future__ import annotations

import pytest

from tests.system.tiering.nodes import clock, cluster, pause_at, rqlite  # noqa: F401 - fixtures

pytestmark = pytest.mark.full


def test_a_blob_that_is_evicted_after_the_scan_stays_evicted(cluster):
    """Otherwise the healer would download it again."""
    node = cluster.nodes[0]
    node.put("a", b"data")
    node.flush()
    assert node.listed()
    pause_at(node.log, "read", lambda: node.evict(1))
    node.recount()
    assert not node.listed()
