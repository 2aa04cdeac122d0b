"""Measure a restore from the trash, and what the trash costs writers.

    python -m loadtests.features.trash [restore] [writes] [--objects 100000] [--keys 4000] [--rounds 3] [--data-dir DIR]

`restore` lets `mc`, rclone and the AWS CLI destroy a bucket, and brings it back. Comparing the objects takes most of the
time. `writes` uses TLS and a user with a policy. It overwrites each key only once, because MinIO slows down as a key
gains versions.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import time
from base64 import b64encode
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from hashlib import md5
from itertools import batched
from pathlib import Path
from random import Random
from statistics import median
from typing import Any

from loadtests.support import conditions, peers, setups
from loadtests.support.client import Target
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import Job, run_clients
from loadtests.support.prepare import Signer
from loadtests.support.targets import Result, expect, print_all
from tests.support import comparer
from tests.support.commands import admin_request, administered
from tests.support.components import require
from tests.support.destroyers import DESTROYERS, destroy
from tests.support.process_tree import cpu_s
from tests.support.servers import RunningServer, boto_client

BUCKET = f"{setups.BUCKET_PREFIX}photos"
KEEP = ("--trash.keep", "1d")
OBJECTS, KEYS, ROUNDS = 100_000, 4_000, 3
SMALL_BYTES, BLOB_BYTES, LARGE_BYTES = 4 << 10, 100 << 10, 1 << 20
BLOB_EVERY = 10  # of the restored objects; the others are small
FEWER = 20  # times as many small objects as large ones, or as writes to one key
BATCH_KEYS = 100
CLIENTS, PROCESSES = 16, 2
POLL_S, TIMEOUT_S = 0.2, 3_600
OFF, ON, MINIO = "trash off", "trash on", "MinIO with versioning"
OVERWRITES = "overwrites of 4 KiB"


def restore(data_dir: Path, objects: int = OBJECTS) -> Iterator[Result]:
    before = None
    for destroyer in DESTROYERS:
        with _filled(data_dir, objects) as server:
            s3 = server.client()
            before = before or comparer.snapshot(s3, BUCKET)  # every server gets the same objects
            expect(len(before) == objects, "the bucket lacks some objects")
            began_s = time.monotonic()
            destroy(destroyer, server, BUCKET)
            destroyed_s = time.monotonic() - began_s
            os.sync()
            began_s, before_s = time.monotonic(), cpu_s(server.pid)
            job = admin_request(server, "POST", "buckets", BUCKET, "trash", "restore")
            while not (job := admin_request(server, "GET", "bucket-jobs", job["id"]))["ended"]:
                time.sleep(POLL_S)
            took_s, used_s = time.monotonic() - began_s, cpu_s(server.pid) - before_s
            expect(job["counts"]["undeleted"] == objects, f"the restore has missed objects: {job}")
            comparer.assert_holds(s3, BUCKET, before, comparer.IDS_AND_TIMES)
        yield Result(f"restore of {objects:,} objects after {destroyer}", took_s, "s", at_most=60)
        yield Result("  the server's CPU time", used_s, "s")
        yield Result(f"  {destroyer} itself", destroyed_s, "s")


def writes(data_dir: Path, keys: int = KEYS, rounds: int = ROUNDS) -> Iterator[Result]:
    rates: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with _rivals(data_dir) as servers:
        for number in range(rounds):
            cases = {name: _cases(each.signer, f"round{number}", keys) for name, each in servers.items()}
            for case in cases[ON]:
                for name, server in servers.items():
                    job, count = cases[name][case]
                    os.sync()
                    conditions.settle()
                    rates[case][name].append(count / _send(server.target, job))
        lost = 2 * keys + 2 * _few(keys) - 1  # what a round of `_cases` overwrites and deletes
        pages = _root(servers[ON]).get_paginator("list_object_versions").paginate(Bucket=f"{BUCKET}--trash")
        expect(sum(1 for _ in pages.search("Versions[]")) == rounds * lost, "the trash lacks some versions")
    for case, by_server in rates.items():
        ratio = median(by_server[ON]) / median(by_server[MINIO])
        yield Result(
            f"{case} with the trash, relative to MinIO", ratio, "times", None, 1 if case == OVERWRITES else None
        )
        for name, each in by_server.items():
            yield Result(f"  {name}", median(each), "1/s")


def _cases(signer: Signer, folder: str, count: int) -> dict[str, tuple[Job, int]]:
    """Return the jobs of one round in their order, each with the number of objects that it writes or deletes."""
    small, large = _keys(f"{folder}/small", count), _keys(f"{folder}/large", _few(count))
    single, in_batches = small[: count // 2], small[count // 2 :]
    deletes = [signer.head("DELETE", f"/{BUCKET}/{key}") for key in single]
    batches = [_delete_objects(signer, each) for each in batched(in_batches, BATCH_KEYS, strict=False)]
    return {
        "new keys of 4 KiB": (_puts(signer, small, SMALL_BYTES), count),
        OVERWRITES: (_puts(signer, small, SMALL_BYTES, seed=1), count),
        "deletes": (Job("DELETE", deletes, b"", repeats=False), len(single)),
        f"keys in DeleteObjects of {BATCH_KEYS}": (Job("POST", batches, b"", repeats=False), len(in_batches)),
        "new keys of 1 MiB": (_puts(signer, large, LARGE_BYTES), len(large)),
        "overwrites of 1 MiB": (_puts(signer, large, LARGE_BYTES, seed=1), len(large)),
        "overwrites of one key": (_puts(signer, [f"{folder}/one"] * _few(count), SMALL_BYTES), _few(count)),
    }


def _few(count: int) -> int:
    return max(count // FEWER, CLIENTS)


def _keys(folder: str, count: int) -> list[str]:
    """Return keys in a random order, because applications do not write them in order."""
    return Random(count).sample([f"{folder}/{number // 1_000}/{number}" for number in range(count)], count)


def _puts(signer: Signer, keys: Sequence[str], size_bytes: int, seed: int = 0) -> Job:
    """Each body begins with bytes of its own."""
    dice = Random(seed)
    heads = [signer.head("PUT", f"/{BUCKET}/{key}", size_bytes) + dice.randbytes(16) for key in keys]
    return Job("PUT", heads, dice.randbytes(size_bytes - 16), repeats=False)


def _delete_objects(signer: Signer, keys: Sequence[str]) -> bytes:
    body = f"<Delete>{''.join(f'<Object><Key>{key}</Key></Object>' for key in keys)}</Delete>".encode()
    digest = [("content-md5", b64encode(md5(body, usedforsecurity=False).digest()).decode())]
    return signer.head("POST", f"/{BUCKET}", len(body), [("delete", "")], digest) + body


def _send(target: Target, job: Job) -> float:
    """Send all requests of a job, and return the seconds that they took."""
    done = run_clients(target, job, CLIENTS, PROCESSES, TIMEOUT_S)
    expect(done.requests == len(job.requests), f"{done.errors} requests have failed: {done.first_error}")
    return done.elapsed_s


def _root(server: peers.Server) -> Any:
    assert server.root is not None
    root = server.root
    return boto_client(root.endpoint, root.access_key, root.secret_key, verify=str(server.certificate))


@contextmanager
def _filled(data_dir: Path, objects: int) -> Iterator[RunningServer]:
    with tempfile.TemporaryDirectory(dir=data_dir.resolve()) as own:
        server = RunningServer(Path(own, "data"), ("--workers", "auto", *KEEP), administered())
        try:
            server.start().client().create_bucket(Bucket=BUCKET)
            signer = Signer(server.endpoint, server.access_key, server.secret_key, peers.REGION)
            keys, blobs = _keys("photos", objects), objects // BLOB_EVERY
            for job in (_puts(signer, keys[:blobs], BLOB_BYTES), _puts(signer, keys[blobs:], SMALL_BYTES)):
                _send(Target(server.host, server.port, server.pid), job)
            yield server
        finally:
            server.kill9()


@contextmanager
def _rivals(data_dir: Path) -> Iterator[dict[str, peers.Server]]:
    setup = setups.Setup(tls=True, policy=True)
    with ExitStack() as stack:
        off, on, minio = (
            Path(stack.enter_context(tempfile.TemporaryDirectory(dir=data_dir.resolve()))) for _ in range(3)
        )
        servers = {
            OFF: stack.enter_context(peers.bleepstore(off, setup=setup)),
            ON: stack.enter_context(peers.bleepstore(on, KEEP, setup=setup)),
            MINIO: stack.enter_context(peers.minio(minio, require("minio"), setup=setup)),
        }
        for each in servers.values():
            _root(each).create_bucket(Bucket=BUCKET)
        _root(servers[MINIO]).put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
        yield servers


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.trash", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help="restore or writes; the default is both")
    parser.add_argument("--objects", type=int, default=OBJECTS, help="for restore; the target is meant for the default")
    parser.add_argument("--keys", type=int, default=KEYS, help="for writes: the small objects of each round")
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="for writes")
    parser.add_argument("--data-dir", type=Path, default=tempfile.gettempdir(), help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    parts = {
        "restore": restore(options.data_dir, options.objects),
        "writes": writes(options.data_dir, options.keys, options.rounds),
    }
    if unknown := set(options.parts) - parts.keys():
        parser.error(f"there is no part {min(unknown)}")
    end_in_order()
    return print_all(each for part in options.parts or parts for each in parts[part])


if __name__ == "__main__":
    sys.exit(main())
