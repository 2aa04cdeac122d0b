"""Measure the commands `du` and `query`.

    python -m loadtests.features.find [compare] [sqlite] [rocksdb] [--objects 200000] [--keys 1000000] [--data-dir DIR]

`compare` writes the same tagged objects here and to MinIO, and sets the CPU time of server and client together, with the
client's start, against that of `mc du` and `mc find --tags`. The other parts seed only rows, and use one worker. While
they run a command, another client writes and reads 1 KiB every 5 ms.
"""

from __future__ import annotations

import argparse
import json
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bleepstore.metadata.sqlite.connections import open_writer
from loadtests.support import engines_fill, filling, peers
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import quantile
from loadtests.support.prepare import Signer
from loadtests.support.sequential import Client
from loadtests.support.targets import Result, expect, print_all
from tests import ROOT
from tests.support.commands import signing_with
from tests.support.components import require, require_mc, require_python
from tests.support.jobs import allow, client, policy
from tests.support.process_tree import exact_cpu_s
from tests.support.servers import RunningServer

OBJECTS, KEYS = 200_000, 1_000_000
BUCKET, BODY = filling.BUCKET, bytes(64)
TEAMS = 100  # a search finds the objects of one
SEARCH = f"SELECT key FROM 's3://{BUCKET}' WHERE object_tags['team'] = 't0'"
CLIENTS = 4
ROUNDS = 3
PAUSE_S = 0.005
TIMEOUT_S = 3_600


class Run(NamedTuple):
    took_s: float
    server_cpu_s: float
    client_cpu_s: float
    output: str

    @property
    def cpu_s(self) -> float:
        return self.server_cpu_s + self.client_cpu_s


def compare(data_dir: Path, objects: int = OBJECTS) -> Iterator[Result]:
    mc, program, hits = require_mc(), peers.find("minio") or require("minio"), len(range(0, objects, TEAMS))
    require_python("duckdb", "duckdb")
    with tempfile.TemporaryDirectory(dir=data_dir.resolve()) as own, peers.bleepstore(Path(own)) as server:
        _write(server.signer, objects)
        ours = partial(_command, server.target.pid or 0, server.signer, own)
        sizes, search = _median(partial(ours, "du", BUCKET, "--json")), _median(partial(ours, "query", SEARCH))
    _check(sizes, search, objects, hits)
    with tempfile.TemporaryDirectory(dir=data_dir.resolve()) as own, peers.minio(Path(own), program) as server:
        _write(user := server.signer, objects)
        alias = user.endpoint.replace("//", f"//{user.access_key}:{user.secret_key}@")
        theirs = partial(_run, server.target.pid or 0, {"HOME": own, "MC_HOST_m": alias}, mc)
        their_sizes = _median(partial(theirs, "du", "--json", f"m/{BUCKET}"))
        their_search = _median(partial(theirs, "find", f"m/{BUCKET}", "--tags", "team=^t0$"))
    expect(json.loads(their_sizes.output)["objects"] == objects, "mc du has not counted every object")
    expect(len(their_search.output.splitlines()) == hits, "mc find has not found the right objects")
    for what, aim, our_run, their_run in (("du", 20, sizes, their_sizes), ("find --tags", 5, search, their_search)):
        ratio = their_run.cpu_s / our_run.cpu_s
        yield Result(f"CPU time of mc {what} on {objects:,} objects, relative to ours", ratio, "times", at_least=aim)
        for name, run in (("BleepStore", our_run), (server.description, their_run)):
            yield Result(f"  {name}, with {_cpu_times(run)}", run.took_s, "s")


def sqlite(data_dir: Path, keys: int = KEYS) -> Iterator[Result]:
    require_python("duckdb", "duckdb")
    with tempfile.TemporaryDirectory(dir=data_dir.resolve()) as own:
        server = RunningServer(Path(own, "data"))
        try:
            server.start().terminate()
            filling.fill(database := server.data_dir / "metadata.db", "keys", 0, keys)
            with closing(open_writer(str(database), "normal")) as connection:
                team = f"'t' || (modified_ms % {TEAMS})"
                connection.execute(f"UPDATE versions SET tags = json_array(json_array('team', {team}))")
            server.start()
            as_root, as_user = (partial(_command, server.pid, each, own) for each in (server, _user(server)))
            works = {
                "sizes": (partial(as_root, "du", BUCKET, "--json"), 1),
                "a query on the tags": (partial(as_root, "query", SEARCH), 15),
                "the same with a policy": (partial(as_user, "query", SEARCH), 30),
            }
            runs = {}
            for what, (work, max_s) in works.items():
                runs[what] = _median(work)
                yield from _results(f"{what}, for {keys:,} objects on SQLite", runs[what], max_s, server, work)
        finally:
            server.kill9()
    sizes, *searches = runs.values()
    for search in searches:
        _check(sizes, search, keys, len(range(0, keys, TEAMS)))


def rocksdb(data_dir: Path, keys: int = KEYS) -> Iterator[Result]:
    require_python("rocksdict", "rocksdict")
    with tempfile.TemporaryDirectory(dir=data_dir.resolve()) as own:
        engine = {"BLEEPSTORE_METADATA_ENGINE": "rocksdb", "BLEEPSTORE_METADATA_ROCKSDB_PATH": f"{own}/rocksdb"}
        server = RunningServer(Path(own, "data"), environ=engine)
        try:
            with ProcessPoolExecutor(1) as pool:  # it needs gigabytes, which would slow this process's clients
                pool.submit(engines_fill.fill, engine, keys, own).result()
            server.start()
            work = partial(_command, server.pid, server, own, "du", engines_fill.BUCKET, "--json")
            sizes = _median(work)
            expect(json.loads(sizes.output)[0]["objects"] == keys, "du has not counted every object")
            yield from _results(f"sizes, for {keys:,} objects on RocksDB", sizes, 6, server, work)
        finally:
            server.kill9()


def _results(what: str, run: Run, max_s: float, server: RunningServer, work: Callable[[], Run]) -> Iterator[Result]:
    yield Result(f"{what}, with {_cpu_times(run)}", run.took_s, "s", max_s)
    yield Result("  p99 of another client's requests meanwhile", _p99_beside(server, work) * 1_000, "ms", 20)


def _p99_beside(server: RunningServer, work: Callable[[], Run]) -> float:
    other, waits_s = Client(server), []
    other.ask("PUT", "/other")
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(_median, work)
        while not running.done():
            for method, body in (("PUT", bytes(1_024)), ("GET", b"")):
                began_s = time.perf_counter()
                other.ask(method, "/other/key", body)
                waits_s.append(time.perf_counter() - began_s)
                time.sleep(PAUSE_S)
        running.result()
    return quantile(sorted(waits_s), 0.99)


def _write(signer: Signer, objects: int) -> None:
    def write(first: int) -> None:
        own = Client(signer)
        for number in range(first, objects, CLIENTS):
            own.ask("PUT", f"/{BUCKET}/{filling.key_of(number)}", BODY, [("x-amz-tagging", f"team=t{number % TEAMS}")])

    Client(signer).ask("PUT", f"/{BUCKET}")
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(write, range(CLIENTS)))


class _Keys(NamedTuple):
    endpoint: str
    access_key: str
    secret_key: str


def _user(server: RunningServer) -> _Keys:
    """Create a user whose policy must be evaluated for each object, because it tests the key and a tag."""
    iam, secret = client(server, "iam"), {"StringEquals": {"s3:ExistingObjectTag/level": "secret"}}
    statements = (
        allow("s3:*"),
        allow("s3:GetObject*", f"arn:aws:s3:::{BUCKET}/folder-*", Effect="Deny", Condition=secret),
    )
    iam.create_user(UserName="analyst")
    iam.put_user_policy(UserName="analyst", PolicyName="own", PolicyDocument=policy(*statements))
    key = iam.create_access_key(UserName="analyst")["AccessKey"]
    return _Keys(server.endpoint, key["AccessKeyId"], key["SecretAccessKey"])


def _command(pid: int, user: Signer | RunningServer | _Keys, folder: str, *arguments: str) -> Run:
    """Run one of our commands. It caches its bytecode in `folder`, as an installed package has it."""
    environ = {"PYTHONPATH": str(ROOT / "app"), "PYTHONPYCACHEPREFIX": f"{folder}/bytecode"}
    environ |= signing_with(user.access_key, user.secret_key)
    return _run(pid, environ, sys.executable, "-m", "bleepstore", *arguments, f"--endpoint-url={user.endpoint}")


def _run(pid: int, environ: Mapping[str, str], *command: str) -> Run:
    server_s, client_s, began_s = exact_cpu_s(pid), _children_cpu_s(), time.monotonic()
    done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    took_s = time.monotonic() - began_s
    expect(done.returncode == 0, f"{command} failed: {done.stderr[-1_000:]}")
    return Run(took_s, exact_cpu_s(pid) - server_s, _children_cpu_s() - client_s, done.stdout)


def _children_cpu_s() -> float:
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def _median(work: Callable[[], Run]) -> Run:
    return sorted((work() for _ in range(ROUNDS)), key=lambda each: each.cpu_s)[ROUNDS // 2]


def _check(sizes: Run, search: Run, objects: int, hits: int) -> None:
    expect(json.loads(sizes.output)[0]["objects"] == objects, "du has not counted every object")
    expect(len(search.output.splitlines()) == 1 + hits, "query has not found the right objects")


def _cpu_times(run: Run) -> str:
    return f"{run.server_cpu_s:.2f} s of the server's CPU time and {run.client_cpu_s:.2f} s of the client's"


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.find", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help="compare, sqlite or rocksdb; the default is all")
    parser.add_argument(
        "--objects", type=int, default=OBJECTS, help="for compare; the targets are meant for the default"
    )
    parser.add_argument("--keys", type=int, default=KEYS, help="for the others; the targets are meant for the default")
    parser.add_argument("--data-dir", type=Path, default=tempfile.gettempdir(), help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    parts = {
        "compare": compare(options.data_dir, options.objects),
        "sqlite": sqlite(options.data_dir, options.keys),
        "rocksdb": rocksdb(options.data_dir, options.keys),
    }
    if unknown := set(options.parts) - parts.keys():
        parser.error(f"there is no part {min(unknown)}")
    end_in_order()
    return print_all(each for part in options.parts or parts for each in parts[part])


if __name__ == "__main__":
    sys.exit(main())
