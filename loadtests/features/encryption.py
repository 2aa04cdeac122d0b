"""Compare encrypted objects with plain ones: PUT and GET at two sizes, on one BleepStore server.

    python -m loadtests.features.encryption [--rounds 5] [--bytes 512] [--data-dir DIR] [-- SERVER FLAG ...]

One client sends one request at a time. Each round writes and reads `--bytes` MiB of each kind and size. It alternates
between plain and encrypted objects, so that other disk activity affects both alike. A round's result is its median
request. The table shows the medians over the rounds, both of the rates and of their ratio.
"""

from __future__ import annotations

import argparse
import base64
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from loadtests.support.interrupts import end_in_order
from loadtests.support.sequential import MIB, Client
from tests.support.servers import RunningServer

SIZES = (MIB, 64 * MIB)
KINDS = {"plain": (), "encrypted": (("x-amz-server-side-encryption", "AES256"),)}
BUCKET = "encryption"


def one_round(client: Client, size: int, total: int) -> dict[tuple[str, str], float]:
    """Run one round, and return MB per second by operation and kind."""
    body, count = os.urandom(size), max(total // size, 1)
    seconds: dict[tuple[str, str], list[float]] = {(each, kind): [] for each in ("PUT", "GET") for kind in KINDS}
    for method in ("PUT", "GET"):
        for number in range(count):
            for kind, headers in KINDS.items():
                sent = (body, headers) if method == "PUT" else (b"", ())  # S3 rejects the encryption header on a GET
                begin = time.perf_counter()
                length = client.ask(method, f"/{BUCKET}/{kind}/{number}", *sent)
                seconds[method, kind].append(time.perf_counter() - begin)
                assert method == "PUT" or length == size
    return {each: size / statistics.median(taken) / 1e6 for each, taken in seconds.items()}


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.encryption", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--bytes", type=int, default=512, metavar="MIB", help="data per round, kind and size")
    parser.add_argument("--data-dir", type=Path, help="directory on the disk to measure")
    parser.add_argument("flags", nargs="*", metavar="SERVER FLAG")
    options = parser.parse_args(arguments)
    end_in_order()
    key = base64.b64encode(os.urandom(32)).decode()
    with tempfile.TemporaryDirectory(dir=options.data_dir) as folder:
        environ = {"BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false", "BLEEPSTORE_ENCRYPTION_KEYS": f"bench:{key}"}
        server = RunningServer(Path(folder) / "data", options.flags, environ, workers=2).start()
        try:
            client = Client(server)
            client.ask("PUT", f"/{BUCKET}")
            print("| | plain MB/s | encrypted MB/s | ratio |\n|---|---:|---:|---:|")
            for size in SIZES:
                rounds = [one_round(client, size, options.bytes * MIB) for _ in range(options.rounds)]
                for method in ("PUT", "GET"):
                    plain, encrypted = ([each[method, kind] for each in rounds] for kind in KINDS)
                    ratio = statistics.median(b / a for a, b in zip(plain, encrypted, strict=True))
                    medians = f"{statistics.median(plain):.0f} | {statistics.median(encrypted):.0f}"
                    print(f"| {method} {size // MIB} MiB | {medians} | {ratio:.2f} |", flush=True)
        finally:
            server.kill9()
    return 0


if __name__ == "__main__":
    sys.exit(main())
