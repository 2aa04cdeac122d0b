"""Tests for a gateway whose upstream service is unavailable or hangs.

The gateway starts, reports the outage, and serves requests that do not need the service without delay.
"""

from __future__ import annotations

import os

import pytest

from tests.support.fault_proxy import ALWAYS, Action, Fault, FaultProxy, answer, cut_download, spoil_download
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.reliability.caller import Caller, CutOff
from tests.system.reliability.outages.gateway_checks import (
    BLOB,
    ask,
    gateway,
    let_the_service_hang,
    proxy,
    use_the_metadata,
)

__all__ = ["gateway", "proxy"]  # fixtures

MIDDLE, LARGE = os.urandom(300_001), os.urandom(3_000_001)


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
