"""Test data on one server: write the objects that the cases need, prepare and check the requests, and clean up."""

from __future__ import annotations

import functools
import hashlib
import http.client
import io
import json
import os
import random
import re
import secrets
import socket
import tarfile
from collections.abc import Sequence
from dataclasses import dataclass

from loadtests.support.cases import BATCH_KEYS, FOLDER_KEYS, KIB, LISTINGS, MIB, PAGE_KEYS, PREFIXES, UNCACHED, Case
from loadtests.support.measure import Job, Work, run_clients
from loadtests.support.multipart import PART_BYTES, Uploads
from loadtests.support.peers import OURS, Server

# Requests prepared per second of measurement. A faster server runs out early, and its rate covers the shorter time.
PUTS_PER_S_MAX = {KIB: 20_000, 4 * KIB: 16_000, 64 * KIB: 5_000, MIB: 1_000, 8 * MIB: 200, 64 * MIB: 25}
PUTS_PER_S_LARGEST = 8
DELETES_PER_S = 3_000
COPIES_PER_S_MAX = 3_000
FRESH_PER_S_MAX, FRESH_AGE_MAX_S = 20_000, 600
UPLOADS_PER_S_MAX = 100
BATCHES_PER_S_MAX = 1_000
# The number of objects that are read in turn, by size. They are few enough to stay in the machine's memory.
READ_KEYS = {KIB: 2_000, 4 * KIB: 1_000, 64 * KIB: 500, MIB: 64, 8 * MIB: 8, 64 * MIB: 8}
READ_KEYS_LARGEST = 3
LIST_PAGES = 200
KEPT_BYTES_MAX = 16 * KIB  # objects up to this size stay after the round that wrote them; larger ones are deleted
FILL_CONNECTIONS, FILL_PROCESSES, FILL_KEYS_AT_ONCE = 32, 2, 10_000
FILL_TIMEOUT_S = 3_600.0
STAMP_BYTES = 16  # each body starts with this many random bytes, so that no server can deduplicate bodies
TURN_BYTES = 4_099  # large bodies are also rotated by this much, so that all blocks differ; odd, for a long period
LARGE_BYTES = 8 * MIB
ANSWER_TIMEOUT_S = 60.0


Place = tuple[str, Sequence[tuple[str, str]]]  # a path and the parameters of its query


class StageFailed(RuntimeError):
    """The server rejected a request or returned a wrong response. The message includes the response."""


@dataclass(frozen=True)
class Prepared:
    """The work of one round. `keys` are the keys that it writes, in the order of the requests."""

    work: Work
    bucket: str
    keys: Sequence[str] = ()
    operations: int = 1  # per request


class Stage:
    """The test objects on one server. Each set of objects is written once and then reused.

    Every method may raise StageFailed.
    """

    def __init__(self, server: Server) -> None:
        self.server = server
        self._run = secrets.token_hex(4)
        self._filled: dict[str, list[str]] = {}  # keys, by bucket

    def prepare(self, case: Case, duration_s: float) -> Prepared:
        """Return the work for one round of a case, signed now. Signatures in the header are valid for 15 minutes."""
        match case.operation:
            case "GET" if case.is_uncached:
                bucket, keys = self._data_set(*UNCACHED[case.label])
                if case.is_batched and self.server.name == OURS:
                    return Prepared(self._batches(bucket, keys, duration_s), bucket, operations=BATCH_KEYS)
                return Prepared(self._reads(case, [(f"/{bucket}/{key}", []) for key in keys], duration_s), bucket)
            case "GET" | "HEAD" | "TAGS":
                bucket, keys = self._objects(case.size_bytes)
                query = [("tagging", "")] if case.operation == "TAGS" else []
                return Prepared(self._reads(case, [(f"/{bucket}/{key}", query) for key in keys], duration_s), bucket)
            case "LOCATION":
                bucket = self._bucket("idle")
                return Prepared(self._reads(case, [(f"/{bucket}", [("location", "")])], duration_s), bucket)
            case "PUT":
                per_s = PUTS_PER_S_MAX.get(case.size_bytes, PUTS_PER_S_LARGEST)
                return self._puts(case, self._fresh_keys(case, per_s * duration_s))
            case "DELETE":
                return self._deletes(case, self._fresh_keys(case, DELETES_PER_S * duration_s))
            case "COPY":
                return self._copies(case, self._fresh_keys(case, COPIES_PER_S_MAX * duration_s))
            case "UPLOAD":
                bucket, keys = self._bucket("uploads"), self._fresh_keys(case, UPLOADS_PER_S_MAX * duration_s)
                parts = case.size_bytes // PART_BYTES
                return Prepared(Uploads(self.server.signer, bucket, keys, parts, _body(PART_BYTES)), bucket, keys)
            case "LIST":
                bucket = self._listed("prefixes" if case.label == "folder" else case.label)
                pages = [(f"/{bucket}", page) for page in self._pages(case, bucket)]
                return Prepared(self._reads(case, pages, duration_s), bucket)
        raise ValueError(case.operation)

    def check(self, case: Case) -> None:
        """Send one of the case's requests, and check the response's status and content."""
        if case.operation == "UPLOAD":
            return  # its client checks every response
        prepared = self.prepare(case, 0.0)
        job = prepared.work
        if not isinstance(job, Job):
            raise TypeError("a job of prepared requests")
        status, headers, content = self._ask(job.requests[0] + job.body, case.method)
        self.clean(case, prepared, [1])
        looks = {
            "GET": _sizes(headers, content) == [case.size_bytes] * prepared.operations,
            "HEAD": headers.get("Content-Length") == str(case.size_bytes),
            "COPY": b"<ETag>" in content,
            "LIST": content.count(b"<CommonPrefixes>") == PREFIXES
            if case.label == "prefixes"
            else content.count(b"<Key>") == (FOLDER_KEYS if case.label == "folder" else PAGE_KEYS),
            "TAGS": b"<TagSet" in content,
            "LOCATION": b"<LocationConstraint" in content,
        }
        if not 200 <= status < 300 or not looks.get(case.operation, True):
            raise StageFailed(f"{case.name} was answered with {status} and {len(content)} bytes: {content[:300]!r}")

    def clean(self, case: Case, prepared: Prepared, counts: Sequence[int]) -> None:
        """Finish a round, and delete the objects that it wrote if they are large. See `Answers` for `counts`."""
        if case.is_uncached:  # the objects that this round read last are still cached, so the next starts after them
            keys = self._filled[prepared.bucket]
            at = max(counts) * len(counts) * prepared.operations % len(keys)
            keys[:] = keys[at:] + keys[:at]
        if case.operation not in ("PUT", "COPY", "UPLOAD") or case.size_bytes <= KEPT_BYTES_MAX:
            return
        clients = len(counts)
        sent = [key for number, count in enumerate(counts) for key in prepared.keys[number::clients][:count]]
        self._send_each("DELETE", prepared.bucket, sent)

    def leave(self) -> None:
        """Delete all our objects and buckets from a server that was not started for the comparison."""
        for bucket in self._filled:
            while keys := self._page(bucket):
                self._send_each("DELETE", bucket, keys)
            self._ask(self.server.signer.head("DELETE", f"/{bucket}"), "DELETE")

    def few_requests(self) -> None:
        """Create a bucket and send one PUT, GET, HEAD and DELETE. Idle memory is measured after these."""
        bucket = self._bucket("idle")
        for method, body in (("PUT", b"x" * KIB), ("GET", b""), ("HEAD", b""), ("DELETE", b"")):
            length = len(body) if body else None
            status, _, content = self._ask(self.server.signer.head(method, f"/{bucket}/idle", length) + body, method)
            if not 200 <= status < 300:
                raise StageFailed(f"{method} was answered with {status}: {content[:300]!r}")

    # -- work --------------------------------------------------------------------------------------------------------

    def _reads(self, case: Case, places: Sequence[Place], duration_s: float) -> Job:
        """Return a request without a body for each of these paths and queries.

        In a fresh case no two requests are identical. This imitates an SDK, which gives each request its own invocation
        id and signature.
        """
        if not case.is_fresh:
            head = functools.partial(self.server.signer.head, case.method, in_header=case.in_header)
            return Job(case.operation, [head(path, query=query) for path, query in places], b"", repeats=True)
        head = functools.partial(self.server.signer.head, case.method, in_header=True)
        requests = []
        for number in range(max(int(FRESH_PER_S_MAX * duration_s), len(places))):
            path, query = places[number % len(places)]
            age_s = number // len(places) % FRESH_AGE_MAX_S
            headers = [("amz-sdk-invocation-id", f"{number:032x}")]
            requests.append(head(path, query=query, headers=headers, age_s=age_s))
        return Job(case.operation, requests, b"", repeats=False)

    def _batches(self, bucket: str, keys: Sequence[str], duration_s: float) -> Job:
        """Return requests for tar archives that go through the keys in turn. Each signs the hash of its list."""
        lists = [json.dumps(keys[at : at + BATCH_KEYS]).encode() for at in range(0, len(keys), BATCH_KEYS)]
        head = functools.partial(
            self.server.signer.head, "POST", f"/{bucket}", query=[("bleepstore-archive", "tar")], in_header=True
        )
        requests = []
        for number in range(max(int(BATCHES_PER_S_MAX * duration_s), len(lists))):
            body, headers = lists[number % len(lists)], [("amz-sdk-invocation-id", f"{number:032x}")]
            requests.append(head(len(body), headers=headers, payload_hash=hashlib.sha256(body).hexdigest()) + body)
        return Job("POST", requests, b"", repeats=False)

    def _puts(self, case: Case, keys: Sequence[str]) -> Prepared:
        bucket = self._bucket("puts")
        return Prepared(self._put_job(bucket, keys, case.size_bytes, in_header=case.in_header), bucket, keys)

    def _put_job(self, bucket: str, keys: Sequence[str], size_bytes: int, *, in_header: bool = False) -> Job:
        """Return PUTs of these keys. With `in_header` they sign the body's hash, as the SDKs do over plain HTTP."""
        rest = _body(size_bytes - STAMP_BYTES)
        requests = []
        for key in keys:
            stamp = os.urandom(STAMP_BYTES)
            signed = {"in_header": True, "payload_hash": hashlib.sha256(stamp + rest).hexdigest()} if in_header else {}
            requests.append(self.server.signer.head("PUT", f"/{bucket}/{key}", size_bytes, **signed) + stamp)  # type: ignore[arg-type]
        return Job("PUT", requests, rest, repeats=False, turn_bytes=TURN_BYTES if size_bytes >= LARGE_BYTES else 0)

    def _deletes(self, case: Case, keys: Sequence[str]) -> Prepared:
        bucket = self._bucket("deletes")
        self._fill(bucket, keys, case.size_bytes)
        head = functools.partial(self.server.signer.head, "DELETE", in_header=case.in_header)
        return Prepared(Job("DELETE", [head(f"/{bucket}/{key}") for key in keys], b"", repeats=False), bucket)

    def _copies(self, case: Case, keys: Sequence[str]) -> Prepared:
        source, objects = self._objects(case.size_bytes)
        bucket = self._bucket("copies")
        requests = [
            self.server.signer.head(
                "PUT", f"/{bucket}/{key}", 0, headers=[("x-amz-copy-source", f"/{source}/{objects[n % len(objects)]}")]
            )
            for n, key in enumerate(keys)
        ]
        return Prepared(Job("COPY", requests, b"", repeats=False), bucket, keys)

    def _pages(self, case: Case, bucket: str) -> list[Sequence[tuple[str, str]]]:
        """Return the queries of a case's listings."""
        if case.label == "folder":
            folders = sorted({key.partition("/")[0] for key in self._filled[bucket]})
            return [
                [("list-type", "2"), ("max-keys", str(FOLDER_KEYS)), ("prefix", f"{folder}/")] for folder in folders
            ]
        query = [("list-type", "2"), ("max-keys", str(PAGE_KEYS))]
        if case.label == "prefixes":
            return [[*query, ("delimiter", "/")]]
        if LISTINGS[case.label] <= PAGE_KEYS:
            return [query]
        ordered = sorted(self._filled[bucket])
        last = len(ordered) - PAGE_KEYS - 1
        pages: list[Sequence[tuple[str, str]]] = [
            [*query, ("start-after", ordered[n * last // LIST_PAGES])] for n in range(LIST_PAGES)
        ]
        random.Random(1).shuffle(pages)
        return pages

    # -- stored objects ----------------------------------------------------------------------------------------------

    def _objects(self, size_bytes: int) -> tuple[str, list[str]]:
        """Return the bucket and keys of the objects of this size. The first call writes the objects."""
        return self._stored(f"objects-{size_bytes}", READ_KEYS.get(size_bytes, READ_KEYS_LARGEST), size_bytes)

    def _data_set(self, size_bytes: int, count: int) -> tuple[str, list[str]]:
        """Return the bucket and keys of an uncached case, in another order than they were written.

        The first call writes the objects and reads them once, because some servers' writes bypass the page cache.
        """
        name = f"uncached-{size_bytes}"
        is_new = not self._filled[self._bucket(name)]
        bucket, keys = self._stored(name, count, size_bytes)
        if is_new:
            random.Random(0).shuffle(keys)
            self._send_each("GET", bucket, keys)
        return bucket, keys

    def _stored(self, name: str, count: int, size_bytes: int) -> tuple[str, list[str]]:
        bucket = self._bucket(name)
        if not self._filled[bucket]:
            self._filled[bucket] = self._keys(count)
            self._fill(bucket, self._filled[bucket], size_bytes)
        return bucket, self._filled[bucket]

    def _listed(self, label: str) -> str:
        bucket = self._bucket(f"list-{label}")
        if not self._filled[bucket]:
            count = LISTINGS[label]
            folders = max(PREFIXES, count // PAGE_KEYS)
            folder = "" if label == "flat" else "folder-{:04d}/"
            keys = [folder.format(number % folders) + f"object-{number:07d}.bin" for number in range(count)]
            random.Random(count).shuffle(keys)
            self._filled[bucket] = keys
            self._fill(bucket, keys, STAMP_BYTES)
        return bucket

    def _fill(self, bucket: str, keys: Sequence[str], size_bytes: int) -> None:
        connections = FILL_CONNECTIONS if size_bytes <= MIB else 4
        for at in range(0, len(keys), FILL_KEYS_AT_ONCE):
            job = self._put_job(bucket, keys[at : at + FILL_KEYS_AT_ONCE], size_bytes)
            done = run_clients(self.server.target, job, connections, FILL_PROCESSES, FILL_TIMEOUT_S)
            if done.errors:
                raise StageFailed(f"{done.errors} objects could not be written: {done.first_error}")

    def _send_each(self, method: str, bucket: str, keys: Sequence[str]) -> None:
        job = Job(method, [self.server.signer.head(method, f"/{bucket}/{key}") for key in keys], b"", repeats=False)
        if keys:
            run_clients(self.server.target, job, min(FILL_CONNECTIONS, len(keys)), FILL_PROCESSES, FILL_TIMEOUT_S)

    def _bucket(self, name: str) -> str:
        """Return a bucket's full name. The first call creates the bucket."""
        bucket = f"compare-{self._run}-{name}"
        if bucket not in self._filled:
            status, _, content = self._ask(self.server.signer.head("PUT", f"/{bucket}", 0), "PUT")
            if status != 200:
                raise StageFailed(f"the bucket could not be created: {status} {content[:300]!r}")
            self._filled[bucket] = []
        return bucket

    def _page(self, bucket: str) -> list[str]:
        content = self._ask(self.server.signer.head("GET", f"/{bucket}", query=[("list-type", "2")]), "GET")[2]
        return re.findall("<Key>([^<]+)</Key>", content.decode())

    def _fresh_keys(self, case: Case, wanted: float) -> list[str]:
        """Return `wanted` new keys, but at least four for each client."""
        return self._keys(max(int(wanted), 4 * case.clients))

    def _keys(self, count: int) -> list[str]:
        """Return new keys of equal length in random order, because applications do not write keys in order."""
        folder = secrets.token_hex(4)
        keys = [f"{folder}/{number:07d}" for number in range(count)]
        random.Random(count).shuffle(keys)
        return keys

    def _ask(self, request: bytes, method: str) -> tuple[int, http.client.HTTPMessage, bytes]:
        target = self.server.target
        with socket.create_connection((target.host, target.port), timeout=ANSWER_TIMEOUT_S) as sock:
            sock.sendall(request)
            response = http.client.HTTPResponse(sock, method=method)
            response.begin()
            return response.status, response.headers, response.read()


def _sizes(headers: http.client.HTTPMessage, content: bytes) -> list[int]:
    """Return the size of each object in a response, which is a tar archive or a single object."""
    if headers.get("Content-Type") != "application/x-tar":
        return [len(content)]
    with tarfile.open(fileobj=io.BytesIO(content)) as archive:
        return [member.size for member in archive]


@functools.lru_cache(maxsize=2)
def _body(size_bytes: int) -> bytes:
    """Return random bytes, which cannot be compressed."""
    return random.Random(size_bytes).randbytes(size_bytes)
