"""Measure what verified reads cost, whether they and the scrub find flipped bits, and whether they invent damage.

    python -m loadtests.features.integrity [cost] [blocks] [flips] [storm] [--data-dir DIR]

`cost` compares the CPU time of workers with each value of `storage.verify_reads`, for files in the page cache. With
`always`, every GET costs as much as a first one. The servers take turns, and each figure is a median over the rounds.
`blocks` compares ranges and whole transfers in the same way with 0.28.1, which had no block checksums.
"""

from __future__ import annotations

import argparse
import os
import random
import re
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from itertools import cycle, islice, permutations
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from botocore.exceptions import BotoCoreError, ClientError

from bleepstore.domain.digests import checksum_of, header_name
from loadtests.support.interrupts import end_in_order
from loadtests.support.sequential import MIB, Client
from tests.support.damage import download, flip
from tests.support.data_files import blob_files
from tests.support.process_tree import running_s
from tests.support.releases import BEFORE_BLOCKS, unpack_release
from tests.support.servers import GUARD, RunningServer
from tests.support.tiers import command

BUCKET = "integrity"
MODES = ("never", "first", "always")
ALGORITHMS = ("CRC64NVME", "CRC32C", "CRC32", "SHA256")
GETS_BY_SIZE = {110 << 10: 40, MIB: 12, 32 * MIB: 1}  # in one round
STARTS = 18  # two processes with the same settings differ by a few percent
BLOCK_STARTS = 6
BLOCK_ROUNDS = 6
FLIPS = 1_000
KILLS = 10


class Result(NamedTuple):
    what: str
    value: float
    unit: str = ""
    at_most: float | None = 0  # None if there is no target


def cost(folder: Path) -> Iterator[Result]:
    rounds: dict[tuple[int, str], list[dict[str, float]]] = {
        (size, algorithm): [] for size in GETS_BY_SIZE for algorithm in ALGORITHMS
    }
    for modes in islice(cycle(permutations(MODES)), STARTS):
        with ExitStack() as stack:
            servers = {mode: stack.enter_context(_serving(folder, "--storage.verify_reads", mode)) for mode in modes}
            for (size, algorithm), found in rounds.items():
                found.extend(_rounds(servers, size, algorithm))
    for size in GETS_BY_SIZE:
        every = [each for algorithm in ALGORITHMS for each in rounds[size, algorithm]]
        name = f"GET of {size >> 10:,} KiB"
        yield Result(f"CPU time of an unverified {name}", 1e3 * median(each["never"] for each in every), "ms", None)
        ratio = median(each["first"] / each["never"] for each in every)
        yield Result(f"more for a repeated {name}", 100 * (ratio - 1), "%", 5)
        for algorithm in ALGORITHMS:
            extra_ms = 1e3 * median(each["always"] - each["never"] for each in rounds[size, algorithm])
            target = 0.5 if algorithm.startswith("CRC") else None
            yield Result(f"more for a first {name} with {algorithm}", extra_ms * MIB / size, "ms/MiB", target)


def _rounds(servers: dict[str, RunningServer], size: int, algorithm: str) -> Iterator[dict[str, float]]:
    """Yield each round's CPU seconds per GET, by mode."""
    body, path = os.urandom(size), f"/{BUCKET}/{size}-{algorithm}"
    clients = {mode: Client(server) for mode, server in servers.items()}
    for client in clients.values():
        client.ask("PUT", path, body, [(header_name(algorithm), checksum_of(algorithm, body))])
        client.ask("GET", path)
    for modes in permutations(servers):  # a server's place in the round affects its CPU time
        seconds = {}
        for mode in modes:
            (worker,) = servers[mode].worker_pids()
            before_s = running_s(worker)
            for _ in range(GETS_BY_SIZE[size]):
                clients[mode].ask("GET", path)
            clients[mode].ask("HEAD", path)  # the worker has now finished the last GET
            seconds[mode] = (running_s(worker) - before_s) / GETS_BY_SIZE[size]
        yield seconds


def blocks(folder: Path) -> Iterator[Result]:
    ratios: dict[tuple[str, float | None], list[float]] = {}
    cached: set[Path] = set()
    with tempfile.TemporaryDirectory(dir=folder) as own:
        release = unpack_release(BEFORE_BLOCKS, Path(own))
        before = {"environ": {"PYTHONPATH": f"{release}:{GUARD}"}, "cwd": release}
        for _ in range(BLOCK_STARTS):
            with _serving(folder) as new, _serving(folder, **before) as old:
                for name, at_most, requests in _transfers():
                    for path in blob_files(new.data_dir) | blob_files(old.data_dir):
                        if path not in cached:  # uploads bypass the page cache
                            cached.add(path)
                            with suppress(FileNotFoundError):  # the sweep deletes replaced blobs
                                path.read_bytes()
                    found = list(_ratios(new, old, requests))
                    if name:
                        ratios.setdefault((name, at_most), []).extend(found)
    for (name, at_most), found in ratios.items():
        yield Result(f"the CPU time of 0.28.1 for {name}", median(found), "x", at_most)


Requests = Callable[[Client, int], None]  # sends the requests of the round with this number


def _transfers() -> Iterator[tuple[str, float | None, Requests]]:
    """Yield the steps of `blocks` with their targets. Later steps read what earlier ones have stored."""
    for size, count in ((256 << 10, 20), (5 * MIB, 3), (32 * MIB, 1)):
        for algorithm in ("CRC32", "CRC64NVME"):
            yield f"a PUT of {size >> 10:,} KiB with {algorithm}", 1.05, _put(size, algorithm, count)
        yield f"a first GET of {size >> 10:,} KiB", 1.05, _get(size, 1)
        yield f"a repeated GET of {size >> 10:,} KiB", 1.05, _get(size, 5 * count)
    size, dice = 32 * MIB, random.Random(0)
    yield "a repeated download of 32 MiB in ranges", 1.05, _ranges(size, 8 * MIB, [*range(0, size, 8 * MIB)] * 3)
    for name, at_most, length, starts in (
        ("range of 16 KiB", 1.5, 16 << 10, [at + dice.randrange(1 << 16) for at in range(0, size, 1 << 18)]),
        ("download of 32 MiB in ranges", None, 8 * MIB, range(0, size, 8 * MIB)),
    ):
        yield "", None, _put(size, "CRC32", 1)  # new blobs, of which nothing has been verified
        yield f"a first {name}", at_most, _ranges(size, length, starts)
        if length < MIB:
            yield f"a repeated {name}", at_most, _ranges(size, length, starts)


def _put(size: int, algorithm: str, count: int) -> Requests:
    body = os.urandom(size)
    checksum = [(header_name(algorithm), checksum_of(algorithm, body))]

    def requests(client: Client, number: int) -> None:
        for _ in range(count):
            client.ask("PUT", f"/{BUCKET}/{size}-{number}", body, checksum)

    return requests


def _get(size: int, count: int) -> Requests:
    def requests(client: Client, number: int) -> None:
        for _ in range(count):
            client.ask("GET", f"/{BUCKET}/{size}-{number}")

    return requests


def _ranges(size: int, length: int, starts: Sequence[int]) -> Requests:
    def requests(client: Client, number: int) -> None:
        for start in starts:
            client.ask("GET", f"/{BUCKET}/{size}-{number}", b"", [("Range", f"bytes={start}-{start + length - 1}")])

    return requests


def _ratios(new: RunningServer, old: RunningServer, requests: Requests) -> Iterator[float]:
    """Yield the ratio of the two workers' CPU times for each round."""
    clients = {server.port: Client(server) for server in (new, old)}
    for number in range(BLOCK_ROUNDS):
        seconds = {}
        for server in (new, old) if number % 2 else (old, new):
            (worker,) = server.worker_pids()
            before_s = running_s(worker)
            requests(clients[server.port], number)
            clients[server.port].ask("HEAD", f"/{BUCKET}")  # the worker has now finished the last request
            seconds[server.port] = running_s(worker) - before_s
        yield seconds[new.port] / seconds[old.port]


def flips(folder: Path) -> Iterator[Result]:
    """Flip one random bit in each of FLIPS objects of several sizes and checksums. Some are encrypted or in parts."""
    dice, keys = random.Random(0), [str(number) for number in range(FLIPS)]
    with _serving(
        folder,
        environ={"BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false", "BLEEPSTORE_ENCRYPTION_KEYS": f"bench:{'A' * 43}="},
    ) as server:
        s3 = server.client()
        for key in keys:
            (size,) = dice.choices((70_000, MIB, 9 * MIB), (90, 8, 2))
            more = {"ChecksumAlgorithm": dice.choice(ALGORITHMS)}
            more |= {"ServerSideEncryption": "AES256"} if dice.random() < 0.1 else {}
            stored = dice.randbytes(size + dice.randrange(50_000))
            s3.put_object(Bucket=BUCKET, Key=key, Body=stored, **more)
        for path in sorted(blob_files(server.data_dir)):
            flip(path, dice.randrange(path.stat().st_size), dice.randrange(8))
        for key in keys[::10]:
            size = s3.head_object(Bucket=BUCKET, Key=key)["ContentLength"]
            s3.put_object(Bucket=BUCKET, Key=key, Body=b"a second part", WriteOffsetBytes=size)
        named = re.findall(rf"^damaged: {BUCKET}/(\d+) ", command(server, "scrub", code=3), re.MULTILINE)
        yield Result(f"of {FLIPS:,} flipped bits are not named by one scrub", len(set(keys) - set(named)))
        served = sum(download(s3, BUCKET, key) is not None for key in keys)
        yield Result(f"of {FLIPS:,} flipped bits pass a GET", served)
        upload = {"Bucket": BUCKET, "Key": "copy"}
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        refused = 0
        for key in keys:
            try:
                s3.upload_part_copy(**upload, PartNumber=1, CopySource=f"{BUCKET}/{key}")
            except ClientError as error:
                refused += error.response["Error"]["Code"] == "InternalError"
        yield Result(f"of {FLIPS:,} flipped bits pass UploadPartCopy", FLIPS - refused)


def storm(folder: Path) -> Iterator[Result]:
    """Scrub, in the background and by command, during overwrites, sweeps without a grace period, and kills."""
    environ = {"BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "0", "BLEEPSTORE_STORAGE_SCRUB_BYTES_PER_S": "2MiB"}
    is_over, reports = False, 0

    def overwrite(s3: Any) -> int:
        dice, count = random.Random(0), 0
        while not is_over:
            at, size = {"Bucket": BUCKET, "Key": str(dice.randrange(50))}, dice.choice((100, 100_000, MIB))
            with suppress(BotoCoreError, ClientError):
                s3.put_object(**at, Body=dice.randbytes(size))
                count += 1
                if dice.random() < 0.3:
                    s3.put_object(**at, Body=b"more", WriteOffsetBytes=size)
                s3.get_object(**at)["Body"].read()
        return count

    def sweep() -> None:
        while not is_over:
            command(server, "sweep", code=None)

    with (
        _serving(folder, environ=environ, module="tests.system.reliability.damage.scrubs_often") as server,
        ThreadPoolExecutor() as pool,
    ):
        writes, sweeps = pool.submit(overwrite, server.client()), pool.submit(sweep)
        try:
            for _ in range(KILLS):
                reports += sum(
                    "damaged versions 0" not in command(server, "scrub", code=None).splitlines()[-1] for _ in range(3)
                )
                server.restart()
        finally:
            is_over = True
        sweeps.result()
        reports += server.log().count("object.damaged")
        yield Result(f"false reports during {writes.result():,} overwrites and {KILLS} kills", reports)


@contextmanager
def _serving(folder: Path, *flags: str, **fields: Any) -> Iterator[RunningServer]:
    with tempfile.TemporaryDirectory(dir=folder) as own:
        server = RunningServer(Path(own) / "data", ("--server.default_buckets", BUCKET, *flags), **fields)
        try:
            yield server.start()
        finally:
            server.kill9()


PARTS = {"cost": cost, "blocks": blocks, "flips": flips, "storm": storm}


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.integrity", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)}; the default is all")
    parser.add_argument("--data-dir", type=Path, default=tempfile.gettempdir(), help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    if unknown := set(options.parts) - PARTS.keys():
        parser.error(f"there is no part {min(unknown)}")
    end_in_order()
    missed = 0
    for name in options.parts or PARTS:
        for what, value, unit, at_most in PARTS[name](options.data_dir):
            verdict = "" if at_most is None else "ok" if value <= at_most else "MISSED"
            missed += verdict == "MISSED"
            print(f"{verdict:<6} {value:8.3g} {unit:<6} {what}", flush=True)
    return min(missed, 1)


if __name__ == "__main__":
    sys.exit(main())
