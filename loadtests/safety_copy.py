"""Measures how a safety copy of a large database delays writes.

PYTHONPATH=app python -m loadtests.safety_copy [GIB]
"""

from __future__ import annotations

import os
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.support.servers import RunningServer
from tests.support.waiting import wait_until

CLIENTS = 4
OBJECT_BYTES = 60_000
BASELINE_S = 10.0


def main(size_bytes: int) -> None:
    with tempfile.TemporaryDirectory() as directory:
        server = RunningServer(Path(directory, "data"), environ={"BLEEPSTORE_BACKUP_SAFETY_COPY_EVERY_S": "0"})
        try:
            s3, body = server.start().client(), os.urandom(OBJECT_BYTES)
            s3.create_bucket(Bucket="load")
            with ThreadPoolExecutor(CLIENTS) as pool:
                keys = map(str, range(size_bytes // OBJECT_BYTES))
                list(pool.map(lambda key: s3.put_object(Bucket="load", Key=key, Body=body), keys))
            until_s = time.monotonic() + BASELINE_S
            write("no copy", server, lambda: time.monotonic() > until_s)
            server.terminate()
            server.environ = {"BLEEPSTORE_BACKUP_SAFETY_COPY_EVERY_S": "1"}
            server.start()
            copies = server.data_dir / "safety-copies"
            wait_until((copies / "unfinished").exists, "the copy to begin")
            write("during a copy", server, lambda: not (copies / "unfinished").exists())
            assert any(copies.glob("*.db")), "the copy has failed"
        finally:
            server.kill9()


def write(label: str, server: RunningServer, is_done: Callable[[], bool]) -> None:
    s3, body, began_s = server.client(), os.urandom(OBJECT_BYTES), time.monotonic()
    times_s: list[float] = []
    wal_bytes = [0]

    def repeat(client: int) -> None:
        while not is_done():
            start_s = time.monotonic()
            s3.put_object(Bucket="load", Key=f"client{client}", Body=body)
            times_s.append(time.monotonic() - start_s)
            wal_bytes.append((server.data_dir / "metadata.db-wal").stat().st_size)

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(repeat, range(CLIENTS)))
    times_s.sort()
    seconds = time.monotonic() - began_s
    print(
        f"{label}: {seconds:.1f} s, {len(times_s) / seconds:.0f} PUT/s, p99 {times_s[len(times_s) * 99 // 100] * 1e3:.0f} "
        f"ms, slowest {times_s[-1] * 1e3:.0f} ms, log up to {max(wal_bytes) >> 20} MiB"
    )


if __name__ == "__main__":
    main(int(float(sys.argv[1] if sys.argv[1:] else 2) * (1 << 30)))
