"""A workload that records, by request id, which content each acknowledged request left under which key."""

from __future__ import annotations

import hashlib
import itertools
import threading
from collections import defaultdict
from collections.abc import Callable, Set as AbstractSet
from dataclasses import dataclass, field
from random import Random
from typing import Any, NamedTuple

from tests.support.servers import RunningServer
from tests.support.waiting import let_pass

PLAIN, VERSIONED = "plain", "versioned"
KEYS = 8
CLIENTS = 2
FURTHER_MAX = 1_000  # the most extra changes that one client makes while it waits for a condition
SIZES_BYTES = (100, 1_500, 5_000, 9_000, 40_000)  # on both sides of INLINE_MAX_BYTES
INLINE_MAX_BYTES = 2_000


class Target(NamedTuple):
    bucket: str
    key: str
    version_id: str | None = None


BEFORE = "before"  # replaces the request id for content that existed before the recording began


class Written(NamedTuple):
    request_id: str
    sha256: str | None  # of the object's bytes, or None if the object does not exist


@dataclass
class Ledger:
    """The successive contents of each target. A target has a single writer, which waits for each response."""

    written: dict[Target, list[Written]] = field(default_factory=lambda: defaultdict(list))

    def note(self, answer: dict[str, Any], target: Target, sha256: str | None) -> None:
        self.written[target].append(Written(answer["ResponseMetadata"]["RequestId"], sha256))

    def latest(self, target: Target) -> str | None:
        states = self.written.get(target)
        return states[-1].sha256 if states else None

    def possible(self, target: Target, answered: AbstractSet[str]) -> list[str | None]:
        """Return the digests that a target may have after a power cut.

        These are the results of the last acknowledged request and of the next request, which may have been in flight.
        """
        states = [Written("", None), *self.written[target]]
        last = max(number for number, each in enumerate(states) if not number or each.request_id in answered)
        return [each.sha256 for each in states[last : last + 2]]

    def ever(self, target: Target) -> set[str | None]:
        return {None, *(each.sha256 for each in self.written[target])}


def make_buckets(server: RunningServer) -> None:
    client = server.client()
    client.create_bucket(Bucket=PLAIN)
    client.create_bucket(Bucket=VERSIONED)
    client.put_bucket_versioning(Bucket=VERSIONED, VersioningConfiguration={"Status": "Enabled"})


def load(
    server: RunningServer,
    ledger: Ledger,
    *,
    count: int,
    pause_s: float,
    seed: int,
    until: Callable[[], bool] = lambda: True,
    is_gateway: bool = False,
) -> None:
    """Run several clients that make `count` changes each, and then continue until `until()` is true.

    A gateway gets no versions, and its keys are in folders.

    Raises: the first exception that any client raised.
    """
    failures: list[BaseException] = []

    def run(number: int) -> None:
        try:
            kind = _GatewayClient if is_gateway else _Client
            kind(server.client(), ledger, number, Random(f"{seed}-{number}")).run(count, pause_s, until)
        except BaseException as error:
            failures.append(error)

    threads = [threading.Thread(target=run, args=(number,)) for number in range(CLIENTS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]


class _Client:
    def __init__(self, client: Any, ledger: Ledger, number: int, random: Random) -> None:
        self._client, self._ledger, self._number, self._random = client, ledger, number, random

    def run(self, count: int, pause_s: float, until: Callable[[], bool]) -> None:
        actions: tuple[Callable[[], None], ...] = (
            self._put, self._put, self._put, self._put_version, self._delete, self._copy, self._upload, self._delete_many,
        )  # fmt: skip
        for number, action in enumerate(itertools.cycle(actions)):
            if number >= count and until():
                return
            assert number < count + FURTHER_MAX, "the load's condition never held"
            action()
            let_pass(pause_s)

    def _put(self) -> None:
        target, body = self._target(), self._body()
        self._note(self._client.put_object(Bucket=PLAIN, Key=target.key, Body=body), target, body)

    def _put_version(self) -> None:
        target, body = self._target(VERSIONED), self._body()
        answer = self._client.put_object(Bucket=VERSIONED, Key=target.key, Body=body)
        self._note(answer, target, body)
        self._note(answer, target._replace(version_id=answer["VersionId"]), body)

    def _delete(self) -> None:
        target = self._target()
        self._note(self._client.delete_object(Bucket=PLAIN, Key=target.key), target, None)

    def _delete_many(self) -> None:
        targets = {self._target(), self._target()}
        answer = self._client.delete_objects(Bucket=PLAIN, Delete={"Objects": [{"Key": each.key} for each in targets]})
        for target in targets:
            self._note(answer, target, None)

    def _copy(self) -> None:
        source, target = self._target(), self._target()
        sha256 = self._ledger.latest(source)
        if sha256 is not None and source != target:
            copied = {"Bucket": PLAIN, "Key": source.key}
            answer = self._client.copy_object(Bucket=PLAIN, Key=target.key, CopySource=copied)
            self._ledger.note(answer, target, sha256)

    def _upload(self) -> None:
        target, body = self._target(), self._body()
        where = {"Bucket": PLAIN, "Key": target.key}
        where["UploadId"] = self._client.create_multipart_upload(**where)["UploadId"]
        etag = self._client.upload_part(**where, PartNumber=1, Body=body)["ETag"]
        parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
        self._note(self._client.complete_multipart_upload(**where, MultipartUpload=parts), target, body)

    def _target(self, bucket: str = PLAIN) -> Target:
        return Target(bucket, f"{self._number}-{self._random.randrange(KEYS)}")

    def _body(self) -> bytes:
        return self._random.randbytes(self._random.choice(SIZES_BYTES))

    def _note(self, answer: dict[str, Any], target: Target, body: bytes | None) -> None:
        self._ledger.note(answer, target, None if body is None else hashlib.sha256(body).hexdigest())


class _GatewayClient(_Client):
    def _put_version(self) -> None:
        self._put()

    def _target(self, bucket: str = PLAIN) -> Target:
        number = self._random.randrange(KEYS)
        return Target(bucket, f"{number % 3}/{number % 2}/{self._number}-{number}")
