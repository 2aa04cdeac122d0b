"""R-35: expensive requests get correct responses. tests/limits measures how long they delay other clients."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.conftest import StartServer
from tests.system.reliability.requests.heavy_requests import HEAVY, Heavy, prepared
from tests.system.server.wire import Wire


@pytest.mark.parametrize("make", HEAVY)
def test_heavy_request_gets_the_expected_status(shared_server: StartServer, make: Callable[[], Heavy]) -> None:
    """R-35."""
    server, heavy = shared_server(), make()
    for request in prepared(server, heavy):
        with Wire(server.port) as wire:
            wire.send(request)
            assert wire.answer().status == heavy.status
