"""Measure the CPU time that a small request costs a cluster of three nodes, split into BleepStore and rqlite.

    python -m loadtests.clusters.raft [--targets 3] [--connections 16,96] [--consistency linearizable] [--duration 3]

All nodes run on this machine, with one worker each. The connections are spread evenly over `--targets` of them.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from loadtests.support.client import Outcome, Target
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import Job, run_clients
from loadtests.support.prepare import Signer, others, puts
from tests.support.cluster import Cluster
from tests.support.process_tree import cpu_s
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until

BUCKET = "raft"
SIZE_BYTES = 1_024
REPEATED_KEYS = 50  # objects that each node serves in the row "GET, repeated"; the row "GET" has up to 2,000


@dataclass(frozen=True)
class Spread:
    """One job for each server. Each job has a client process of its own."""

    servers: Sequence[RunningServer]
    jobs: Sequence[Job]

    def client(self, target: Target, number: int, clients: int, connections: int) -> Callable[[float], Outcome]:
        server = self.servers[number]
        return self.jobs[number].client(Target(server.host, server.port, None), 0, 1, connections)


def run(work: Spread, cluster: Cluster, connections: int, duration_s: float) -> Sequence[int]:
    """Run the jobs and print a row of the table. Return the number of requests that each server received."""
    groups = ([node.pid for node in cluster.nodes], [pid for node in cluster.nodes for pid in node.rqlited_pids()])
    before_s = [sum(map(cpu_s, pids)) for pids in groups]
    answers = run_clients(Target("", 0, None), work, connections, len(work.servers), duration_s)
    if answers.errors:
        raise RuntimeError(answers.first_error)
    total_ms, rqlite_ms = (
        (sum(map(cpu_s, pids)) - s) * 1e3 / answers.requests for pids, s in zip(groups, before_s, strict=True)
    )
    print(
        f"| {work.jobs[0].operation} | {connections} | {answers.requests / answers.elapsed_s:,.0f} "
        f"| {total_ms - rqlite_ms:.3f} | {rqlite_ms:.3f} | {total_ms:.3f} |",
        flush=True,
    )
    return answers.counts


def one_round(servers: Sequence[RunningServer], cluster: Cluster, connections: int, duration_s: float) -> None:
    signers = [Signer(server.endpoint, server.access_key, server.secret_key, "us-east-1") for server in servers]
    folders = [f"{connections}-{number}" for number in range(len(servers))]
    prepared = [
        puts(signer, BUCKET, folder, SIZE_BYTES, duration_s) for signer, folder in zip(signers, folders, strict=True)
    ]
    counts = run(Spread(servers, [job for job, _ in prepared]), cluster, connections, duration_s)
    later = [others(signers[at], BUCKET, folders[at], keys[: counts[at]]) for at, (_, keys) in enumerate(prepared)]
    for jobs in zip(*later, strict=True):
        if jobs[0].operation in ("GET", "DELETE"):
            run(Spread(servers, jobs), cluster, connections, duration_s)
        if jobs[0].operation == "GET":
            few = [replace(job, operation="GET, repeated", requests=job.requests[:REPEATED_KEYS]) for job in jobs]
            run(Spread(servers, few), cluster, connections, duration_s)


def main(arguments: Sequence[str] | None = None) -> int:
    end_in_order()
    parser = argparse.ArgumentParser(
        prog="python -m loadtests.clusters.raft", description="Measure the raft engine's CPU time."
    )
    parser.add_argument("--targets", type=int, default=3, choices=(1, 2, 3), help="nodes that receive requests")
    parser.add_argument("--connections", default="16,96")
    parser.add_argument("--consistency", default="linearizable")
    parser.add_argument("--duration", type=float, default=3.0, metavar="SECONDS", help="duration of each operation")
    options = parser.parse_args(arguments)
    environ = {"BLEEPSTORE_CLUSTER_READ_CONSISTENCY": options.consistency}
    with (
        tempfile.TemporaryDirectory(prefix="raft-") as folder,
        Cluster(Path(folder), environ=environ).running() as cluster,
    ):
        cluster.nodes[0].client().create_bucket(Bucket=BUCKET)
        wait_until(lambda: all(node.client().list_buckets()["Buckets"] for node in cluster.nodes), "the bucket")
        print("| 1 KiB | Connections | Requests/s | BleepStore, ms | rqlite, ms | Together, ms |\n|---|" + "---:|" * 5)
        for connections in options.connections.split(","):
            one_round(cluster.nodes[: options.targets], cluster, int(connections), options.duration)
    return 0


if __name__ == "__main__":
    sys.exit(main())
