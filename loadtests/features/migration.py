"""Compare `bleepstore migrate` with `mc mirror`, and check a migration that is killed while the source is written to.

    python -m loadtests.features.migration [--objects 100000] [--large 8]

MINIO_BIN and MC_BIN name the programs. The source has objects of 4 KiB and a few of 64 MiB. Each tool copies them to a
new BleepStore, and then runs again. For the last run, the source also gets versions, locks and a user.
"""

from __future__ import annotations

import argparse
import itertools
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

from bleepstore.s3_client.client import Client
from loadtests.support import peers
from loadtests.support.prepare import Signer
from tests.support.commands import administered, command, start_command
from tests.support.comparer import assert_alike
from tests.support.servers import RunningServer, boto_client
from tests.system.migration.sides import keys_of, put_parts

USER = "app", "secret-of-the-app"
FILLERS = 8
KILLS = 3


def fill(source: Signer, objects: int, large: int) -> None:
    def put(first: int) -> None:
        with closing(Client(source.endpoint, "data", source.region, source.access_key, source.secret_key)) as client:
            for number in range(first, objects, FILLERS):
                client.request("PUT", f"{number // 1_000:04}/{number}", body=os.urandom(4_096))

    s3 = boto_client(source.endpoint, source.access_key, source.secret_key)
    s3.create_bucket(Bucket="data")
    with ThreadPoolExecutor(FILLERS) as pool:
        list(pool.map(put, range(FILLERS)))
    for number in range(large):
        put_parts(s3, "data", f"large/{number}", *[16 << 20] * 4, ChecksumAlgorithm="CRC32")


@contextmanager
def destination(folder: Path) -> Iterator[RunningServer]:
    with tempfile.TemporaryDirectory(dir=folder) as own:
        server = RunningServer(Path(own, "data"), ("--server.default_buckets", "data"), administered(), workers=2)
        try:
            yield server.start()
        finally:
            server.kill9()


def mc(source: Signer, here: RunningServer, line: str) -> subprocess.Popen[str]:
    environ = {"HOME": str(here.data_dir.parent)}
    for alias, each in (("old", source), ("new", here)):
        environ[f"MC_HOST_{alias}"] = each.endpoint.replace("//", f"//{each.access_key}:{each.secret_key}@")
    return subprocess.Popen(
        [peers.find("mc") or "mc", *line.split()], env=environ, stdout=subprocess.DEVNULL, text=True
    )


def migrate(source: Signer, here: RunningServer) -> subprocess.Popen[str]:
    return start_command(here, "migrate", source.endpoint, "--delete", **keys_of(source))


def measured(title: str, process: subprocess.Popen[str]) -> float:
    """Print a run's time, and its peak memory after a tenth of that time and at its end."""
    began_s, peaks = time.monotonic(), []
    while process.poll() is None:
        with suppress(IndexError):  # it has just ended
            peaks.append(int(Path(f"/proc/{process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) >> 10)
        time.sleep(0.1)
    took_s, said = time.monotonic() - began_s, process.communicate()
    assert process.returncode == 0, said
    print(f"{title:<24}{took_s:8.1f} s {peaks[len(peaks) // 10]:6} MiB, then {peaks[-1]} MiB", flush=True)
    return took_s


def write_until(stop: threading.Event, source: Signer) -> int:
    s3 = boto_client(source.endpoint, *USER)
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime(2099, 1, 1, tzinfo=UTC)}
    for number in itertools.count():
        s3.put_object(Bucket="archive", Key=f"k{number % 50}", Body=os.urandom(99), **(lock if number % 3 else {}))
        s3.delete_object(Bucket="archive", Key=f"k{number % 7}")
        s3.put_object(Bucket="data", Key=f"0000/{number % 500}", Body=os.urandom(99))
        s3.delete_object(Bucket="data", Key=f"0001/{1_000 + number}")
        if stop.wait(0.5):
            break
    return 4 * (number + 1)


def with_kills(source: Signer, here: RunningServer, each_s: float) -> None:
    for line in (
        "mb --with-lock old/archive",
        f"admin user add old {' '.join(USER)}",
        "admin policy attach old readwrite --user app",
    ):
        assert mc(source, here, line).wait() == 0
    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        writes = pool.submit(write_until, stop, source)
        try:
            for _ in range(KILLS):
                with migrate(source, here) as process:
                    time.sleep(each_s)
                    assert process.poll() is None, "the run ended before its kill"
                    process.kill()
            measured("after three kills", migrate(source, here))
        finally:
            stop.set()
    measured("the switch", migrate(source, here))
    old, new = (boto_client(each.endpoint, *USER) for each in (source, here))
    for bucket in ("data", "archive"):
        assert_alike(old, bucket, new, bucket)
    command(here, "fsck")
    print(f"After {writes.result()} concurrent writes, both sides answer alike to the same user's keys.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=100_000)
    parser.add_argument("--large", type=int, default=8)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, peers.minio(Path(name), peers.find("minio") or "minio") as minio:
        folder, source, runs = Path(name), minio.signer, ("", ", again")
        fill(source, options.objects, options.large)
        with destination(folder) as here:
            ours_s = [measured(f"migrate{run}", migrate(source, here)) for run in runs]
        with destination(folder) as here:
            theirs_s = [
                measured(f"mc mirror{run}", mc(source, here, "mirror --quiet old/data new/data")) for run in runs
            ]
        print(f"migrate is {theirs_s[0] / ours_s[0]:.2f} times as fast as mc mirror.", flush=True)
        with destination(folder) as here:
            with_kills(source, here, ours_s[0] / 6)


if __name__ == "__main__":
    main()
