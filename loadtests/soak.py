"""Soak test: send a steady mix of requests to a BleepStore server for hours, and report its resource use.

    python -m loadtests.soak [--minutes 120] [--rate 100] [-- SERVER FLAG ...]

Each client has its own keys, so it knows the correct response to every request and compares all bytes. The exit code is
1 if a response was wrong, if memory, wasted disk space or the number of open files still grows in the second half of
the run, or if the write-ahead log exceeds its limit. A final table shows what memory and disk hold, and what grows.
"""

from __future__ import annotations

import argparse
import hashlib
import http.client
import json
import os
import random
import statistics
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from urllib.parse import quote, urlencode

import apsw

from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import Pairs, sign_headers
from bleepstore.domain.principals import Principal
from loadtests import soak_server
from loadtests.support.interrupts import end_in_order
from tests.support.process_tree import own_bytes, tree
from tests.support.servers import RunningServer

CLIENTS = 8
KEYS_OF_EACH = 400
BUCKET = "soak"
MIB = 1 << 20
PART_BYTES = 5 * MIB
SIZES = (100, 1_000, 1_000, 4_000, 16_000, 60_000, 100_000, MIB)
SAMPLES = 240  # per run
SHOWN_EVERY = 10
SLOPE_MAX_MIB_PER_H = 1.0
# The garbage that waits for its grace period varies by tens of MiB. A sweep that missed 1 % would exceed this limit.
WASTE_SLOPE_MAX_MIB_PER_H = 64.0
WAL_MAX_BYTES = 256 * MIB  # the server's `wal_restart_bytes`, above which writes wait for readers

# Copies share their bytes, which therefore count once.
_STORED = """
SELECT (SELECT total(size_bytes) FROM (SELECT size_bytes FROM versions GROUP BY coalesce(blob, upload_id, sequence))),
    (SELECT count(*) FROM garbage), (SELECT count(*) FROM condemned)
"""


@dataclass(frozen=True)
class Sample:
    """The server's resource use at one moment. `seconds` is the time since the load started.

    `own_bytes` is memory that is not shared with any other program. PSS is not used, because it changes whenever
    another program that shares pages with the server starts or ends. `parts` has the sums of the workers' own reports,
    and the sizes of the files. `waste_bytes` is what the data directory takes beyond the bytes of the objects.
    """

    seconds: float
    own_bytes: int
    open_files: int
    wal_bytes: int
    requests: int
    parts: Mapping[str, float] = field(default_factory=dict)
    waste_bytes: int = 0


# An object's content, as views into the client's random buffer, so that thousands of objects need no extra memory.
Body = tuple[memoryview, ...]


class WrongAnswer(Exception):
    """A response has an unexpected status or body."""


class Client:
    """Runs one operation at a time on its own keys. Other threads may read `requests` and `errors` at any time."""

    def __init__(self, server: RunningServer, number: int) -> None:
        self.requests: Counter[str] = Counter()
        self.errors: list[str] = []
        self._endpoint = server.endpoint
        self._credential = Credential(server.access_key, server.secret_key, Principal(id=""))
        self._connection = http.client.HTTPConnection(server.host, server.port, timeout=60)
        self._dice = random.Random(number)
        self._noise = memoryview(self._dice.randbytes(2 * PART_BYTES))
        self._folder = f"/{BUCKET}/{number}"
        self._bodies: dict[str, Body] = {}
        things: dict[Callable[[], None], int] = {
            self._put: 246, self._get: 450, self._head: 80, self._list: 60, self._delete: 80, self._tag: 40,
            self._copy: 39, self._upload: 5,
        }  # fmt: skip
        self._things, self._weights = list(things), list(things.values())

    def run(self, pause_s: float, until_s: float) -> None:
        """Start an operation every `pause_s` seconds, until the monotonic clock reaches `until_s`."""
        due_s = time.monotonic() + self._dice.random() * pause_s
        while due_s < until_s:
            time.sleep(max(0.0, due_s - time.monotonic()))
            due_s += pause_s
            thing = self._dice.choices(self._things, self._weights)[0] if self._bodies else self._put
            try:
                thing()
            except (WrongAnswer, OSError, http.client.HTTPException) as error:
                self.errors.append(f"{thing.__name__[1:]}: {type(error).__name__}: {error}")
                self._connection.close()

    # -- operations ----------------------------------------------------------------------------------------------

    def _put(self) -> None:
        key, part = self._any_key(), self._part(self._dice.choice(SIZES))
        self._ask("PUT", key, body=bytes(part))
        self._bodies[key] = (part,)

    def _get(self) -> None:
        key = self._known_key()
        if self._ask("GET", key) != b"".join(self._bodies[key]):
            raise WrongAnswer(f"{key} has other bytes")

    def _head(self) -> None:
        self._ask("HEAD", self._known_key())

    def _list(self) -> None:
        query = [("list-type", "2"), ("prefix", f"{self._folder.rpartition('/')[2]}/"), ("max-keys", "1000")]
        listed = self._ask("GET", f"/{BUCKET}", query)
        if listed.count(b"<Key>") != len(self._bodies):
            raise WrongAnswer(f"{listed.count(b'<Key>')} keys are listed, {len(self._bodies)} are there")

    def _delete(self) -> None:
        key = self._known_key()
        self._ask("DELETE", key)
        del self._bodies[key]

    def _tag(self) -> None:
        key, value = self._known_key(), str(self._dice.random())
        document = f"<Tagging><TagSet><Tag><Key>k</Key><Value>{value}</Value></Tag></TagSet></Tagging>".encode()
        self._ask("PUT", key, [("tagging", "")], document)
        if value.encode() not in self._ask("GET", key, [("tagging", "")]):
            raise WrongAnswer(f"the tag {value} is missing")

    def _copy(self) -> None:
        source, key = self._known_key(), self._any_key()
        if source == key:  # S3 rejects a copy onto itself that changes no metadata
            return
        self._ask("PUT", key, headers=[("x-amz-copy-source", source)])
        self._bodies[key] = self._bodies[source]

    def _upload(self) -> None:
        key, parts = self._any_key(), (self._part(PART_BYTES), self._part(1_000))
        upload = self._ask("POST", key, [("uploads", "")]).partition(b"<UploadId>")[2].partition(b"<")[0].decode()
        listed = ""
        for number, part in enumerate(parts, 1):
            self._ask("PUT", key, [("partNumber", str(number)), ("uploadId", upload)], bytes(part))
            etag = hashlib.md5(part, usedforsecurity=False).hexdigest()
            listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
        document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        if b"<ETag>" not in self._ask("POST", key, [("uploadId", upload)], document):
            raise WrongAnswer("the upload was not completed")
        self._bodies[key] = parts

    # -- helpers -------------------------------------------------------------------------------------------------

    def _any_key(self) -> str:
        return f"{self._folder}/{self._dice.randrange(KEYS_OF_EACH):06d}"

    def _known_key(self) -> str:
        key = self._any_key()
        return key if key in self._bodies else self._dice.choice(list(self._bodies))

    def _part(self, size_bytes: int) -> memoryview:
        start = self._dice.randrange(len(self._noise) - size_bytes)
        return self._noise[start : start + size_bytes]

    def _ask(self, method: str, path: str, query: Pairs = (), body: bytes = b"", headers: Pairs = ()) -> bytes:
        target = quote(path) + (f"?{urlencode(query, quote_via=quote)}" if query else "")
        signed = sign_headers(
            method, self._endpoint + target, headers, self._credential, region="us-east-1", now_s=time.time(),
            payload_hash=hashlib.sha256(body).hexdigest(),
        )  # fmt: skip
        self.requests[method] += 1
        self._connection.request(method, target, body or None, dict(signed.headers))
        response = self._connection.getresponse()
        received = response.read()
        if not 200 <= response.status < 300:
            raise WrongAnswer(f"{response.status} {received[:300]!r}")
        return received


def soak(server: RunningServer, minutes: float, rate: float, tell: Callable[[Sample], None]) -> list[Client]:
    """Run the load and return its clients. `tell` is called with a sample at regular intervals."""
    clients = [Client(server, number) for number in range(CLIENTS)]
    began_s = time.monotonic()
    until_s = began_s + minutes * 60
    threads = [
        threading.Thread(target=client.run, args=(CLIENTS / rate, until_s), name=f"client {number}", daemon=True)
        for number, client in enumerate(clients)
    ]
    for thread in threads:
        thread.start()
    for number in range(1, SAMPLES + 1):
        time.sleep(max(0.0, began_s + number * minutes * 60 / SAMPLES - time.monotonic()))
        tell(_sample(server, time.monotonic() - began_s, sum(client.requests.total() for client in clients)))
    for thread in threads:
        thread.join()
    return clients


def _sample(server: RunningServer, seconds: float, requests: int) -> Sample:
    open_files = sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in tree(server.pid))
    wal_bytes = (server.data_dir / "metadata.db-wal").stat().st_size
    parts = defaultdict[str, float](float)
    for report in Path(server.environ[soak_server.REPORTS_VARIABLE]).glob("*.json"):
        for name, value in json.loads(report.read_text()).items():
            parts[name] += value
    with closing(apsw.Connection(str(server.data_dir / "metadata.db"), flags=apsw.SQLITE_OPEN_READONLY)) as database:
        database.set_busy_timeout(5_000)
        live_bytes, parts["garbage rows"], parts["tombstones"] = database.execute(_STORED).get
    parts["database MiB"] = (server.data_dir / "metadata.db").stat().st_size / MIB
    waste_bytes = _disk_bytes(server.data_dir) - int(live_bytes)
    return Sample(seconds, own_bytes(server.pid), open_files, wal_bytes, requests, dict(parts), waste_bytes)


def _disk_bytes(directory: Path) -> int:
    total = 0
    for parent, _, names in os.walk(directory):
        for name in (".", *names):
            with suppress(FileNotFoundError):  # the sweep has just deleted it
                total += os.lstat(os.path.join(parent, name)).st_blocks * 512
    return total


def breakdown(samples: Sequence[Sample]) -> str:
    """Return a table of memory and disk: the mean of each quarter of the run, and the growth in its second half."""
    rows = {"own MiB": [each.own_bytes / MIB for each in samples]}
    rows["wasted disk MiB"] = [each.waste_bytes / MIB for each in samples]
    rows |= {name: [each.parts.get(name, 0) for each in samples] for name in samples[-1].parts}
    lines = [f"{'quarter':18}{1:12}{2:12}{3:12}{4:12}  growth an hour"]
    quarter, half = len(samples) // 4, len(samples) // 2
    for name, values in rows.items():
        means = "".join(f"{statistics.mean(values[n * quarter : (n + 1) * quarter]):12,.1f}" for n in range(4))
        lines.append(f"{name:18}{means}{_slope_per_h(samples[half:], values[half:]):+16,.1f}")
    return "\n".join(lines)


def complaints(samples: Sequence[Sample], errors: Sequence[str]) -> list[str]:
    """Return a message for each problem that a run shows."""
    half = samples[len(samples) // 2 :]
    slope = _slope_per_h(half, [each.own_bytes / MIB for each in half])
    found = [f"{len(errors)} wrong answers, the first: {errors[0]}"] if errors else []
    if slope > SLOPE_MAX_MIB_PER_H:
        found.append(f"memory grows by {slope:.1f} MiB an hour in the second half")
    if (slope := _slope_per_h(half, [each.waste_bytes / MIB for each in half])) > WASTE_SLOPE_MAX_MIB_PER_H:
        found.append(f"wasted disk space grows by {slope:.1f} MiB an hour in the second half")
    if half[-1].open_files > half[0].open_files + CLIENTS:
        found.append(f"open files grow from {half[0].open_files} to {half[-1].open_files} in the second half")
    longest = max(sample.wal_bytes for sample in samples)
    if longest > WAL_MAX_BYTES:
        found.append(f"the metadata log reached {longest / MIB:.0f} MiB")
    return found


def _slope_per_h(samples: Sequence[Sample], values: Sequence[float]) -> float:
    """Return the slope of the least-squares line through one value for each sample."""
    return statistics.linear_regression([each.seconds / 3_600 for each in samples], values).slope


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m loadtests.soak", description=__doc__.partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=120.0)
    parser.add_argument("--rate", type=float, default=100.0, metavar="PER_S", help="operations per second")
    parser.add_argument("--workers", type=int, default=2)
    parser.add_argument("--data-dir", help="directory in which the server stores its data")
    parser.add_argument("--output", type=Path, help="JSON file for all samples")
    parser.add_argument("flags", nargs="*", metavar="-- SERVER FLAG")
    options = parser.parse_args(arguments)
    end_in_order()
    samples: list[Sample] = []

    def tell(sample: Sample) -> None:
        samples.append(sample)
        if len(samples) % SHOWN_EVERY == 0:
            print(
                f"{sample.seconds / 60:7.1f}  {sample.own_bytes / MIB:9.1f}  {sample.open_files:10}  "
                f"{sample.wal_bytes / MIB:7.1f}  {sample.waste_bytes / MIB:10.1f}  {sample.requests:8,}",
                flush=True,
            )

    with tempfile.TemporaryDirectory(dir=options.data_dir) as directory:
        server = RunningServer(
            Path(directory) / "data",
            args=options.flags,
            workers=options.workers,
            module=soak_server.__name__,
            environ={soak_server.REPORTS_VARIABLE: directory},
        )
        server.start()
        try:
            server.client().create_bucket(Bucket=BUCKET)
            print("minutes    own MiB  open files  log MiB  wasted MiB  requests")
            clients = soak(server, options.minutes, options.rate, tell)
        finally:
            server.kill9()
    errors = [error for client in clients for error in client.errors]
    if options.output:
        options.output.write_text(json.dumps({"samples": [asdict(each) for each in samples], "errors": errors}))
    print(breakdown(samples))
    found = complaints(samples, errors)
    asked = sum((client.requests for client in clients), Counter[str]())
    print(f"{asked.total():,} requests: {', '.join(f'{count:,} {method}' for method, count in asked.most_common())}")
    print("\n".join(found) or "All answers were right, and nothing grows.")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
