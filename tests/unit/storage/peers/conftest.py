from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.storage.peers import server
from tests.support.peers import Listener, lift_peer_timeouts


@pytest.fixture(autouse=True)
def long_timeouts_and_frequent_heartbeats(monkeypatch: pytest.MonkeyPatch) -> None:
    lift_peer_timeouts(monkeypatch)
    monkeypatch.setattr(server, "HEARTBEAT_EVERY_S", 0.01)


@pytest.fixture(scope="session")
def node_dir(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("node")


@pytest.fixture(params=[True, False], ids=["tls", "plain"])
def listener(request: pytest.FixtureRequest, node_dir: Path) -> Iterator[Listener]:
    with Listener(node_dir, tls=request.param) as running:
        yield running


@pytest.fixture
def plain(node_dir: Path) -> Iterator[Listener]:
    with Listener(node_dir, tls=False) as running:
        yield running
