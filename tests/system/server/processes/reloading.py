"""Starts servers whose configuration file a test can change and reload."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.support.launchers import Configured, Gunicorn

Start = Callable[..., Configured]
KINDS = [Configured, pytest.param(Gunicorn, marks=pytest.mark.full)]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    started: list[Configured] = []

    def begin(*users: str, kind: type[Configured] = Configured, workers: int = 1, more: str = "") -> Configured:
        server = kind(tmp_path / "data", workers=workers)
        server.configure(*users, more=more)
        started.append(server)
        server.start()
        return server

    yield begin
    for server in started:
        server.kill9()
