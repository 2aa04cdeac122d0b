"""Concurrent sweeps with wrong clocks and no grace period lose no acknowledged write."""

from __future__ import annotations

import hashlib
import os
import random
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, let_pass
from tests.system.reliability.aftermath import run

NO_GRACE = ("--storage.garbage_grace_s", "0", "--storage.orphan_grace_s", "1", "--storage.orphan_keep_s", "0")
WRITES, SWEEPS = 20, 5  # the minimum that each writer and each sweep thread completes
CLOCK = """
import os, time
ahead_s = int(os.environ["AHEAD_S"])
real, real_ns = time.time, time.time_ns
time.time, time.time_ns = lambda: real() + ahead_s, lambda: real_ns() + ahead_s * 10**9
"""
DAY_S = 86_400


class Writer:
    """A client that writes, overwrites, copies and deletes its own keys, and tracks their expected content."""

    def __init__(self, server: RunningServer, name: str) -> None:
        self._client = server.client()
        self._name = name
        self._random = random.Random(name)
        self.there: dict[str, str | None] = {}  # key -> MD5, or None if unknown

    def step(self) -> bool:
        """Try one change, and return whether it was made."""
        key = f"{self._name}-{self._random.randrange(30)}"
        act = self._random.choice([self._put, self._put, self._copy, self._upload, self._delete])
        try:
            act(key)
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] not in (404, 503):
                raise
            return False  # the sweep won the race against the commit, so nothing has changed
        return True

    def _put(self, key: str) -> None:
        data = os.urandom(self._random.choice([1_000, 200_000, 3_000_000]))
        self._client.put_object(Bucket="bucket", Key=key, Body=data)
        self.there[key] = hashlib.md5(data).hexdigest()

    def _copy(self, key: str) -> None:
        """Copy an object while deleting the source concurrently."""
        sources = [each for each, digest in self.there.items() if digest and each != key]
        if not sources:
            return
        source = self._random.choice(sources)
        digest = self.there.pop(source)
        deleting = threading.Thread(target=self._client.delete_object, kwargs={"Bucket": "bucket", "Key": source})
        deleting.start()
        try:
            options = {"ChecksumAlgorithm": "SHA256"} if self._random.random() < 0.5 else {}
            self._client.copy_object(Bucket="bucket", Key=key, CopySource=f"bucket/{source}", **options)
            self.there[key] = digest
        finally:
            deleting.join()

    def _upload(self, key: str) -> None:
        data = os.urandom(300_000)
        where = {"Bucket": "bucket", "Key": key}
        where["UploadId"] = self._client.create_multipart_upload(**where)["UploadId"]
        etag = self._client.upload_part(**where, PartNumber=1, Body=data)["ETag"]
        let_pass(self._random.random())
        self._client.complete_multipart_upload(**where, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
        self.there[key] = hashlib.md5(data).hexdigest()

    def _delete(self, key: str) -> None:
        self._client.delete_object(Bucket="bucket", Key=key)
        self.there.pop(key, None)

    def complaints(self) -> Iterator[str]:
        for key, digest in self.there.items():
            try:
                body = self._client.get_object(Bucket="bucket", Key=key)["Body"].read()
            except Exception as error:
                yield f"{key}: {error}"
            else:
                if hashlib.md5(body).hexdigest() != digest:
                    yield f"{key}: other bytes"


def together(counts: dict[Callable[[], bool], int]) -> None:
    """Call each function repeatedly in its own thread until all have succeeded as often as `counts` requires.

    Raises: any exception that a function raised.
    """
    left, is_over = dict(counts), threading.Event()

    def repeat(function: Callable[[], bool]) -> None:
        try:
            while not is_over.is_set() and max(left.values()) > 0:
                left[function] -= function()
        finally:
            is_over.set()

    with ThreadPoolExecutor(len(counts)) as pool:
        try:
            list(pool.map(repeat, counts))
        finally:
            is_over.set()


def test_concurrent_sweeps_with_skewed_clocks_lose_no_acknowledged_write(
    start_server: StartServer, tmp_path: Path
) -> None:
    """R-20, R-27."""
    (tmp_path / "sitecustomize.py").write_text(CLOCK)
    server = start_server(*NO_GRACE, workers=2)
    server.client().create_bucket(Bucket="bucket")
    writers = [Writer(server, f"w{number}") for number in range(3)]

    def sweep(ahead_s: int) -> bool:
        python_path = f"{tmp_path}:{server.environment().get('PYTHONPATH', '')}"
        environment = {**server.environment(), "AHEAD_S": str(ahead_s), "PYTHONPATH": python_path}
        command = [sys.executable, "-m", "bleepstore", "sweep", "--data-dir", str(server.data_dir), *NO_GRACE]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=PATIENCE_S)
        assert done.returncode == 0, done.stderr
        return True

    sweeps = {partial(sweep, ahead_s): SWEEPS for ahead_s in (0, 30 * DAY_S, -400 * DAY_S)}
    together({**sweeps, **{writer.step: WRITES for writer in writers}})
    assert [each for writer in writers for each in writer.complaints()] == []
    run(server, "fsck")
