"""Compare a cluster of three BleepStore nodes with three Garage nodes, all on this machine.

    python -m loadtests.clusters.cluster [--rounds 3] [--duration 2] [--no-tls] [--only 'PUT 1 MiB'] [-- SERVER FLAGS]

Prints Markdown tables, which loadtests/README.md explains. The exit code is 1 if a request failed, and 2 if the
comparison could not run. A missed target does not change the exit code.
"""

from __future__ import annotations

import argparse
import dataclasses
import os
import statistics
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from loadtests.support import conditions, peers, wrk
from loadtests.support.cases import MIB, Case
from loadtests.support.checks import StageFailed
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import Answers, Job
from loadtests.support.peers import PeerFailed, Server
from loadtests.support.results import OTHERS_SHARE_MAX
from loadtests.support.stage import Stage
from tests import ROOT
from tests.support.process_tree import cpu_s, own_bytes, pss_bytes
from tests.support.servers import ServerDied

NODES = 3
IDLE_TARGET_MB = 120
HOT_OBJECTS = 100  # so few that a node reads each of them many times in the second for which it caches them


class Row(NamedTuple):
    """A line of the table. `target` is the intended ratio of BleepStore's request rate to Garage's."""

    title: str
    case: Case
    target: float
    consistency: str = "linearizable"
    objects_max: int | None = None


ROWS = (
    Row("PUT 1 KiB", Case("PUT", "1KiB", 16), 1.0),
    Row("PUT 1 KiB", Case("PUT", "1KiB", 96), 1.8),
    Row("GET 1 KiB, linearizable", Case("GET", "1KiB", 16), 0.3),
    Row("GET 1 KiB, linearizable", Case("GET", "1KiB", 96), 0.6),
    Row("GET 1 KiB, repeated, `bounded`", Case("GET", "1KiB", 16), 2.0, "bounded", HOT_OBJECTS),
    Row("GET 1 KiB, repeated, `bounded`", Case("GET", "1KiB", 96), 2.0, "bounded", HOT_OBJECTS),
    Row("PUT 1 MiB", Case("PUT", "1MiB", 16), 1.5),
    Row("GET 1 MiB", Case("GET", "1MiB", 16), 1.5),
)


class RequestsFailed(RuntimeError):
    """A server gave wrong responses, or none."""


class Sample(NamedTuple):
    """One measurement of a cluster. `cpu_ms` is the CPU time of all its processes for one request."""

    per_s: float
    cpu_ms: float


class Pair(NamedTuple):
    """The measurements of one round."""

    ours: Sample
    garage: Sample


class Nodes:
    """A running cluster and its test objects. All requests name the first node as their host, as if it were a proxy."""

    def __init__(self, servers: Sequence[Server], wrk_program: str) -> None:
        self.servers = servers
        self.stage = Stage(servers[0])
        self._wrk_program = wrk_program
        self.stage.few_requests()
        for server in servers[1:]:
            Stage(server).few_requests()
        self.idle_mb = [(pss_bytes(pid) / 1e6, own_bytes(pid) / 1e6) for pid in self._pids]

    @property
    def _pids(self) -> list[int]:
        return [server.target.pid for server in self.servers if server.target.pid is not None]

    def measure(self, row: Row, duration_s: int) -> Sample:
        """Send the row's requests to all nodes at once, with one wrk for each. Raises: RequestsFailed."""
        case = row.case
        job = self.stage.prepare(case, duration_s).work
        assert isinstance(job, Job)
        least_bytes = case.size_bytes if case.operation == "GET" else 0

        def send(number: int) -> Answers:
            requests = job.requests[: row.objects_max] if job.repeats else job.requests[number::NODES]
            share = dataclasses.replace(job, requests=requests)
            target, connections = self.servers[number].target, len(range(number, case.clients, NODES))
            return wrk.run(self._wrk_program, target, share, connections, 1, duration_s, least_bytes)

        conditions.settle()
        before_s = sum(map(cpu_s, self._pids))
        with ThreadPoolExecutor(NODES) as threads:
            answers = list(threads.map(send, range(NODES)))
        return sample_of(f"{case.name} on {self.servers[0].name}", answers, sum(map(cpu_s, self._pids)) - before_s)


def sample_of(what: str, answers: Sequence[Answers], used_s: float) -> Sample:
    """Combine the results of all nodes. Raises: RequestsFailed if any node gave an error or completed no request."""
    for number, each in enumerate(answers, 1):
        if each.errors or not each.requests:
            raise RequestsFailed(f"{what}, node {number}: {each.first_error or 'no request was completed'}")
    requests = sum(each.requests for each in answers)
    return Sample(sum(each.requests / each.elapsed_s for each in answers), used_s * 1e3 / requests)


def table(measured: Mapping[Row, Sequence[Pair]]) -> Iterator[str]:
    """Yield the lines of the table. Each figure is the median of the rounds, and a ratio is taken within each round."""
    yield (
        "| Operation | Connections | BleepStore, requests/s | Garage, requests/s | Ratio (range) | Target "
        "| BleepStore, CPU ms | Garage, CPU ms |"
    )
    yield "|---|" + "---:|" * 7
    for row in filter(measured.__contains__, ROWS):
        ours, garage = (_median(samples) for samples in zip(*measured[row], strict=True))
        ratios = [pair.ours.per_s / pair.garage.per_s for pair in measured[row]]
        ratio = statistics.median(ratios)
        yield (
            f"| {row.title} | {row.case.clients} | {ours.per_s:,.0f} | {garage.per_s:,.0f} "
            f"| {ratio:.2f} ({min(ratios):.2f}–{max(ratios):.2f}) | {row.target}{', missed' * (ratio < row.target)} "
            f"| {ours.cpu_ms:.3g} | {garage.cpu_ms:.3g} |"
        )


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    end_in_order()
    try:
        garage_program, wrk_program = peers.find("garage"), wrk.find()
        if garage_program is None or wrk_program is None:
            raise PeerFailed("this benchmark needs wrk and Garage: put both on the PATH, or set GARAGE_BIN")
        options.data_dir.mkdir(parents=True, exist_ok=True)
        if (others := conditions.busy_share(1.0)) > OTHERS_SHARE_MAX:
            _say(f"warning: other programs use {others:.0%} of the processors, so the figures will be unreliable")
        with tempfile.TemporaryDirectory(prefix="cluster-", dir=options.data_dir) as folder:
            print("\n".join(_compare(Path(folder), garage_program, wrk_program, options)))
    except (RequestsFailed, StageFailed) as error:
        _say(f"requests failed: {error}")
        return 1
    except (RuntimeError, ServerDied, OSError) as error:
        _say(str(error))
        return 2
    return 0


def _compare(folder: Path, garage_program: str, wrk_program: str, options: argparse.Namespace) -> list[str]:
    """Measure the chosen rows, and return the lines of the report. Each read consistency gets a new cluster."""
    rows = [row for row in ROWS if options.only in row.title]
    measured: dict[Row, list[Pair]] = {}
    idle_mb: dict[str, list[tuple[float, float]]] = {}
    with peers.garage_nodes([_made(folder / f"garage{n}") for n in range(NODES)], garage_program) as servers:
        garage = Nodes(servers, wrk_program)
        for consistency in dict.fromkeys(row.consistency for row in rows):
            flags = ["--cluster.read_consistency", consistency, *options.server_flags]
            with peers.bleepstore_nodes(_made(folder / consistency), flags, options.workers) as servers:
                ours = Nodes(servers, wrk_program)
                idle_mb.setdefault("BleepStore", ours.idle_mb)
                for row in rows:
                    if row.consistency == consistency:
                        measured[row] = _rounds(row, (ours, garage), options.rounds, options.duration)
    facts = conditions.conditions(folder, wrk_program) | {
        "BleepStore": " ".join([f"--workers {options.workers}", *options.server_flags]),
        "Garage": garage.servers[0].description,
        "rounds": f"{options.rounds} of {options.duration} s, twice as long for 1 MiB",
    }
    memory = _memory_table(idle_mb | {"Garage": garage.idle_mb})
    return [*table(measured), "", *memory, "", *(f"{name}: {value}" for name, value in facts.items())]


def _rounds(row: Row, clusters: Sequence[Nodes], rounds: int, duration_s: int) -> list[Pair]:
    if row.case.size_bytes >= MIB:
        duration_s *= 2  # wrk does not count the requests that are unfinished at the end, and these take long
    for each in clusters:
        each.stage.check(row.case)
        each.measure(row, max(1, duration_s // 2))  # to warm up
    pairs = []
    for _ in range(rounds):
        pairs.append(Pair(*(each.measure(row, duration_s) for each in clusters)))
        _say(
            f"{row.title}, {row.case.clients}: " + ", ".join(f"{s.per_s:,.0f}/s, {s.cpu_ms:.3g} ms" for s in pairs[-1])
        )
    return pairs


def _memory_table(idle_mb: Mapping[str, Sequence[tuple[float, float]]]) -> Iterator[str]:
    yield "| Idle memory, MB: PSS (private) | Node 1 | Node 2 | Node 3 | Target |"
    yield "|---|" + "---:|" * 4
    for name, nodes in idle_mb.items():
        target = "" if name == "Garage" else f"{IDLE_TARGET_MB}{', missed' * (max(nodes)[0] > IDLE_TARGET_MB)}"
        yield f"| {name} | {' | '.join(f'{pss:.0f} ({private:.0f})' for pss, private in nodes)} | {target} |"


def _median(samples: Sequence[Sample]) -> Sample:
    return Sample(*map(statistics.median, zip(*samples, strict=True)))


def _made(directory: Path) -> Path:
    directory.mkdir()
    return directory


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "python -m loadtests.clusters.cluster", description="Compare three nodes with Garage."
    )
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument(
        "--duration", type=int, default=2, metavar="SECONDS", help="of one measurement; doubled for 1 MiB"
    )
    parser.add_argument("--only", default="", metavar="TEXT", help="measure the rows whose title contains this text")
    parser.add_argument("--no-tls", action="store_true", help="set cluster.tls to false; Garage always encrypts")
    parser.add_argument(
        "--workers",
        type=int,
        default=max(1, conditions.cores() // NODES),
        help="workers of each BleepStore node; default: a third of the cores",
    )
    parser.add_argument("--data-dir", type=Path, default=ROOT / "bench-results", help="directory for the nodes' data")
    parser.add_argument("server_flags", nargs="*", metavar="-- SERVER FLAG", help="passed to BleepStore")
    options = parser.parse_args(arguments)
    if min(options.rounds, options.duration, options.workers) < 1:
        parser.error("--rounds, --duration and --workers must be at least 1")
    if not any(options.only in row.title for row in ROWS):
        parser.error(f"no row's title contains {options.only!r}")
    options.data_dir = Path(os.path.abspath(options.data_dir))
    options.server_flags = [*options.server_flags, *(["--cluster.tls", "false"] if options.no_tls else [])]
    return options


if __name__ == "__main__":
    sys.exit(main())
