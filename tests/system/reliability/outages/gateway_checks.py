"""Checks a gateway whose upstream service hangs. tests/limits also times these steps."""

from __future__ import annotations

import contextlib
import http.client
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.api.s3.raw import Reply
from tests.conftest import StartServer
from tests.support.components import require_python
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, hang
from tests.support.gateways import BUCKET, aws_environment
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.servers import RunningServer
from tests.support.waiting import NEVER_S, PATIENCE_S
from tests.system.reliability.caller import Caller, CutOff
from tests.system.reliability.counting import wait_for_requests_in_flight

BLOB = bytes(300_000)
HANGING = 40  # more requests than a backend has threads


@pytest.fixture
def proxy(start_server: StartServer, tmp_path: Path) -> Iterator[FaultProxy]:
    """Start an upstream BleepStore server with the bucket, and yield a fault proxy in front of it."""
    require_python("botocore", "boto3")
    upstream = start_server(data_dir=tmp_path / "upstream")
    upstream.client().create_bucket(Bucket=BUCKET)
    with FaultProxy(upstream.endpoint) as proxy:
        yield proxy


@pytest.fixture
def gateway(start_server: StartServer, proxy: FaultProxy, tmp_path: Path) -> Iterator[RunningServer]:
    """Yield a gateway that is not started yet. It has one worker, so that all requests compete in the same process."""
    server = RunningServer(tmp_path / "gateway")
    server.environ = aws_environment(proxy.url, server) | real_timeouts("storage.probe")
    yield server
    server.kill9()


def ask(server: RunningServer, path: str) -> int:
    """Return the status of an unsigned GET."""
    connection = http.client.HTTPConnection(server.host, server.port, timeout=PATIENCE_S)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    finally:
        connection.close()


def let_the_service_hang(gateway: RunningServer, proxy: FaultProxy) -> list[Reply]:
    """Start the gateway, and return once HANGING requests are waiting for its upstream service.

    Their responses, if any arrive, are appended to the returned list.
    """
    replies: list[Reply] = []

    def get(number: int) -> None:
        with Caller(gateway, NEVER_S) as caller, contextlib.suppress(CutOff):  # cut off when the test ends
            reply = caller.call("GET", "/bucket/large") if number % 2 else caller.call("PUT", f"/bucket/{number}", BLOB)
            replies.append(reply)

    with Caller(gateway.start()) as caller:
        assert caller.call("PUT", "/bucket").status == 200
        assert caller.call("PUT", "/bucket/large", BLOB).status == 200
    proxy.add(Fault(hang, times=ALWAYS))
    for number in range(HANGING):
        threading.Thread(target=get, args=(number,), daemon=True).start()
    wait_for_requests_in_flight(gateway, HANGING)
    return replies


def use_the_metadata(gateway: RunningServer, caller: Caller) -> None:
    """Send requests that do not need the upstream service."""
    assert caller.call("PUT", "/bucket/small", b"small").status == 200
    assert caller.call("GET", "/bucket/small").body == b"small"
    assert ask(gateway, "/healthz") == 200
