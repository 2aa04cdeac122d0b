"""Compare the erasure backend (4+2) with the plain backend and with MinIO on six drives: PUT and GET of large objects.

    python -m loadtests.storage.erasure [--rounds 5] [--objects 4] [--size 64] [--data-dir DIR]

All servers run at the same time, and one client sends one request at a time to each in turn, so that other activity
affects all alike. All directories are on the disk of `--data-dir`, which therefore writes 1.5 times the bytes for 4+2.
The first GET of an object reads it from that disk, and the repeated GET reads it from the page cache.

The table shows the median request, its ratio to the plain backend, and the server's CPU time for each request. MinIO is
left out unless MINIO_BIN or the PATH has it.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

from loadtests.support import peers
from loadtests.support.interrupts import end_in_order
from loadtests.support.sequential import MIB, Client
from tests.support.process_tree import cpu_s
from tests.support.waiting import wait_until

BUCKET = "erasure"
STEPS = {"PUT": "PUT", "first GET": "GET", "repeated GET": "GET"}
PLAIN = "plain"


def start(stack: contextlib.ExitStack, folder: Path) -> dict[str, peers.Server]:
    for name in ("plain", "erasure", "minio"):
        (folder / name).mkdir()
    erasure = ("--storage.backend", "erasure", "--storage.erasure.disks", f"{folder}/erasure/disk{{1...6}}")
    servers = {PLAIN: peers.bleepstore(folder / "plain"), "4+2": peers.bleepstore(folder / "erasure", erasure)}
    if program := peers.find("minio"):
        servers["MinIO 4+2"] = peers.minio(folder / "minio", program, drives=6)
    return {name: stack.enter_context(server) for name, server in servers.items()}


def connect(server: peers.Server) -> Client:
    client = Client(server.signer)
    wait_until(lambda: client.status("PUT", f"/{BUCKET}") == 200, f"a bucket on {server.description}")
    return client


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.storage.erasure", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--objects", type=int, default=4, help="objects for each round and server")
    parser.add_argument("--size", type=int, default=64, metavar="MIB")
    parser.add_argument("--data-dir", type=Path, help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    end_in_order()
    body = os.urandom(options.size * MIB)
    seconds, cpu = defaultdict(list), defaultdict(list)
    with tempfile.TemporaryDirectory(dir=options.data_dir) as folder, contextlib.ExitStack() as stack:
        servers = start(stack, Path(folder))
        clients = {name: connect(server) for name, server in servers.items()}
        for _ in range(options.rounds):
            for step, method in STEPS.items():
                for number in range(options.objects):
                    for name, client in clients.items():
                        pid = servers[name].target.pid
                        assert pid is not None
                        before_s, began_s = cpu_s(pid), time.perf_counter()
                        length = client.ask(method, f"/{BUCKET}/{number}", body if method == "PUT" else b"")
                        seconds[step, name].append(time.perf_counter() - began_s)
                        cpu[step, name].append(cpu_s(pid) - before_s)
                        assert method == "PUT" or length == len(body)
    print(f"| {options.size} MiB | server | MB/s | of plain | CPU ms |\n|---|---|---:|---:|---:|")
    for step, name in seconds:
        taken_s = statistics.median(seconds[step, name])
        ratio, cpu_ms = statistics.median(seconds[step, PLAIN]) / taken_s, statistics.mean(cpu[step, name]) * 1e3
        print(f"| {step} | {name} | {len(body) / taken_s / 1e6:.0f} | {ratio:.2f} | {cpu_ms:.0f} |")
    return 0


if __name__ == "__main__":
    sys.exit(main())
