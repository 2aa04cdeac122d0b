"""Compare gRPC's BatchGet with single GETs, in samples of 4 KiB a second.

    MINIO_BIN=… python -m loadtests.features.grpc_reads [--rounds 3] [--seconds 3] [--batch 250]

Every peer that is found takes part (see loadtests/support/peers.py). Each server holds more objects than BleepStore's cache, and
they are read in a shuffled order. S3 is read over 16 connections, with prepared requests that are never sent twice. gRPC
is read by four Python processes, which check the length of every sample. The table shows the medians of the rounds.
"""

from __future__ import annotations

import argparse
import itertools
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from loadtests.support import peers
from loadtests.support.client import Outcome, Target
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import Job, Result, Work, measure
from loadtests.support.peers import Server
from tests.support.grpc_client import OPTIONS, Client, credentials, grpc, pb
from tests.support.ports import free_port

BUCKET = "samples"
SIZE_BYTES = 4 << 10
KEYS = [f"train/{number:06d}" for number in range(12_000)]
CONNECTIONS, GRPC_CLIENTS = 16, 4
GETS_PER_S_MAX = 12_000  # prepared per second; a faster server ends early
FILL_MAX_S = 600.0


@dataclass(frozen=True)
class GrpcReads:
    """Reads `keys` with BatchGet, or with GetObject if `batch` is 1. Each sample counts as one request."""

    server: Server
    port: int
    keys: Sequence[str]
    batch: int

    def client(self, target: Target, number: int, clients: int, connections: int) -> Callable[[float], Outcome]:
        signer, keys = self.server.signer, itertools.cycle(self.keys[number::clients])
        channel = grpc.insecure_channel(f"{target.host}:{self.port}", OPTIONS)
        client = Client(channel, credentials(signer.access_key, signer.secret_key))
        get_object, batch_get = client.method("GetObject"), client.method("BatchGet")

        def read() -> list[int]:
            if self.batch == 1:
                return [len(each.data) for each in get_object(pb.GetObjectRequest(bucket=BUCKET, key=next(keys)))]
            request = pb.BatchGetRequest(bucket=BUCKET, keys=itertools.islice(keys, self.batch))
            return [len(chunk.data) for each in batch_get(request) for chunk in each.chunks]

        def run(duration_s: float) -> Outcome:
            outcome, cpu_s = Outcome(began_s=time.monotonic()), time.process_time()
            while (began_s := time.monotonic()) < outcome.began_s + duration_s:
                if read() != [SIZE_BYTES] * self.batch:
                    raise RuntimeError("a sample is missing or has the wrong size")
                outcome.seconds.extend([time.monotonic() - began_s] * self.batch)
            outcome.ended_s, outcome.cpu_s = time.monotonic(), time.process_time() - cpu_s
            return outcome

        read()  # connects
        return run


def checked(server: Server, work: Work, connections: int, processes: int, duration_s: float) -> Result:
    result, _ = measure(server.target, work, connections, processes, duration_s)
    if result.errors:
        raise RuntimeError(f"{server.name}: {result.errors} errors, such as {result.first_error}")
    return result


def fill(server: Server) -> None:
    head = server.signer.head
    checked(server, Job("PUT", [head("PUT", f"/{BUCKET}", 0, in_header=True)], b"", repeats=False), 1, 1, FILL_MAX_S)
    heads = [head("PUT", f"/{BUCKET}/{key}", SIZE_BYTES) for key in KEYS]
    job = Job("PUT", heads, random.Random(0).randbytes(SIZE_BYTES), repeats=False, turn_bytes=1)
    checked(server, job, CONNECTIONS, 1, FILL_MAX_S)


def single_gets(server: Server, keys: Sequence[str], duration_s: float) -> Result:
    heads = [
        server.signer.head("GET", f"/{BUCKET}/{keys[number % len(keys)]}", in_header=True, age_s=number // len(keys))
        for number in range(int(GETS_PER_S_MAX * duration_s))
    ]
    return checked(server, Job("GET", heads, b"", repeats=False), CONNECTIONS, 1, duration_s)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.grpc_reads", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3.0, help="duration of each measurement")
    parser.add_argument("--batch", type=int, default=250, help="keys in each BatchGet")
    options = parser.parse_args(arguments)
    end_in_order()
    port, keys = free_port(), random.Random(0).sample(KEYS, len(KEYS))
    rows: dict[str, list[Result]] = {}
    with ExitStack() as stack:

        def folder() -> Path:
            return Path(stack.enter_context(tempfile.TemporaryDirectory()))

        ours = stack.enter_context(peers.bleepstore(folder(), ("--server.grpc_bind", f"127.0.0.1:{port}")))
        others = [
            stack.enter_context(run(folder(), path)) for name, run in peers.PEERS.items() if (path := peers.find(name))
        ]
        for server in (ours, *others):
            print(f"filling {server.description}", file=sys.stderr)
            fill(server)
        for _ in range(options.rounds):
            for name, batch in ((f"BatchGet of {options.batch}", options.batch), ("GetObject", 1)):
                result = checked(ours, GrpcReads(ours, port, keys, batch), GRPC_CLIENTS, GRPC_CLIENTS, options.seconds)
                rows.setdefault(f"{ours.name}, gRPC {name}", []).append(result)
            for server in (ours, *others):
                rows.setdefault(f"{server.name}, S3 GET", []).append(single_gets(server, keys, options.seconds))
    rates = {name: statistics.median(each.ops_per_s for each in results) for name, results in rows.items()}
    fastest = max((rate for name, rate in rates.items() if not name.startswith(ours.name)), default=0)
    print("| | Samples a second | × fastest peer | Server's CPU µs a sample |\n|---|---:|---:|---:|")
    for name, rate in rates.items():
        cpu_us = statistics.median(each.server_cpu_us or 0 for each in rows[name])
        ratio = f"{rate / fastest:.1f}" if fastest else ""
        print(f"| {name} | {rate:,.0f} | {ratio} | {cpu_us:.0f} |")
    return 0


if __name__ == "__main__":
    sys.exit(main())
