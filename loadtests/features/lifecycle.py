"""Measure the cost of lifecycle rules in a bucket of a million objects, of which ten thousand expire in each round.

    python -m loadtests.features.lifecycle [--objects 1000000] [--due 10000] [--rounds 4] [--data-dir DIR]

The first round runs on an otherwise idle server, and reports the elapsed time and the CPU time. In the other rounds,
clients write small objects before and while the rules are applied, and their latency is compared.
"""

from __future__ import annotations

import argparse
import base64
import hashlib
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Sequence
from pathlib import Path

from loadtests.support.filling import BUCKET, FOLDERS, fill, key_of
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import quantile
from loadtests.support.sequential import Client
from tests.support.process_tree import cpu_s
from tests.support.servers import RunningServer

DAY_S = 40  # the length of a lifecycle day; the server scans four times per day
DAYS = 1_000  # the expiration age; objects that must stay do not reach it during the measurement
WRITERS = 4
BEFORE_S = 15.0
OTHER = "written-meanwhile"


class Writers:
    """Clients that write without pausing. `taken` has the end time and the duration of each request, in seconds."""

    def __init__(self, server: RunningServer) -> None:
        self.taken: list[tuple[float, float]] = []
        self._is_over = threading.Event()
        self._threads = [threading.Thread(target=self._write, args=(server, number)) for number in range(WRITERS)]
        for thread in self._threads:
            thread.start()

    def _write(self, server: RunningServer, number: int) -> None:
        client, written = Client(server), 0
        while not self._is_over.is_set():
            begin = time.monotonic()
            client.ask("PUT", f"/{OTHER}/{number}-{written % 10_000}", b"x" * 1_024)
            end = time.monotonic()
            self.taken.append((end, end - begin))
            written += 1

    def finish(self) -> None:
        self._is_over.set()
        for thread in self._threads:
            thread.join()

    def p99_ms(self, begin: float, end: float) -> float:
        return quantile(sorted(seconds for at, seconds in self.taken if begin <= at < end), 0.99) * 1e3


class Scene:
    """A server with the filled bucket. Each round uses its own folders, whose first objects are due to expire."""

    def __init__(self, server: RunningServer, rounds: int, due: int) -> None:
        self._server = server
        self._client = Client(server)
        self._folders = FOLDERS // rounds
        self._old = due * rounds

    def carry_out(self, number: int) -> tuple[float, float]:
        """Set the lifecycle rules of a round, and return the times of its first and last deletion."""
        folders = range(number * self._folders, (number + 1) * self._folders)
        due = [at for at in range(self._old) if at % FOLDERS in folders]
        rules = "".join(
            f"<Rule><Status>Enabled</Status><Filter><Prefix>folder-{folder:02d}/</Prefix></Filter>"
            f"<Expiration><Days>{DAYS}</Days></Expiration></Rule>"
            for folder in folders
        )
        document = f"<LifecycleConfiguration>{rules}</LifecycleConfiguration>".encode()
        digest = base64.b64encode(hashlib.md5(document, usedforsecurity=False).digest()).decode()
        self._client.ask("PUT", f"/{BUCKET}?lifecycle", document, (("content-md5", digest),))
        return self._gone(key_of(due[0])), self._gone(key_of(due[-1]))

    def _gone(self, key: str) -> float:
        """Wait until an object is deleted, and return the time."""
        while self._client.status("HEAD", f"/{BUCKET}/{key}") == 200:
            time.sleep(0.02)
        return time.monotonic()


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.lifecycle", description=__doc__)
    parser.add_argument("--objects", type=int, default=1_000_000)
    parser.add_argument("--due", type=int, default=10_000, help="objects that are deleted in each round")
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--data-dir", type=Path, help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    end_in_order()
    with tempfile.TemporaryDirectory(dir=options.data_dir) as folder:
        server = RunningServer(Path(folder) / "data", ("--lifecycle.day_seconds", str(DAY_S)), workers=2).start()
        server.terminate()
        (database,) = (Path(folder) / "data").rglob("metadata.db")
        old = options.due * options.rounds
        fill(database, "keys", 0, old)
        fill(database, "keys", old, options.objects, int(time.time() * 1e3))
        server.start()
        try:
            measure(server, Scene(server, options.rounds, options.due), options)
        finally:
            server.kill9()
    return 0


def measure(server: RunningServer, scene: Scene, options: argparse.Namespace) -> None:
    used = cpu_s(server.pid)
    begin, end = scene.carry_out(0)
    used = cpu_s(server.pid) - used
    print(
        f"alone: {options.due:,} of {options.objects:,} deleted in {end - begin:.2f} s, {used:.2f} s of processor time"
    )
    Client(server).ask("PUT", f"/{OTHER}")
    ratios = []
    for number in range(1, options.rounds):
        writers = Writers(server)
        try:
            time.sleep(BEFORE_S)
            begin, end = scene.carry_out(number)
        finally:
            writers.finish()
        before, meanwhile = writers.p99_ms(0.0, begin), writers.p99_ms(begin, end)
        ratios.append(meanwhile / before)
        print(
            f"round {number}: {end - begin:.2f} s; PUT p99 {before:.1f} ms before, {meanwhile:.1f} ms meanwhile",
            flush=True,
        )
    print(f"ratio of p99, median: {statistics.median(ratios):.2f}")


if __name__ == "__main__":
    sys.exit(main())
