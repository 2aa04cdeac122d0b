"""Time every S3, IAM and STS operation that MinIO also has, beside MinIO.

    python -m loadtests.operations                       # one disk, four disks and four nodes
    python -m loadtests.operations --setup plain --operations '*Tagging,ListBuckets' --clients 1
    python -m loadtests.operations --setup disks --operations 'Delete*' --peers= --checkout ../before

Prints a table for each setup. loadtests/README.md explains the method. The exit code is 1 if a response was wrong, and
2 if the comparison could not run.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from loadtests.operations import servers, timing
from loadtests.operations.table import OPERATIONS
from loadtests.support import interrupts, peers, redundant, setups
from loadtests.support.checks import StageFailed
from loadtests.support.peers import OURS, PeerFailed
from loadtests.support.setups import PLAIN, Setup
from tests import ROOT
from tests.support.servers import ServerDied

SETUPS = (PLAIN, Setup(disks=True), Setup(nodes=True))


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    interrupts.end_in_order()
    options.data_dir.mkdir(parents=True, exist_ok=True)
    try:
        return int(sum(_compare(setup, options) for setup in options.setups or SETUPS) > 0)
    except (PeerFailed, ServerDied, StageFailed, OSError) as error:
        print(error, file=sys.stderr)
        return 2


def _compare(setup: Setup, options: argparse.Namespace) -> int:
    """Print the table of one setup. Return the number of operations that failed."""
    names = [OURS, *options.peers, *(each.name for each in options.checkout)]
    if lacking := redundant.lacks(setup, names):
        raise PeerFailed(f"the setup {setup.title} needs {lacking}; choose others with --setup")
    rounds, failures = timing.Timing(options.rounds, options.duration, options.profile), 0
    rows: list[timing.Row] = []
    with (
        tempfile.TemporaryDirectory(prefix="operations-", dir=options.data_dir) as directory,
        servers.running(names, Path(directory).resolve(), setup, options.checkout, options.flags) as callers,
    ):
        try:
            for operation in (each for each in options.operations if each.runs_in(setup)):
                print(f"{setup.title}: {operation.name}", file=sys.stderr, flush=True)
                try:
                    rows += rounds.rows(callers, operation, options.clients)
                except StageFailed as error:
                    print(f"FAILED {operation.name}: {error}", flush=True)
                    failures += 1
        finally:  # an interrupted run still shows what it has measured
            print(timing.text(setup, names, rows), flush=True)
    return failures


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    def words(text: str) -> list[str]:
        return [word for word in text.split(",") if word]

    parser = argparse.ArgumentParser(
        prog="python -m loadtests.operations", description="Time every operation beside MinIO."
    )
    add = parser.add_argument
    add(
        "--setup",
        dest="setups",
        type=setups.setup,
        action="append",
        metavar="FEATURES",
        help=f"{setups.HELP}. Can be repeated. Default: plain, disks and nodes",
    )
    add("--operations", type=words, default=["*"], metavar="PATTERNS", help="for example '*Tagging,PutObject-*'")
    add("--skip", type=words, default=[], metavar="PATTERNS", help="leave out these operations")
    add("--list", action="store_true", help="list the operations and exit")
    add(
        "--clients",
        type=lambda text: list(map(int, words(text))),
        default=[1, 16],
        metavar="NUMBERS",
        help="default: 1,16",
    )
    add("--rounds", type=int, default=3)
    add("--duration", type=float, default=0.08, metavar="SECONDS", help="of one round")
    add("--peers", type=words, default=["minio"], metavar="NAMES", help="minio, or nothing")
    peers.add_checkout_option(parser)
    add("--profile", default="", metavar="COMMAND", help="runs during each round, as in loadtests.compare")
    add(
        "--data-dir",
        type=Path,
        default=ROOT / "bench-results",
        metavar="DIR",
        help="where the servers store their data",
    )
    add("flags", nargs="*", metavar="-- SERVER FLAG", help="passed to BleepStore")
    options = parser.parse_args(arguments)
    options.operations = [
        each
        for each in OPERATIONS
        if any(fnmatchcase(each.name, pattern) for pattern in options.operations)
        and not any(fnmatchcase(each.name, pattern) for pattern in options.skip)
    ]
    if not options.operations:
        parser.error("no operation matches; see --list")
    if min(options.rounds, options.duration, *options.clients) <= 0:
        parser.error("--rounds, --duration and --clients must be greater than 0")
    if options.list:
        print("\n".join(each.name for each in options.operations))
        parser.exit()
    return options


if __name__ == "__main__":
    sys.exit(main())
