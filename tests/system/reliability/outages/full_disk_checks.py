"""R-11: fills a server's disk again and again, and checks that it loses nothing and recovers."""

from __future__ import annotations

import hashlib
import itertools
import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support.disks import mount_tmpfs, unmount
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.reliability import aftermath

PAGE_BYTES = 4_096
SMALL, LARGE, HUGE = 1_500, 9_000, 300_000
FLAGS = (
    "--storage.reserve_bytes",
    "0",
    "--storage.inline_max_bytes",
    "2000",
)  # without these flags, no write would ever hit a full disk


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    place = tmp_path / "disk"
    place.mkdir()
    mount_tmpfs(place, "48m")
    yield place
    unmount(place)


class Client:
    """A client that tracks its acknowledged writes. `held` maps each key to the digest of its body."""

    def __init__(self, server: RunningServer) -> None:
        self.s3 = server.client()
        self.held: dict[str, str] = {}
        self.s3.create_bucket(Bucket="bucket")
        for number in range(300):
            self.put(f"spare{number}", SMALL if number % 2 else LARGE)
        self._spares = iter(range(300))
        self._buckets = itertools.count()

    def requests(self) -> dict[str, Callable[[], None]]:
        """Return one function for each kind of write request, by name."""
        where = {"Bucket": "bucket", "Key": "upload"}
        upload_id = self.s3.create_multipart_upload(**where)["UploadId"]
        part = {
            "PartNumber": 1,
            "ETag": self.s3.upload_part(**where, UploadId=upload_id, PartNumber=1, Body=b".")["ETag"],
        }
        tags = {"TagSet": [{"Key": "tag", "Value": "v" * 200}]}
        return {
            "small": lambda: self.put("small", SMALL),
            "large": lambda: self.put("large", LARGE),
            "huge": lambda: self.put("huge", HUGE),
            "create upload": lambda: self.s3.create_multipart_upload(**where),
            "part": lambda: self.s3.upload_part(**where, UploadId=upload_id, PartNumber=2, Body=bytes(LARGE)),
            "complete": lambda: self.s3.complete_multipart_upload(
                **where, UploadId=upload_id, MultipartUpload={"Parts": [part]}
            ),
            "copy": self.copy,
            "tags": lambda: self.s3.put_object_tagging(Bucket="bucket", Key="spare299", Tagging=tags),
            "bucket": lambda: self.s3.create_bucket(Bucket=f"bucket-{next(self._buckets)}"),
            "delete": self.delete,
        }

    def put(self, key: str, size_bytes: int) -> None:
        body = os.urandom(size_bytes)
        self.s3.put_object(Bucket="bucket", Key=key, Body=body)
        self.held[key] = hashlib.md5(body).hexdigest()

    def copy(self) -> None:
        self.s3.copy_object(Bucket="bucket", Key="copy", CopySource={"Bucket": "bucket", "Key": "spare299"})
        self.held["copy"] = self.held["spare299"]

    def delete(self) -> None:
        key = f"spare{next(self._spares)}"
        self.s3.delete_object(Bucket="bucket", Key=key)
        del self.held[key]

    def read(self, key: str) -> str:
        body = self.s3.get_object(Bucket="bucket", Key=key)["Body"].read()
        return hashlib.md5(body).hexdigest()


def fill_again_and_again(
    disk: Path,
    start_server: StartServer,
    backend: str,
    pages_free: Iterable[int],
    recovery: Callable[[], AbstractContextManager[object]] = nullcontext,
) -> None:
    """Send each kind of write request with each number of free pages.

    Assert that every kind that grows the store fails at least once. The `recovery` context is entered whenever space is
    available again, and left when a write has succeeded.
    """
    where = ("--storage.backend", backend)
    server = start_server(*FLAGS, *where, data_dir=disk / "data")
    client = Client(server)
    asked, failed = set[str](), set[str]()
    for pages in pages_free:
        server.restart()  # shortens the WAL, because a WAL that has grown has unused space inside
        for name, request in client.requests().items():
            asked.add(name)
            with filled(disk, pages * PAGE_BYTES):
                if not is_done(request):
                    failed.add(name)
                assert client.read("spare299") == client.held["spare299"]
                client.delete()
                client.delete()
            with recovery():
                _wait_for(lambda: client.put("after", SMALL))
    assert failed == asked - {"delete"}  # the ballast lets deletes succeed
    with filled(disk, 0):
        server.restart()
        client.delete()
    with recovery():
        _wait_for(lambda: client.put("after", LARGE))
    assert {key: client.read(key) for key in client.held} == client.held
    server.kill9()
    aftermath.run(server, "fsck", *where)


@contextmanager
def filled(disk: Path, left_bytes: int, name: str = "others") -> Iterator[None]:
    """Fill the disk with an unrelated file, leaving only `left_bytes` free."""
    path = disk / name
    with path.open("wb", buffering=0) as file, suppress(OSError):
        while (free_bytes := _free_bytes(disk) - left_bytes) > 0:
            file.write(bytes(min(free_bytes, 1 << 20)))
    try:
        yield
    finally:
        path.unlink()


def _free_bytes(disk: Path) -> int:
    status = os.statvfs(disk)
    return status.f_bavail * status.f_frsize


def is_done(request: Callable[[], Any]) -> bool:
    """Return whether the request succeeded. If it failed, check that the error reports the full disk."""
    refusal = None
    try:
        request()
    except ClientError as error:
        refusal = error.response["Error"]
    assert refusal is None or (refusal["Code"] == "SlowDown" and "full" in refusal["Message"]), refusal
    return refusal is None


def _wait_for(request: Callable[[], Any]) -> None:
    wait_until(lambda: is_done(request), "the server to recover")
