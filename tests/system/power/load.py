"""Clients that write with boto3, and remember what each key may hold after a power cut."""

from __future__ import annotations

import hashlib
import itertools
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from random import Random
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError, EndpointConnectionError

from tests.support.servers import RunningServer
from tests.support.waiting import attempts

BUCKET = "power"
WRITERS = 3
SIZES_BYTES = {100: 4, 3_000: 4, 20_000: 2, 100_000: 3, 1_100_000: 0.2}  # with shares; inline, in a file, and direct
REST_S = 0.02
SLOWDOWN = 1.05  # of the rest after each write, so that a slow machine does not get ever more to read back


class Load:
    """`possible` has the digests that each key may have, with None for no object."""

    def __init__(self, seed: str) -> None:
        self.possible: dict[str, set[str | None]] = {}
        self.acknowledged = 0
        self._settled: list[str] = []  # keys that have an object, and no request in progress or with an unknown outcome
        self._numbers = itertools.count()
        self._dice = Random(seed)
        self._lock = threading.Lock()

    def write(self, s3: Any) -> None:
        """Make one change. Raises: boto3's errors."""
        with self._lock:
            dice, key = Random(self._dice.random()), str(next(self._numbers))
            action = dice.choice(("put", "put", "put", "upload", "overwrite", "delete", "copy"))
            old = self._settled.pop(0) if self._settled and action in ("overwrite", "delete", "copy") else None
        body = dice.randbytes(*dice.choices(list(SIZES_BYTES), list(SIZES_BYTES.values())))
        if old and action == "copy":
            (digest,) = self.possible[old]
            self._change(key, digest, lambda: s3.copy_object(Bucket=BUCKET, Key=key, CopySource=f"{BUCKET}/{old}"))
            self._settled.append(old)
        elif old and action == "delete":
            self._change(old, None, lambda: s3.delete_object(Bucket=BUCKET, Key=old))
        elif action == "upload":
            self._change(key, _digest(body), lambda: _upload(s3, key, body))
        else:
            self._change(old or key, _digest(body), lambda: s3.put_object(Bucket=BUCKET, Key=old or key, Body=body))

    def fill(self, s3: Any, count: int) -> None:
        """Have this many more changes acknowledged."""
        wanted = self.acknowledged + count
        for _ in attempts():
            with suppress(ClientError, BotoCoreError):
                while self.acknowledged < wanted:
                    self.write(s3)
                return
        self.write(s3)  # raises the reason

    @contextmanager
    def running(self, servers: Sequence[RunningServer]) -> Iterator[None]:
        """Keep writing through these servers, whether they answer or not. Kill them before the block ends."""
        is_over = threading.Event()

        def write_on(s3: Any) -> None:
            rest_s = REST_S
            while not is_over.wait(rest_s):
                try:
                    self.write(s3)
                    rest_s *= SLOWDOWN
                except ClientError, BotoCoreError:
                    is_over.wait(10 * REST_S)

        with ThreadPoolExecutor(WRITERS) as pool:
            writers = [pool.submit(write_on, servers[each % len(servers)].client()) for each in range(WRITERS)]
            try:
                yield
            finally:
                is_over.set()
        for each in writers:
            each.result()

    def complaints(self, servers: Sequence[RunningServer]) -> list[str]:
        """Read every key that a request may have reached."""
        clients = [each.client() for each in servers]
        with ThreadPoolExecutor(WRITERS) as pool:
            found = dict(zip(self.possible, pool.map(_read, itertools.cycle(clients), self.possible), strict=True))
        return [
            f"lost: {key} is {found[key]}, and not in {self.possible[key]}"
            for key in found
            if found[key] not in self.possible[key]
        ]

    def _change(self, key: str, digest: str | None, request: Callable[[], object]) -> None:
        is_new = key not in self.possible
        self.possible.setdefault(key, {None}).add(digest)
        try:
            request()
        except EndpointConnectionError:
            if is_new:
                del self.possible[key]  # nothing was sent, so there is no need to read this key
            raise
        with self._lock:
            self.possible[key] = {digest}
            self.acknowledged += 1
            self._settled += [key] if digest else []


def _upload(s3: Any, key: str, body: bytes) -> None:
    where = {"Bucket": BUCKET, "Key": key}
    where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]
    etag = s3.upload_part(**where, PartNumber=1, Body=body)["ETag"]
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})


def _read(s3: Any, key: str) -> str | None:
    """Return an object's digest, None if it is absent, or the error. A cluster may be electing a leader."""
    for _ in attempts(pause_s=0.2):
        try:
            return _digest(s3.get_object(Bucket=BUCKET, Key=key)["Body"].read())
        except ClientError as error:
            if (failure := error.response["Error"]["Code"]) not in ("ServiceUnavailable", "SlowDown"):
                break
        except BotoCoreError as error:
            failure = repr(error)
    return None if failure == "NoSuchKey" else str(failure)


def _digest(body: bytes) -> str:
    return hashlib.md5(body).hexdigest()
