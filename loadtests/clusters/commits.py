"""Measure what a commit and a read cost three rqlited with BleepStore's flags, without the rest of the server.

    python -m loadtests.clusters.commits [--rqlited PROGRAM] [--cases floor,put] [--duration 3]

The case `floor` is one plain INSERT, which no write can undercut. The writes are those of a user to a versioned bucket.
"""

from __future__ import annotations

import argparse
import os
import secrets
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from pathlib import Path

from bleepstore import managed_rqlite
from bleepstore.cluster.voters import rqlited
from bleepstore.config import Config
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import BlobRef, Content, NewVersion, Versioning
from bleepstore.metadata.features.consistency import NEEDS_CURRENT
from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore, client_of
from loadtests.support.interrupts import end_in_order
from tests.contract.metadata.scene import Scene, inline
from tests.support.ports import free_port
from tests.support.waiting import wait_until

SIZE_BYTES = 4_096


@contextmanager
def voters(program: str, folder: Path) -> Iterator[Config]:
    """Run three voters, and yield the settings that reach them."""
    config = Config()
    config = replace(config, cluster=replace(config.cluster, data_dir=str(folder), secret=secrets.token_hex(16)))
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
    with ExitStack() as stack:
        for count, address in enumerate(addresses, start=1):
            (directory := folder / str(count)).mkdir()
            process = rqlited.Process(config, program, str(directory), address, address)
            stack.callback(process.stop, is_graceful=False)
            process.start(f"voter-{count}", rqlited.join_flags(addresses[:1]) if count > 1 else ())
            wait_until(lambda: any(each.is_leader for each in process.members()), "a leader")  # noqa: B023
        yield replace(config, metadata=replace(config.metadata, raft=managed_rqlite.raft_settings(config, addresses)))


def cases_of(client: RqliteClient) -> dict[str, Callable[[], object]]:
    store, at_leader = RqliteStore(client), RqliteStore(client, "leader")
    store.migrate()
    NEEDS_CURRENT.set(False)
    scene, pool = Scene(store), ThreadPoolExecutor(16)
    bucket = scene.bucket(Versioning.ENABLED)
    client.execute([("CREATE TABLE floor (x)", {})])

    def new(*, is_inline: bool = True) -> NewVersion:
        content = inline(os.urandom(SIZE_BYTES)) if is_inline else Content(blob=BlobRef(secrets.token_hex(16)))
        return scene.new(bucket, secrets.token_hex(8), content)

    store.publish(first := new(), None, new_op_id())
    return {
        "idle": lambda: time.sleep(1),
        "floor": lambda: client.execute([("INSERT INTO floor VALUES (1)", {})]),
        "put": lambda: store.publish(new(), None, new_op_id()),
        "put-blob": lambda: store.publish(new(is_inline=False), None, new_op_id()),
        "put-16": lambda: list(
            pool.map(lambda each: store.publish(each, None, new_op_id()), [new() for _ in range(16)])
        ),
        "read-floor": lambda: client.query("SELECT 1", {}, "weak"),
        "read-leader": lambda: at_leader.look_up(bucket, first.key, inline=True),
        "read": lambda: store.look_up(bucket, first.key, inline=True),
    }


def used() -> tuple[float, int]:
    """Return the CPU time in seconds of this thread's children, and the bytes that they have written."""
    cpu_ns = written_bytes = 0
    for pid in Path("/proc/thread-self/children").read_text().split():
        cpu_ns += sum(int(each.read_text().split()[0]) for each in Path(f"/proc/{pid}/task").glob("*/schedstat"))
        written_bytes += int(Path(f"/proc/{pid}/io").read_text().partition("write_bytes:")[2].split()[0])
    return cpu_ns / 1e9, written_bytes


def measure(name: str, call: Callable[[], object], duration_s: float) -> None:
    before, began_s, count = used(), time.monotonic(), 0
    while (elapsed_s := time.monotonic() - began_s) < duration_s:
        call()
        count += 1
    cpu_s, written_bytes = ((now - then) / count for now, then in zip(used(), before, strict=True))
    print(f"| {name} | {count / elapsed_s:,.0f} | {cpu_s * 1e3:.2f} | {written_bytes / 1e3:.0f} |", flush=True)


def main(arguments: Sequence[str] | None = None) -> int:
    end_in_order()
    parser = argparse.ArgumentParser(prog="python -m loadtests.clusters.commits", description="Measure rqlited alone.")
    parser.add_argument("--rqlited", default=shutil.which("rqlited"), metavar="PROGRAM")
    parser.add_argument("--cases", default="", help="a list with commas; all by default")
    parser.add_argument("--duration", type=float, default=3.0, metavar="SECONDS", help="duration of each case")
    options = parser.parse_args(arguments)
    with (
        tempfile.TemporaryDirectory(prefix="commits-") as folder,
        voters(options.rqlited, Path(folder)) as config,
        closing(client_of(config.metadata.raft)) as client,
    ):
        cases = cases_of(client)
        print("| Case | Calls/s | CPU time of rqlited, ms | Written, KB |\n|---|---:|---:|---:|")
        for name in options.cases.split(",") if options.cases else cases:
            measure(name, cases[name], options.duration)
    return 0


if __name__ == "__main__":
    sys.exit(main())
