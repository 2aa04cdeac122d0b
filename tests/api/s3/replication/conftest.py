"""The servers that the tests of a module share. `here` can also be its own remote target."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from loadtests.support import peers
from tests.support.components import require
from tests.support.replication import Service, Site, settings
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


@pytest.fixture(scope="module")
def minio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    program = peers.find("minio") or require("minio")
    environ = {"MINIO_KMS_SECRET_KEY": f"main:{'A' * 43}="}
    with peers.minio(tmp_path_factory.mktemp("minio"), program, environ=environ) as server:
        yield Service(server.signer.endpoint, server.signer.access_key, server.signer.secret_key)
