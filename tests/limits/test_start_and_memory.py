"""Measures start-up time, and memory use when idle and after load (the last parts of R-02 and R-18)."""

from __future__ import annotations

import hashlib
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest

from bleepstore.domain.names import canonical_id
from bleepstore.domain.types import Content, NewBucket, NewVersion
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.support.footprint import MIB, own_bytes, resident_bytes
from tests.support.servers import RunningServer
from tests.system.reliability.caller import Caller
from tests.system.reliability.requests.abort_checks import warmed_up
from tests.system.server.processes.embedded_use import use

START_MAX_S = 0.7
STARTS = 5
OBJECTS = 10_000
THREADS = 64
IDLE_MAX_BYTES = 50 * MIB
USED_MAX_BYTES = {0: 50_000_000, 1: 64_000_000}  # by `server.workers`; decision 0022 explains the difference
BURDENED_PAIR_MAX_BYTES = 140_000_000
BODY = b"a small object"
CLIENTS = 16
ROUNDS = 40  # per client
LARGE_BYTES = 32 * MIB
LIBRARIES = "import apsw, flask, gevent, gunicorn, lxml.etree, prometheus_client, yaml"
LIBRARIES_MAX_S = 0.25


def test_empty_server_starts_quickly(start_server: StartServer, figure: Figure) -> None:
    figure("start of an empty store", quickest_start(start_server(workers=2)), "s", at_most=START_MAX_S)


def test_server_with_ten_thousand_objects_restarts_quickly_after_a_kill(
    start_server: StartServer, figure: Figure
) -> None:
    server = start_server(workers=2)  # the first start creates the store
    server.kill9()
    fill(server.data_dir / "metadata.db", OBJECTS)
    figure(f"start after a kill, with {OBJECTS:,} objects", quickest_start(server), "s", at_most=START_MAX_S)
    with Caller(server) as caller:
        assert caller.call("GET", f"/bucket/{name(OBJECTS - 1)}").body == BODY


@pytest.mark.parametrize("workers", USED_MAX_BYTES)
def test_small_server_uses_little_memory(start_server: StartServer, figure: Figure, workers: int) -> None:
    server = start_server(workers=workers)
    at_start = own_bytes(server.pid)
    use(server, rounds=100)
    after_use = own_bytes(server.pid)
    figure(f"memory with --workers {workers}, after the start", at_start / MIB, "MiB", at_most=IDLE_MAX_BYTES / MIB)
    figure(f"memory with --workers {workers}, in use", after_use / 1e6, "MB", at_most=USED_MAX_BYTES[workers] / 1e6)


def test_two_workers_use_little_memory_under_a_mixed_load(start_server: StartServer, figure: Figure) -> None:
    """All clients concurrently write, read, list and delete small and large objects.

    The highest sample counts.
    """
    server = start_server(workers=2)
    seen = []
    with Caller(server) as caller:
        assert caller.call("PUT", "/bucket").status == 200
    with ThreadPoolExecutor(CLIENTS) as clients:
        working = [clients.submit(burden, server, number) for number in range(CLIENTS)]
        while not all(each.done() for each in working):
            seen.append(own_bytes(server.pid))
            wait(working, timeout=0.2)
        for each in working:
            each.result()
    figure("memory with two workers, under a mixed load", max(seen) / 1e6, "MB", at_most=BURDENED_PAIR_MAX_BYTES / 1e6)


@pytest.mark.parametrize("kind", ["plain", "encrypted"])
def test_aborted_requests_do_not_leak_memory(start_server: StartServer, figure: Figure, kind: str) -> None:
    """R-08."""
    server, abort_many = warmed_up(start_server, kind)
    (worker,) = server.worker_pids()
    before = resident_bytes(worker)
    abort_many()
    figure(
        f"memory growth over 1,000 aborted requests, {kind}", (resident_bytes(worker) - before) / MIB, "MiB", at_most=20
    )


def burden(server: RunningServer, number: int) -> None:
    """Run one client's load: mostly small objects, some of 64 KiB and 1 MiB, a large one, listings and deletes."""
    with Caller(server) as caller:
        for turn in range(ROUNDS):
            size = 1 * MIB if turn % 8 == 7 else 65_536 if turn % 4 == 3 else 1_024
            path, body = f"/bucket/{number}/{turn}", number.to_bytes(1, "big") * size
            assert caller.call("PUT", path, body).status == 200
            assert caller.call("GET", path).body == body
            if turn % 10 == 9:
                assert caller.call("GET", f"/bucket?list-type=2&prefix={number}%2F").status == 200
                assert caller.call("DELETE", path).status == 204
        assert caller.call("PUT", f"/bucket/{number}/large", bytes(LARGE_BYTES)).status == 200
        assert len(caller.call("GET", f"/bucket/{number}/large").body) == LARGE_BYTES


def quickest_start(server: RunningServer) -> float:
    """Kill and restart the server several times, and return the shortest time to its first response, in seconds.

    The time is scaled to a machine that imports the libraries in a quarter of a second. To cancel out other load on
    this machine, each start is compared with the import time measured right after it.
    """
    seconds = []
    for _ in range(STARTS):
        started_s = server.restart().started_s
        begun = time.monotonic()
        subprocess.run([sys.executable, "-c", LIBRARIES], check=True)
        seconds.append(started_s / max(1.0, (time.monotonic() - begun) / LIBRARIES_MAX_S))
    return min(seconds)


def fill(database: Path, objects: int) -> None:
    """Write small objects as a server would: many at a time, so that they share commits."""
    metadata = SqliteStore.from_path(database)
    metadata.open()
    owner_id = canonical_id("root")
    metadata.create_bucket(NewBucket("bucket", owner_id, "us-east-1", 1), "op-bucket")
    etag = hashlib.md5(BODY).hexdigest()

    def publish(number: int) -> None:
        content = Content(is_inline=True, inline=BODY)
        new = NewVersion("bucket", name(number), f"v{number}", owner_id, number, len(BODY), etag, content)
        metadata.publish(new, None, f"op-{number}")

    with ThreadPoolExecutor(THREADS) as pool:
        list(pool.map(publish, range(objects)))
    metadata.close()


def name(number: int) -> str:
    return f"folder{number % 100}/{number}"
