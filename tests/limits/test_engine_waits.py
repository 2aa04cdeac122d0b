"""Measures how long the engines keep a caller waiting when their database is locked, contended, killed or frozen."""

from __future__ import annotations

import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

import pytest

from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.kv.keyspace import Batch, Keyspace
from bleepstore.metadata.rqlite.client import REPLY_MAX_S, RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from bleepstore.metadata.sqlite.space import WAL_CHECKPOINT_BYTES
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
from bleepstore.storage.probe import Probe
from tests import ROOT
from tests.limits.conftest import Figure
from tests.support.databases import Database, Postgres, Redis, RqliteCluster
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, hang
from tests.unit.metadata.engines.keyspaces import S, keyspace_of
from tests.unit.metadata.engines.rqlite_checks import (
    from_a_follower,
    read_past_a_frozen_node,
    work_past_a_frozen_leader,
)
from tests.unit.metadata.engines.services import behind, service
from tests.unit.metadata.sqlite.process_checks import serve_beside_a_lock, write_until_killed
from tests.unit.metadata.sqlite.scenarios import made_store

__all__ = ["behind", "service"]  # fixtures

GREEDY = """
import sys, time
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
write_lock = FairWriteLock(sys.argv[1])
print("ready", flush=True)
while True:
    write_lock.enter()
    time.sleep(0.005)
    write_lock.leave()
"""


def seconds(call: Callable[[], object]) -> float:
    began_s = time.monotonic()
    call()
    return time.monotonic() - began_s


@contextmanager
def stopwatch(times_s: list[float]) -> Iterator[None]:
    began_s = time.monotonic()
    yield
    times_s.append(time.monotonic() - began_s)


def test_a_lock_on_sqlite_delays_only_writes(figure: Figure, tmp_path: Path) -> None:
    """R-13"""
    said = serve_beside_a_lock(tmp_path, held_s=3)
    reads_s, stalls_s = sorted(said["reads_s"]), sorted(said["stalls_s"])
    figure("SQLite locked for 3 s: reads served", len(reads_s), "reads", at_least=51)
    figure("SQLite locked for 3 s: p99 of reads", reads_s[int(len(reads_s) * 0.99)] * 1_000, "ms", at_most=100)
    figure("SQLite locked for 3 s: third longest stall of the worker", stalls_s[-3] * 1_000, "ms", at_most=50)
    figure("SQLite locked for 3 s: longest stall of the worker", stalls_s[-1] * 1_000, "ms", at_most=500)
    figure("SQLite locked for 3 s: end of the waiting writes after the release", said["writes_s"], "s", at_most=1)


def test_wait_for_the_write_lock_is_short_with_three_competing_processes(figure: Figure, tmp_path: Path) -> None:
    """Three other processes compete for the write lock continuously, and hold it for 5 ms each time."""
    path, waits_s = str(tmp_path / "db"), []
    with ExitStack() as stack:
        for _ in range(3):
            command = [sys.executable, "-c", GREEDY, path]
            greedy = stack.enter_context(subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE))
            stack.callback(greedy.kill)
            assert greedy.stdout is not None
            greedy.stdout.readline()
        write_lock = stack.enter_context(closing(FairWriteLock(path)))
        for _ in range(30):
            waits_s.append(seconds(write_lock.enter))
            write_lock.leave()
            time.sleep(0.005)  # so that the others queue up again
    figure("median wait for SQLite's write turn beside 3 busy workers", statistics.median(waits_s), "s", at_most=0.06)
    figure("longest wait for SQLite's write turn beside 3 busy workers", max(waits_s), "s", at_most=0.5)


def test_sqlite_opens_soon_after_a_kill(figure: Figure, tmp_path: Path) -> None:
    """R-02"""
    with closing(made_store(tmp_path)) as store:
        write_until_killed(store.path, 0, 4_000, WAL_CHECKPOINT_BYTES)
        figure(
            "opening SQLite after its writers were killed", seconds(store.migrate) + seconds(store.open), "s", at_most=1
        )


@pytest.mark.parametrize("kind", [Redis, Postgres])
def test_frozen_or_unavailable_database_is_reported_quickly(
    figure: Figure, kind: type[Database], tmp_path: Path
) -> None:
    with kind.running(tmp_path) as server, closing(keyspace_of(server)) as keyspace:
        keyspace.prepare()
        assert keyspace.check().ok
        with server.frozen():
            figure(f"health check while {kind.__name__} is frozen", seconds(keyspace.check), "s", at_most=5)
        server.kill9()
        with pytest.raises(MetadataUnavailable):
            keyspace.get(S, b"a")
        refuse = partial(pytest.raises, MetadataUnavailable, keyspace.commit, S, Batch({}, {b"a": b"2"}))
        took_s = seconds(refuse) + seconds(keyspace.check)
        figure(f"refusing a write and a health check while {kind.__name__} is down", took_s, "s", at_most=2)


def test_a_frozen_node_of_rqlite_delays_one_read(figure: Figure, tmp_path: Path) -> None:
    with RqliteCluster.running(tmp_path) as cluster:
        took_s = seconds(partial(read_past_a_frozen_node, cluster, from_a_follower(cluster)))
    figure("ten reads while the nearest node of rqlite is frozen", took_s, "s", at_most=REPLY_MAX_S)


def test_a_frozen_leader_of_rqlite_delays_requests_only_until_the_election(figure: Figure, tmp_path: Path) -> None:
    """C-07"""
    with RqliteCluster.running(tmp_path) as cluster, closing(RqliteStore(RqliteClient(cluster.urls))) as store:
        store.migrate()
        stalls_s: list[float] = []
        for _ in range(3):
            work_past_a_frozen_leader(cluster, partial(stopwatch, stalls_s))
    figure("longest stall of a request while rqlite's leader is frozen", max(stalls_s), "s", at_most=5)


def test_a_metadata_service_that_hangs_is_reported_soon(figure: Figure, behind: tuple[Keyspace, FaultProxy]) -> None:
    """Ordinary requests wait for five seconds or more, but the health check must fail sooner."""
    keyspace, proxy = behind
    proxy.add(Fault(hang, times=ALWAYS))
    figure(f"health check while {keyspace.name} hangs", seconds(keyspace.check), "s", at_most=4)


def test_a_storage_service_that_hangs_is_reported_soon(figure: Figure) -> None:
    may_end = threading.Event()
    took_s = seconds(Probe(may_end.wait, repr).health)
    may_end.set()
    figure("health check while a storage service hangs", took_s, "s", at_most=1)
