"""Compare metadata engines: measure PUT, GET and LIST of small objects on one server per engine, in turn.

    python -m loadtests.metadata.engines [--engines sqlite,postgres,raft,redis,rocksdb,local] [--keys 1000000] [--rounds 5]
    python -m loadtests.metadata.engines --engines postgres --concurrency 96 --beside ../released

By default each server has one worker, because some engines allow only one. The databases run on this machine and sync
each change to disk, as they do in production. The table shows the medians over the rounds. dynamodb, firestore and
cosmos run on their emulators, which cannot hold a large bucket.

A second table shows the CPU time of a request, for the server and its database together. With `--beside`, each engine
is also measured with the code of another checkout, in the same rounds and on a database of its own.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from loadtests.support import engines_fill
from loadtests.support.client import Target
from loadtests.support.conditions import file_system
from loadtests.support.engines_fill import fill, key_of
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import Job, Result, measure, median_of
from loadtests.support.prepare import LIST_KEYS, Signer, others, puts
from loadtests.support.usage import Usage
from tests import ROOT
from tests.support import engines
from tests.support.process_tree import tree
from tests.support.servers import GUARD, OWN, RunningServer, with_own_place

OPERATIONS = ("PUT", "GET", "LIST")
AMONG = "LIST among many"
PAGES = 200
BUCKET = "engines"
SIZE_BYTES = 1_024
CLIENT_PROCESSES = 2
START_MAX_S = 600.0
NOT_FILLED = ("memory", "dynamodb", "firestore", "cosmos")


class Stage(NamedTuple):
    """A server, and the ids of the processes that its database started with."""

    server: RunningServer
    database_pids: Sequence[int]


class Round(NamedTuple):
    result: Result
    database_cpu_us: float  # per request


Rates = dict[tuple[str, str], list[Round]]  # the rounds, by the name of the table's row and by operation


@contextmanager
def running(engine: str, directory: Path, keys: int, checkout: Path = ROOT, workers: int = 1) -> Iterator[Stage]:
    """Run the server of `checkout` with this metadata engine. It has an empty bucket and one with `keys` objects."""
    directory.mkdir()
    before = set(tree(os.getpid()))
    with engines.running(engine, directory) as variables:
        environ = with_own_place(variables, engine)
        OWN.clear()  # keep this engine's settings away from the servers that start later
        started = set(tree(os.getpid())) - before
        roots = started - {child for pid in started for child in tree(pid)[1:]}
        database_pids = sorted(roots.intersection(tree(os.getpid())))  # without a child that has exited meanwhile
        code = {"PYTHONPATH": f"{checkout}:{checkout}/app:{checkout / GUARD.relative_to(ROOT)}"}
        server = RunningServer(directory / "data", environ=environ | code, workers=workers, cwd=checkout)
        try:
            if keys:
                (directory / "data").mkdir()
                fill({**environ, "BLEEPSTORE_DATA_DIR": str(directory / "data")}, keys, str(directory))
            restart(server)
            server.client().create_bucket(Bucket=BUCKET)
            yield Stage(server, database_pids)
        finally:
            server.kill9()


def restart(server: RunningServer) -> float:
    """Kill the server if it is running, start it, and return the seconds until it responds."""
    server.kill9()
    server.start(wait=False).wait_until_ready(START_MAX_S)
    return server.started_s


def one_round(stage: Stage, folder: str, filled: int, options: argparse.Namespace) -> dict[str, Round]:
    """Write new objects, read them, and list them. `filled` is the number of objects in the large bucket."""
    server, found = stage.server, dict[str, Round]()
    signer = Signer(server.endpoint, server.access_key, server.secret_key, "us-east-1")
    target = Target(server.host, server.port, server.pid)

    def run(job: Job) -> list[int]:
        before_s = Usage.of(stage.database_pids).cpu_s
        result, counts = measure(target, job, options.concurrency, CLIENT_PROCESSES, options.duration)
        database_s = Usage.of(stage.database_pids).cpu_s - before_s
        found[job.operation] = Round(result, database_s / max(1, sum(counts)) * 1e6)
        return counts

    job, keys = puts(signer, BUCKET, folder, SIZE_BYTES, options.duration)
    counts = run(job)
    written = [key for number, count in enumerate(counts) for key in keys[number :: len(counts)][:count]]
    for job in others(signer, BUCKET, folder, written):
        if job.operation in options.operations:
            run(job)
    if filled:
        run(Job(AMONG, list(_pages(signer, filled)), b"", repeats=True))
    return found


def _pages(signer: Signer, keys: int) -> Iterator[bytes]:
    """Yield requests for pages of keys that are spread over a large bucket."""
    for number in range(0, keys, max(keys // PAGES, 1)):
        page = [("list-type", "2"), ("max-keys", str(LIST_KEYS)), ("start-after", key_of(number))]
        yield signer.head("GET", f"/{engines_fill.BUCKET}", query=page)


def table(names: Sequence[str], rates: Rates, starts: Mapping[str, float]) -> str:
    measured = [operation for operation in (*OPERATIONS, AMONG) if any(rates[name, operation] for name in names)]
    lines = [
        f"| `metadata.engine` | {' | '.join(f'{each}/s' for each in measured)} | start after kill -9 |",
        f"|---|{'---:|' * (len(measured) + 1)}",
    ]
    for name in names:
        results = [[one.result for one in rates[name, each]] for each in measured]
        cells = [f"{median_of(rounds).ops_per_s:,.0f}" if rounds else "" for rounds in results]
        lines.append(f"| `{name}` | {' | '.join(cells)} | {starts[name]:.1f} s |")
    return "\n".join(lines)


def cpu_table(names: Sequence[str], rates: Rates) -> str:
    """Return a table of the median CPU time per request: the total, and in brackets the database's part of it."""
    measured = [operation for operation in OPERATIONS if any(rates[name, operation] for name in names)]
    lines = [f"| CPU time in µs (database) | {' | '.join(measured)} |", f"|---|{'---:|' * len(measured)}"]
    for name in names:
        cells = []
        for rounds in (rates[name, operation] for operation in measured):
            total_us = statistics.median((each.result.server_cpu_us or 0) + each.database_cpu_us for each in rounds)
            cells.append(f"{total_us:,.0f} ({statistics.median(each.database_cpu_us for each in rounds):,.0f})")
        lines.append(f"| `{name}` | {' | '.join(cells)} |")
    return "\n".join(lines)


def main(arguments: Sequence[str] | None = None) -> int:
    end_in_order()
    parser = argparse.ArgumentParser(
        prog="python -m loadtests.metadata.engines", description="Compare metadata engines."
    )
    parser.add_argument("--engines", default="sqlite,postgres,raft,redis,rocksdb,local")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument(
        "--duration", type=float, default=2.0, metavar="SECONDS", help="duration of each operation in a round"
    )
    parser.add_argument("--concurrency", type=int, default=16, help="connections, each with one request at a time")
    parser.add_argument("--keys", type=int, default=0, help="also list a bucket with this many objects")
    parser.add_argument("--data-dir", help="directory in which the servers store their data")
    parser.add_argument("--workers", type=int, default=1)
    parser.add_argument(
        "--operations", nargs="+", choices=OPERATIONS[1:], default=OPERATIONS[1:], help="what to measure after PUT"
    )
    parser.add_argument("--beside", type=Path, metavar="CHECKOUT", help="also measure the code in this directory")
    options = parser.parse_args(arguments)
    checkouts = {"": ROOT}
    if options.beside is not None:
        if not (options.beside / "app" / "bleepstore").is_dir():
            parser.error(f"--beside: {options.beside} is not a checkout of BleepStore")
        checkouts[f" of {options.beside.resolve().name}"] = options.beside.resolve()
    rows = {engine + of: (engine, path) for engine in options.engines.split(",") for of, path in checkouts.items()}
    names = list(rows)
    filled = {name: 0 if engine in NOT_FILLED else options.keys for name, (engine, _) in rows.items()}
    rates: Rates = {(name, operation): [] for name in names for operation in (*OPERATIONS, AMONG)}
    with tempfile.TemporaryDirectory(prefix="engines-", dir=options.data_dir) as folder, ExitStack() as stack:
        stages = {
            name: stack.enter_context(running(engine, Path(folder) / str(number), filled[name], path, options.workers))
            for number, (name, (engine, path)) in enumerate(rows.items())
        }
        for number in range(options.rounds):
            for name, stage in stages.items():
                for operation, found in one_round(stage, f"round-{number}", filled[name], options).items():
                    rates[name, operation].append(found)
        disk = file_system(Path(folder))
        starts = {name: restart(stage.server) for name, stage in stages.items()}
    print(table(names, rates, starts), cpu_table(names, rates), sep="\n\n")
    workers = "one worker" if options.workers == 1 else f"{options.workers} workers"
    print(
        f"\nObjects of {SIZE_BYTES} bytes, pages of {LIST_KEYS} keys; {options.concurrency} connections, {workers}, "
        f"{os.cpu_count()} cores that server, engine and clients share, {disk}; medians of {options.rounds} rounds."
    )
    failed = {key: each.first_error for key, rounds in rates.items() for each, _ in rounds if each.errors}
    for (name, operation), error in failed.items():
        print(f"{name} {operation}: {error}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
