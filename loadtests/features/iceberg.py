"""Measure the Iceberg catalogue beside SeaweedFS's: commits, loads, eight writers on one table, and whole tables.

    [SEAWEEDFS_BIN=PATH] python -m loadtests.features.iceberg [--rounds 3] [--data-dir DIR]

Every server gets the same requests, signed with SigV4, on eight connections in turn, so that they reach every worker.
The exception is the row "token": its requests carry a bearer token, and its responses carry vended credentials.

A commit adds a snapshot, and requires that the branch has not moved. After a warm-up, the servers take turns, and the
figures are medians. CPU time is that of the server's whole process tree.

The default peer is the SeaweedFS of `make test-deps`, 4.18. It loses concurrent commits, and here it also accepts a wrong
signature. Version 4.56 does neither, so name a recent build in SEAWEEDFS_BIN before you publish a comparison.
"""

from __future__ import annotations

import argparse
import http.client
import itertools
import json
import secrets
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple
from urllib.parse import urlencode

from loadtests.support import peers
from loadtests.support.interrupts import end_in_order
from loadtests.support.targets import Result, expect, print_all
from loadtests.support.usage import Usage
from tests.support import signing
from tests.support.components import WITH_CONDA, require
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, wait_until

BUCKET = "lake"
ROUNDS = 3
CLIENTS = 8
CPU_AT_MOST = 0.5  # of a commit and of a load, relative to SeaweedFS
BATCH = 10  # this many commits are followed by as many loads
SNAPSHOTS_PER_FILL = 500
COMMITS_PER_WRITER = 10
ATTEMPTS_MAX = 500  # of one writer's commit
TABLES = 50  # that a round creates, lists and drops
SUMMARY = {"operation": "append", "engine-name": "spark", "app-id": "local-1700000000000"} | {
    f"{scope}-{name}": "123456"
    for scope in ("added", "total")
    for name in ("data-files", "records", "files-size", "delete-files", "position-deletes")
}

type Json = dict[str, Any]


class Case(NamedTuple):
    name: str
    columns: int
    snapshots: int  # before the first measured commit
    commits: int  # to each table
    tables: int = 1  # in a round


CASES = (
    Case("up to 10 snapshots", 10, 0, 10, tables=10),
    Case("up to 200 snapshots", 10, 0, 200),
    Case("2,000 snapshots and 200 columns", 200, 2_000, 10),
)


@dataclass
class Catalog:
    """A client of one server. It is for one thread."""

    name: str
    server: peers.Server
    port: int
    base: str
    token: str = ""
    connections: list[http.client.HTTPConnection] = field(default_factory=list, init=False)
    took_s: float = field(default=0.0, init=False)  # by the last request, without signing it

    def send(self, method: str, target: str, body: bytes, service: str = "s3tables") -> tuple[int, bytes]:
        signer, host = self.server.signer, f"127.0.0.1:{self.port}"
        draft = signing.Draft(method, target, [("Content-Type", "application/json")], body, host, service=service)
        headers = dict(signing.sign(draft, signing.Keys(signer.access_key, signer.secret_key)).headers)
        if self.token:
            headers = dict(draft.headers) | {"Authorization": f"Bearer {self.token}"}
        is_new = len(self.connections) < CLIENTS
        connection = http.client.HTTPConnection(host, timeout=PATIENCE_S) if is_new else self.connections.pop(0)
        self.connections.append(connection)
        began_s = time.perf_counter()
        connection.request(method, target, body or None, headers)
        response = connection.getresponse()
        content = response.read()
        self.took_s = time.perf_counter() - began_s
        return response.status, content

    def ask(self, method: str, path: str, body: Json | None = None) -> tuple[int, bytes]:
        content = b"" if body is None else json.dumps(body).encode()
        return self.send(method, f"{self.base}/v1/{BUCKET}/namespaces{path}", content)

    def call(self, method: str, path: str, body: Json | None = None) -> bytes:
        status, content = self.ask(method, path, body)
        expect(status < 300, f"{self.name} answered {method} {path} with {status}: {content[:300]!r}")
        return content

    def load(self, table: str) -> Json:
        return dict(json.loads(self.call("GET", table))["metadata"])

    def new_namespace(self) -> str:
        """Return the path of the new namespace's tables."""
        name = f"n{secrets.token_hex(4)}"
        self.call("POST", "", {"namespace": [name]})
        return f"/{name}/tables"

    def new_table(self, columns: int) -> str:
        tables = self.new_namespace()
        self.call("POST", tables, _creation("t", columns))
        return f"{tables}/t"

    def close(self) -> None:
        """Close the connections, which the server would otherwise close while it is another server's turn."""
        while self.connections:
            self.connections.pop().close()


@dataclass
class Meter:
    """The cost of one kind of request in one round."""

    cpu_s: float = 0.0
    latencies_s: list[float] = field(default_factory=list)

    @contextmanager
    def running(self, catalog: Catalog) -> Iterator[Callable[..., bytes]]:
        def call(*request: Any) -> bytes:
            content = catalog.call(*request)
            self.latencies_s.append(catalog.took_s)
            return content

        before = Usage.of(catalog.server.target.pids)
        yield call
        self.cpu_s += (Usage.of(catalog.server.target.pids) - before).cpu_s

    @property
    def cpu_ms(self) -> float:
        return self.cpu_s * 1_000 / len(self.latencies_s)


def results(data_dir: Path, rounds: int = ROUNDS) -> Iterator[Result]:
    with tempfile.TemporaryDirectory(dir=data_dir) as name, ExitStack() as stack:
        catalogs = _catalogs(Path(name), stack)
        for catalog in catalogs:
            with closing(catalog):
                _commits_and_loads(catalog, CASES[0])  # the warm-up
        for case in CASES:
            yield from _compared(case.name, catalogs, rounds, partial(_commits_and_loads, case=case))
        yield from _compared(f"{TABLES} tables", catalogs, rounds, _whole_tables)
        for what, write in (("add snapshots", _add_snapshot), ("set properties", _set_property)):
            for catalog in catalogs:
                if not catalog.token:
                    yield from _contended(f"{CLIENTS} writers {what}: {catalog.name}", catalog, write)


def _catalogs(folder: Path, stack: ExitStack) -> list[Catalog]:
    """Start the servers, each with an empty warehouse. SeaweedFS is the last."""
    ours = []
    for workers, name in (("1", "one worker"), ("auto", "default workers")):
        (folder / workers).mkdir()
        server = stack.enter_context(peers.bleepstore(folder / workers, workers=workers))
        ours.append(Catalog(f"BleepStore, {name}", server, server.target.port, "/_iceberg"))
        with closing(ours[-1]):
            expect(ours[-1].send("PUT", f"/{BUCKET}", b"", "s3")[0] == 200, "BleepStore did not create a bucket")
    bearer = replace(ours[-1], name="BleepStore, default workers, token", token=_token(ours[-1].server))
    program = peers.find("seaweedfs") or require("weed", "seaweedfs/bin", WITH_CONDA)
    server = stack.enter_context(peers.seaweedfs(folder, program, port := free_port()))
    theirs = Catalog(server.description.partition(",")[0], server, port, "")
    with closing(replace(theirs, port=server.target.port)) as s3_tables:
        status, content = s3_tables.send("PUT", "/buckets", json.dumps({"name": BUCKET}).encode())
    expect(status == 200, f"SeaweedFS did not create a table bucket: {content[:300]!r}")
    wait_until(lambda: _creates_tables(theirs), "SeaweedFS's catalogue")
    return [*ours, bearer, theirs]


def _token(server: peers.Server) -> str:
    keys = {"client_id": server.signer.access_key, "client_secret": server.signer.secret_key}
    with closing(http.client.HTTPConnection(server.target.host, server.target.port)) as connection:
        connection.request("POST", "/_iceberg/v1/oauth/tokens", urlencode({"grant_type": "client_credentials"} | keys))
        return str(json.load(connection.getresponse())["access_token"])


def _creates_tables(catalog: Catalog) -> bool:
    with closing(catalog), suppress(ConnectionError):
        return bool(catalog.new_table(1))
    return False


def _compared(
    name: str, catalogs: Sequence[Catalog], rounds: int, run: Callable[[Catalog], dict[str, Meter]]
) -> Iterator[Result]:
    meters: dict[str, dict[str, list[Meter]]] = defaultdict(lambda: defaultdict(list))
    for catalog in list(catalogs) * rounds:
        with closing(catalog):
            for operation, meter in run(catalog).items():
                meters[operation][catalog.name].append(meter)
    for operation, found in meters.items():
        for catalog in catalogs:
            own, theirs = found[catalog.name], found[catalogs[-1].name]
            ratio = median(one.cpu_ms / other.cpu_ms for one, other in zip(own, theirs, strict=True))
            cpu_ms = median(each.cpu_ms for each in own)
            latency_ms = median(median(each.latencies_s) for each in own) * 1_000
            has_target = operation in ("commit", "load") and own is not theirs and not catalog.token
            what = f"{operation}, {name}: {catalog.name}: {cpu_ms:.2f} ms of CPU time, {latency_ms:.2f} ms of latency"
            yield Result(what, ratio, "times", CPU_AT_MOST if has_target else None)


def _commits_and_loads(catalog: Catalog, case: Case) -> dict[str, Meter]:
    commits, loads = Meter(), Meter()
    for _ in range(case.tables):
        table, last = catalog.new_table(case.columns), case.snapshots + case.commits
        for count in range(0, case.snapshots, SNAPSHOTS_PER_FILL):
            catalog.call("POST", table, _snapshots(count, range(count + 1, count + SNAPSHOTS_PER_FILL + 1), count))
        for count in range(case.snapshots, last, BATCH):
            with commits.running(catalog) as call:
                for parent in range(count, count + BATCH):
                    call("POST", table, _snapshots(parent, [parent + 1], parent))
            with loads.running(catalog) as call:
                for _ in range(BATCH):
                    call("GET", table)
        found = catalog.load(table)
        expect(len(found["snapshots"]) == found["current-snapshot-id"] == last, f"{catalog.name} has lost snapshots")
    return {"commit": commits, "load": loads}


def _whole_tables(catalog: Catalog) -> dict[str, Meter]:
    creations, lists, drops, tables = Meter(), Meter(), Meter(), catalog.new_namespace()
    with creations.running(catalog) as call:
        for number in range(TABLES):
            call("POST", tables, _creation(f"t{number}", 10))
    with lists.running(catalog) as call:
        for _ in range(TABLES):
            expect(call("GET", tables).count(b'"name"') == TABLES, f"{catalog.name} does not list every table")
    with drops.running(catalog) as call:
        for number in range(TABLES):
            call("DELETE", f"{tables}/t{number}")
    return {"create": creations, "list": lists, "drop": drops}


def _contended(what: str, catalog: Catalog, write: Callable[[Catalog, str, int], int]) -> Iterator[Result]:
    """Let every writer repeat each of its commits until the server acknowledges it."""
    with closing(catalog):
        table = catalog.new_table(10)

    def writer(first: int) -> None:
        with closing(replace(catalog)) as own:
            for number in range(first, first + COMMITS_PER_WRITER):
                is_done = any(write(own, table, number) == 200 for _ in range(ATTEMPTS_MAX))
                expect(is_done, f"{catalog.name} never accepted a commit")

    began_s, count = time.perf_counter(), CLIENTS * COMMITS_PER_WRITER
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(writer, range(1, count + 1, COMMITS_PER_WRITER)))
    yield Result(f"{what}: acknowledged commits", count / (time.perf_counter() - began_s), "/s")
    with closing(catalog):
        found = catalog.load(table)
    kept = {each["snapshot-id"] for each in found.get("snapshots") or ()}
    kept |= {int(name) for name in found.get("properties") or () if name.isdigit()}
    yield Result(f"{what}: of {count}", count - len(kept), "lost", 0 if catalog.server.name == peers.OURS else None)


def _add_snapshot(catalog: Catalog, table: str, number: int) -> int:
    found = catalog.load(table)
    parent = max(found.get("current-snapshot-id") or 0, 0)
    return catalog.ask("POST", table, _snapshots(parent, [number], found["last-sequence-number"]))[0]


def _set_property(catalog: Catalog, table: str, number: int) -> int:
    update = {"action": "set-properties", "updates": {str(number): "set"}}
    return catalog.ask("POST", table, {"requirements": [], "updates": [update]})[0]


def _creation(name: str, columns: int) -> Json:
    fields = [
        {"id": each, "name": f"column_{each}", "type": "long", "required": False} for each in range(1, columns + 1)
    ]
    return {"name": name, "schema": {"type": "struct", "schema-id": 0, "fields": fields}}


def _snapshots(parent: int, ids: Sequence[int], last_sequence_number: int) -> Json:
    """Return a commit that appends these snapshots to `parent`, which is 0 in an empty table."""
    requirement = {"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": parent or None}
    updates: list[Json] = []
    for number, (before, own) in enumerate(itertools.pairwise([parent, *ids]), last_sequence_number + 1):
        snapshot = {
            "snapshot-id": own, "sequence-number": number, "timestamp-ms": time.time_ns() // 10**6, "schema-id": 0,
            "manifest-list": f"s3://{BUCKET}/n/t/metadata/snap-{own}-1-{secrets.token_hex(18)}.avro", "summary": SUMMARY,
        } | ({"parent-snapshot-id": before} if before else {})  # fmt: skip
        updates.append({"action": "add-snapshot", "snapshot": snapshot})
    updates.append({"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": ids[-1]})
    return {"requirements": [requirement], "updates": updates}


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.iceberg", description=__doc__)
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--data-dir", type=Path, default=tempfile.gettempdir(), help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    end_in_order()
    return print_all(results(options.data_dir, options.rounds))


if __name__ == "__main__":
    sys.exit(main())
