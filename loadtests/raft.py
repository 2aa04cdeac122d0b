"""Measure the CPU time that a small request costs the workers and three rqlite nodes together.

    python -m loadtests.raft [--servers 1] [--connections 16,96] [--consistency linearizable] [--duration 3]

All processes run on this machine. With several servers, the connections are spread evenly over them, and each server
has a different rqlite node as its nearest.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from loadtests.client import Outcome
from loadtests.interrupts import end_in_order
from loadtests.measure import Job, Target, run_clients
from loadtests.prepare import Signer, others, puts
from tests.support.databases import RqliteCluster
from tests.support.process_tree import cpu_s
from tests.support.servers import METADATA_PREFIX, RunningServer

BUCKET = "raft"
SIZE_BYTES = 1_024


@dataclass(frozen=True)
class Spread:
    """One job for each server. Each job has a client process of its own."""

    servers: Sequence[RunningServer]
    jobs: Sequence[Job]

    def client(self, target: Target, number: int, clients: int, connections: int) -> Callable[[float], Outcome]:
        server = self.servers[number]
        return self.jobs[number].client(Target(server.host, server.port, None), 0, 1, connections)


def run(work: Spread, nodes: RqliteCluster, connections: int, duration_s: float) -> Sequence[int]:
    """Run the jobs and print a row of the table. Return the number of requests that each server received."""
    groups = ([server.pid for server in work.servers], [node.pid for node in nodes.nodes])
    before_s = [sum(map(cpu_s, pids)) for pids in groups]
    answers = run_clients(Target("", 0, None), work, connections, len(work.servers), duration_s)
    if answers.errors:
        raise RuntimeError(answers.first_error)
    ours, theirs = (
        (sum(map(cpu_s, pids)) - s) * 1e3 / answers.requests for pids, s in zip(groups, before_s, strict=True)
    )
    print(
        f"| {work.jobs[0].operation} | {connections} | {answers.requests / answers.elapsed_s:,.0f} "
        f"| {ours:.3f} | {theirs:.3f} | {ours + theirs:.3f} |",
        flush=True,
    )
    return answers.counts


def one_round(servers: Sequence[RunningServer], nodes: RqliteCluster, connections: int, duration_s: float) -> None:
    signers = [Signer(server.endpoint, server.access_key, server.secret_key, "us-east-1") for server in servers]
    folders = [f"{connections}-{number}" for number in range(len(servers))]
    prepared = [
        puts(signer, BUCKET, folder, SIZE_BYTES, duration_s) for signer, folder in zip(signers, folders, strict=True)
    ]
    counts = run(Spread(servers, [job for job, _ in prepared]), nodes, connections, duration_s)
    later = [others(signers[at], BUCKET, folders[at], keys[: counts[at]]) for at, (_, keys) in enumerate(prepared)]
    for jobs in zip(*later, strict=True):
        if jobs[0].operation in ("GET", "DELETE"):
            run(Spread(servers, jobs), nodes, connections, duration_s)


def main(arguments: Sequence[str] | None = None) -> int:
    end_in_order()
    parser = argparse.ArgumentParser(prog="python -m loadtests.raft", description="Measure the raft engine's CPU time.")
    parser.add_argument("--servers", type=int, default=1, help="BleepStore servers, each with one worker")
    parser.add_argument("--connections", default="16,96")
    parser.add_argument("--consistency", default="linearizable")
    parser.add_argument("--duration", type=float, default=3.0, metavar="SECONDS", help="duration of each operation")
    options = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory(prefix="raft-") as folder, ExitStack() as stack:
        nodes, servers = stack.enter_context(RqliteCluster.running(Path(folder))), []
        for number in range(options.servers):
            environ = {
                f"{METADATA_PREFIX}ENGINE": "raft",
                f"{METADATA_PREFIX}RAFT_URLS": ",".join(nodes.urls[number % 3 :] + nodes.urls[: number % 3]),
                "BLEEPSTORE_CLUSTER_READ_CONSISTENCY": options.consistency,
                "BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": f"{folder}/objects",
            }
            servers.append(RunningServer(Path(folder) / f"server-{number}", environ=environ))
            stack.callback(servers[-1].kill9)
            servers[-1].start()
        servers[0].client().create_bucket(Bucket=BUCKET)
        print("| 1 KiB | Connections | Requests/s | Workers, ms | rqlite, ms | Together, ms |\n|---|" + "---:|" * 5)
        for connections in options.connections.split(","):
            one_round(servers, nodes, int(connections), options.duration)
    return 0


if __name__ == "__main__":
    sys.exit(main())
