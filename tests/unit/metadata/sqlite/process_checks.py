"""Runs the engine in child processes that are killed, or that find the database locked."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections import Counter
from contextlib import closing
from pathlib import Path
from typing import Any

import apsw

from tests import ROOT
from tests.unit.metadata.sqlite.scenarios import made_store

WRITERS = 2
WRITE = """
import os, sys, threading
from bleepstore.metadata.sqlite import space
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.scenarios import new_version
from tests.support.waiting import PATIENCE_S
space.WAL_CHECKPOINT_BYTES = int(sys.argv[3])
store = SqliteStore(sys.argv[1], wait_max_s=PATIENCE_S)
store.open()
def put(thread):
    number = 0
    while True:
        key = f"{sys.argv[2]}-{thread}-{number}"
        store.publish(new_version(key, key.encode() * 20 if number % 2 else None), None, "op")
        os.write(1, (key + "\\n").encode())
        number += 1
for thread in range(8):
    threading.Thread(target=put, args=(thread,)).start()
"""


def write_until_killed(path: str, cycle: int, writes: int, checkpoint_bytes: int) -> list[str]:
    """Kill the writers once each has acknowledged `writes` writes. Return all acknowledged keys."""
    reading, writing = os.pipe()
    names = [f"{cycle}.{number}" for number in range(WRITERS)]
    writers = [
        subprocess.Popen([sys.executable, "-c", WRITE, path, name, str(checkpoint_bytes)], cwd=ROOT, stdout=writing)
        for name in names
    ]
    os.close(writing)
    keys, counts = list[str](), Counter[str]()
    with open(reading) as said:
        try:
            while min(counts[name] for name in names) < writes:
                keys.append(said.readline().strip())
                counts[keys[-1].partition("-")[0]] += 1
                assert all(writer.poll() is None for writer in writers), "a writer has ended by itself"
        finally:
            for writer in writers:
                writer.kill()
            for writer in writers:
                writer.wait()
        return keys + said.read().splitlines()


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
