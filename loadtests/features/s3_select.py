"""Measure S3 Select on a large CSV object, beside MinIO, and the latency of another client meanwhile.

    [MINIO_BIN=PATH] python -m loadtests.features.s3_select [--mb 1000] [--rounds 3]

The servers take turns, and must return the same results. The other client reads a 1 KiB object every 5 ms, on each of
several connections in turn, so that it reaches every worker. The figures are medians over the rounds.
"""

from __future__ import annotations

import argparse
import http.client
import itertools
import random
import re
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from loadtests.support import peers
from loadtests.support.measure import quantile
from tests.support.process_tree import cpu_s
from tests.support.select import records, select
from tests.support.servers import boto_client

BUCKET = "select"
CONNECTIONS = 8
PAUSE_S = 0.005
IDLE_S = 3.0
QUERIES = {
    "filter": "SELECT id, customer FROM S3Object WHERE country = 'DE' AND CAST(price AS FLOAT) > 990",
    "aggregate": "SELECT COUNT(*), SUM(CAST(quantity AS INT)), MAX(CAST(price AS FLOAT)) FROM S3Object",
    "first record": "SELECT id FROM S3Object LIMIT 1",
}


class Subject:
    """A server that holds the two objects."""

    def __init__(self, server: peers.Server, csv: Path) -> None:
        self.server, signer = server, server.signer
        self._s3 = boto_client(signer.endpoint, signer.access_key, signer.secret_key, retries={"max_attempts": 5})
        self._s3.create_bucket(Bucket=BUCKET)
        self._s3.put_object(Bucket=BUCKET, Key="small", Body=bytes(1_024))
        self._s3.upload_file(str(csv), BUCKET, "k")

    def query(self, sql: str) -> bytes:
        result = records(select(self._s3, BUCKET, sql, InputSerialization={"CSV": {"FileHeaderInfo": "USE"}}))
        # MinIO writes a large sum with an exponent.
        return re.sub(rb",([\d.]+e\+\d+)", lambda found: b",%.0f" % float(found[1]), result)

    def measure(self, work: Callable[[], object]) -> tuple[object, tuple[float, float, float]]:
        """Return the work's result with its seconds, the server's CPU seconds, and the other client's p99 in ms."""
        target, latencies = self.server.target, []
        path = self.server.signer.head("GET", f"/{BUCKET}/small").split()[1].decode()
        assert target.pid is not None
        with ExitStack() as stack, ThreadPoolExecutor(1) as pool:
            connections = itertools.cycle(
                stack.enter_context(closing(http.client.HTTPConnection(target.host, target.port)))
                for _ in range(CONNECTIONS)
            )
            used_s, began_s = cpu_s(target.pid), time.perf_counter()
            running = pool.submit(work)
            while not running.done():
                connection, sent_s = next(connections), time.perf_counter()
                connection.request("GET", path)
                assert len(connection.getresponse().read()) == 1_024
                latencies.append((time.perf_counter() - sent_s) * 1_000)
                time.sleep(PAUSE_S)
        seconds = time.perf_counter() - began_s
        return running.result(), (seconds, cpu_s(target.pid) - used_s, quantile(sorted(latencies), 0.99))


def write_orders(path: Path, size_bytes: int) -> None:
    """Write records of about 100 bytes, with eight fields, one of them quoted."""
    rng = random.Random(1)
    block = "".join(
        f"{number},2024-01-{rng.randint(10, 28)}T10:00:00Z,user{rng.randrange(10**6)},"
        f"{rng.choice(['DE', 'FR', 'JP', 'US'])},{rng.randrange(100_000) / 100},{rng.randrange(100)},"
        f'"leave at the door, code {rng.randbytes(8).hex()}",shipped\n'
        for number in range(10_000)
    ).encode()
    with path.open("wb") as file:
        file.write(b"id,time,customer,country,price,quantity,note,status\n")
        file.writelines([block] * max(1, round(size_bytes / len(block))))


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m loadtests.features.s3_select", description=__doc__)
    parser.add_argument("--mb", type=int, default=1_000, help="size of the CSV object")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args(arguments)
    with ExitStack() as stack:
        ours, theirs = (Path(stack.enter_context(tempfile.TemporaryDirectory())) for _ in range(2))
        servers = [stack.enter_context(peers.bleepstore(ours))]
        if program := peers.find("minio"):
            servers.append(stack.enter_context(peers.minio(theirs, program)))
        write_orders(ours / "orders.csv", options.mb * 10**6)
        subjects = [Subject(server, ours / "orders.csv") for server in servers]
        print(f"{options.mb} MB; {'; '.join(server.description for server in servers)}")
        print(f"{'':26}{'seconds':>10}{'CPU s':>10}{'p99 ms':>10}")
        for name, sql in {"idle": "", **QUERIES}.items():
            results, rounds = set(), defaultdict(list)
            for subject in subjects * options.rounds:
                result, figures = subject.measure(partial(subject.query, sql) if sql else partial(time.sleep, IDLE_S))
                results.add(result)
                rounds[subject.server.name].append(figures)
            for server, rows in rounds.items():
                medians = "".join(f"{statistics.median(column):10.2f}" for column in zip(*rows, strict=True))
                print(f"{name:14}{server:12}{medians}", flush=True)
            if len(results) > 1:
                raise SystemExit(f"the results of {name} differ: {[str(each)[:200] for each in results]}")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
