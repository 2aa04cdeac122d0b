"""Compare metadata engines: measure PUT, GET and LIST of small objects on one server per engine, in turn.

    python -m loadtests.engines [--engines sqlite,postgres,raft,redis,rocksdb,local] [--keys 1000000] [--rounds 5]

Each server has one worker, because some engines allow only one. The databases run on this machine and sync each change
to disk, as they do in production. The table shows the medians over the rounds. dynamodb, firestore and cosmos run on
their emulators, which cannot hold a large bucket.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from loadtests import engines_fill
from loadtests.conditions import file_system
from loadtests.engines_fill import fill, key_of
from loadtests.interrupts import end_in_order
from loadtests.measure import Job, Result, Target, measure, median_of
from loadtests.prepare import LIST_KEYS, Signer, others, puts
from tests.support import engines
from tests.support.servers import OWN, RunningServer, with_own_place

OPERATIONS = ("PUT", "GET", "LIST")
AMONG = "LIST among many"
PAGES = 200
BUCKET = "engines"
SIZE_BYTES = 1_024
CLIENT_PROCESSES = 2
START_MAX_S = 600.0
NOT_FILLED = ("memory", "dynamodb", "firestore", "cosmos")

Rates = dict[tuple[str, str], list[Result]]  # the rounds, by engine and operation


@contextmanager
def running(engine: str, directory: Path, keys: int) -> Iterator[RunningServer]:
    """Yield a server that uses this metadata engine. It has an empty bucket and a bucket with `keys` objects."""
    directory.mkdir()
    with engines.running(engine, directory) as variables:
        environ = with_own_place(variables, engine)
        OWN.clear()  # keep this engine's settings away from the servers that start later
        server = RunningServer(directory / "data", environ=environ)
        try:
            if keys:
                (directory / "data").mkdir()
                fill({**environ, "BLEEPSTORE_DATA_DIR": str(directory / "data")}, keys, str(directory))
            restart(server)
            server.client().create_bucket(Bucket=BUCKET)
            yield server
        finally:
            server.kill9()


def restart(server: RunningServer) -> float:
    """Kill the server if it is running, start it, and return the seconds until it responds."""
    server.kill9()
    server.start(wait=False).wait_until_ready(START_MAX_S)
    return server.started_s


def one_round(server: RunningServer, folder: str, filled: int, options: argparse.Namespace) -> dict[str, Result]:
    """Write new objects, read them, and list them. `filled` is the number of objects in the large bucket."""
    load = (options.concurrency, CLIENT_PROCESSES, options.duration)
    signer = Signer(server.endpoint, server.access_key, server.secret_key, "us-east-1")
    target = Target(server.host, server.port, server.pid)
    job, keys = puts(signer, BUCKET, folder, SIZE_BYTES, options.duration)
    result, counts = measure(target, job, *load)
    found = {job.operation: result}
    written = [key for number, count in enumerate(counts) for key in keys[number :: len(counts)][:count]]
    for job in others(signer, BUCKET, folder, written):
        if job.operation in OPERATIONS:
            found[job.operation] = measure(target, job, *load)[0]
    if filled:
        found[AMONG] = measure(target, Job(AMONG, list(_pages(signer, filled)), b"", repeats=True), *load)[0]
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
        cells = [f"{median_of(rates[name, each]).ops_per_s:,.0f}" if rates[name, each] else "" for each in measured]
        lines.append(f"| `{name}` | {' | '.join(cells)} | {starts[name]:.1f} s |")
    return "\n".join(lines)


def main(arguments: Sequence[str] | None = None) -> int:
    end_in_order()
    parser = argparse.ArgumentParser(prog="python -m loadtests.engines", description="Compare metadata engines.")
    parser.add_argument("--engines", default="sqlite,postgres,raft,redis,rocksdb,local")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument(
        "--duration", type=float, default=2.0, metavar="SECONDS", help="duration of each operation in a round"
    )
    parser.add_argument("--concurrency", type=int, default=16, help="connections, each with one request at a time")
    parser.add_argument("--keys", type=int, default=0, help="also list a bucket with this many objects")
    parser.add_argument("--data-dir", help="directory in which the servers store their data")
    options = parser.parse_args(arguments)
    names = options.engines.split(",")
    filled = {name: 0 if name in NOT_FILLED else options.keys for name in names}
    rates: Rates = {(name, operation): [] for name in names for operation in (*OPERATIONS, AMONG)}
    with tempfile.TemporaryDirectory(prefix="engines-", dir=options.data_dir) as folder, ExitStack() as stack:
        servers = {name: stack.enter_context(running(name, Path(folder) / name, filled[name])) for name in names}
        for number in range(options.rounds):
            for name, server in servers.items():
                for operation, result in one_round(server, f"round-{number}", filled[name], options).items():
                    rates[name, operation].append(result)
        disk = file_system(Path(folder))
        starts = {name: restart(server) for name, server in servers.items()}
    print(table(names, rates, starts))
    print(
        f"\nObjects of {SIZE_BYTES} bytes, pages of {LIST_KEYS} keys; {options.concurrency} connections, one worker, "
        f"{os.cpu_count()} cores that server, engine and clients share, {disk}; medians of {options.rounds} rounds."
    )
    failed = {key: each.first_error for key, rounds in rates.items() for each in rounds if each.errors}
    for (name, operation), error in failed.items():
        print(f"{name} {operation}: {error}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
