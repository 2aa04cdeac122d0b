"""`bleepstore move-bucket` loses and corrupts nothing while clients use the server, even if the command is killed."""

from __future__ import annotations

import hashlib
import itertools
import random
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Self

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.reliability.aftermath import ORPHAN_AGE_S, without_progress
from tests.reliability.instrumented import INSTRUMENTED, killed_at
from tests.reliability.ticks import tick
from tests.s3.backends import MIB, blobs, body, flags
from tests.support.servers import RunningServer
from tests.support.waiting import LONG_PATIENCE_S, NEVER_S, let_pass, wait_until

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


@pytest.fixture
def case(start_server: StartServer, tmp_path: Path) -> Case:
    return Case(start_server, tmp_path)


def test_first_run_moves_every_blob_and_a_second_run_moves_none(case: Case) -> None:
    code, text = case.run("move-bucket", BUCKET, "cold", "--dry-run")
    assert (code, blobs(case.cold)) == (0, [])
    assert f"would have moved {OBJECTS + 3}, bytes moved {OBJECTS * 100_000 + 15 * MIB}, shared 1" in text
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert code == 0, text
    assert f"move-bucket: moved {OBJECTS + 3}, bytes moved {OBJECTS * 100_000 + 15 * MIB}, shared 1" in text
    assert len(blobs(case.cold)) == OBJECTS + 3
    case.check_all()
    case.s3.put_object(Bucket=BUCKET, Key="later", Body=body(7))
    assert len(blobs(case.cold)) == OBJECTS + 4
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert (code, text) == (
        0, f"move-bucket: moved 0, bytes moved 0, shared 0, there {OBJECTS + 5}, gone 0, wrong 0\n",
    )  # fmt: skip
    case.wait_until_empty(case.main)
    case.check_all()
    code, text = case.run("fsck")
    assert code == 0, text


def test_invalid_arguments_and_a_corrupt_blob_are_reported(case: Case) -> None:
    code, text = case.run("move-bucket", BUCKET, "warm")
    assert (code, "there is no backend warm; the backends are main, cold" in text) == (2, True)
    code, text = case.run("move-bucket", "nowhere", "cold")
    assert (code, "does not exist" in text) == (1, True), text
    data = body(7)
    (wrong,) = (path for path in (case.main / "blobs").glob("*/*/*") if path.read_bytes() == data)
    wrong.write_bytes(b"\xff" + data[1:])
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert code == 1
    assert "digest" in text
    assert "wrong 1" in text
    wrong.write_bytes(data)
    assert case.run("move-bucket", BUCKET, "cold")[0] == 0
    case.check_all()


def test_fsck_sweep_and_move_bucket_report_a_broken_backend(case: Case) -> None:
    assert case.run("move-bucket", BUCKET, "cold")[0] == 0
    case.s3.put_object(Bucket=BUCKET, Key="gone", Body=body(1))
    case.server.kill9()
    case.cold.rename(case.cold.with_name("elsewhere"))
    case.cold.write_bytes(b"no directory")
    code, text = case.run("fsck", "--quick")
    assert code == 1
    assert "error unreadable back end cold" in text
    assert "error unreadable moving/k000 version null" in text
    code, text = case.run("sweep")
    assert (code, "backend cold: the storage location is missing" in text, "sweep: incomplete: " in text) == (
        1,
        True,
        True,
    ), text
    code, text = case.run("move-bucket", BUCKET, "main")
    assert (code, "backend cold) has none of the blobs" in text) == (1, True), text
    case.cold.unlink()
    case.cold.with_name("elsewhere").rename(case.cold)
    assert case.run("move-bucket", BUCKET, "main")[0] == 0
    assert case.run("fsck")[0] == 0


def test_repeatedly_killed_move_loses_nothing(case: Case) -> None:
    # The calls add up to fewer than the number of blobs. Each kill also interrupts the copies of other threads.
    for call in (5, 12, 9, 20, 15):
        code, text = case.run("move-bucket", BUCKET, "cold", environ=killed_at(COPY_BLOB, call))
        assert code == -signal.SIGKILL, text
        assert case.read(f"k{call:03}") == body(call)
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert code == 0, text
    case.check_all()
    case.wait_until_empty(case.main)
    case.check_all()
    # A blob that was copied but never referenced is an orphan, which is still within its grace period.
    code, text = case.run("fsck")
    assert code == 0, text
    let_pass(ORPHAN_AGE_S)
    code, text = case.run("sweep", "--storage.orphan_grace_s", "1")
    assert code == 0, text
    assert len(blobs(case.cold)) in (
        OBJECTS + 3,
        OBJECTS + 4,
    )  # objects that shared a blob still do, unless a kill came between their moves
    case.check_all()


def test_concurrent_readers_and_writers_are_unaffected_by_a_move(start_server: StartServer, tmp_path: Path) -> None:
    case = Case(start_server, tmp_path, NEVER_S)  # only the test runs sweeps
    traffic = Traffic(case)
    with traffic:
        code, text = case.run("move-bucket", BUCKET, "cold")
        assert code == 0, text
        traffic.move_bucket(("main", "cold"), requests_min=50)
        assert len(blobs(case.main)) < OBJECTS, "the old blobs are deleted while the clients go on"
    assert traffic.errors == []
    traffic.check()
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert code == 0, text
    case.sweep()
    assert blobs(case.main) == []
    traffic.check()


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
