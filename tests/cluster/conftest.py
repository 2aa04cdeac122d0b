from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster import Cluster


@pytest.fixture
def unformed(tmp_path: Path) -> Iterator[Cluster]:
    """Provide three empty nodes that have not been started. They are killed when the test ends."""
    cluster = Cluster(tmp_path)
    yield cluster
    cluster.kill9()


@pytest.fixture
def formed(unformed: Cluster) -> Cluster:
    """Provide three serving nodes that store one object, which `RunningNode.assert_intact` reads."""
    unformed.start().nodes[0].store_sample()
    return unformed
