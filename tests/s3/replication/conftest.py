"""Two servers that the tests of a module share. `here` can also be its own remote target."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.replication import Site, settings
from tests.support.servers import RunningServer


def running(server: RunningServer) -> Iterator[Site]:
    """Each rule leaves a consumer that polls the feed, so a server that outlived its module would slow later tests."""
    try:
        yield Site(server.start())
    finally:
        server.kill9()


@pytest.fixture(scope="module")
def here(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    data_dir = tmp_path_factory.mktemp("here") / "data"
    yield from running(RunningServer(data_dir, args=("--lifecycle.day_seconds", "1"), workers=2, environ=settings()))


@pytest.fixture(scope="module")
def there(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    data_dir = tmp_path_factory.mktemp("there") / "data"
    yield from running(RunningServer(data_dir, secret_key="the-secret-of-the-other-site", environ=settings()))
