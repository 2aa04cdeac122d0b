"""Measure S3 Select beside MinIO: small queries that follow each other, and scans of a large CSV object.

    [MINIO_BIN=PATH] python -m loadtests.features.s3_select [--queries 100] [--mb 1000] [--rounds 3]

The servers take turns, and must return the same results. The figures are medians. A size of 0 skips its part.

Each small query has a different text. It is timed through boto3, and as a bare HTTP request that was signed in advance.
The floor is the time of the plainest equivalent statement in an open DuckDB database, without any server.

During a scan, another client reads a 1 KiB object every 5 ms, on each of several connections in turn, so that it
reaches every worker.
"""

from __future__ import annotations

import argparse
import hashlib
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

import duckdb

from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import sign_headers
from bleepstore.domain.principals import Principal
from bleepstore.s3 import select_events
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
SMALL_QUERY = "SELECT id, customer FROM S3Object WHERE country = 'DE' AND CAST(price AS FLOAT) > {}"
SMALL_RECORDS = (10, 1_000, 10_000)
FORMATS = {"CSV": {"FileHeaderInfo": "USE"}, "JSON": {"Type": "LINES"}, "Parquet": {}}
FIELDS = ("id", "time", "customer", "country", "price", "quantity", "note", "status")
COLUMNS = dict.fromkeys(FIELDS, "VARCHAR") | {"id": "BIGINT", "price": "DOUBLE", "quantity": "BIGINT"}
READERS = {
    "CSV": f"read_csv('FILE', columns = {COLUMNS}, auto_detect = false, header = true, buffer_size = {2 << 20})",
    "JSON": f"read_ndjson('FILE', columns = {COLUMNS})",
    "Parquet": "read_parquet('FILE')",
}


class Subject:
    """A server that holds the objects."""

    def __init__(self, server: peers.Server) -> None:
        self.server, signer = server, server.signer
        self._s3 = boto_client(signer.endpoint, signer.access_key, signer.secret_key, retries={"max_attempts": 5})
        self._s3.create_bucket(Bucket=BUCKET)
        self._s3.put_object(Bucket=BUCKET, Key="small", Body=bytes(1_024))
        self._connection = http.client.HTTPConnection(server.target.host, server.target.port)

    def upload(self, path: Path) -> None:
        self._s3.upload_file(str(path), BUCKET, "k")

    def time_boto3(self, sql: str, format_: str) -> tuple[bytes, float]:
        began_s = time.perf_counter()
        result = records(select(self._s3, BUCKET, sql, InputSerialization={format_: FORMATS[format_]}))
        return result, time.perf_counter() - began_s

    def time_http(self, sql: str, format_: str) -> tuple[bytes, float]:
        options = "".join(f"<{name}>{value}</{name}>" for name, value in FORMATS[format_].items())
        body = (
            f"<SelectObjectContentRequest><Expression>{sql}</Expression><ExpressionType>SQL</ExpressionType>"
            f"<InputSerialization><{format_}>{options}</{format_}></InputSerialization>"
            "<OutputSerialization><CSV/></OutputSerialization></SelectObjectContentRequest>"
        ).encode()
        signer, path = self.server.signer, f"/{BUCKET}/k?select=&select-type=2"
        signed = sign_headers(
            "POST", signer.endpoint + path, (), Credential(signer.access_key, signer.secret_key, Principal(id="")),
            region="us-east-1", now_s=time.time(), payload_hash=hashlib.sha256(body).hexdigest(),
        )  # fmt: skip
        began_s = time.perf_counter()
        self._connection.request("POST", path, body, dict(signed.headers))
        response = self._connection.getresponse().read()
        seconds = time.perf_counter() - began_s
        events = [(headers.get(":event-type"), payload) for headers, payload in select_events.decode([response])]
        assert "End" in dict(events), response
        return b"".join(payload for kind, payload in events if kind == "Records"), seconds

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
        file.write(",".join(FIELDS).encode() + b"\n")
        file.writelines([block] * max(1, round(size_bytes / len(block))))


def compare_small_queries(subjects: Sequence[Subject], directory: Path, count: int) -> None:
    orders, sample, database = directory / "orders.csv", directory / "sample", duckdb.connect(config={"threads": 1})
    write_orders(orders, 0)

    def time_duckdb(sql: str, format_: str) -> tuple[bytes, float]:
        sql, began_s = sql.replace("S3Object", READERS[format_].replace("FILE", str(sample))), time.perf_counter()
        rows = database.execute(sql).fetchall()
        return "".join(f"{number},{customer}\n" for number, customer in rows).encode(), time.perf_counter() - began_s

    timers: dict[str, Callable[[str, str], tuple[bytes, float]]] = {
        **{f"{each.server.name} boto3": each.time_boto3 for each in subjects},
        **{f"{each.server.name} HTTP": each.time_http for each in subjects},
        "floor": time_duckdb,
    }
    print(f"{'ms':8}{'records':>8}{'bytes':>11}{''.join(f'{name:>18}' for name in timers)}")
    for format_, length in itertools.product(FORMATS, SMALL_RECORDS):
        reader = READERS["CSV"].replace("FILE", str(orders))
        database.execute(f"COPY (FROM {reader} LIMIT {length}) TO '{sample}' (FORMAT {format_})")
        for subject in subjects:
            subject.upload(sample)
        results, medians = set(), ""
        for timer in timers.values():
            found, seconds = zip(*(timer(SMALL_QUERY.format(900 - n), format_) for n in range(count)), strict=True)
            results.add(found)
            medians += f"{statistics.median(seconds) * 1_000:18.1f}"
        print(f"{format_:8}{length:8,}{sample.stat().st_size:11,}{medians}", flush=True)
        if len(results) > 1:
            raise SystemExit("the results differ")


def compare_scans(subjects: Sequence[Subject], directory: Path, mb: int, round_count: int) -> None:
    write_orders(directory / "orders.csv", mb * 10**6)
    for subject in subjects:
        subject.upload(directory / "orders.csv")
    print(f"{f'{mb} MB':26}{'seconds':>10}{'CPU s':>10}{'p99 ms':>10}")
    for name, sql in {"idle": "", **QUERIES}.items():
        results, rounds = set(), defaultdict(list)
        for subject in list(subjects) * round_count:
            result, figures = subject.measure(partial(subject.query, sql) if sql else partial(time.sleep, IDLE_S))
            results.add(result)
            rounds[subject.server.name].append(figures)
        for server, rows in rounds.items():
            medians = "".join(f"{statistics.median(column):10.2f}" for column in zip(*rows, strict=True))
            print(f"{name:14}{server:12}{medians}", flush=True)
        if len(results) > 1:
            raise SystemExit(f"the results of {name} differ: {[str(each)[:200] for each in results]}")


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m loadtests.features.s3_select", description=__doc__)
    parser.add_argument("--queries", type=int, default=100, help="small queries for each format, size and client")
    parser.add_argument("--mb", type=int, default=1_000, help="size of the CSV object")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args(arguments)
    with ExitStack() as stack:
        ours, theirs = (Path(stack.enter_context(tempfile.TemporaryDirectory())) for _ in range(2))
        servers = [stack.enter_context(peers.bleepstore(ours))]
        if program := peers.find("minio"):
            servers.append(
                stack.enter_context(peers.minio(theirs, program, environ={"MINIO_API_SELECT_PARQUET": "on"}))
            )
        subjects = [Subject(server) for server in servers]
        print("; ".join(server.description for server in servers))
        if options.queries:
            compare_small_queries(subjects, ours, options.queries)
        if options.mb:
            compare_scans(subjects, ours, options.mb, options.rounds)
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
