"""Measure how much a tiered store loses with its first disk, if its cold tier is a directory.

    python -m loadtests.storage.lost_disk [--rounds 5] [--data-dir DIR] [--cold-dir DIR]

Clients upload objects of 256 KiB until the server is killed at a random moment. The data directory is then removed, and
the store is rebuilt and read. The loss is the time from the first acknowledged write that is missing to the kill.
"""

from __future__ import annotations

import argparse
import itertools
import random
import shutil
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from botocore.exceptions import BotoCoreError

from loadtests.support.interrupts import end_in_order
from tests.support import tiers
from tests.support.servers import RunningServer

BUCKET = "lost-disk"
BODY = random.Random(0).randbytes(256 << 10)
RUN_S = (4.0, 6.0)
LOADS = ((1, 0.02), (4, 0.0))  # the number of clients, and the pause after each upload in seconds


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.storage.lost_disk", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--data-dir", type=Path, help="directory on the first disk")
    parser.add_argument("--cold-dir", type=Path, help="directory on the second disk")
    options = parser.parse_args(arguments)
    end_in_order()
    print("| ack | Clients | Writes a second | Most writes lost | Longest loss, s |\n|---|---:|---:|---:|---:|")
    for ack, (clients, pause_s) in itertools.product(("hot", "cold"), LOADS):
        rounds = []
        for _ in range(options.rounds):
            with (
                tempfile.TemporaryDirectory(dir=options.data_dir) as first,
                tempfile.TemporaryDirectory(dir=options.cold_dir) as second,
            ):
                environ = tiers.tiered(tiers.directory(Path(second)), hot_max_bytes="unlimited", ack=ack)
                rounds.append(_round(RunningServer(Path(first) / "data", environ=environ, workers=2), clients, pause_s))
        rates, counts, losses_s = zip(*rounds, strict=True)
        rate = sum(rates) / len(rates)
        print(f"| {ack} | {clients} | {rate:.0f} | {max(counts)} | {max(losses_s):.1f} |", flush=True)
    return 0


def _round(server: RunningServer, clients: int, pause_s: float) -> tuple[float, int, float]:
    """Return the rate of writes, the number of those that were lost, and the age of the oldest of these."""
    acknowledged: dict[str, float] = {}
    run_s = random.uniform(*RUN_S)

    def upload(client: int) -> None:
        with suppress(BotoCoreError):  # the server has been killed
            for key in (f"{client}-{number}" for number in itertools.count()):
                s3.put_object(Bucket=BUCKET, Key=key, Body=BODY)
                acknowledged[key] = time.monotonic()
                time.sleep(pause_s)

    try:
        s3 = server.start().client()
        s3.create_bucket(Bucket=BUCKET)
        tiers.command(server, "tier", "flush")
        with ThreadPoolExecutor(clients) as pool:
            uploads = pool.map(upload, range(clients))
            try:
                time.sleep(run_s)
            finally:
                killed_s = time.monotonic()
                server.kill9()
            list(uploads)
        shutil.rmtree(server.data_dir)
        tiers.command(server, "tier", "rebuild")
        s3 = server.start().client()
        pages = s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
        kept = {each["Key"] for page in pages for each in page.get("Contents", ())}
        if any(s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() != BODY for key in kept):
            raise RuntimeError("the rebuilt store has a damaged object")
    finally:
        server.kill9()
    lost_s = [moment_s for key, moment_s in acknowledged.items() if key not in kept]
    return len(acknowledged) / run_s, len(lost_s), killed_s - min(lost_s, default=killed_s)


if __name__ == "__main__":
    sys.exit(main())
