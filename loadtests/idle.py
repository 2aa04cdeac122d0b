"""Measure a new store's first start, and what it costs while idle, beside MinIO: one disk, four disks and four nodes.

    python -m loadtests.idle
    python -m loadtests.idle --setup disks --servers bleepstore,before --checkout ../before --starts 1

Prints a table in Markdown. loadtests/README.md explains the results. The exit code is 2 if a server did not start.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from loadtests.support import interrupts, peers, redundant, report, setups
from loadtests.support.network import Network
from loadtests.support.peers import OURS, PeerFailed, Server
from loadtests.support.setups import PLAIN, Setup
from loadtests.support.usage import Usage, device_written_bytes
from tests import ROOT

TITLES = {PLAIN: "One disk", Setup(disks=True): "Four disks", Setup(nodes=True): "Four nodes"}
DAY_S = 86_400


@dataclass(frozen=True)
class Started:
    starts_s: Sequence[float]
    pids: Sequence[int]


@dataclass(frozen=True)
class Figures:
    starts_s: Sequence[float]
    idle_s: float
    used: Usage  # this and the next while idle
    device_bytes: int | None


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    interrupts.end_in_order()
    options.data_dir.mkdir(parents=True, exist_ok=True)
    try:
        programs = {name: redundant.named(name, options.checkout, options.server_flags) for name in options.servers}
        with ExitStack() as stack:
            started = {}
            for setup in options.setups or TITLES:
                if lacking := redundant.lacks(setup, options.servers):
                    print(f"warning: the setup {setup.title} is left out, because it needs {lacking}", file=sys.stderr)
                    continue
                for name, program in programs.items():
                    started[setup, name] = _start(stack, program, setup, options)
            print(report.table(rows(dict(zip(started, _rest(list(started.values()), options), strict=True)))))
    except (PeerFailed, OSError) as error:
        print(error, file=sys.stderr)
        return 2
    return 0


def rows(measured: Mapping[tuple[Setup, str], Figures]) -> Iterator[list[str]]:
    yield ["", "First start, s", "Idle, % of a core", "Idle, GB written a day", "The whole device, GB a day"]
    for (setup, name), each in measured.items():
        start = f"{statistics.median(each.starts_s):.1f}"
        if len(each.starts_s) > 1:
            start += f" ({min(each.starts_s):.1f}–{max(each.starts_s):.1f})"
        core = f"{each.used.cpu_s / each.idle_s * 100:.2f}"
        if each.used.rqlited_cpu_s:
            core += f" (rqlited {each.used.rqlited_cpu_s / each.idle_s * 100:.2f})"
        written = (each.used.written_bytes, each.device_bytes)
        gb_a_day = (None if count is None else count / 1e9 / each.idle_s * DAY_S for count in written)
        yield [f"{TITLES.get(setup, setup.title)}, {name}", start, core, *(report.number(gb, 3) for gb in gb_a_day)]


def _start(stack: ExitStack, program: redundant.Program, setup: Setup, options: argparse.Namespace) -> Started:
    """Start new stores, one after another, and leave the last one running."""
    starts_s = []
    for _ in range(options.starts - 1):
        with _new_store(program, setup, options.data_dir) as server:
            starts_s.append(server.first_put_s)
    server = stack.enter_context(_new_store(program, setup, options.data_dir))
    return Started([*starts_s, server.first_put_s], server.target.pids)


def _rest(stores: Sequence[Started], options: argparse.Namespace) -> list[Figures]:
    """Measure all idle stores at once. The device's writes can be attributed only if there is just one."""
    time.sleep(options.settle)
    os.sync()
    before, device_before = [Usage.of(each.pids) for each in stores], device_written_bytes(options.data_dir)
    began_s = time.monotonic()
    time.sleep(options.seconds)
    used = [Usage.of(each.pids) - earlier for each, earlier in zip(stores, before, strict=True)]
    idle_s, device_after = time.monotonic() - began_s, device_written_bytes(options.data_dir)
    device_bytes = None
    if len(stores) == 1 and device_before is not None and device_after is not None:
        device_bytes = device_after - device_before
    return [Figures(each.starts_s, idle_s, own, device_bytes) for each, own in zip(stores, used, strict=True)]


@contextmanager
def _new_store(program: redundant.Program, setup: Setup, parent: Path) -> Iterator[Server]:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="idle-", dir=parent))).resolve()
        hosts = Network(stack, delayed=setup.latency).add_nodes(redundant.COUNT) if setup.nodes else ()
        os.sync()  # otherwise the server's first flush would also write the files of others
        server = stack.enter_context(redundant.running(program, directory, setup, hosts))
        pids = ", ".join(map(str, server.target.pids))
        print(f"{setup.title}: {server.description}: {server.first_put_s:.1f} s, process {pids}", file=sys.stderr)
        yield server


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m loadtests.idle", description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--setup",
        dest="setups",
        type=setups.setup,
        action="append",
        metavar="FEATURES",
        help="as in loadtests.compare. Can be repeated. Default: plain, disks and nodes",
    )
    parser.add_argument(
        "--servers",
        type=lambda text: text.split(","),
        metavar="NAMES",
        help=f"default: {OURS}, minio if it is installed, and the checkouts",
    )
    peers.add_checkout_option(parser)
    parser.add_argument("--starts", type=int, default=3, help="number of first starts of each server")
    parser.add_argument("--settle", type=float, default=250.0, metavar="SECONDS", help="pause after the last start")
    parser.add_argument("--seconds", type=float, default=300.0, help="duration of the idle measurement")
    parser.add_argument("--data-dir", type=Path, default=ROOT / "bench-results", metavar="DIR")
    parser.add_argument("server_flags", nargs="*", metavar="-- SERVER FLAG", help="passed to BleepStore")
    options = parser.parse_args(arguments)
    if options.starts < 1 or options.seconds <= 0 or options.settle < 0:
        parser.error("--starts and --seconds must be greater than 0, and --settle must not be negative")
    try:
        installed = ["minio"] if peers.find("minio") else []
    except PeerFailed as error:
        parser.error(str(error))
    options.servers = options.servers or [OURS, *installed, *(each.name for each in options.checkout)]
    return options


if __name__ == "__main__":
    sys.exit(main())
