"""Measure a directory as an origin: its scans, its reads beside `rclone serve s3`, and copying it.

    python -m loadtests.features.origins [scan] [reads] [copy] [--files 100000] [--data-dir DIR]

`scan` also runs with ten times as many files. `reads` needs rclone and wrk. docs/reference/performance.md describes the method.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import re
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from hashlib import sha256, shake_128
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from bleepstore.admin_client.connection import AdminConnection
from bleepstore.config import load_config
from bleepstore.util.tls_client import tls_context
from loadtests.support import measure, peers, sdk, setups, wrk
from loadtests.support.checks import ask, check_deny
from loadtests.support.interrupts import end_in_order
from loadtests.support.targets import Cost, Result, expect, print_all
from tests.support.commands import administered
from tests.support.components import require
from tests.support.process_tree import cpu_s, own_bytes

BUCKET = f"{setups.BUCKET_PREFIX}origin"
FILES, GROWTH = 100_000, 10
SMALL_BYTES, LARGE_BYTES, LARGE_FILES = 4 << 10, 64 << 20, 4
PAGE_KEYS = 1_000
ROUNDS, ROUND_S = 5, 4
CHECKED = 200  # small files whose bytes are compared
POLL_S = 0.2


class Operator(NamedTuple):
    server: peers.Server
    admin: AdminConnection

    def attach(self) -> Cost:
        return self.run("", origin="files", scan_every_s=0)

    def run(self, action: str, **body: Any) -> Cost:
        """Request an action, and wait until it is done. Raises: StageFailed."""
        pid, path = self.server.target.pid or 0, ("buckets", BUCKET, "origin")
        began_s, before_s, peak_bytes = time.monotonic(), cpu_s(pid), 0
        self.admin.close()  # the server may have closed an idle connection
        self.admin.request(*(("POST", *path, action) if action else ("PUT", *path)), body=body)
        while True:
            status, peak_bytes = self.admin.request("GET", *path), max(peak_bytes, own_bytes(pid))
            expect(not (status["refusal"] or status["scan_error"] or status["skipped"]), str(status))
            if not status["pending"] and status["state"] != "indexing":
                return Cost(time.monotonic() - began_s, cpu_s(pid) - before_s, peak_bytes / 1e6)
            time.sleep(POLL_S)


def scan(folder: Path, files: int) -> Iterator[Result]:
    firsts = []
    for count in (files, GROWTH * files):
        keys = _write(folder, count, SMALL_BYTES)
        with _serving(folder) as ours:
            firsts.append(ours.attach())
            _check_objects(ours.server, keys, SMALL_BYTES)
            for name, cost, at_most in (("first scan", firsts[-1], 30), ("unchanged scan", ours.run("scan"), None)):
                yield Result(f"{name} of {count:,} files", cost.took_s, "s", at_most if count <= FILES else None)
                yield Result("  CPU time per file", 1e6 * cost.cpu_s / count, "µs")
                yield Result("  peak memory", cost.peak_mb, "MB")
    few, many = firsts
    yield Result(f"time per file with {GROWTH} times as many", many.took_s / few.took_s / GROWTH, "times", 1.3)
    yield Result(f"peak memory with {GROWTH} times as many", many.peak_mb / few.peak_mb, "times", 1.15)


def reads(folder: Path, files: int) -> Iterator[Result]:
    rclone, client = require("rclone"), require("wrk")
    small, large = _write(folder, files, SMALL_BYTES), _write(folder, LARGE_FILES, LARGE_BYTES)
    _write_file(folder, f"{setups.DENIED_FOLDER}/key", 1)

    def gets(keys: Sequence[str], size_bytes: int, clients: int, server: peers.Server) -> Callable[[], measure.Answers]:
        _check_objects(server, keys, size_bytes)
        dice = random.Random(0)

        def run() -> measure.Answers:
            """Each round has a new order and new signatures, so that no cache knows its requests."""
            requests = [sdk.get(server.signer, f"/{BUCKET}/{key}") for key in dice.sample(keys, len(keys))]
            job = measure.Job("GET", requests, b"", repeats=True)
            for key in keys:  # some kernels evict idle pages within a minute
                (folder / "served" / BUCKET / key).read_bytes()
            if size_bytes == LARGE_BYTES:
                return measure.run_clients(server.target, job, clients, 2, ROUND_S)
            return wrk.run(client, server.target, job, clients, 2, ROUND_S, size_bytes)

        return run

    def pages(server: peers.Server) -> Callable[[], measure.Answers]:
        query = [("delimiter", "/"), ("list-type", "2"), ("max-keys", str(PAGE_KEYS)), ("prefix", f"{SMALL_BYTES}/")]
        request = server.signer.head("GET", f"/{BUCKET}", query=query, in_header=True)
        found = re.findall("<Key>(.*?)</Key>", ask(server.target, request).content.decode())
        expect(len(set(found) & set(small)) == min(files, PAGE_KEYS), f"{server.name} returned a wrong page")
        return partial(measure.run_clients, server.target, measure.Job("LIST", [request], b"", True), 1, 1, ROUND_S)

    with (
        _serving(folder) as ours,
        peers.rclone(folder / "rclone", rclone, folder / "served") as theirs,
    ):
        ours.attach()
        check_deny(ours.server, BUCKET)
        for name, prepare, at_least in (
            ("GET of 4 KiB", partial(gets, small, SMALL_BYTES, 16), 2),
            ("GET of 64 MiB", partial(gets, large, LARGE_BYTES, 4), 1),
            (f"page of a folder with {files:,} files", pages, 10),
        ):
            runs = [(server, prepare(server)) for server in (ours.server, theirs)]
            rounds = [[_measured(*each) for each in runs] for _ in range(ROUNDS + 1)][1:]
            ratio = median(first.ops_per_s / second.ops_per_s for first, second in rounds)
            yield Result(f"{name}, relative to rclone", ratio, "times", at_least=at_least)
            for (server, _), results in zip(runs, zip(*rounds, strict=True), strict=True):
                found = measure.median_of(results)
                yield Result(f"  {server.name}, {found.server_cpu_us:,.0f} µs of CPU time", found.ops_per_s, "/s")
        yield from _latencies(ours, gets(small, SMALL_BYTES, 4, ours.server))


def copy(folder: Path, files: int) -> Iterator[Result]:
    for count, size_bytes, name in ((files // GROWTH, SMALL_BYTES, "4 KiB"), (4 * LARGE_FILES, LARGE_BYTES, "64 MiB")):
        keys = _write(folder, count, size_bytes)
        with _serving(folder) as ours:
            ours.attach()
            ours.run("take-over")
            took_s = ours.run("detach").took_s
            (folder / "served").rename(folder / name)
            _check_objects(ours.server, keys, size_bytes)
        rate = f"{count * size_bytes / took_s / 1e6:,.1f} MB/s"
        yield Result(f"detach copies {count:,} files of {name}, at {rate}", count / took_s, "/s")


def _latencies(ours: Operator, run: Callable[[], measure.Answers]) -> Iterator[Result]:
    def rounds() -> measure.Result:
        return measure.median_of([_measured(ours.server, run) for _ in range(ROUNDS)])

    idle = rounds()
    with ThreadPoolExecutor(1) as pool:
        busy = pool.submit(rounds)
        while not busy.done():
            ours.run("scan")
    for name, found, at_most in (("without a scan", idle, None), ("during scans", busy.result(), 50)):
        yield Result(f"p99 of a GET of 4 KiB {name}; p50 is {found.p50_ms:.2f} ms", found.p99_ms, "ms", at_most)


def _measured(server: peers.Server, run: Callable[[], measure.Answers]) -> measure.Result:
    found, _ = measure.watched(server.target, run)
    expect(found.requests > 0 and not found.errors, f"{server.name}: {found.first_error or 'no response'}")
    return found


def _write(folder: Path, count: int, size_bytes: int) -> list[str]:
    """Fill one folder with files, and return their keys, which have no order."""
    keys = [f"{size_bytes}/{sha256(b'%d' % number).hexdigest()[:16]}.jpg" for number in range(count)]
    for key in keys:
        _write_file(folder, key, size_bytes)
    os.sync()
    return keys


def _write_file(folder: Path, key: str, size_bytes: int) -> None:
    path = folder / "served" / BUCKET / key
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(_content(key, size_bytes))
    os.utime(path, (time.time() - 3_600,) * 2)  # the server waits before it copies a new file


def _content(key: str, size_bytes: int) -> bytes:
    return shake_128(key.encode()).digest(size_bytes)


def _check_objects(server: peers.Server, keys: Sequence[str], size_bytes: int) -> None:
    for key in random.Random(0).sample(keys, min(len(keys), CHECKED)):
        status, _, content = ask(server.target, sdk.get(server.signer, f"/{BUCKET}/{key}"))
        expect(content == _content(key, size_bytes), f"{server.name} returned {status} {content[:300]!r} for {key}")


@contextmanager
def _serving(folder: Path) -> Iterator[Operator]:
    origin = {"backend": "directory", "path": str(folder / "served" / BUCKET)}
    environ = administered(BLEEPSTORE_STORAGE_ORIGINS=json.dumps({"files": origin}))
    with (
        tempfile.TemporaryDirectory(dir=folder) as own,
        peers.bleepstore(Path(own), environ=environ, setup=setups.Setup(tls=True, policy=True)) as server,
    ):
        assert server.root is not None
        keys = {"BLEEPSTORE_AUTH_ACCESS_KEY": peers.ACCESS_KEY, "BLEEPSTORE_AUTH_SECRET_KEY": server.root.secret_key}
        url, trusted = f"https://{environ['BLEEPSTORE_SERVER_ADMIN_BIND']}", str(setups.certificate(Path(own))[0])
        with closing(AdminConnection(load_config({}, environ=keys), url, tls_context(trusted))) as admin:
            yield Operator(server, admin)


PARTS = {"scan": scan, "reads": reads, "copy": copy}


def results(part: str, data_dir: Path, files: int = FILES) -> Iterator[Result]:
    with tempfile.TemporaryDirectory(dir=data_dir) as folder:
        yield from PARTS[part](Path(folder).resolve(), files)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.origins", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)}; the default is all")
    parser.add_argument("--files", type=int, default=FILES, help="the limits are meant for the default")
    parser.add_argument("--data-dir", type=Path, default=tempfile.gettempdir(), help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    if unknown := set(options.parts) - PARTS.keys():
        parser.error(f"there is no part {min(unknown)}")
    end_in_order()
    return print_all(each for part in options.parts or PARTS for each in results(part, options.data_dir, options.files))


if __name__ == "__main__":
    sys.exit(main())
