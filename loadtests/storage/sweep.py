"""Measure whether the sweep keeps up with the fastest overwrites that a server accepts.

    python -m loadtests.storage.sweep [--setups sqlite,slow,multipart,postgres,disks,nodes] [--duration 30]

Clients replace fifty objects of 1 KiB, each of which is a blob, and the grace period is one second. The table shows the
garbage that is made and deleted in a second, and the longest that any of it has waited. `slow` adds 10 ms to every sync,
and needs a C compiler. The exit code is 1 if a request failed, or if garbage waited for more than WAIT_MAX_S.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from bleepstore.core.ownership.monitor import ALLOWED_TTL_S
from loadtests.support import peers
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import Job, Result, Work, measure
from loadtests.support.multipart import Uploads
from loadtests.support.peers import Server
from tests.support import engines
from tests.support.servers import OWN, with_own_place
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.reliability.counting import samples

FLAGS = ("--storage.garbage_grace_s", "1", "--storage.inline_max_bytes", "0")
BUCKET = "sweep"
KEYS = [f"key{number}" for number in range(50)]
BODY = bytes(1_024)
WAIT_MAX_S = 15.0  # three periods of the sweep
SLOW_SYNCS = """
#include <sys/syscall.h>
#include <unistd.h>
int fsync(int fd) { usleep(10000); return syscall(SYS_fsync, fd); }
int fdatasync(int fd) { usleep(10000); return syscall(SYS_fdatasync, fd); }
"""


@contextmanager
def running(setup: str, directory: Path) -> Iterator[list[Server]]:
    """Run the servers of a set-up. Any name that the module's description does not list is a metadata engine."""
    if setup == "nodes":
        with peers.bleepstore_nodes(directory, FLAGS) as nodes:
            yield nodes
        return
    flags, engine = [*FLAGS], "sqlite" if setup in ("slow", "multipart", "disks") else setup
    with engines.running(engine, directory) as variables:
        environ = with_own_place(variables, engine)
        OWN.clear()
        if setup == "disks":
            disks = [directory / f"disk{number}" for number in range(4)]
            for disk in disks:
                disk.mkdir()
            flags += ["--storage.backend", "erasure", "--storage.erasure.disks", ",".join(map(str, disks))]
        if setup == "slow":
            environ["LD_PRELOAD"] = str(directory / "slow.so")
            command = ["cc", "-shared", "-fPIC", "-xc", "-", "-o", environ["LD_PRELOAD"]]
            subprocess.run(command, input=SLOW_SYNCS.encode(), check=True)
        with peers.bleepstore(directory, flags, environ=environ) as server:
            yield [server]


def prepare(servers: Sequence[Server]) -> None:
    """Create the bucket, and wait until the sweep deletes. In a new cluster, that takes a few minutes."""
    head = servers[0].signer.head
    put = head("PUT", f"/{BUCKET}/first", len(BODY)) + BODY
    overwrite_and_wait(servers, [head("PUT", f"/{BUCKET}", 0), put, put])
    if len(servers) > 1:
        time.sleep(ALLOWED_TTL_S)  # the first node may have remembered a permission from before the others started
        overwrite_and_wait(servers, [put])


def overwrite_and_wait(servers: Sequence[Server], requests: list[bytes]) -> None:
    before = deleted(servers)
    measure(servers[0].target, Job("PUT", requests, b"", repeats=False), 1, 1, LONG_PATIENCE_S)
    wait_until(lambda: deleted(servers) > before, "the first delete", LONG_PATIENCE_S)


def deleted(servers: Sequence[Server]) -> float:
    labels = ("action", "blobs_deleted"), ("task", "sweep")
    return sum(metric(server, "background_actions_total", *labels) for server in servers)


def overwrite(
    servers: Sequence[Server], is_multipart: bool, clients: int, duration_s: float
) -> tuple[list[Result], float]:
    """Load all servers at once. Return their results, and the highest age of the backlog."""

    def load(server: Server) -> Result:
        signer, connections = server.signer, clients // len(servers)
        work: Work = Job("PUT", [signer.head("PUT", f"/{BUCKET}/{key}", len(BODY)) for key in KEYS], BODY, True)
        if is_multipart:
            work = Uploads(signer, BUCKET, KEYS * 10_000, 1, BODY)
        return measure(server.target, work, connections, connections if is_multipart else 1, duration_s)[0]

    waited_s = 0.0
    with ThreadPoolExecutor(len(servers)) as threads:
        loads = [threads.submit(load, server) for server in servers]
        while not all(each.done() for each in loads):
            time.sleep(1)
            waited_s = max(waited_s, metric(servers[0], "garbage_backlog_age_seconds"))
    return [each.result() for each in loads], waited_s


def metric(server: Server, name: str, *labels: tuple[str, str]) -> float:
    with urllib.request.urlopen(f"{server.signer.endpoint}/metrics") as response:
        return samples(response.read().decode(), f"bleepstore_{name}").get(labels, 0.0)


def background_events(directory: Path) -> list[str]:
    """Return what the servers have logged apart from requests, oldest first. It tells why the sweep lagged."""
    lines = (f"{line} ({log.stem})" for log in directory.glob("*log") for line in log.read_text().splitlines())
    return sorted(line for line in lines if " request.finished " not in line)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m loadtests.storage.sweep", description=__doc__.partition("\n")[0])
    parser.add_argument("--setups", default="sqlite,slow,multipart,postgres,disks,nodes")
    parser.add_argument("--duration", type=float, default=30.0, metavar="SECONDS")
    parser.add_argument("--clients", type=int, default=48)
    options = parser.parse_args(arguments)
    end_in_order()
    print("| Set-up | Overwrites/s | Deleted/s | Longest wait |\n|---|---:|---:|---:|")
    is_good = True
    for setup in options.setups.split(","):
        with tempfile.TemporaryDirectory() as directory, running(setup, Path(directory)) as servers:
            prepare(servers)
            results, waited_s = overwrite(servers, setup == "multipart", options.clients, options.duration)
            deleted_per_s = deleted(servers) / options.duration
            if waited_s > WAIT_MAX_S:
                print(*background_events(Path(directory)), sep="\n", file=sys.stderr)
        per_s, error = sum(each.ops_per_s for each in results), max(each.first_error for each in results)
        print(f"| {setup} | {per_s:,.0f} | {deleted_per_s:,.0f} | {waited_s:.0f} s |{error}", flush=True)
        is_good &= not error and waited_s <= WAIT_MAX_S
    return 0 if is_good else 1


if __name__ == "__main__":
    sys.exit(main())
