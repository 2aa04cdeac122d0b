from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.clients.iceberg import manual
from tests.clients.iceberg.lake import Client, Lake, running_lake


@pytest.fixture(scope="module")
def lake(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lake]:
    """A lake that the tests of a module share. Use your own tables."""
    with running_lake(tmp_path_factory.mktemp("lake")) as running:
        yield running


@pytest.fixture(scope="module")
def pyiceberg(lake: Lake) -> Iterator[Client]:
    """The narrow user's PyIceberg. It has run the manual's example, which creates `sales.orders`."""
    with lake.pyiceberg(lake.analyst) as client:
        client(manual.blocks("PyIceberg", "python")[1])
        yield client
