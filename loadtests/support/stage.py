"""Test data on one server: write the objects that the cases need, prepare and check the requests, and clean up."""

from __future__ import annotations

import base64
import functools
import hashlib
import http.client
import io
import json
import os
import random
import re
import secrets
import tarfile
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace

from bleepstore.auth.payload_mode import UNSIGNED_PAYLOAD
from loadtests.support import conditions, sdk
from loadtests.support.cases import (
    BATCH_KEYS,
    HANDSHAKE_KINDS,
    KIB,
    LISTINGS,
    MIB,
    PAGE_KEYS,
    PREFIXES,
    RANGE_BYTES,
    RESUMED_KINDS,
    SDK_OBJECTS,
    SDK_OBJECTS_ON_NODES,
    SHORT_PAGE_KEYS,
    UNCACHED,
    Case,
    Kind,
    place_in_turn,
)
from loadtests.support.checks import Answer, StageFailed, ask, check_deny, check_object
from loadtests.support.measure import Answers, Beside, Job, Work, run_clients
from loadtests.support.multipart import PART_BYTES, Uploads
from loadtests.support.peers import FLOOR, Server
from loadtests.support.setups import BUCKET_PREFIX
from tests.support.servers import boto_client

# Requests prepared per second of measurement. A faster server runs out early, and its rate covers the shorter time.
PUTS_PER_S_MAX = {
    KIB: 20_000,
    4 * KIB: 16_000,
    64 * KIB: 5_000,
    256 * KIB: 4_000,
    MIB: 1_000,
    8 * MIB: 200,
    64 * MIB: 25,
}
PUTS_PER_S_LARGEST = 8
DELETES_PER_S = 3_000
COPIES_PER_S_MAX = 3_000
FRESH_PER_S_MAX, FRESH_AGE_MAX_S = 20_000, 600
SDK_READS_PER_S_MAX = {4 * KIB: 30_000, RANGE_BYTES: 20_000, 256 * KIB: 10_000, 8 * MIB: 1_000}
HEADROOM = 3  # signing takes time, so once a case has run, only this multiple of its best rate is prepared
UPLOADS_PER_S_MAX = 100
BATCHES_PER_S_MAX = 1_000
# The number of objects that are read in turn, by size. They are few enough to stay in the machine's memory.
READ_KEYS = {KIB: 2_000, 4 * KIB: 1_000, 64 * KIB: 500, 256 * KIB: 200, MIB: 64, 8 * MIB: 8, 64 * MIB: 8}
READ_KEYS_LARGEST = 3
LIST_PAGES = 200
KEPT_BYTES_MAX = 16 * KIB  # objects up to this size stay after the round that wrote them; larger ones are deleted
FILL_CONNECTIONS, FILL_PROCESSES, FILL_KEYS_AT_ONCE = 32, 2, 10_000
FILL_TIMEOUT_S = 3_600.0
STAMP_BYTES = 16  # each body starts with this many random bytes, so that no server can deduplicate bodies
TURN_BYTES = 4_099  # large bodies are also rotated by this much, so that all blocks differ; odd, for a long period
LARGE_BYTES = 8 * MIB
STORED_PART_BYTES = 5 * MIB  # the smallest that S3 allows, so that an object of LARGE_BYTES has two parts
BESIDE_CONNECTIONS = 2  # for the large downloads, and as many for the large uploads


Place = tuple[str, Sequence[tuple[str, str]]]  # a path and the parameters of its query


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
        self._best_per_s: dict[Case, float] = {}
        self._written: list[Prepared] = []
        self.written_bytes = 0  # about as much as `clean` would delete

    def prepare(self, case: Case, duration_s: float) -> Prepared:
        """Return the work for one round of a case, signed now. Signatures in the header are valid for 15 minutes."""
        match case.operation:
            case "GET" if case.kind == Kind.BESIDE:
                return self._beside(case, duration_s)
            case "GET" | "RANGE" if case.is_sdk_read:
                return Prepared(*self._sdk_reads(case, duration_s))
            case "GET" if case.is_uncached:
                bucket, keys = self._data_set(*UNCACHED[case.label])
                if case.kind == Kind.BATCHED and self.server.description.startswith("BleepStore"):
                    return Prepared(self._batches(bucket, keys, duration_s), bucket, operations=BATCH_KEYS)
                return Prepared(self._reads(case, [(f"/{bucket}/{key}", []) for key in keys], duration_s), bucket)
            case "HEAD" | "LOCATION" if case.is_about_a_bucket:
                bucket, query = self.bucket("idle"), [("location", "")] if case.operation == "LOCATION" else []
                return Prepared(self._reads(case, [(f"/{bucket}", query)], duration_s), bucket)
            case "GET" | "HEAD" | "TAGS":
                bucket, keys = self._objects(case.size_bytes)
                query = [("tagging", "")] if case.operation == "TAGS" else []
                return Prepared(self._reads(case, [(f"/{bucket}/{key}", query) for key in keys], duration_s), bucket)
            case "PUT":
                per_s = self._per_s(case, PUTS_PER_S_MAX.get(case.size_bytes, PUTS_PER_S_LARGEST))
                return self._puts(case, self._fresh_keys(case, per_s * duration_s))
            case "DELETE":
                return self._deletes(case, self._fresh_keys(case, DELETES_PER_S * duration_s))
            case "COPY":
                return self._copies(case, self._fresh_keys(case, COPIES_PER_S_MAX * duration_s))
            case "UPLOAD":
                bucket, keys = self.bucket("uploads"), self._fresh_keys(case, UPLOADS_PER_S_MAX * duration_s)
                parts, body = case.size_bytes // PART_BYTES, random_body(PART_BYTES)
                chunks = sdk.chunks(body) if case.kind == Kind.SDK else ()
                return Prepared(Uploads(self.server.signer, bucket, keys, parts, body, chunks), bucket, keys)
            case "LIST":
                bucket = self._listed("prefixes" if case.label in SHORT_PAGE_KEYS else case.label)
                pages = [(f"/{bucket}", page) for page in self._pages(case, bucket)]
                return Prepared(self._reads(case, pages, duration_s), bucket)
        raise ValueError(case.operation)

    def check(self, case: Case) -> None:
        """Send one of the case's requests, and check the response's status and content."""
        prepared = self.prepare(replace(case, kind=Kind.SDK) if case.is_sdk_read else case, 0.0)
        job = prepared.work
        if isinstance(job, Uploads):
            self._run_all(replace(job, keys=job.keys[:1]), 1)
            if self.server.name != FLOOR:  # it does not join the parts
                self._read_back(prepared, job.body * job.parts if job.chunks else b"")
            self._delete_written(prepared)
            return
        if not isinstance(job, Job):
            raise TypeError("a job of prepared requests")
        status, headers, content = answer = self._ask(b"".join([job.requests[0], job.body, *job.chunks]))
        looks = {
            "RANGE": len(content) == RANGE_BYTES,
            "GET": _sizes(headers, content) == [case.size_bytes] * prepared.operations,
            "HEAD": case.is_about_a_bucket or headers.get("Content-Length") == str(case.size_bytes),
            "COPY": b"<ETag>" in content,
            "LIST": content.count(b"<CommonPrefixes>") == PREFIXES
            if case.label == "prefixes"
            else content.count(b"<Key>") == SHORT_PAGE_KEYS.get(case.label, PAGE_KEYS),
            "TAGS": b"<TagSet" in content,
            "LOCATION": b"<LocationConstraint" in content,
        }
        if not 200 <= status < 300 or not looks.get(case.operation, True):
            raise StageFailed(f"{case.name} was answered with {status} and {len(content)} bytes: {content[:300]!r}")
        if case.operation == "PUT":
            self._read_back(prepared, job.body or random_body(case.size_bytes))
        elif case.operation == "RANGE":
            at = _range_start(0) - STAMP_BYTES
            check_object(self.server, answer, random_body(LARGE_BYTES - STAMP_BYTES)[at : at + RANGE_BYTES])
        elif case.is_sdk_read:
            check_object(self.server, answer, random_body(case.size_bytes - STAMP_BYTES))
        self._delete_written(prepared)

    def finish(self, case: Case, prepared: Prepared, answers: Answers) -> None:
        """Note what a round has read and written."""
        if answers.requests:
            self._best_per_s[case] = max(self._best_per_s.get(case, 0.0), answers.requests / answers.elapsed_s)
        if case.is_uncached or case.is_sdk_read:
            # The objects that this round read last are still cached, so the next round starts after them.
            keys = self._filled[prepared.bucket]
            readers = 1 if case.kind == Kind.BESIDE else len(answers.counts)
            at = max(answers.counts) * readers * prepared.operations % len(keys)
            keys[:] = keys[at:] + keys[:at]
        if case.kind == Kind.BESIDE:
            self._written.append(replace(prepared, bucket=self.bucket("puts")))
            self.written_bytes += answers.beside_bytes // 2  # the rest was downloaded
        elif prepared.keys and case.size_bytes > KEPT_BYTES_MAX:
            self._written.append(prepared)
            self.written_bytes += answers.requests * case.size_bytes

    def clean(self) -> None:
        """Delete the large objects that the finished rounds have written."""
        while self._written:
            self._delete_written(self._written.pop())
        self.server.empty_trash()
        self.written_bytes = 0

    def evict(self) -> None:
        """Drop the server's files from the page cache."""
        if self.server.directory is None:
            raise StageFailed(f"the page cache of {self.server.name} cannot be emptied, because its files are unknown")
        conditions.evict(self.server.directory)

    def leave(self) -> None:
        """Delete all our objects and buckets from a server that was not started for the comparison."""
        for bucket in self._filled:
            self._delete_below(bucket, "")
            self._ask(self.server.signer.head("DELETE", f"/{bucket}"))

    def few_requests(self) -> None:
        """Create a bucket and send one PUT, GET, HEAD and DELETE. This also checks that the setup is in force."""
        bucket = self.bucket("idle")
        if self.server.setup.policy:
            check_deny(self.server, bucket)
        for method, body in (("PUT", b"x" * KIB), ("GET", b""), ("HEAD", b""), ("DELETE", b"")):
            length = len(body) if body else None
            answer = self._expect(self.server.signer.head(method, f"/{bucket}/idle", length) + body)
            if method == "GET":
                check_object(self.server, answer, b"x" * KIB)

    def bucket(self, name: str) -> str:
        """Return a bucket's full name. The first call creates the bucket, with the settings of the server's setup."""
        bucket = f"{BUCKET_PREFIX}{self._run}-{name}"
        if bucket not in self._filled:
            head = functools.partial(self.server.signer.head, "PUT", f"/{bucket}")
            self._expect(head(0))
            self._filled[bucket] = []
            for setting, body in self.server.setup.bucket_settings().items():
                md5 = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
                self._expect(head(len(body), [(setting, "")], [("content-md5", md5)], in_header=True) + body)
        return bucket

    # -- work --------------------------------------------------------------------------------------------------------

    def _reads(self, case: Case, places: Sequence[Place], duration_s: float) -> Job:
        """Return a request without a body for each of these paths and queries.

        In a fresh case no two requests are identical. This imitates an SDK, which gives each request its own invocation
        id and signature.
        """
        if case.kind in (Kind.PRESIGNED, Kind.HEADER):
            head = functools.partial(self.server.signer.head, case.method, in_header=case.kind == Kind.HEADER)
            return Job(case.operation, [head(path, query=query) for path, query in places], b"", repeats=True)
        head = functools.partial(self.server.signer.head, case.method, in_header=True)
        requests = []
        for number in range(max(int(FRESH_PER_S_MAX * duration_s), len(places))):
            path, query = places[number % len(places)]
            age_s = number // len(places) % FRESH_AGE_MAX_S
            headers = [("amz-sdk-invocation-id", f"{number:032x}")]
            requests.append(head(path, query=query, headers=headers, age_s=age_s))
        return Job(case.operation, requests, b"", repeats=False)

    def _sdk_reads(self, case: Case, duration_s: float) -> tuple[Job, str]:
        """Return GETs that take each node through a data set, and its bucket. Each pass is signed with another time."""
        size_bytes = LARGE_BYTES if case.operation == "RANGE" else case.size_bytes
        nodes = len(self.server.target.hosts)
        objects = SDK_OBJECTS if nodes == 1 else SDK_OBJECTS_ON_NODES
        bucket, keys = self._data_set(size_bytes, objects[size_bytes], has_checksums=True)
        count = max(int(self._per_s(case, SDK_READS_PER_S_MAX[case.size_bytes]) * duration_s), 4 * case.clients)
        closes = case.kind in HANDSHAKE_KINDS + RESUMED_KINDS
        requests, began_s = [], time.time()
        for number in range(min(count, len(keys)) if case.kind == Kind.COLD else count):
            passes, place = divmod(place_in_turn(number, len(keys), nodes), len(keys))
            start = _range_start(number)
            headers = [("range", f"bytes={start}-{start + RANGE_BYTES - 1}")] if case.operation == "RANGE" else []
            path, age_s = f"/{bucket}/{keys[place]}", time.time() - began_s + passes % FRESH_AGE_MAX_S
            requests.append(sdk.get(self.server.signer, path, headers, age_s=age_s, closes=closes))
        return Job("GET", requests, b"", repeats=False, reconnects=closes), bucket

    def _beside(self, case: Case, duration_s: float) -> Prepared:
        small, bucket = self._sdk_reads(case, duration_s)
        downloads, _ = self._sdk_reads(Case("GET", "8MiB", BESIDE_CONNECTIONS, Kind.SDK), duration_s)
        keys = self._fresh_keys(case, PUTS_PER_S_MAX[LARGE_BYTES] * duration_s)
        uploads = self._put_job(self.bucket("puts"), keys, LARGE_BYTES, Kind.SDK)
        return Prepared(
            Beside(small, case.clients, (downloads, uploads), BESIDE_CONNECTIONS, LARGE_BYTES), bucket, keys
        )

    def _per_s(self, case: Case, most: int) -> float:
        """Return the number of requests to prepare for each second."""
        return min(most, HEADROOM * self._best_per_s.get(case, most))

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
        bucket = self.bucket("puts")
        return Prepared(self._put_job(bucket, keys, case.size_bytes, case.kind), bucket, keys)

    def _put_job(self, bucket: str, keys: Sequence[str], size_bytes: int, kind: Kind = Kind.PRESIGNED) -> Job:
        """Return PUTs of these keys."""
        if kind == Kind.SDK:
            heads = [sdk.put(self.server.signer, f"/{bucket}/{key}", size_bytes) for key in keys]
            return Job("PUT", heads, b"", repeats=False, chunks=sdk.chunks(random_body(size_bytes)))
        head = functools.partial(self.server.signer.head, "PUT", length=size_bytes, in_header=kind != Kind.PRESIGNED)
        rest = random_body(size_bytes - STAMP_BYTES)
        requests = []
        for key in keys:
            stamp = os.urandom(STAMP_BYTES)
            digest = hashlib.sha256(stamp + rest).hexdigest() if kind == Kind.HEADER else UNSIGNED_PAYLOAD
            requests.append(head(f"/{bucket}/{key}", payload_hash=digest) + stamp)
        return Job("PUT", requests, rest, repeats=False, turn_bytes=TURN_BYTES if size_bytes >= LARGE_BYTES else 0)

    def _checksummed_job(self, bucket: str, keys: Sequence[str], size_bytes: int) -> Job:
        """Return PUTs that store a CRC32 with each object, as those of an SDK do."""
        head = functools.partial(self.server.signer.head, "PUT", length=size_bytes, in_header=True)
        rest = random_body(size_bytes - STAMP_BYTES)
        requests = []
        for key in keys:
            stamp = os.urandom(STAMP_BYTES)
            requests.append(head(f"/{bucket}/{key}", headers=[(sdk.CRC32, sdk.crc32(stamp + rest))]) + stamp)
        return Job("PUT", requests, rest, repeats=False)

    def _deletes(self, case: Case, keys: Sequence[str]) -> Prepared:
        bucket = self.bucket("deletes")
        self._fill(bucket, keys, case.size_bytes)
        head = functools.partial(self.server.signer.head, "DELETE", in_header=case.kind == Kind.HEADER)
        return Prepared(Job("DELETE", [head(f"/{bucket}/{key}") for key in keys], b"", repeats=False), bucket)

    def _copies(self, case: Case, keys: Sequence[str]) -> Prepared:
        source, objects = self._objects(case.size_bytes)
        bucket = self.bucket("copies")
        requests = [
            self.server.signer.head(
                "PUT", f"/{bucket}/{key}", 0, headers=[("x-amz-copy-source", f"/{source}/{objects[n % len(objects)]}")]
            )
            for n, key in enumerate(keys)
        ]
        return Prepared(Job("COPY", requests, b"", repeats=False), bucket, keys)

    def _pages(self, case: Case, bucket: str) -> list[Sequence[tuple[str, str]]]:
        """Return the queries of a case's listings."""
        query = [("list-type", "2"), ("max-keys", str(SHORT_PAGE_KEYS.get(case.label, PAGE_KEYS)))]
        if case.label in ("prefixes", "probe"):
            query.append(("delimiter", "/"))
        if case.label in SHORT_PAGE_KEYS:
            folders = sorted({key.partition("/")[0] for key in self._filled[bucket]})
            return [[*query, ("prefix", f"{folder}/")] for folder in folders]
        if case.label == "prefixes" or LISTINGS[case.label] <= PAGE_KEYS:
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

    def _data_set(self, size_bytes: int, count: int, *, has_checksums: bool = False) -> tuple[str, list[str]]:
        """Return the bucket and keys of an uncached case, in another order than they were written.

        The first call writes the objects and reads them once, because some servers' writes bypass the page cache.
        """
        name = f"{'sdk' if has_checksums else 'uncached'}-{size_bytes}"
        is_new = not self._filled[self.bucket(name)]
        bucket, keys = self._stored(name, count, size_bytes, has_checksums=has_checksums)
        if is_new:
            random.Random(0).shuffle(keys)
            nodes = len(self.server.target.hosts)  # each now caches the objects that it will be asked for last
            order = [(place_in_turn(number, count, nodes) - count // nodes) % count for number in range(count)]
            self._send_each("GET", [(f"/{bucket}/{keys[place]}", []) for place in order])
        return bucket, keys

    def _stored(self, name: str, count: int, size_bytes: int, *, has_checksums: bool = False) -> tuple[str, list[str]]:
        bucket = self.bucket(name)
        if not self._filled[bucket]:
            self._filled[bucket] = self._keys(count)
            self._fill(bucket, self._filled[bucket], size_bytes, has_checksums=has_checksums)
        return bucket, self._filled[bucket]

    def _listed(self, label: str) -> str:
        bucket = self.bucket(f"list-{label}")
        if not self._filled[bucket]:
            count = LISTINGS[label]
            folders = max(PREFIXES, count // PAGE_KEYS)
            folder = "" if label == "flat" else "folder-{:04d}/"
            keys = [folder.format(number % folders) + f"object-{number:07d}.bin" for number in range(count)]
            random.Random(count).shuffle(keys)
            self._filled[bucket] = keys
            self._fill(bucket, keys, STAMP_BYTES)
        return bucket

    def _fill(self, bucket: str, keys: Sequence[str], size_bytes: int, *, has_checksums: bool = False) -> None:
        if self.server.setup.multipart and size_bytes >= LARGE_BYTES:
            self._fill_in_parts(bucket, keys, size_bytes, has_checksums=has_checksums)
            return
        connections = FILL_CONNECTIONS if size_bytes <= MIB else 4
        puts = self._checksummed_job if has_checksums else self._put_job
        for at in range(0, len(keys), FILL_KEYS_AT_ONCE):
            self._run_all(puts(bucket, keys[at : at + FILL_KEYS_AT_ONCE], size_bytes), connections)

    def _fill_in_parts(self, bucket: str, keys: Sequence[str], size_bytes: int, *, has_checksums: bool) -> None:
        """Write objects with boto3's multipart uploads, and check that each has the ETag of such an upload."""
        from boto3.s3.transfer import TransferConfig

        signer, rest = self.server.signer, random_body(size_bytes - STAMP_BYTES)
        parts = TransferConfig(multipart_threshold=LARGE_BYTES, multipart_chunksize=STORED_PART_BYTES)
        s3 = boto_client(
            signer.endpoint, signer.access_key, signer.secret_key, region=signer.region,
            verify=str(self.server.certificate) if self.server.certificate else None,
            request_checksum_calculation="when_supported" if has_checksums else "when_required",
        )  # fmt: skip
        with closing(s3):
            for key in keys:
                s3.upload_fileobj(io.BytesIO(os.urandom(STAMP_BYTES) + rest), bucket, key, Config=parts)
                if "-" not in s3.head_object(Bucket=bucket, Key=key)["ETag"]:
                    raise StageFailed(f"{self.server.name} has an object that was not uploaded in parts")

    def _send_each(self, method: str, places: Sequence[Place]) -> None:
        requests = [self.server.signer.head(method, path, query=query) for path, query in places]
        self._run_all(Job(method, requests, b"", repeats=False), min(FILL_CONNECTIONS, len(places)))

    def _run_all(self, work: Work, connections: int) -> None:
        done = run_clients(self.server.target, work, connections, FILL_PROCESSES, FILL_TIMEOUT_S)
        if done.errors:
            raise StageFailed(f"{done.errors} requests failed outside the measurement: {done.first_error}")

    def _read_back(self, prepared: Prepared, ending: bytes) -> None:
        request = self.server.signer.head("GET", f"/{prepared.bucket}/{prepared.keys[0]}")
        check_object(self.server, self._ask(request), ending)

    def _delete_written(self, prepared: Prepared) -> None:
        if prepared.keys:
            self._delete_below(prepared.bucket, prepared.keys[0].partition("/")[0] + "/")

    def _delete_below(self, bucket: str, prefix: str) -> None:
        """Delete the objects with this prefix. Versions are deleted by id, because a delete marker frees no space."""
        query = [("versions", "") if self.server.setup.versions else ("list-type", "2"), ("prefix", prefix)]
        while True:
            page = self._expect(self.server.signer.head("GET", f"/{bucket}", query=query)).content.decode()
            paths = [f"/{bucket}/{key}" for key in re.findall("<Key>([^<]+)</Key>", page)]
            if not paths:
                return
            versions = [[("versionId", each)] for each in re.findall("<VersionId>([^<]+)</VersionId>", page)]
            self._send_each("DELETE", list(zip(paths, versions or [[]] * len(paths), strict=True)))

    def _fresh_keys(self, case: Case, wanted: float) -> list[str]:
        """Return `wanted` new keys, but at least four for each client."""
        return self._keys(max(int(wanted), 4 * case.clients))

    def _keys(self, count: int) -> list[str]:
        """Return new keys of equal length in random order, because applications do not write keys in order."""
        folder = secrets.token_hex(4)
        keys = [f"{folder}/{number:07d}" for number in range(count)]
        random.Random(count).shuffle(keys)
        return keys

    def _ask(self, request: bytes) -> Answer:
        return ask(self.server.target, request)

    def _expect(self, request: bytes) -> Answer:
        """Send a request that must succeed."""
        answer = self._ask(request)
        if not 200 <= answer.status < 300:
            asked = re.split(rb"\?| HTTP/", request)[0].decode()
            raise StageFailed(f"{self.server.name} answered {asked} with {answer.status}: {answer.content[:300]!r}")
        return answer


def _range_start(number: int) -> int:
    """Return the offset of a range. A large prime scatters the offsets, so that they are not aligned to any block."""
    return (number + 1) * 1_000_003 % (LARGE_BYTES - RANGE_BYTES)


def _sizes(headers: http.client.HTTPMessage, content: bytes) -> list[int]:
    """Return the size of each object in a response, which is a tar archive or a single object."""
    if headers.get("Content-Type") != "application/x-tar":
        return [len(content)]
    with tarfile.open(fileobj=io.BytesIO(content)) as archive:
        return [member.size for member in archive]


@functools.lru_cache(maxsize=2)
def random_body(size_bytes: int) -> bytes:
    """Return random bytes, which cannot be compressed."""
    return random.Random(size_bytes).randbytes(size_bytes)
