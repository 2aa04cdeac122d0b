"""R-13: while another program locks the database, reads and the gevent hub keep running.

Writes wait, and eventually fail with SlowDown.
"""

from __future__ import annotations

import json
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import apsw
import pytest

from bleepstore.domain.errors import SlowDown
from tests import ROOT
from tests.support.waiting import PATIENCE_S, eventually, takes_at_least
from tests.unit.metadata.sqlite.faults import impatient
from tests.unit.metadata.sqlite.scenarios import BUCKET, made_store, new_version

SERVE = """
import gevent, json, sys, time
from bleepstore import runtime
runtime.enable_gevent()
from bleepstore.domain.types import ListQuery
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.scenarios import BUCKET, new_version
from tests.support.waiting import PATIENCE_S, eventually
store = SqliteStore(sys.argv[1], wait_max_s=PATIENCE_S)
store.open()
store.publish(new_version("k", b"body"), None, "op")
print("ready", flush=True)
sys.stdin.readline()  # the lock is taken
stalls_s, reads_s = [], []
def tick():
    while True:
        began_s = time.perf_counter()
        gevent.sleep(0.002)
        stalls_s.append(time.perf_counter() - began_s)
gevent.spawn(tick)
writes = [gevent.spawn(store.publish, new_version(f"w{n}"), None, "op") for n in range(8)]
end_s = time.perf_counter() + float(sys.argv[2])
while len(reads_s) < int(sys.argv[3]) or time.perf_counter() < end_s:
    gevent.sleep(0.005)
    began_s = time.perf_counter()
    assert store.look_up(BUCKET, "k", inline=True).version.content.inline == b"body"
    store.list_current(ListQuery(BUCKET))
    reads_s.append(time.perf_counter() - began_s)
waiting = sum(not write.ready() for write in writes)
print("release", flush=True)
began_s = time.perf_counter()
gevent.joinall(writes, raise_error=True)
writes_s = time.perf_counter() - began_s
print(json.dumps({"stalls_s": stalls_s, "reads_s": reads_s, "waiting": waiting, "writes_s": writes_s,
                  "objects": len(store.scan_versions(0, 100)), "healthy": eventually(lambda: store.check().ok)}))
"""


def serve_beside_a_lock(folder: Path, *, held_s: float = 0, reads: int = 0) -> dict[str, Any]:
    """Lock the database while a worker starts 8 writes and keeps reading. Return the worker's report.

    The lock is released once `held_s` seconds have passed and the worker has completed `reads` reads.
    """
    path = made_store(folder).path
    command = [sys.executable, "-c", SERVE, path, str(held_s), str(reads)]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as worker:
        assert worker.stdout is not None
        assert worker.stdout.readline() == "ready\n"
        with closing(apsw.Connection(path)) as other:
            other.execute("BEGIN IMMEDIATE")
            print("locked", file=worker.stdin, flush=True)
            assert worker.stdout.readline() == "release\n"
            other.execute("ROLLBACK")
        return json.loads(worker.stdout.read())


@pytest.mark.ci
def test_an_external_lock_delays_writes_but_not_reads(tmp_path: Path) -> None:
    """R-13: the hub serves reads, and writes wait and then succeed."""
    said = serve_beside_a_lock(tmp_path, reads=50)
    assert (said["waiting"], said["objects"], said["healthy"]) == (8, 9, True)


def test_a_lasting_external_lock_causes_slow_down_and_fails_the_health_check(tmp_path: Path) -> None:
    """R-13. The test shortens the usual wait of ten seconds."""
    store = made_store(tmp_path)
    store.open()
    store.publish(new_version("k", b"body"), None, "op")
    other = apsw.Connection(store.path)
    other.set_busy_timeout(int(PATIENCE_S * 1_000))
    other.execute("BEGIN IMMEDIATE")
    with impatient(store, 0.2):
        with takes_at_least(0.2), pytest.raises(SlowDown):
            store.publish(new_version("late"), None, "op")
        health = store.check()
    assert not health.ok
    assert health.detail
    assert store.look_up(BUCKET, "k", inline=True).version is not None
    other.execute("ROLLBACK")
    other.close()
    assert eventually(lambda: store.check().ok)
    store.publish(new_version("again"), None, "op")
    assert [version.key for version in store.scan_versions(0, 10)] == ["k", "again"]
    store.close()
