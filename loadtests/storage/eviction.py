"""Measure how fast the tiered backend ships and evicts blobs, with a cold tier that answers 50 ms late.

python -m loadtests.storage.eviction [--blobs 1000]
"""

from __future__ import annotations

import argparse
import os
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bleepstore.bootstrap.command_store import opened
from bleepstore.config import load_config
from bleepstore.core.mode import Effect
from bleepstore.tiering.evictor import Evictor
from bleepstore.tiering.shipper import Shipper
from bleepstore.tiering.tier import Tier
from loadtests.storage.tiered import DELAY_S, SERVICE_FLAGS
from loadtests.support.interrupts import end_in_order
from tests.support import gateways, tiers
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, late
from tests.support.servers import RunningServer

BLOB_BYTES = 100_000


def main() -> None:
    parser = argparse.ArgumentParser("python -m loadtests.storage.eviction", description=__doc__)
    parser.add_argument("--blobs", type=int, default=1_000)
    blobs = parser.parse_args().blobs
    end_in_order()
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        service = RunningServer(Path(folder, "service"), SERVICE_FLAGS)
        stack.callback(service.kill9)
        service.start().client().create_bucket(Bucket=gateways.BUCKET)
        proxy = stack.enter_context(FaultProxy(service.endpoint))
        server = RunningServer(Path(folder, "data"), environ=tiers.tiered(gateways.aws_environment(proxy.url, service)))
        _write_unshipped(server, proxy, blobs)
        tier = Tier.of(
            stack.enter_context(opened(load_config({"data_dir": str(server.data_dir)}, server.environ), Effect.NONE))
        )
        tier.hot.max_bytes = 0
        print("| | Blobs a second | Requests per blob |\n|---|---:|---:|")
        _measure("Shipping", partial(_ship, tier), proxy, blobs)
        _measure("Eviction", Evictor(tier).step, proxy, blobs)
        assert not tier.hot.used_bytes


def _write_unshipped(server: RunningServer, proxy: FaultProxy, blobs: int) -> None:
    try:
        s3 = server.start().client()
        s3.create_bucket(Bucket="data")
        tiers.command(server, "tier", "flush")
        proxy.go_away()
        for number in range(blobs):
            s3.put_object(Bucket="data", Key=str(number), Body=os.urandom(BLOB_BYTES))
    finally:
        server.kill9()
    proxy.come_back()


def _ship(tier: Tier) -> None:
    shipper = Shipper(tier)
    while (state := tier.log.state()).hwm < state.lwm:
        shipper.step()


def _measure(name: str, work: Callable[[], object], proxy: FaultProxy, blobs: int) -> None:
    proxy.clear()
    delay, began_s = proxy.add(Fault(late(DELAY_S), times=ALWAYS)), time.monotonic()
    work()
    print(f"| {name} | {blobs / (time.monotonic() - began_s):.0f} | {delay.met / blobs:.2f} |")


if __name__ == "__main__":
    main()
