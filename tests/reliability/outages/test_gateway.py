"""Tests for a gateway whose upstream service is unavailable or hangs.

The gateway starts, reports the outage, and serves requests that do not need the service without delay.
"""

from __future__ import annotations

import contextlib
import http.client
import os
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.guard.long_timeouts import real_timeouts
from tests.reliability.caller import Caller, CutOff
from tests.reliability.counting import wait_for_requests_in_flight
from tests.s3.raw import Reply
from tests.support.components import require_python
from tests.support.fault_proxy import ALWAYS, Action, Fault, FaultProxy, answer, cut_download, hang, spoil_download
from tests.support.gateways import BUCKET, aws_environment
from tests.support.servers import RunningServer
from tests.support.waiting import NEVER_S, PATIENCE_S, wait_until

BLOB = bytes(300_000)
MIDDLE, LARGE = os.urandom(300_001), os.urandom(3_000_001)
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
    server.environ = aws_environment(proxy.url, server) | real_timeouts("storage.remote.probe")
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


def wait_for(server: RunningServer, path: str, status: int) -> None:
    wait_until(lambda: ask(server, path) == status, f"{path} to say {status}")


def test_gateway_starts_while_its_upstream_is_unavailable_and_reports_not_ready(
    gateway: RunningServer, proxy: FaultProxy
) -> None:
    proxy.go_away()
    gateway.start()
    assert ask(gateway, "/healthz") == 200
    wait_for(gateway, "/readyz", 503)
    with Caller(gateway) as caller:
        assert caller.call("PUT", "/bucket").status == 200
        assert caller.call("PUT", "/bucket/small", b"small").status == 200  # stored inline
        refused = caller.call("PUT", "/bucket/large", BLOB)
        assert (refused.status, refused.code) == (503, "ServiceUnavailable")
        assert caller.call("GET", "/bucket/large").code == "NoSuchKey"
        proxy.come_back()
        assert caller.call("PUT", "/bucket/large", BLOB).status == 200
        assert caller.call("GET", "/bucket/large").body == BLOB
    wait_for(gateway, "/readyz", 200)


@pytest.mark.parametrize(
    "fault", [spoil_download, cut_download(1_000, is_reset=False)], ids=["a wrong bit", "an early end"]
)
def test_corrupt_or_truncated_upstream_download_never_yields_a_successful_response(
    gateway: RunningServer, proxy: FaultProxy, fault: Action
) -> None:
    bodies = {"/bucket/middle": MIDDLE, "/bucket/large": LARGE}
    gateway.start()
    with Caller(gateway) as caller:
        assert caller.call("PUT", "/bucket").status == 200
        for target, body in bodies.items():
            assert caller.call("PUT", target, body).status == 200
        proxy.add(Fault(fault, "GET", times=ALWAYS))
        for target in bodies:
            try:
                reply = caller.call("GET", target)
            except CutOff:
                continue  # once the headers are sent, a short body is the only way to signal an error
            assert (reply.status, reply.code) == (500, "InternalError")
        proxy.clear()
        for target, body in bodies.items():
            assert caller.call("GET", target).body == body


def test_hanging_upstream_does_not_block_requests_for_inline_objects(gateway: RunningServer, proxy: FaultProxy) -> None:
    replies = let_the_service_hang(gateway, proxy)
    with Caller(gateway) as caller:
        for _ in range(20):
            use_the_metadata(gateway, caller)
    wait_for(gateway, "/readyz", 503)
    assert replies == []  # the hanging requests are still waiting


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


def test_an_object_that_is_replaced_during_a_read_is_authorised_again(
    gateway: RunningServer, proxy: FaultProxy
) -> None:
    s3 = gateway.start().client()
    s3.create_bucket(Bucket="bucket", ObjectOwnership="ObjectWriter")
    s3.put_object(Bucket="bucket", Key="key", Body=BLOB, ACL="public-read")

    def replace_and_sweep(exchange):
        s3.put_object(Bucket="bucket", Key="key", Body=b"private")
        answer(404, b"<Error><Code>NoSuchKey</Code></Error>")(exchange)

    fault = proxy.add(Fault(replace_and_sweep, "GET", ("/blobs/",)))
    assert (ask(gateway, "/bucket/key"), fault.met) == (403, 1)
