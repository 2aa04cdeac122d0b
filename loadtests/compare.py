"""Compare BleepStore with its peers: measure each in turn with the same client.

    python -m loadtests.compare                 # beside MinIO, both as deployed: one disk, SSE-S3, four disks, four nodes
    python -m loadtests.compare --setup deployed,disks --setup deployed,nodes,latency
    python -m loadtests.compare --setup plain [--cases 'GET-1KiB-*,PUT-1KiB-16' | --all]
    python -m loadtests.compare --quick --setup tls --peers= --checkout ../before --cases GET-8MiB-4-sdk
    python -m loadtests.compare --peer other=http://127.0.0.1:9000,ACCESS,SECRET,PID
    python -m loadtests.compare --find          # instead of requests: `du` and `query`, beside `mc` on MinIO
    python -m loadtests.compare --report bench-results/compare-….json

Prints a table, writes every round as JSON, and writes the plots as PNG and HTML. loadtests/README.md explains the
results. The exit code is 1 if a request failed, and 2 if the comparison could not run.
"""

from __future__ import annotations

import argparse
import resource
import shutil
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from loadtests.features import find
from loadtests.support import (
    by_name,
    cases,
    checks,
    conditions,
    interrupts,
    peers,
    redundant,
    report,
    results,
    setups,
    wrk,
)
from loadtests.support.cases import Case
from loadtests.support.checks import StageFailed
from loadtests.support.network import Network
from loadtests.support.peers import FLOOR, OURS, PeerFailed, Server
from loadtests.support.results import OTHERS_SHARE_MAX, Comparison, ServerFacts
from loadtests.support.setups import PLAIN, Setup
from loadtests.support.stage import Stage
from loadtests.support.targets import print_all
from loadtests.support.turns import CLIENT_PROCESSES, Turns, pss_mb
from tests import ROOT
from tests.support.servers import ServerDied

RESULTS = ROOT / "bench-results"
QUIET_CHECK_S = 1.0
FREE_BYTES_MIN = 10 << 30
IN_EVERY_SETUP = ("minio",)  # the other stores run only in the plain setup
NOT_REPEATED_WITH_SSE = (cases.Kind.COLD, *cases.HANDSHAKE_KINDS, *cases.RESUMED_KINDS)  # keeps the default run short


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    try:
        if options.find:
            interrupts.end_in_order()
            options.data_dir.mkdir(parents=True, exist_ok=True)
            return print_all(find.compare(options.data_dir, options.find))
        comparisons = {path: results.read(path) for path in options.report} or _compare(options)
        for path, comparison in comparisons.items():
            comparison.base = options.base or comparison.base
            _tell(comparison, path.with_suffix(""), options)
        print(report.markdown(list(comparisons.values())))
        return 1 if any(each.failed() for each in comparisons.values()) else 0
    except (PeerFailed, ServerDied, StageFailed, ValueError, OSError) as error:
        _say(str(error))
        return 2


def _compare(options: argparse.Namespace) -> dict[Path, Comparison]:
    """Measure each setup on new servers. Return the results, by the file that they were written to."""
    chosen = {setup: _cases(setup, options) for setup in options.setups if _can_run(setup, options)}
    if not chosen:
        raise ValueError("no setup can run on this machine")
    interrupts.end_in_order()
    _allow_many_descriptors()
    options.data_dir.mkdir(parents=True, exist_ok=True)
    if shutil.disk_usage(options.data_dir).free < FREE_BYTES_MIN:
        _say(f"warning: less than {FREE_BYTES_MIN >> 30} GiB are free in {options.data_dir}")
    others = conditions.busy_share(QUIET_CHECK_S / 10 if options.quick else QUIET_CHECK_S)
    if others > OTHERS_SHARE_MAX:
        _say(f"warning: other programs use {others:.0%} of the processors, so the figures will be unreliable")
        if options.strict:
            raise ValueError("--strict needs an idle machine")
    path = options.output or RESULTS / f"compare-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    comparisons: dict[Path, Comparison] = {}
    for setup, its_cases in chosen.items():
        own = path.with_stem(f"{path.stem}-{setup.title.replace(',', '-')}") if len(options.setups) > 1 else path
        is_short = setup.sse and bool(comparisons) and not (options.cases or options.all)
        wanted = [case for case in its_cases if not (is_short and case.kind in NOT_REPEATED_WITH_SSE)]
        comparisons[own] = _measure(setup, wanted, own, others, options)
    return comparisons


def _can_run(setup: Setup, options: argparse.Namespace) -> bool:
    if lacking := redundant.lacks(setup, [options.only or OURS]):
        _say(f"warning: the setup {setup.title} is left out, because it needs {lacking}")
    return not lacking


def _cases(setup: Setup, options: argparse.Namespace) -> list[Case]:
    chosen = cases.chosen(options.cases, everything=options.all, default=_default_cases(setup, options))
    if not _wrk(setup, options) and any(case.kind in cases.RESUMED_KINDS for case in chosen):
        _say("warning: the cases with resumed sessions are left out, because they need wrk")
        chosen = [case for case in chosen if case.kind not in cases.RESUMED_KINDS]
    return chosen


def _default_cases(setup: Setup, options: argparse.Namespace) -> list[str]:
    if setup.is_redundant:
        return [name for pair in cases.REDUNDANT.values() for name in pair]
    return list(cases.DEFAULT if options.setups == [PLAIN] else cases.DEPLOYED)


def _wrk(setup: Setup, options: argparse.Namespace) -> str | None:
    """Return wrk's path, if it is to be used. It cannot spread its requests over nodes."""
    return None if options.own_client or setup.nodes else wrk.find()


def _measure(
    setup: Setup, chosen: Sequence[Case], path: Path, others: float, options: argparse.Namespace
) -> Comparison:
    _say(f"setup: {setup.title}")
    with ExitStack() as stack:
        directory = Path(tempfile.mkdtemp(prefix="compare-", dir=options.data_dir)).resolve()
        stack.callback(shutil.rmtree, directory, ignore_errors=True)
        is_brief = options.quick or setup.is_redundant
        one_worker_mb = (None, None) if is_brief else _one_worker_mb(directory / "one", setup, options)
        links = Network(stack, delayed=setup.latency) if setup.nodes else None
        servers = _start(stack, directory, setup, options, links)
        facts = [_facts(server) for server in servers]
        if servers[0].name == OURS:
            facts[0].memory.one_worker_idle_mb, facts[0].memory.one_worker_used_mb = one_worker_mb
        program = _wrk(setup, options)
        where = {"setup": setup.name} | conditions.conditions(directory, program)
        if links:
            where["round trip"] = links.round_trips()
        where["others before"] = f"{others:.0%} of all processors"
        where["measured for"] = f"{options.duration:g} s each, {CLIENT_PROCESSES} threads or processes of clients"
        base = options.base or next((server.name for server in servers if server.name != OURS), OURS)
        comparison = Comparison(base, conditions.cores(), where, facts)
        turns = Turns(options.rounds, options.duration, program, _say, directory, not options.quick, options.profile)
        turns.take(servers, chosen, comparison, path)
    return comparison


# -- servers -------------------------------------------------------------------------------------------------------


def _start(
    stack: ExitStack, directory: Path, setup: Setup, options: argparse.Namespace, links: Network | None
) -> list[Server]:
    """Start BleepStore, the peers in the order given, and the other checkouts. Raises: PeerFailed."""
    able = peers.PEERS if options.setups == [PLAIN] else IN_EVERY_SETUP
    named = options.peers if options.peers is not None else [name for name in able if peers.find(name)]
    started = [options.only] if options.only else [OURS, *named, *(each.name for each in options.checkout)]
    foreign = [peers.foreign(text, options.region) for text in options.peer]
    names = [*started, *(server.name for server in foreign)]
    if len(names) == 1 and not options.only:
        raise PeerFailed(f"there is no peer: set MINIO_BIN, or give --peers, --peer, --checkout or --only {OURS}")
    if len(set(names)) < len(names) or (options.base and options.base not in names):
        raise PeerFailed(f"the servers are {', '.join(names)}: their names must differ, and --base must be one of them")
    servers = []
    for name in started:
        server = stack.enter_context(
            by_name.running(name, directory, setup, links, options.checkout, options.server_flags)
        )
        servers.append(server)
        _say(f"{name} is process {', '.join(map(str, server.target.pids))}")
    return [*servers, *foreign]


def _facts(server: Server) -> ServerFacts:
    tls = f", {checks.negotiated(server.target)}" if server.target.tls else ""
    return ServerFacts(server.name, server.description + tls, server.processes)


def _one_worker_mb(directory: Path, setup: Setup, options: argparse.Namespace) -> tuple[float | None, float | None]:
    """Return BleepStore's memory with one worker: just after the start, and after a bucket and a few requests."""
    with peers.bleepstore(_made(directory), options.server_flags, workers="1", setup=setup) as server:
        started_mb = pss_mb(server)
        Stage(server).few_requests()
        return started_mb, pss_mb(server)


def _made(directory: Path) -> Path:
    directory.mkdir(parents=True)
    return directory


def _allow_many_descriptors() -> None:
    """Raise the open-file limit, which the servers inherit. Some cases open a thousand connections."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


# -- output --------------------------------------------------------------------------------------------------------


def _tell(comparison: Comparison, stem: Path, options: argparse.Namespace) -> None:
    """Print the table and the warnings, and write the plots."""
    print(report.text(comparison), end="\n\n")
    if options.plots and not options.quick and len(comparison.servers) > 1:
        from loadtests.support import plots

        for path in plots.write(comparison, stem):
            _say(f"written: {path}")
    busy = [each for each in comparison.cells if (each.median("others_share") or 0.0) > OTHERS_SHARE_MAX]
    if busy:
        _say(
            f"warning: others took over {OTHERS_SHARE_MAX:.0%} of the processors in {len(busy)} of {len(comparison.cells)} cells"
        )
    for cell in comparison.failed()[:20]:
        _say(f"{cell.case} at {cell.server}: {cell.errors} errors, the first: {cell.first_error}")


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m loadtests.compare", description="Compare BleepStore with its peers."
    )
    parser.add_argument(
        "--find",
        type=int,
        nargs="?",
        const=find.OBJECTS,
        metavar="OBJECTS",
        help="instead of the cases, compare `du` and `query` with `mc du` and `mc find --tags` on MinIO",
    )
    parser.add_argument(
        "--setup",
        dest="setups",
        type=setups.setup,
        action="append",
        metavar="FEATURES",
        help=f"{setups.HELP}. Can be repeated. Default: deployed alone, with sse, with disks, with nodes, and with "
        "nodes,latency; or plain if a peer needs that",
    )
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument(
        "--duration",
        type=float,
        default=2.0,
        metavar="SECONDS",
        help="duration of one measurement; wrk needs whole seconds",
    )
    parser.add_argument(
        "--cases", type=_words, default=(), metavar="PATTERNS", help="for example 'GET-1KiB-*,PUT-*-16'"
    )
    parser.add_argument("--all", action="store_true", help="measure every size, operation and number of clients")
    parser.add_argument("--list-cases", action="store_true", help="list all cases and exit")
    parser.add_argument(
        "--peers",
        type=_words,
        metavar="NAMES",
        help=f"peers to start, from {', '.join([*peers.PEERS, FLOOR, *peers.AUDITED])}; default: the stores that are installed and support the setup",
    )
    peers.add_checkout_option(parser)
    parser.add_argument("--only", metavar="NAME", help=f"start only this server: {OURS}, a peer or a checkout")
    parser.add_argument(
        "--quick",
        action="store_true",
        help="skip the plots, the memory of one worker, and the waits for an idle machine",
    )
    parser.add_argument(
        "--peer",
        action="append",
        default=[],
        metavar="NAME=URL,ACCESS,SECRET[,PID]",
        help="a server that is already running",
    )
    parser.add_argument(
        "--profile",
        default="",
        metavar="COMMAND",
        help="runs during each measurement, and then gets SIGINT. It may contain {case}, {server}, {pid} for the main "
        "process of the first node, and {pids} for all of the server's processes",
    )
    parser.add_argument("--base", default="", metavar="NAME", help="the peer that ratios refer to; default: the first")
    parser.add_argument("--region", default=peers.REGION, help="region of peers that are already running")
    parser.add_argument("--own-client", action="store_true", help="use our own client instead of wrk")
    parser.add_argument("--strict", action="store_true", help="refuse to start on a busy machine")
    parser.add_argument(
        "--data-dir",
        type=Path,
        default=RESULTS,
        metavar="DIR",
        help="directory in which the servers store their data",
    )
    parser.add_argument("--output", type=Path, metavar="FILE", help="JSON output; the plots are written next to it")
    parser.add_argument("--no-plots", dest="plots", action="store_false")
    parser.add_argument(
        "--report", type=Path, nargs="+", default=[], metavar="FILE", help="show saved results and exit"
    )
    parser.add_argument("server_flags", nargs="*", metavar="-- SERVER FLAG", help="passed to BleepStore")
    options = parser.parse_args(arguments)
    named = [*(options.peers or ()), *([options.only] if options.only else [])]
    needs_plain = options.peer or any(name in peers.PEERS and name not in IN_EVERY_SETUP for name in named)
    default = [each for each in setups.DEFAULT if not (each.is_redundant and FLOOR in named)]
    options.setups = options.setups or ([PLAIN] if needs_plain else default)
    if needs_plain and options.setups != [PLAIN]:
        parser.error("one of these peers supports only --setup plain")
    if options.list_cases:
        marked = _default_cases(options.setups[0], options)
        print("\n".join(f"{case.name}{'  *' if case.name in marked else ''}" for case in cases.every()))
        parser.exit()
    if options.rounds < 1 or options.duration <= 0:
        parser.error("--rounds and --duration must be greater than 0")
    known = [OURS, FLOOR, *peers.AUDITED, *peers.PEERS, *(each.name for each in options.checkout)]
    unknown = [name for name in named if name not in known]
    if unknown:
        parser.error(f"{unknown[0]} is unknown; use --peer for a server that is already running")
    return options


def _words(text: str) -> list[str]:
    return [word.strip() for word in text.split(",") if word.strip()]


if __name__ == "__main__":
    sys.exit(main())
