"""Measure the commands `admin buckets fork --at` and `rewind`, with TLS and as a user with a policy.

    python -m loadtests.features.history [compare] [scale] [--objects 10000] [--keys 100000] [--data-dir DIR]

`compare` overwrites objects of 256 KiB, and gets them back here and with `mc cp --rewind --recursive` on MinIO.
`scale` seeds only rows, uses one worker, and also runs with ten times as many keys.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from functools import partial
from hashlib import md5, shake_128
from pathlib import Path
from typing import Any, NamedTuple

import boto3

from bleepstore.domain.dates import exact_time
from loadtests.support import filling, peers, setups
from loadtests.support.filling import key_of
from loadtests.support.interrupts import end_in_order
from loadtests.support.prepare import Signer
from loadtests.support.targets import Cost, Result, expect, print_all
from tests import ROOT
from tests.support.commands import administered, signing_with
from tests.support.components import require, require_mc
from tests.support.data_files import blob_files
from tests.support.process_tree import cpu_s, own_bytes
from tests.support.servers import boto_client

SOURCE, FORK = f"{setups.BUCKET_PREFIX}source", f"{setups.BUCKET_PREFIX}fork"
WRITTEN = {"fork": FORK, "rewind": SOURCE}  # the fork comes first, while the old versions are noncurrent
OBJECTS, SIZE_BYTES = 10_000, 256 << 10
KEYS, GROWTH = 100_000, 10
CLIENTS = 4
SAMPLE_EVERY_S = 0.2
TIMEOUT_S = 3_600


class Site(NamedTuple):
    """A server, clients of it, and the environment for its commands."""

    server: peers.Server
    clients: Sequence[Any]  # one for each thread, because a client changes its TLS context whenever it connects
    environ: dict[str, str]

    @property
    def s3(self) -> Any:
        return self.clients[0]

    def overwrite(self, count: int) -> str:
        """Write each key twice, and return a time in between."""

        def put(age: str, s3: Any, number: int) -> None:
            s3.put_object(Bucket=SOURCE, Key=key_of(number), Body=_content(age, number))

        self.s3.create_bucket(Bucket=SOURCE)
        self.s3.put_bucket_versioning(Bucket=SOURCE, VersioningConfiguration={"Status": "Enabled"})
        self._for_each(partial(put, "old"), range(count))
        then = exact_time((int(time.time()) + 1) * 1_000)
        time.sleep(2)
        self._for_each(partial(put, "new"), range(count))
        return then

    def run(self, *command: str, sample_every_s: float | None = None) -> Cost:
        """Return a command's wall time, including its start, and what it cost the server. Sampling memory slows it."""
        os.sync()
        pid = self.server.target.pid or 0
        before_s, peak_bytes, began_s = cpu_s(pid), own_bytes(pid), time.monotonic()
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(subprocess.run, command, env=self.environ, capture_output=True, timeout=TIMEOUT_S)
            while not wait([running], sample_every_s).done:
                peak_bytes = max(peak_bytes, own_bytes(pid))
        expect(running.result().returncode == 0, f"{command} failed: {running.result().stderr[-1_000:]!r}")
        return Cost(time.monotonic() - began_s, cpu_s(pid) - before_s, peak_bytes / 1e6)

    def check(self, bucket: str, numbers: range, content: bytes | None = None) -> None:
        """Read the objects, which must have `content`, or else their own old bytes."""

        def get(s3: Any, number: int) -> None:
            found = s3.get_object(Bucket=bucket, Key=key_of(number))["Body"].read()
            expect(found == (content or _content("old", number)), f"{self.server.name}: {key_of(number)} is wrong")

        self._for_each(get, numbers)

    def _for_each(self, call: Callable[[Any, int], object], numbers: range) -> None:
        unused, own = list(self.clients), threading.local()

        def take_client() -> None:
            own.s3 = unused.pop()

        with ThreadPoolExecutor(len(unused), initializer=take_client) as pool:
            list(pool.map(lambda number: call(own.s3, number), numbers))


def compare(data_dir: Path, objects: int = OBJECTS) -> Iterator[Result]:
    mc, minio, ours = require_mc(), require("minio"), {}
    with _bleepstore(data_dir, "auto") as (site, folder):
        then = site.overwrite(objects)
        for kind, bucket in WRITTEN.items():
            ours[kind] = _run_job(site, folder, kind, then)
            site.check(bucket, range(objects))
    with _minio(data_dir, minio) as site:
        then = site.overwrite(objects)
        site.s3.create_bucket(Bucket=FORK)
        for kind, bucket in WRITTEN.items():
            theirs = site.run(mc, "cp", "--quiet", "--rewind", then, "--recursive", f"m/{SOURCE}/", f"m/{bucket}/")
            site.check(bucket, range(objects))
            speed = theirs.took_s / ours[kind].took_s
            yield Result(f"speed of a {kind} of {objects:,} objects, relative to mc", speed, "times", at_least=10)
            for name, cost in (("BleepStore", ours[kind]), (site.server.description, theirs)):
                yield Result(f"  {name}, with {cost.cpu_s:.2f} s of the server's CPU time", cost.took_s, "s")


def scale(data_dir: Path, keys: int = KEYS) -> Iterator[Result]:
    """Almost all blobs are missing, so a job that read them would fail."""
    costs, old = {}, _content("old", 0)
    etag = f'"{md5(old, usedforsecurity=False).hexdigest()}"'
    for count in (keys, GROWTH * keys):
        with _bleepstore(data_dir, "1") as (site, folder):
            then = site.overwrite(1)
            filling.multiply(folder / "data" / "metadata.db", SOURCE, count)
            for kind in WRITTEN:
                cost = costs[kind, count] = _run_job(site, folder, kind, then, SAMPLE_EVERY_S)
                yield Result(f"{kind} of {count:,} keys", cost.took_s, "s", 30 if count <= KEYS else None)
                yield Result("  CPU time per key", 1e6 * cost.cpu_s / count, "µs")
                yield Result("  peak memory", cost.peak_mb, "MB")
            for bucket in WRITTEN.values():
                listed = site.s3.get_paginator("list_objects_v2").paginate(Bucket=bucket).search("Contents[].ETag")
                expect(sum(each == etag for each in listed) == count, f"{bucket} lacks some of the old objects")
                site.check(bucket, range(0, count, GROWTH * filling.READ_EVERY), old)
    for kind in WRITTEN:
        few, many, more = costs[kind, keys], costs[kind, GROWTH * keys], f"with {GROWTH} times as many keys"
        yield Result(f"a {kind}'s time per key {more}", many.took_s / few.took_s / GROWTH, "times", 1.3)
        yield Result(f"a {kind}'s peak memory {more}", many.peak_mb / few.peak_mb, "times", 1.15)


def _run_job(site: Site, folder: Path, kind: str, then: str, sample_every_s: float | None = None) -> Cost:
    arguments, before = (FORK, "--at") if kind == "fork" else ("--to",), blob_files(folder / "data")
    trust = f"--cert-file={setups.certificate(folder)[0]}"
    command = (sys.executable, "-m", "bleepstore", "admin", "buckets", kind, SOURCE, *arguments, then, trust)
    cost = site.run(*command, sample_every_s=sample_every_s)
    expect(bool(before) and blob_files(folder / "data") == before, f"the {kind} has written or deleted blobs")
    return cost


def _content(age: str, number: int) -> bytes:
    return shake_128(f"{age} {number}".encode()).digest(SIZE_BYTES)


def _clients(user: Signer, trusted: str) -> list[Any]:
    return [boto_client(user.endpoint, user.access_key, user.secret_key, verify=trusted) for _ in range(CLIENTS)]


@contextmanager
def _bleepstore(data_dir: Path, workers: str) -> Iterator[tuple[Site, Path]]:
    settings = administered()
    with (
        tempfile.TemporaryDirectory(dir=data_dir.resolve()) as own,
        peers.bleepstore(Path(own), workers=workers, environ=settings, setup=setups.DEPLOYED) as server,
    ):
        user, trusted = server.signer, str(setups.certificate(Path(own))[0])
        assert server.root is not None
        root = boto3.Session(server.root.access_key, server.root.secret_key, region_name=peers.REGION)
        statement = {"Effect": "Allow", "Action": ["admin:RewindBucket", "admin:ForkBucket"], "Resource": "*"}
        root.client("iam", endpoint_url=user.endpoint, verify=trusted).put_user_policy(
            UserName=setups.USER,
            PolicyName="history",
            PolicyDocument=json.dumps(setups.POLICY | {"Statement": [statement]}),
        )
        environ = signing_with(user.access_key, user.secret_key) | {
            "PYTHONPATH": str(ROOT / "app"),
            "BLEEPSTORE_ADMIN_ENDPOINT": f"https://{settings['BLEEPSTORE_SERVER_ADMIN_BIND']}",
        }
        yield Site(server, _clients(user, trusted), environ), Path(own)


@contextmanager
def _minio(data_dir: Path, program: str) -> Iterator[Site]:
    with (
        tempfile.TemporaryDirectory(dir=data_dir.resolve()) as own,
        peers.minio(Path(own), program, setup=setups.DEPLOYED) as server,
    ):
        user, trusted = server.signer, str(setups.certificate(Path(own, "certs"))[0])
        alias = user.endpoint.replace("//", f"//{user.access_key}:{user.secret_key}@")
        yield Site(server, _clients(user, trusted), {"HOME": own, "SSL_CERT_FILE": trusted, "MC_HOST_m": alias})


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.history", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help="compare or scale; the default is both")
    parser.add_argument("--objects", type=int, default=OBJECTS, help="for compare; the target is meant for the default")
    parser.add_argument("--keys", type=int, default=KEYS, help="for scale; the targets are meant for the default")
    parser.add_argument("--data-dir", type=Path, default=tempfile.gettempdir(), help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    parts = {"compare": compare(options.data_dir, options.objects), "scale": scale(options.data_dir, options.keys)}
    if unknown := set(options.parts) - parts.keys():
        parser.error(f"there is no part {min(unknown)}")
    end_in_order()
    return print_all(each for part in options.parts or parts for each in parts[part])


if __name__ == "__main__":
    sys.exit(main())
