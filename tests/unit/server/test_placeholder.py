"""While a node waits, its ports say that it is alive but not ready."""

from __future__ import annotations

import http.client
import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing

import pytest

from bleepstore.config import load_config
from bleepstore.server import placeholder
from tests.support.ports import free_port
from tests.support.waiting import NEVER_S, PATIENCE_S


@pytest.fixture
def port(monkeypatch: pytest.MonkeyPatch) -> Iterator[int]:
    monkeypatch.setattr(placeholder, "SILENCE_MAX_S", NEVER_S)
    number = free_port()
    with closing(placeholder.Placeholder(load_config({"server.port": str(number)}, environ={}))) as listener:
        listener.open()
        listener.close()
        listener.open()
        yield number


def get(port: int, path: str) -> tuple[int, bytes]:
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)) as client:
        client.request("GET", path)
        response = client.getresponse()
        return response.status, response.read()


def test_only_the_liveness_probes_succeed(port: int) -> None:
    assert [get(port, path)[0] for path in ("/healthz?x", "/minio/health/live", "/readyz")] == [200, 200, 503]
    status, body = get(port, "/bucket/key")
    assert status == 503
    assert b"<Code>ServiceUnavailable</Code>" in body


def test_silent_clients_do_not_block_a_probe(port: int) -> None:
    with ExitStack() as stack:
        address = ("127.0.0.1", port)
        count = placeholder.CONNECTIONS_MAX
        silent = [stack.enter_context(socket.create_connection(address, PATIENCE_S)) for _ in range(count)]
        assert get(port, "/healthz")[0] == 200
        assert silent[0].recv(1) == b""
