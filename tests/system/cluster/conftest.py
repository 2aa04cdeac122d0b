from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster import Cluster
from tests.system.cluster.filled import Filled
from tests.system.cluster.operating import fill, healthy
from tests.system.cluster.released_store import RELEASED
from tests.system.released.stores import StoreServer, unpack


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


@pytest.fixture(scope="module")
def filled(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Filled]:
    """Provide one cluster for the tests of a file. Each test must leave it with three healthy nodes."""
    with Cluster(tmp_path_factory.mktemp("membership")).running() as cluster:
        objects = fill(cluster.nodes[0], "first", 30)
        healthy(cluster.nodes[0])
        yield Filled(cluster, objects)


@pytest.fixture
def embedded(tmp_path: Path) -> Iterator[StoreServer]:
    """Provide a server on the store of a released version. It has not been started."""
    server = unpack(RELEASED, tmp_path)
    yield server
    server.kill9()
