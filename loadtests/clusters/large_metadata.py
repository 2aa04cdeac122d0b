"""Back up, restore and extend a cluster that has much metadata, all on this machine.

    python -m loadtests.clusters.large_metadata [--mib 3072] [--folder DIR]

Prints a Markdown table. The exit code is 1 if a command or a request failed, or an object differs. The folder needs
about ten times the size of the metadata.
"""

from __future__ import annotations

import argparse
import hashlib
import random
import secrets
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError

from bleepstore.cluster.greetings import hello
from bleepstore.domain.names import canonical_id
from bleepstore.domain.types import Content, NewVersion
from bleepstore.metadata.sqlite.store import SqliteStore
from loadtests.support.interrupts import end_in_order
from tests.support.cluster import Cluster, RunningNode
from tests.support.servers import RunningServer
from tests.system.cluster.operating import Objects, assert_serves, fill

BUCKET = "many"
OBJECT_BYTES = 4_096
ROW_BYTES = 4_800  # the approximate size of such an object in the database
GROUP = 500
SAMPLES = 1_000  # how many of the generated objects are read; the listing covers all of them
POLL_S = 0.1
START_MAX_S = 600.0
FAILURES_SHOWN = 10
REPEATS = 16  # rqlite compresses what it sends to a node, which takes much longer for bytes that never repeat
HEADER = """| Command | Seconds | Command, MiB | Supervisor, MiB | rqlited, MiB | Failed requests | Slowest request |
|---|---:|---:|---:|---:|---:|---:|"""


@dataclass
class Traffic:
    """What the clients saw during a join."""

    written: Objects = field(default_factory=dict)
    durations_s: list[float] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)


def generate(node: RunningNode, mib: int) -> tuple[int, Objects]:
    """Fill an embedded store with this much metadata. Return the number of objects in BUCKET, and the other objects."""
    try:
        node.start().client().create_bucket(Bucket=BUCKET)
        objects = fill(node, "mixed")
    finally:
        node.kill9()
    total = (mib << 20) // ROW_BYTES
    with closing(SqliteStore.from_config(node.config())) as store:
        store.migrate()
        store.open()
        for first in range(0, total, GROUP):
            store.publish_all([_version(number) for number in range(first, min(first + GROUP, total))])
    return total, objects


def compare(server: RunningServer, total: int, objects: Objects) -> None:
    """Check the key and ETag of every generated object, and the bytes of a sample and of all other objects."""
    pages = server.client().get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
    for number, found in zip(range(total), (each for page in pages for each in page["Contents"]), strict=True):
        assert (found["Key"], found["ETag"].strip('"')) == (_key(number), hashlib.md5(_body(number)).hexdigest())
    sample = random.Random(0).sample(range(total), min(total // 100, SAMPLES))
    assert_serves(server, objects | {f"{BUCKET}/{_key(number)}": _body(number) for number in sample})


@contextmanager
def traffic(*servers: RunningServer, has_blobs: bool = True) -> Iterator[Traffic]:
    """Write and read objects on each server, without a pause and without retries, while the block runs."""
    seen, ended = Traffic(), threading.Event()

    def work(server: RunningServer) -> None:
        s3 = server.client()
        for number in count():
            body = _body(number) * (5 if has_blobs and number % 10 == 0 else 1)
            key, began_s = secrets.token_hex(8), time.monotonic()
            try:
                s3.put_object(Bucket="mixed", Key=key, Body=body)
                seen.written[f"mixed/{key}"], written_s = body, time.monotonic()
                assert s3.get_object(Bucket="mixed", Key=key)["Body"].read() == body
                seen.durations_s += [written_s - began_s, time.monotonic() - written_s]
            except (BotoCoreError, ClientError) as error:
                seen.failures.append(f"{time.strftime('%X')} {error}")
            if ended.is_set():
                return

    with ThreadPoolExecutor(len(servers)) as threads:
        clients = [threads.submit(work, each) for each in servers]
        try:
            yield seen
        finally:
            ended.set()
        for each in clients:
            each.result()


def prove(folder: Path, mib: int) -> list[str]:
    """Run all steps, and print a row of the table for each. Return the failed requests. Raises: AssertionError."""
    original, restored, backup = Cluster(folder / "original", 1), Cluster(folder / "restored"), folder / "backup"
    original.folder.mkdir()
    restored.folder.mkdir()
    first = original.nodes[0]
    total, objects = generate(RunningNode(first.data_dir), mib)  # without peers, it is an embedded store
    print(HEADER, flush=True)
    try:
        _print_row("`cluster init`", _measure(original, "cluster", "init"))
        first.start(wait=False).wait_until_ready(START_MAX_S)
        second = _join(original, "`cluster join` of a second node")
        _print_row("`backup`", _measure(original, "backup", str(backup)))
    finally:
        original.kill9()
    shutil.rmtree(original.folder)
    with restored.running():
        _print_row("`restore` into three new nodes", _measure(restored, "restore", str(backup)))
        shutil.rmtree(backup)
        for node in restored.nodes:
            node.wait_until_ready(START_MAX_S)
        fourth = _join(restored, "`cluster join` of a fourth node")
        compare(restored.nodes[-1], total, objects | second.written | fourth.written)
    print(f"\nThe fourth node has the {total} generated objects, and all that were written during the joins.")
    return second.failures + fourth.failures


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mib", type=int, default=3_072, help="the size of the metadata")
    parser.add_argument("--folder", help="where to keep the data; default: the system's temporary directory")
    options = parser.parse_args()
    end_in_order()
    with tempfile.TemporaryDirectory(prefix="bleepstore-", dir=options.folder) as folder:
        failures = prove(Path(folder), options.mib)
    return 1 if failures else 0


def _join(cluster: Cluster, title: str) -> Traffic:
    members, new = list(cluster.nodes), cluster.add_node()
    new.environ = {"BLEEPSTORE_CLUSTER_READ_CONSISTENCY": "bounded"}  # so it reads its own copy of the metadata
    new.start(wait=False)
    new.wait_for(hello.WAITING, "not a member")
    with traffic(*members) as seen:
        costs = _measure(cluster, "cluster", "join", new.address)
    _print_row(title, costs, seen)
    print(*seen.failures[:FAILURES_SHOWN], sep="\n", file=sys.stderr)
    assert sum(each.is_voter for each in new.raft_members()) == len(cluster.nodes)
    return seen


def _print_row(title: str, costs: list[int], seen: Traffic | None = None) -> None:
    cells = [title, *(str(each or "–") for each in costs), "–", "–"]
    if seen is not None:
        failed = len(seen.failures)
        cells[-2:] = f"{failed} of {failed + len(seen.durations_s):,}", f"{max(seen.durations_s, default=0):.1f} s"
    print(f"| {' | '.join(cells)} |", flush=True)


def _measure(cluster: Cluster, *arguments: str) -> list[int]:
    """Run a command on the first node. Return its seconds, and the highest peak RSS so far of each kind of process."""
    peaks: Counter[str] = Counter()

    def sample(kind: str, pid: int) -> None:
        with suppress(OSError, IndexError):  # the process has ended
            kib = int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0])
            peaks[kind] = max(peaks[kind], kib >> 10)

    began_s = time.monotonic()
    _run(cluster.nodes[0], *arguments, watch=lambda pid: sample("command", pid))
    for node in filter(RunningNode.pids, cluster.nodes):
        sample("supervisor", node.pid)
        for pid in node.rqlited_pids():
            sample("rqlited", pid)
    return [round(time.monotonic() - began_s), peaks["command"], peaks["supervisor"], peaks["rqlited"]]


def _run(node: RunningNode, *arguments: str, watch: Callable[[int], object] = lambda _: None) -> None:
    """Run a command without a time limit. `watch` gets its process id again and again."""
    environ = node.environment() | {"BLEEPSTORE_DATA_DIR": str(node.data_dir)}
    with subprocess.Popen(
        [sys.executable, "-m", node.module, *arguments], env=environ, cwd=node.cwd, stdout=2
    ) as child:
        try:
            while child.poll() is None:
                watch(child.pid)
                time.sleep(POLL_S)
        finally:
            child.kill()
    assert child.returncode == 0, f"bleepstore {' '.join(arguments)} failed"


def _version(number: int) -> NewVersion:
    content = Content(is_inline=True, inline=(body := _body(number)))
    etag = hashlib.md5(body).hexdigest()
    return NewVersion(BUCKET, _key(number), f"v{number}", canonical_id("root"), number, len(body), etag, content)


def _key(number: int) -> str:
    return f"{number:010d}"


def _body(number: int) -> bytes:
    return hashlib.shake_128(b"%d" % number).digest(OBJECT_BYTES // REPEATS) * REPEATS


if __name__ == "__main__":
    sys.exit(main())
