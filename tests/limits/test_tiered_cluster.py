"""Counts the writes that a tiered cluster loses under faults, and in two rebuilds after all nodes are wiped."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.limits.conftest import Figure
from tests.system.cluster.faults import TIER_FAULTS
from tests.system.tiering.conftest import cluster_on_minio
from tests.system.tiering.storm_checks import HOT_TIERS, endure_and_rebuild

WRITES_EACH, WRITES_MIN = 60, 20_000
HOT_MAX_BYTES = 64 << 20


@pytest.mark.timeout(3_600)
def test_faults_and_rebuilds_lose_nothing(figure: Figure, tmp_path: Path) -> None:
    """T-02, T-06, T-07"""
    with cluster_on_minio(tmp_path) as site:
        storm = endure_and_rebuild(site, HOT_MAX_BYTES, WRITES_EACH, WRITES_MIN)
    ledger = storm.load.ledger
    figure("tiered cluster: faults", len(storm.episodes), "faults", at_least=len(TIER_FAULTS))
    figure("tiered cluster: acknowledged writes", storm.load.writes, "writes", at_least=WRITES_MIN)
    figure("tiered cluster: blobs that were never overwritten", len(ledger.blobs()), "blobs", at_least=WRITES_MIN / 6)
    figure("tiered cluster: their size in hot tiers", ledger.blobs_bytes() / HOT_MAX_BYTES, "times", at_least=HOT_TIERS)
    figure("tiered cluster: lost, repeated or damaged writes", len(storm.complaints), "writes", at_most=0)
    assert storm.complaints == []
