"""A server with two backends, and clients that keep using a bucket while it is moved between them."""

from __future__ import annotations

import hashlib
import itertools
import random
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from tests import ROOT
from tests.api.s3.backends import MIB, blobs, body, flags
from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.reliability.aftermath import without_progress
from tests.system.reliability.instrumented import INSTRUMENTED
from tests.system.reliability.ticks import tick

OBJECTS = 80
BUCKET = "moving"
GRACE_S = 2
COPY_BLOB = "bleepstore.core.maintenance.move_bucket.copy_blob"


class Case:
    """A server with two local backends, and helpers to run commands on its data."""

    def __init__(self, start_server: StartServer, root: Path, grace_s: int = GRACE_S, **entry: Any) -> None:
        """Start and fill the server. `entry` configures the backend "cold", which is a directory by default."""
        self._root, self._entry = root, entry
        self.flags = self._flags(grace_s)
        self.server: RunningServer = start_server(*self.flags, workers=2)
        self.s3 = self.server.client(max_pool_connections=20)
        self.main, self.cold = self.server.data_dir / "objects", root / "cold"
        self.s3.create_bucket(Bucket=BUCKET)
        self.fill()

    def _flags(self, grace_s: int) -> list[str]:
        return [*flags(self._root, garbage_grace_s=grace_s, **self._entry), "--storage.garbage_grace_s", str(grace_s)]

    def start(self, command: str, *arguments: str, environ: Mapping[str, str] | None = None) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [sys.executable, "-m", INSTRUMENTED, command, "--data-dir", str(self.server.data_dir), *self.flags, *arguments],
            cwd=ROOT, env={**self.server.environment(), **(environ or {})},
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
        )  # fmt: skip

    def run(self, command: str, *arguments: str, environ: Mapping[str, str] | None = None) -> tuple[int, str]:
        process = self.start(command, *arguments, environ=environ)
        out, errors = process.communicate(timeout=LONG_PATIENCE_S)  # the work grows with the traffic
        return process.returncode, out + without_progress(errors)

    def sweep(self) -> None:
        """Delete all garbage now, without a grace period."""
        code, text = self.run("sweep", *self._flags(0))
        assert code == 0, text

    def fill(self) -> None:
        for number in range(OBJECTS):
            self.s3.put_object(Bucket=BUCKET, Key=f"k{number:03}", Body=body(number))
        upload = self.s3.create_multipart_upload(Bucket=BUCKET, Key="parts")["UploadId"]
        where = {"Bucket": BUCKET, "Key": "parts", "UploadId": upload}
        etags = [self.s3.upload_part(**where, PartNumber=n, Body=body(n, 5 * MIB))["ETag"] for n in (1, 2, 3)]
        parts = [{"PartNumber": number, "ETag": etag} for number, etag in enumerate(etags, 1)]
        self.s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
        self.s3.copy_object(Bucket=BUCKET, Key="k-copy", CopySource=f"{BUCKET}/k000")

    def read(self, key: str) -> bytes:
        data: bytes = self.s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()
        return data

    def check_all(self) -> None:
        for number in range(OBJECTS):
            assert self.read(f"k{number:03}") == body(number)
        assert self.read("parts") == b"".join(body(number, 5 * MIB) for number in (1, 2, 3))
        assert self.read("k-copy") == body(0)

    def wait_until_empty(self, directory: Path) -> None:
        """Wait until the server's own sweep has deleted the old blobs in `directory`, after their grace period."""
        wait_until(lambda: not blobs(directory), "the sweep")


class Traffic:
    """Runs three readers and two writers while the context is active. Each writer has its own keys."""

    def __init__(self, case: Case) -> None:
        self.errors: list[str] = []
        self.reads = self.writes = 0
        self._case = case
        self._s3 = case.s3
        self._written: dict[str, bytes] = {}
        self._dice = random.Random(6)
        self._is_over = False
        self._begun: dict[threading.Thread, int] = {}  # the tick at which each client began its current step
        self._threads = [threading.Thread(target=self._watch, args=(self._read_one,)) for _ in range(3)]
        self._threads += [threading.Thread(target=self._watch, args=(self._write_one, name)) for name in ("a", "b")]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over = True
        for thread in self._threads:
            thread.join()

    def move_bucket(self, backends: Sequence[str], requests_min: int) -> None:
        """Move the bucket to each backend in turn, and sweep. Repeat until reads and writes exceed `requests_min`."""
        while True:
            for backend in backends:
                code, text = self._case.run("move-bucket", BUCKET, backend)
                assert code == 0, text
                self._outlast_steps()  # replaces the grace period, because running requests may need the old blobs
                self._case.sweep()
            assert self.errors == []
            if min(self.reads, self.writes) > requests_min:
                return

    def check(self) -> None:
        """Check that every object has the content that was last written to it."""
        self._case.check_all()
        for key, data in self._written.items():
            assert self._case.read(key) == data

    def _outlast_steps(self) -> None:
        """Wait until each client has finished its current step."""
        now = tick()
        wait_until(lambda: self.errors or all(self._begun.get(each, 0) > now for each in self._threads), "the clients")

    def _watch(self, work: Callable[..., None], *arguments: str) -> None:
        try:
            for number in itertools.count(1):
                if self._is_over:
                    return
                self._begun[threading.current_thread()] = tick()
                work(number, *arguments)
        except Exception as error:
            self.errors.append(repr(error))

    def _read_one(self, number: int) -> None:
        key = self._dice.choice(["parts", "k-copy", *(f"k{index:03}" for index in range(OBJECTS))])
        answer = self._s3.get_object(Bucket=BUCKET, Key=key)
        data = answer["Body"].read()
        if "-" not in answer["ETag"] and hashlib.md5(data).hexdigest() != answer["ETag"].strip('"'):
            self.errors.append(f"{key}: wrong bytes")
        if key == "parts" and len(data) != 15 * MIB:
            self.errors.append(f"{key}: {len(data)} bytes at read {number}")
        self.reads += 1

    def _write_one(self, number: int, name: str) -> None:
        key, data = f"w-{name}-{number % 20}", body(number % 200, 100_000 + number)
        self._s3.put_object(Bucket=BUCKET, Key=key, Body=data)
        self._written[key] = data
        if number % 7 == 0:
            self._s3.copy_object(Bucket=BUCKET, Key=f"{key}-copy", CopySource=f"{BUCKET}/{key}")
            self._written[f"{key}-copy"] = data
        if number % 11 == 0:
            self._s3.delete_object(Bucket=BUCKET, Key=key)
            del self._written[key]
        self.writes += 1
