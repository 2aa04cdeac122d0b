"""C-09, C-12: what a cluster does without a majority, and what remains of the uploads of a node that dies."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster import Cluster
from tests.system.cluster.outage_checks import orphans_left_by_a_dead_node, outlast_a_minority
from tests.system.cluster.storm import prepared

pytestmark = pytest.mark.full


def test_a_minority_refuses_writes_and_serves_only_eventually_consistent_reads(tmp_path: Path) -> None:
    """C-09"""
    outlast_a_minority(prepared(Cluster(tmp_path, environ={"BLEEPSTORE_STORAGE_ORPHAN_GRACE_S": "3600"})))


def test_uploads_of_a_node_that_dies_before_their_commits_stay_invisible_and_are_swept(tmp_path: Path) -> None:
    """C-12"""
    assert orphans_left_by_a_dead_node(prepared(Cluster(tmp_path))) == set()
