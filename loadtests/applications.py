"""Compare BleepStore with MinIO on whole jobs of real applications, with TLS and a narrow user.

    python -m loadtests.applications --rounds 5
    python -m loadtests.applications --jobs s5cmd,hadoop --checkout ../before
    python -m loadtests.applications --jobs s5cmd --servers bleepstore --requests
    python -m loadtests.applications --servers bleepstore --profile 'perf record -g -p {pids} -o {job}.perf'

Needs root, and the applications that `make test-deps` installs. loadtests/README.md explains the results. The exit code
is 2 if a job failed or the comparison could not run. A missed aim is only reported.
"""

from __future__ import annotations

import argparse
import os
import re
import statistics
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from loadtests.support import interrupts, peers, report
from loadtests.support.peers import OURS, PeerFailed, Server
from loadtests.support.profiler import profiling
from loadtests.support.setups import Setup
from tests import ROOT
from tests.clients.applications import clickhouse, hadoop, mountpoint, pgbackrest, registry, s5cmd
from tests.clients.applications.workspace import Application, prepared
from tests.support.components import require
from tests.support.namespaces import own_network
from tests.support.process_tree import exact_cpu_s

JOBS = {
    each.APPLICATION.name: each.APPLICATION for each in (pgbackrest, s5cmd, hadoop, mountpoint, clickhouse, registry)
}
MINIO = "minio"
TLS = Setup(tls=True)
MEAN_RATIO_MAX, JOB_RATIO_MAX = 0.55, 0.9  # the aims for the server's CPU time, as ratios to MinIO's


@dataclass(frozen=True)
class Run:
    """One job on one server. `requests` counts by operation and status. It is empty for MinIO, which logs none."""

    wall_s: float
    cpu_s: float
    connections: int
    requests: Counter[str]


Runs = Mapping[str, Mapping[str, Sequence[Run]]]  # the rounds, by server and job


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    interrupts.end_in_order()
    try:
        runs = _compare(options)
    except (PeerFailed, AssertionError, OSError, pytest.skip.Exception, pytest.fail.Exception) as error:
        print(error, *getattr(error, "__notes__", ()), sep="\n", file=sys.stderr)
        return 2
    print(summary(runs))
    if options.requests:
        print(f"\n{report.table(_requests(runs))}")
    return 0


def summary(runs: Runs) -> str:
    """Return a table of each server's medians, and for each server but MinIO a table of its ratios to MinIO."""
    parts = [report.table(_medians(runs))]
    for server in runs:
        if server != MINIO and MINIO in runs:
            parts.append(_compared(server, runs))
    return "\n\n".join(parts)


def _compare(options: argparse.Namespace) -> Runs:
    runs: dict[str, dict[str, list[Run]]] = {name: defaultdict(list) for name in options.servers}
    options.data_dir.mkdir(parents=True, exist_ok=True)
    with own_network(), ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="applications-", dir=options.data_dir)))
        servers = [_start(stack, name, directory.resolve() / name, options) for name in options.servers]
        for number in range(1, options.rounds + 1):
            for job in options.jobs:
                for server in servers:
                    run = _measure(JOBS[job], server, options.profile)
                    runs[server.name][job].append(run)
                    figures = f"{run.wall_s:.1f} s, {run.cpu_s:.3f} s of CPU time"
                    print(f"round {number}, {job} on {server.name}: {figures}", file=sys.stderr)
    return runs


def _start(stack: ExitStack, name: str, directory: Path, options: argparse.Namespace) -> Server:
    directory.mkdir()
    if name == MINIO:
        starting = peers.minio(directory, peers.find(MINIO) or require(MINIO), setup=TLS)
    else:
        checkout = options.checkouts[name]
        # The audit hook in tests/support/guard would cost CPU time, and this network has no address that it could block.
        environ = {"PYTHONPATH": f"{checkout}/app"}
        environ["OPENSSL_CONF"] = os.devnull  # the machine's choice of key exchange would apply to only one server
        starting = peers.bleepstore(directory, options.server_flags, environ=environ, setup=TLS, checkout=checkout)
    server = stack.enter_context(starting)
    print(f"{name} is process {server.target.pid}: {server.description}", file=sys.stderr)
    return replace(server, name=name, directory=directory)


def _measure(job: Application, server: Server, profiler: str) -> Run:
    pid = server.target.pid
    assert pid is not None
    with prepared(job, server) as work:
        os.sync()  # otherwise the server's first flush would also write the files of the preparation
        with profiling(profiler, [pid], job=job.name, server=server.name):
            connections, cpu_s, began_s = _accepted_connections(), exact_cpu_s(pid), time.monotonic()
            job.life_cycle(work)
            wall_s, cpu_s = time.monotonic() - began_s, exact_cpu_s(pid) - cpu_s
            connections = _accepted_connections() - connections
    return Run(wall_s, cpu_s, connections, _logged_requests(server, user=work.bucket))


def _accepted_connections() -> int:
    """Return the number of TCP connections that have been accepted in our network namespace."""
    lines = Path("/proc/thread-self/net/snmp").read_text().splitlines()
    names, values = (line.split() for line in lines if line.startswith("Tcp:"))
    return int(values[names.index("PassiveOpens")])


def _logged_requests(server: Server, user: str) -> Counter[str]:
    if server.name == MINIO or server.directory is None:
        return Counter()
    log = (server.directory / "data.log").read_text()
    found = re.findall(rf" operation=(\S+) .*status=(\d+) .* principal={user} ", log)
    return Counter(f"{operation} {status}" for operation, status in found)


def _medians(runs: Runs) -> Iterator[list[str]]:
    columns = {"cpu_s": ("CPU s", 3), "wall_s": ("wall s", 1), "connections": ("connections", 0)}
    yield ["Job", *(f"{server}, {title}" for title, _ in columns.values() for server in runs)]
    for job in next(iter(runs.values())):
        cells = [
            report.number(statistics.median(getattr(run, figure) for run in jobs[job]), digits)
            for figure, (_, digits) in columns.items()
            for jobs in runs.values()
        ]
        yield [job, *cells]


def _compared(server: str, runs: Runs) -> str:
    cpu, wall = (_ratios(runs[server], runs[MINIO], figure) for figure in ("cpu_s", "wall_s"))
    rows = [[f"{server}, × {MINIO}: median (range)", "Server's CPU time", "Wall time"]]
    rows += [[job, _spread(cpu[job]), _spread(wall[job])] for job in cpu]
    cpu_mean, wall_mean = (statistics.geometric_mean(map(statistics.median, each.values())) for each in (cpu, wall))
    rows.append(["geometric mean", f"{cpu_mean:.2f}", f"{wall_mean:.2f}"])
    above = [job for job, ratios in cpu.items() if statistics.median(ratios) > JOB_RATIO_MAX]
    return (
        f"{report.table(iter(rows))}\n\n"
        f"* CPU time of at most {MEAN_RATIO_MAX} in the mean: {'met' if cpu_mean <= MEAN_RATIO_MAX else 'missed'}\n"
        f"* No job above {JOB_RATIO_MAX}: {'missed by ' + ', '.join(above) if above else 'met'}"
    )


def _ratios(
    ours: Mapping[str, Sequence[Run]], theirs: Mapping[str, Sequence[Run]], figure: str
) -> dict[str, list[float]]:
    """Return each job's ratio in each round."""
    return {
        job: [getattr(one, figure) / getattr(other, figure) for one, other in zip(ours[job], theirs[job], strict=True)]
        for job in ours
    }


def _spread(ratios: Sequence[float]) -> str:
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f})"


def _requests(runs: Runs) -> Iterator[list[str]]:
    yield ["Requests in the last round, by operation and status", "Count"]
    for server, jobs in runs.items():
        for job, rounds in jobs.items():
            yield from ([f"{server}, {job}: {kind}", f"{count:,}"] for kind, count in rounds[-1].requests.most_common())


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--jobs", default=",".join(JOBS), metavar="NAMES", help="default: %(default)s")
    parser.add_argument("--servers", metavar="NAMES", help=f"default: {OURS}, {MINIO} and every --checkout")
    peers.add_checkout_option(parser)
    parser.add_argument("--requests", action="store_true", help="count each job's requests by operation and status")
    parser.add_argument(
        "--profile",
        default="",
        metavar="COMMAND",
        help="runs during each job, and then gets SIGINT. It may contain {job}, {server}, {pid} for the server's main "
        "process, and {pids} for all of its processes",
    )
    parser.add_argument(
        "--data-dir",
        type=Path,
        default=ROOT / "bench-results",
        metavar="DIR",
        help="where the servers store their data",
    )
    parser.add_argument("server_flags", nargs="*", metavar="-- SERVER FLAG", help="passed to BleepStore")
    options = parser.parse_args(arguments)
    options.checkouts = {OURS: ROOT} | {each.name: each for each in options.checkout}
    servers = [OURS, MINIO, *(each.name for each in options.checkout)]
    if len(set(servers)) < len(servers):
        parser.error(f"the servers are {', '.join(servers)}: their names must differ")
    options.jobs = options.jobs.split(",")
    options.servers = options.servers.split(",") if options.servers else servers
    for chosen, known in ((options.jobs, list(JOBS)), (options.servers, servers)):
        if unknown := [name for name in chosen if name not in known]:
            parser.error(f"{unknown[0]} is not one of {', '.join(known)}")
    if options.rounds < 1:
        parser.error("--rounds must be greater than 0")
    return options


if __name__ == "__main__":
    sys.exit(main())
