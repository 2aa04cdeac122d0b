"""Compare the tiered backend with the local one: PUT and hot GET, with a cold tier that answers 50 ms late.

    python -m loadtests.storage.tiered [--cluster] [--setup plain] [--rounds 3] [--duration 2] [--data-dir DIR]
        [--cold-dir DIR] [--ack cold]

With --cluster, a tiered and a plain cluster of three nodes are compared. The requests go to the node that leads Raft.
The servers take turns, and a turn ends when everything is shipped. The cold tier is another BleepStore behind a proxy.
It stands for a remote service, so it keeps its data in memory and runs at the lowest priority. The rate "until shipped"
still includes its CPU time. With --cold-dir, the cold tier is a directory instead, and the hot tier is unlimited.
"""

from __future__ import annotations

import argparse
import multiprocessing
import os
import re
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from multiprocessing.connection import Connection
from pathlib import Path

import requests

from loadtests.support import cases, conditions, peers, setups
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import measure
from loadtests.support.stage import Stage
from tests.support import gateways, tiers
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, late
from tests.support.servers import RunningServer
from tests.support.waiting import LONG_PATIENCE_S, wait_until

DELAY_S = 0.05
SCRAPE_PAUSE_S = 0.1  # scrapes take the processor from the shipper
CLIENTS = 16
CASES = (("PUT", "1MiB"), ("GET", "1MiB"), ("PUT", "1KiB"))
SERVICE_FLAGS = (
    "--storage.backend",
    "memory",
    "--metadata.engine",
    "memory",
    "--storage.memory.max_size_bytes",
    "8GiB",
)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.storage.tiered", description=__doc__)
    parser.add_argument("--cluster", action="store_true")
    parser.add_argument("--setup", type=setups.setup, default=setups.PLAIN, help=setups.HELP)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--duration", type=float, default=2, metavar="SECONDS")
    parser.add_argument("--data-dir", type=Path, help="directory on the disk to measure")
    parser.add_argument("--cold-dir", type=Path, help="directory on a second disk, to use instead of the service")
    parser.add_argument("--ack", choices=("hot", "cold"), default="hot")
    options = parser.parse_args(arguments)
    end_in_order()
    with tempfile.TemporaryDirectory(dir=options.data_dir) as folder, ExitStack() as stack:
        if options.cold_dir:
            cold = tiers.directory(Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.cold_dir))))
            tiered = tiers.tiered(cold, ack=options.ack, hot_max_bytes="unlimited")
        else:
            tiered = tiers.tiered(_start_service(stack, Path(folder)), ack=options.ack)
        stages = _start(stack, Path(folder), tiered, options.setup, is_cluster=options.cluster)
        print("| Requests a second | plain | tiered | Ratio | Until shipped |\n|---|---:|---:|---:|---:|")
        for operation, size in CASES:
            rounds = defaultdict(list)
            for _ in range(options.rounds):
                for stage in stages:
                    rounds[stage].append(_round(stage, cases.Case(operation, size, CLIENTS), options.duration))
            (local, _), (hot, shipped) = (map(statistics.median, zip(*rounds[each], strict=True)) for each in stages)
            until_shipped = f"{shipped:,.0f}" if operation == "PUT" else ""
            print(
                f"| {operation} {size} | {local:,.0f} | {hot:,.0f} | {hot / local:.2f} | {until_shipped} |", flush=True
            )
    return 0


def _start_service(stack: ExitStack, folder: Path) -> dict[str, str]:
    ours, theirs = multiprocessing.Pipe()
    service = multiprocessing.get_context("fork").Process(target=_serve, args=(folder, theirs))
    service.start()
    theirs.close()
    stack.callback(service.join)
    stack.callback(ours.send, None)
    return dict(ours.recv())


def _start(
    stack: ExitStack, folder: Path, tiered: dict[str, str], setup: setups.Setup, *, is_cluster: bool
) -> list[Stage]:
    stages = []
    for name, environ in (("local", {}), ("tiered", tiered)):
        (folder / name).mkdir()
        if is_cluster:
            server = stack.enter_context(peers.bleepstore_nodes(folder / name, environ=environ, setup=setup))[0]
        else:
            server = stack.enter_context(peers.bleepstore(folder / name, environ=environ, setup=setup))
        stages.append(Stage(replace(server, directory=folder / name)))
    return stages


def _serve(folder: Path, pipe: Connection) -> None:
    os.setsid()
    os.nice(19)
    service = RunningServer(folder / "service", SERVICE_FLAGS)
    try:
        service.start().client().create_bucket(Bucket=gateways.BUCKET)
        with suppress(OSError):  # Linux may schedule each session as a group with a priority of its own
            for pid in (service.pid, os.getpid()):
                Path(f"/proc/{pid}/autogroup").write_text("19")
        with FaultProxy(service.endpoint) as proxy:
            proxy.add(Fault(late(DELAY_S), times=ALWAYS))
            pipe.send(gateways.aws_environment(proxy.url, service))
            pipe.recv()
    finally:
        service.kill9()


def _round(stage: Stage, case: cases.Case, duration_s: float) -> tuple[float, float]:
    """Return the requests a second: until their responses, and until the cold tier has them."""
    work = stage.prepare(case, duration_s).work
    _await_shipped(stage)
    conditions.settle()
    result, _ = measure(stage.server.target, work, case.clients, 1, duration_s)
    if result.errors:
        raise RuntimeError(f"{case.name}: {result.first_error}")
    ended_s = time.monotonic()
    _await_shipped(stage)
    return result.ops_per_s, result.requests / (result.requests / result.ops_per_s + time.monotonic() - ended_s)


def _await_shipped(stage: Stage) -> None:
    def is_shipped() -> bool:
        text = requests.get(
            f"{stage.server.signer.endpoint}/metrics", verify=f"{stage.server.directory}/public.crt"
        ).text
        assert "bleepstore_" in text, text
        time.sleep(SCRAPE_PAUSE_S)
        return len(set(re.findall(r"\nbleepstore_tier_[hl]wm (\S+)", text))) <= 1

    wait_until(is_shipped, "the shipper", LONG_PATIENCE_S)


if __name__ == "__main__":
    sys.exit(main())
