"""A cluster under load loses no acknowledged write when a disk is wiped or damaged."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster import Cluster
from tests.system.cluster import faults
from tests.system.cluster.storm_checks import CODES, endure

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]


@pytest.mark.parametrize("code", ["copies", pytest.param("2+1", marks=pytest.mark.nightly)])
def test_wiped_disks_and_flipped_bits(tmp_path: Path, code: str) -> None:
    """C-11. The first disk is wiped while some blobs still lack the fragment of a node that was killed."""
    plan = (faults.follower_killed, *faults.DISK_FAULTS)
    endure(Cluster(tmp_path, environ=CODES[code]), plan, has_copies=code == "copies")
