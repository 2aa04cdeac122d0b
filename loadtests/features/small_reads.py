"""Measure what each kind of small read costs the server, as a ratio to a plain GET of an uncached object.

    python -m loadtests.features.small_reads [--kinds range missing] [--rounds 7]
    git worktree add ../before HEAD~1 && python -m loadtests.features.small_reads --instructions ../before

The server runs as one process. Each of `--connections` clients sends a signed request as boto3 does, and the next one
when all have their response. The kinds take turns, and the table shows the medians over the rounds. The cost is the
server's CPU time, or with `--instructions` the instructions that it runs outside the kernel, counted by Valgrind.
"""

from __future__ import annotations

import argparse
import ssl
import statistics
import tempfile
import time
import uuid
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from hashlib import md5
from pathlib import Path
from typing import Any

from loadtests.instructions import START_S, Counted
from loadtests.support import setups
from loadtests.support.interrupts import end_in_order
from tests import ROOT
from tests.support.servers import RunningServer, boto_client
from tests.support.signing import Draft, Keys, presign, sign
from tests.system.server.wire import Wire

AIM = 1.3
BODY, FILE = bytes(4_096), bytes(256 << 10)
OBJECTS = 320  # in each bucket; the server's cache of 1 MiB holds about half of them
CACHED_OBJECTS = 16
ETAG = f'"{md5(BODY, usedforsecurity=False).hexdigest()}"'
FLAGS = ("--storage.cache_max_bytes", "1MiB")
BOTO3 = (
    ("Accept-Encoding", "identity"),
    ("x-amz-checksum-mode", "ENABLED"),
    ("User-Agent", "Boto3/1.45.0 md/Botocore#1.45.0 ua/2.1 os/linux#6.1 md/arch#x86_64 lang/python#3.11.2"),
    ("amz-sdk-request", "attempt=1"),
)
UNSIGNED = ("accept-encoding", "user-agent", "amz-sdk-request", "amz-sdk-invocation-id")


@dataclass(frozen=True)
class Kind:
    """A kind of request. In `target` and the headers' values, {n} is the object's number and {range} a varying range."""

    target: str = "plain/{n}"
    headers: tuple[tuple[str, str], ...] = ()
    method: str = "GET"
    status: int = 200
    objects: int = OBJECTS
    has_aim: bool = True
    is_presigned: bool = False


KINDS = {
    "plain": Kind(has_aim=False),
    "range": Kind(headers=(("Range", "{range}"),), status=206),
    "if-match": Kind(headers=(("If-Match", ETAG),)),
    "not-modified": Kind(headers=(("If-None-Match", ETAG),), status=304),
    "sdk-headers": Kind(headers=(("x-amz-api-version", "2006-03-01"), ("x-amz-te", "append-md5"))),
    "content-length": Kind(headers=(("Content-Length", "0"),)),
    "lifecycle": Kind("expiring/{n}"),
    "lock": Kind("locked/{n}"),
    "missing": Kind("plain/absent/{n}", status=404),
    "missing-head": Kind("plain/absent/{n}", method="HEAD", status=404),
    "range-of-file": Kind("plain/file", (("Range", "{range}"),), status=206, has_aim=False),
    "range-of-part": Kind("plain/parts", (("Range", "{range}"),), status=206, has_aim=False),
    "file": Kind("plain/file", has_aim=False),
    "sse-kms": Kind("sealed/{n}", has_aim=False),
    "access-log": Kind("logged/{n}", has_aim=False),
    "cached": Kind(objects=CACHED_OBJECTS, has_aim=False),
    "presigned": Kind(objects=1, has_aim=False, is_presigned=True),
    "presigned-head": Kind(method="HEAD", objects=1, has_aim=False, is_presigned=True),
    "tags": Kind("plain/{n}?tagging=", objects=CACHED_OBJECTS, has_aim=False),
    "head-bucket": Kind("plain", method="HEAD", has_aim=False),
    "location": Kind("plain?location=", has_aim=False),
    "listing": Kind("plain?delimiter=%2F&list-type=2&max-keys=2&prefix={n}%2F", has_aim=False),
}


def fill(server: RunningServer, setup: setups.Setup) -> Keys:
    """Create the buckets that KINDS read, and return the reader's keys."""
    keys = setups.bleepstore_user(server) if setup.policy else (server.access_key, server.secret_key)
    trusted = server.environ.get("BLEEPSTORE_SERVER_TLS_CERT_FILE")
    s3 = boto_client(server.endpoint, *keys, verify=trusted)
    plain, expiring, _, _, logged = buckets = [
        f"{setups.BUCKET_PREFIX}{name}" for name in ("plain", "expiring", "locked", "sealed", "logged")
    ]
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": datetime.now(UTC) + timedelta(days=1)}
    options: list[dict[str, Any]] = [{}, {}, lock, {"ServerSideEncryption": "aws:kms"}, {}]
    for bucket, more in zip(buckets, options, strict=True):
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=more is lock)
        if setup.versions:
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        put = partial(s3.put_object, Bucket=bucket, Body=BODY, **more)
        with ThreadPoolExecutor(8) as pool:
            for done in [pool.submit(put, Key=str(number)) for number in range(OBJECTS)]:
                done.result()
    s3.put_object(Bucket=plain, Key="file", Body=FILE)
    upload = {"Bucket": plain, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=FILE)["ETag"]}]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    rule = {"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(Bucket=expiring, LifecycleConfiguration={"Rules": [rule]})
    logging = {"LoggingEnabled": {"TargetBucket": logged, "TargetPrefix": "logs/"}}
    root = boto_client(server.endpoint, server.access_key, server.secret_key, verify=trusted)
    root.put_bucket_logging(Bucket=logged, BucketLoggingStatus=logging)
    return Keys(*keys)


def request(kind: Kind, number: int, keys: Keys) -> bytes:
    first = number * 37 % 2_000
    values = {"n": number % kind.objects, "range": f"bytes={first}-{first + 2_000}"}
    target = f"/{setups.BUCKET_PREFIX}{kind.target.format(**values)}"
    if kind.is_presigned:
        return presign(Draft(kind.method, target, moment_s=time.time() // 60 * 60), keys).wire()
    headers = [*BOTO3, ("amz-sdk-invocation-id", str(uuid.uuid4()))]
    headers += [(name, value.format(**values)) for name, value in kind.headers]
    return sign(Draft(kind.method, target, headers), keys, unsigned=UNSIGNED).wire()


def send(wires: Sequence[Wire], kind: Kind, requests: Sequence[bytes]) -> None:
    for at in range(0, len(requests), len(wires)):
        batch = list(zip(wires, requests[at : at + len(wires)], strict=False))
        for wire, data in batch:
            wire.send(data)
        for wire, _ in batch:
            answer = wire.answer(kind.method)
            assert answer.status == kind.status, answer


def cpu_us(server: RunningServer, run: Callable[[], None]) -> float:
    clock = (~server.pid << 3) | 2  # Linux's CPU clock of that process
    before_ns = time.clock_gettime_ns(clock)
    run()
    return (time.clock_gettime_ns(clock) - before_ns) / 1_000


def measure(checkout: Path, options: argparse.Namespace) -> dict[str, list[float]]:
    """Return the cost of a request in each round, by kind. An extra first round warms the server up."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        environ = setups.bleepstore_environ(replace(options.setup, sse=True), Path(folder))
        environ["PYTHONPATH"] = f"{checkout}/app"
        settings = {"args": FLAGS, "environ": environ, "scheme": options.setup.scheme, "cwd": checkout}
        server = RunningServer(Path(folder) / "data", workers=0, **settings)
        stack.callback(server.kill9)
        keys = fill(server.start(), options.setup)
        if options.instructions:
            server.terminate()
            server = Counted(server.data_dir, **settings)
            stack.callback(server.kill9)
            server.start(wait=False).wait_until_ready(START_S)
        trusted = environ.get("BLEEPSTORE_SERVER_TLS_CERT_FILE")
        tls = ssl.create_default_context(cafile=trusted) if trusted else None
        if tls is not None:
            tls.check_hostname = False

        def cost(name: str, *, is_counted: bool = True) -> float:
            requests = [request(KINDS[name], number, keys) for number in range(options.requests)]
            with ExitStack() as opened:
                wires = [opened.enter_context(Wire(server.port, tls)) for _ in range(options.connections)]
                send(wires, KINDS[name], requests[-3 * len(wires) :])
                run = partial(send, wires, KINDS[name], requests)
                if not (is_counted and isinstance(server, Counted)):
                    return cpu_us(server, run) / len(requests)
                profile = Path(options.profiles or folder, f"{checkout.name}-{name}.callgrind")
                return server.count(lambda _: run(), range(1), profile) / len(requests)

        for name in options.kinds:
            cost(name, is_counted=False)
        if isinstance(server, Counted):
            server.control("instrumentation", "on")
        rounds = [{name: cost(name) for name in options.kinds} for _ in range(options.rounds)]
        return {name: [each[name] for each in rounds] for name in options.kinds}


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("checkouts", type=Path, nargs="*", help="other checkouts to measure first")
    parser.add_argument("--only-others", action="store_true", help="do not measure this checkout")
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--setup", type=setups.setup, default=setups.DEPLOYED, metavar="FEATURES", help=setups.HELP)
    parser.add_argument("--instructions", action="store_true", help="count instructions instead of CPU time")
    parser.add_argument("--profiles", type=Path, metavar="DIR", help="keep Callgrind's profiles in this directory")
    parser.add_argument("--connections", type=int, default=16)
    parser.add_argument("--requests", type=int, default=2 * OBJECTS, help="requests per round and kind")
    parser.add_argument("--rounds", type=int, default=7)
    options = parser.parse_args(arguments)
    options.kinds = list(dict.fromkeys(["plain", *options.kinds]))
    end_in_order()
    checkouts = [each.resolve() for each in [*options.checkouts, *([] if options.only_others else [ROOT])]]
    results = [measure(each, options) for each in checkouts]
    print(f"{'instructions' if options.instructions else 'µs':16}" + "".join(f"{each.name:>18}" for each in checkouts))
    is_missed = False
    for name in options.kinds:
        line, ratio = f"{name:16}", 0.0
        for costs in results:
            ratio = statistics.median(a / b for a, b in zip(costs[name], costs["plain"], strict=True))
            line += f"{statistics.median(costs[name]):12,.0f} {ratio:5.2f}"
        misses = KINDS[name].has_aim and ratio > AIM
        is_missed |= misses
        print(line + (f"  MISSED: above {AIM}" if misses else ""))
    return int(is_missed)


if __name__ == "__main__":
    raise SystemExit(main())
