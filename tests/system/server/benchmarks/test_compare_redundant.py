"""Tests the benchmarks on several disks and nodes: their network, the spread of requests, and what they count."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from loadtests.support import network, redundant, results, setups
from loadtests.support.network import Network
from loadtests.support.peers import PeerFailed
from loadtests.support.usage import Usage
from tests import ROOT
from tests.support import components
from tests.system.server.benchmarks.short_run import compared

pytestmark = [pytest.mark.full, pytest.mark.timeout(1_800)]


@pytest.fixture
def namespaces() -> None:
    components.require_root()
    components.require("ip")
    components.require("iptables")


@pytest.mark.usefixtures("namespaces")
@pytest.mark.parametrize("setup", ["deployed,disks", "deployed,nodes,latency"])
def test_a_checkout_runs_beside_this_one_with_its_own_rqlited(tmp_path: Path, setup: str) -> None:
    own = tmp_path / "before" / ".tools" / "rqlite" / "bin" / "rqlited"
    own.parent.mkdir(parents=True)
    own.symlink_to(components.require_database("rqlited"))
    (tmp_path / "before" / "app").symlink_to(ROOT / "app")
    flags = ["--peers=", f"--checkout={tmp_path}/before", "--cases=GET-256KiB-16-sdk,PUT-4KiB-1-fresh"]
    compared(tmp_path, f"--setup={setup}", *flags)
    comparison = results.read(tmp_path / "all.json")
    assert [str(own) in each.description for each in comparison.servers] == [False, True]
    assert ("round trip" in comparison.conditions) == ("nodes" in setup)
    for server in ("bleepstore", "before"):
        cell = comparison.cell("PUT-4KiB-1-fresh", server)
        assert cell is not None
        assert 0 < (cell.median("rqlited_cpu_us") or 0) < (cell.median("server_cpu_us") or 0)
    assert processes_in(tmp_path) == []


@pytest.mark.usefixtures("namespaces")
def test_only_packets_between_two_nodes_are_delayed() -> None:
    with ExitStack() as stack:
        links = Network(stack, delayed=True)
        one, other = links.add_nodes(2)
        network.round_trip_s(links.clients, other)
        network.round_trip_s(other, other)
        with other.entered():
            assert queued_packets() == 0
        assert network.round_trip_s(one, other) >= network.DELAY_S
        with other.entered():
            assert queued_packets() >= network.ROUND_TRIPS


@pytest.mark.usefixtures("namespaces")
def test_the_network_leaves_the_machines_own_unchanged() -> None:
    before = os.readlink("/proc/thread-self/ns/net"), socket.if_nameindex()
    with ExitStack() as stack:
        hosts = Network(stack, delayed=False).add_nodes(2)
        assert socket.if_nameindex() != before[1]
    assert (os.readlink("/proc/thread-self/ns/net"), socket.if_nameindex()) == before
    assert not any(host.namespace.exists() for host in hosts)


def test_a_server_that_exits_is_reported_with_its_log(tmp_path: Path) -> None:
    program = redundant.named("bleepstore", flags=["--no-such-flag"])
    with pytest.raises(PeerFailed, match="--no-such-flag"), redundant.running(program, tmp_path, setups.PLAIN):
        pass


def test_usage_includes_children_that_have_exited() -> None:
    before = Usage.of([os.getpid()])
    subprocess.run([sys.executable, "-c", "import time\nwhile time.process_time() < 0.2: pass"], check=True)
    assert (Usage.of([os.getpid()]) - before).cpu_s >= 0.15  # the kernel rounds the time of exited processes


@pytest.mark.usefixtures("namespaces")
def test_the_idle_benchmark_has_a_row_for_each_setup_and_server(tmp_path: Path) -> None:
    components.require_database("rqlited")
    flags = ["--starts=1", "--settle=0", "--seconds=0.1", f"--data-dir={tmp_path}"]
    environ = os.environ | {"MINIO_BIN": components.require("minio")}
    done = subprocess.run(
        [sys.executable, "-m", "loadtests.idle", *flags], cwd=ROOT, env=environ, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert [line.split(" | ")[0] for line in done.stdout.splitlines()[2:]] == [
        f"| {setup}, {name}" for setup in ("One disk", "Four disks", "Four nodes") for name in ("bleepstore", "minio")
    ]
    assert list(tmp_path.iterdir()) == processes_in(tmp_path) == []


def queued_packets() -> int:
    """Return the number of packets that have entered the queue of this thread's namespace."""
    return int(Path("/proc/thread-self/net/netfilter/nfnetlink_queue").read_text().split()[7])


def processes_in(directory: Path) -> list[Path]:
    """Return the processes whose working directory is below `directory`."""
    return [each for each in Path("/proc").glob("[0-9]*") if str(directory) in working_directory(each)]


def working_directory(process: Path) -> str:
    try:
        return os.readlink(process / "cwd")
    except OSError:  # the process has exited
        return ""
