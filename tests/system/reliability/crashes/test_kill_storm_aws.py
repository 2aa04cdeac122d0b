"""R-02 with blobs in a remote service: a gateway that is killed repeatedly loses no acknowledged write.

The upstream service is another BleepStore server, which is not killed. Some requests to it fail, are cut off, or
succeed without a response. Nothing is stored inline, and large bodies are uploaded in parts, so the kills leave every
kind of debris: orphans, garbage and abandoned multipart uploads.
"""

from __future__ import annotations

import hashlib
import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from tests.conftest import StartServer
from tests.support.components import require_python
from tests.support.fault_proxy import (
    ALWAYS,
    Action,
    Exchange,
    Fault,
    FaultProxy,
    answer,
    cut_download,
    cut_upload,
    hang,
    passing,
    swallow,
)
from tests.support.gateways import BUCKET, aws_environment
from tests.support.servers import RunningServer
from tests.support.waiting import let_pass, wait_until
from tests.system.reliability import aftermath
from tests.system.reliability.caller import Caller, CutOff, NotSent
from tests.system.reliability.crashes.storm import RETRY_S, Plan, Storm

PLAN = Plan(uptime_s=(1.0, 2.0), cycles_min=3, writes_min=100)
PREFIX = "gateway/"
LARGE_BUCKET = "storm-large"
LARGE_BYTES = 20 << 20  # uploaded to the upstream service in parts
FAULTS = (answer(500), cut_upload(1), cut_download(1), swallow)
FAULTY_SHARE = 0.02
FAULTS_MAX = 2  # per request; the gateway makes four attempts
# With this minimum rate, an upload that has had no new part for a second counts as abandoned.
FASTEST = ("--server.limits.body_min_bytes_per_s", str(1 << 30))


class LargeWriter(threading.Thread):
    """A thread that uploads large objects one at a time, each under a new key."""

    def __init__(self, gateway: RunningServer) -> None:
        super().__init__(daemon=True)
        self.acknowledged: dict[str, str] = {}  # MD5 by target
        self.cut_off = 0
        self.is_over = threading.Event()
        self._gateway = gateway
        self._dice = random.Random(1)

    def run(self) -> None:
        with Caller(self._gateway) as caller:
            number = 0
            while not self.is_over.is_set():
                body = self._dice.randbytes(1 << 20) * (LARGE_BYTES >> 20) + b"%d" % number
                target, number = f"/{LARGE_BUCKET}/{number}", number + 1
                try:
                    reply = caller.call("PUT", target, body)
                except NotSent, CutOff:
                    self.cut_off += 1
                    self.is_over.wait(RETRY_S)
                    continue
                if reply.status == 200:
                    self.acknowledged[target] = hashlib.md5(body).hexdigest()

    def complaints(self) -> list[str]:
        with Caller(self._gateway) as caller:
            return [
                f"lost or torn: {target}"
                for target, md5 in self.acknowledged.items()
                if hashlib.md5(caller.call("GET", target).body).hexdigest() != md5
            ]


def passing_faults() -> Action:
    """Return a proxy action that fails some requests, but none so often that the gateway gives up."""
    dice, failures = random.Random(2), Counter[tuple[str, str]]()

    def act(exchange: Exchange) -> None:
        request = exchange.method, exchange.target
        fails = dice.random() < FAULTY_SHARE and failures[request] < FAULTS_MAX
        failures[request] += fails
        (dice.choice(FAULTS) if fails else passing)(exchange)

    return act


def kill_during_a_large_body(gateway: RunningServer, proxy: FaultProxy) -> None:
    """Kill the gateway during a large PUT, so that an incomplete upload exists upstream even if the storm left none."""
    proxy.clear()
    part = proxy.add(Fault(hang, "PUT", contains=("partNumber=",), times=ALWAYS))
    with Caller(gateway) as caller, ThreadPoolExecutor(1) as pool:
        put = pool.submit(caller.call, "PUT", f"/{LARGE_BUCKET}/last", bytes(LARGE_BYTES))
        wait_until(lambda: part.met, "a part")
        gateway.kill9()
        assert isinstance(put.exception(), CutOff)


def leftovers(client: Any) -> tuple[set[str], int]:
    """Return the names of the upstream blobs, and the number of incomplete multipart uploads there."""
    pages = client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=f"{PREFIX}blobs/")
    names = {each["Key"].rpartition("/")[2] for page in pages for each in page.get("Contents", ())}
    return names, len(client.list_multipart_uploads(Bucket=BUCKET).get("Uploads", ()))


@pytest.mark.full
def test_nothing_acknowledged_is_lost_by_a_gateway_to_aws(start_server: StartServer, tmp_path: Path) -> None:
    require_python("botocore", "boto3")
    upstream = start_server(data_dir=tmp_path / "upstream")
    client = upstream.client()
    client.create_bucket(Bucket=BUCKET)
    with FaultProxy(upstream.endpoint) as proxy:
        proxy.add(Fault(passing_faults(), times=ALWAYS))
        environ = aws_environment(proxy.url, upstream, prefix=PREFIX) | {"BLEEPSTORE_STORAGE_INLINE_MAX_BYTES": "0"}
        gateway = start_server(data_dir=tmp_path / "gateway", workers=2, environ=environ)
        weather(gateway, proxy, client)


def weather(gateway: RunningServer, proxy: FaultProxy, client: Any) -> None:
    with Caller(gateway) as caller:
        assert caller.call("PUT", f"/{LARGE_BUCKET}").status == 200
    storm, large = Storm(gateway, PLAN), LargeWriter(gateway)
    large.start()
    try:
        report = storm.run()
        wait_until(lambda: large.acknowledged, "a large object")
    finally:
        large.is_over.set()
        large.join()
    wrong = list(report.tally.complaints) + large.complaints()
    wrong += aftermath.complaints_of_listing(gateway, storm.history)
    wrong += aftermath.complaints_of_versions(gateway, report.tally.versions)
    aftermath.abort_uploads(gateway)
    kill_during_a_large_body(gateway, proxy)
    before = leftovers(client)
    let_pass(1)  # Ages come from the service's Date header, which has whole seconds, so they can be a second too low.
    aftermath.sweep(gateway, *FASTEST)
    after = leftovers(client)
    found = aftermath.run(gateway, "fsck")
    print(f"{report}\n{len(large.acknowledged)} large, {large.cut_off} cut off; upstream: {len(before[0])} blobs and ")
    print(f"{before[1]} uploads before the sweep, {len(after[0])} and {after[1]} after it\n{found}")
    assert wrong == []
    assert report.tally.writes >= PLAN.writes_min
    assert before[1] > 0
    assert after[1] == 0
    assert f"blobs {len(after[0])}," in found
    assert "errors 0, orphans 0, young orphans 0" in found
