"""The cases of `loadtests.compare`. A case is an operation, a size, a number of clients, and a kind of request."""

from __future__ import annotations

import fnmatch
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from loadtests.support.multipart import PART_BYTES

KIB, MIB = 1 << 10, 1 << 20
SIZES = {
    "1KiB": KIB, "4KiB": 4 * KIB, "64KiB": 64 * KIB, "256KiB": 256 * KIB, "1MiB": MIB, "8MiB": 8 * MIB,
    "64MiB": 64 * MIB, "256MiB": 256 * MIB,
}  # fmt: skip
# The data sets of the uncached reads: the size and the number of their objects. 110 KB is a typical training image.
# None fits into a worker's cache of 16 MiB, which holds 5,461 objects of 1 KiB.
UNCACHED = {"1KiB": (KIB, 30_000), "4KiB": (4 * KIB, 12_000), "110KB": (110_000, 4_000)}
# The number of objects that are read as an SDK reads them, by size. Ranges are read from the largest.
SDK_OBJECTS = {4 * KIB: 8_000, 256 * KIB: 400, 8 * MIB: 16}
# Each of several nodes has one worker and reads all of the objects in turn, so fewer are enough to exceed its cache.
SDK_OBJECTS_ON_NODES = {4 * KIB: 4_200, 256 * KIB: 100, 8 * MIB: 16}
RANGE_BYTES = 16 * KIB
BATCH_KEYS = 250  # objects per request of a batch read
CLIENTS = (1, 4, 16, 64, 256, 1_000)
CLIENTS_AT_1_MIB_MAX = 256
FRESH_MAX_BYTES = 64 * KIB
CLIENTS_ABOVE_MAX = 16

# The number of keys in the bucket, by listing. "prefixes" uses a delimiter and returns 100 common prefixes.
# "folder" and "probe" use the same bucket, and list some of the keys below one of those prefixes.
LISTINGS = {"flat": 1_000, "prefixes": 10_000, "folder": 10_000, "probe": 10_000, "1e5": 100_000, "1e6": 1_000_000}
PREFIXES = 100
PAGE_KEYS = 1_000
SHORT_PAGE_KEYS = {"folder": 30, "probe": 2}  # a probe asks whether a folder exists, as Hadoop does

# The cases measured by default, unless the setup is plain, with their titles.
DEPLOYED = {
    "GET-4KiB-16-sdk": "GET 4 KiB, of 8,000 objects",
    "GET-4KiB-16-cold": "GET 4 KiB, cold page cache",
    "GET-4KiB-16-handshake": "GET 4 KiB, new connection, full handshake",
    "GET-4KiB-16-resumed": "GET 4 KiB, new connection, resumed session",
    "GET-4KiB-16-resumed-system": "GET 4 KiB, new connection, resumed session, the machine's key exchange",
    "GET-256KiB-16-sdk": "GET 256 KiB",
    "GET-8MiB-4-sdk": "GET 8 MiB",
    "RANGE-16KiB-16-sdk": "GET of a range of 16 KiB",
    "PUT-4KiB-16-fresh": "PUT 4 KiB",
    "PUT-4KiB-16-sdk": "PUT 4 KiB, CRC32 trailer",
    "PUT-256KiB-16-fresh": "PUT 256 KiB",
    "PUT-8MiB-4-fresh": "PUT 8 MiB",
    "PUT-8MiB-4-sdk": "PUT 8 MiB, CRC32 trailer",
    "UPLOAD-64MiB-4-sdk": "Upload of 8 parts of 8 MiB, CRC32 trailer",
    "GET-4KiB-4-beside": "GET 4 KiB beside transfers of 8 MiB",
    "HEAD-bucket-16-fresh": "HeadBucket",
    "LOCATION-bucket-16-fresh": "GetBucketLocation",
    "LIST-probe-16-fresh": "Listing of 2 keys, with a delimiter",
    "LIST-folder-16-fresh": "Listing of 30 keys",
}
# The cases measured by default on several disks or nodes, by the title of their row.
REDUNDANT = {
    "4 KiB, one client": ("GET-4KiB-1-sdk", "PUT-4KiB-1-fresh"),
    "4 KiB, 16 clients": ("GET-4KiB-16-sdk", "PUT-4KiB-16-fresh"),
    "256 KiB, 16 clients": ("GET-256KiB-16-sdk", "PUT-256KiB-16-fresh"),
    "8 MiB, 4 clients": ("GET-8MiB-4-sdk", "PUT-8MiB-4-fresh"),
}
# The cases measured by default in the plain setup.
DEFAULT = (
    "GET-1KiB-16-fresh", "GET-1KiB-16-uncached", "GET-1KiB-1-fresh", "PUT-1KiB-16-header", "PUT-1KiB-1-header",
    "LIST-folder-16-fresh", "LIST-prefixes-16-fresh", "TAGS-1KiB-16-fresh", "LOCATION-bucket-16-fresh",
    "GET-1KiB-16", "GET-1KiB-256", "GET-1KiB-1", "GET-1KiB-16-header", "HEAD-1KiB-16",
    "PUT-1KiB-16", "PUT-1KiB-256", "PUT-1KiB-1", "PUT-64KiB-16", "GET-64KiB-16", "PUT-1MiB-16", "GET-1MiB-16",
    "PUT-64MiB-4", "GET-64MiB-4", "DELETE-1KiB-16", "LIST-flat-16", "COPY-8MiB-4",
    "GET-4KiB-16-uncached", "GET-110KB-16-uncached", "GET-4KiB-16-batched",
)  # fmt: skip
ONLY_BY_NAME = ("LIST-1e6-*",)  # this bucket is slow to fill, so even --all leaves it out


class Kind(StrEnum):
    """How a case's requests are signed and sent. The value is the end of the case's name."""

    PRESIGNED = ""
    HEADER = "header"  # signed in the header; a PUT signs the hash of its body
    FRESH = "fresh"  # signed in the header without the body, and no request is sent twice
    UNCACHED = "uncached"  # a fresh GET that reads more objects than BleepStore's object cache holds
    BATCHED = "batched"  # uncached, and BleepStore gets BATCH_KEYS keys per request; an operation is one object
    SDK = "sdk"  # as boto3 sends it over TLS, which is also true of the following kinds
    COLD = "cold"  # the server's files are evicted from the page cache, then each object is read at most once
    HANDSHAKE = "handshake"  # each request has a new connection, with a full TLS handshake
    RESUMED = "resumed"  # each request has a new connection, which offers the previous TLS session
    HANDSHAKE_SYSTEM = "handshake-system"  # these two offer the key exchange that the machine's OpenSSL prefers
    RESUMED_SYSTEM = "resumed-system"
    BESIDE = "beside"  # other clients upload and download large objects meanwhile


HANDSHAKE_KINDS = (Kind.HANDSHAKE, Kind.HANDSHAKE_SYSTEM)
RESUMED_KINDS = (Kind.RESUMED, Kind.RESUMED_SYSTEM)
SYSTEM_KINDS = (Kind.HANDSHAKE_SYSTEM, Kind.RESUMED_SYSTEM)
SDK_KINDS = (Kind.SDK, Kind.COLD, *HANDSHAKE_KINDS, *RESUMED_KINDS, Kind.BESIDE)


@dataclass(frozen=True)
class Case:
    """A case to measure. `label` names a size or a listing. `size_bytes` is the object size, or 0 for a listing."""

    operation: str
    label: str
    clients: int
    kind: Kind = Kind.PRESIGNED

    @property
    def name(self) -> str:
        return "-".join(filter(None, [self.operation, self.label, str(self.clients), self.kind]))

    @property
    def is_uncached(self) -> bool:
        return self.kind in (Kind.UNCACHED, Kind.BATCHED)

    @property
    def is_about_a_bucket(self) -> bool:
        return self.operation == "LIST" or self.label == "bucket"

    @property
    def is_sdk_read(self) -> bool:
        return self.kind in SDK_KINDS and self.method == "GET"

    @property
    def size_bytes(self) -> int:
        if self.operation == "RANGE":
            return RANGE_BYTES
        return UNCACHED[self.label][0] if self.is_uncached else SIZES.get(self.label, 0)

    @property
    def moved_bytes(self) -> int:
        """The number of object bytes that one operation transfers over the network."""
        return self.size_bytes if self.operation in ("PUT", "GET", "RANGE", "UPLOAD") else 0

    def is_for_wrk(self, *, tls: bool) -> bool:
        """Return whether wrk runs this case, instead of our own client. wrk.py gives the reasons."""
        if self.operation in ("HEAD", "UPLOAD") or self.kind in (*HANDSHAKE_KINDS, Kind.BESIDE):
            return False
        if self.operation == "PUT":
            return self.kind != Kind.SDK and self.size_bytes <= (4 * KIB if tls else MIB)
        return tls or self.moved_bytes <= MIB

    @property
    def method(self) -> str:
        """The HTTP method of the case's requests."""
        if self.operation in ("LIST", "TAGS", "LOCATION", "RANGE"):
            return "GET"
        return "PUT" if self.operation == "COPY" else self.operation


def every() -> Iterator[Case]:
    """Yield all cases."""
    for label, size_bytes in SIZES.items():
        for clients in _clients(size_bytes):
            for operation in ("GET", "PUT"):
                yield Case(operation, label, clients)
                if size_bytes <= MIB:
                    yield Case(operation, label, clients, Kind.HEADER)
            if size_bytes <= FRESH_MAX_BYTES:
                yield Case("GET", label, clients, Kind.FRESH)
            if size_bytes >= 8 * MIB:
                yield Case("COPY", label, clients)
            if size_bytes > PART_BYTES:
                yield Case("UPLOAD", label, clients)
    yield from _deployed()
    for clients in CLIENTS:
        yield from _uncached(clients)
        for operation in ("HEAD", "DELETE"):
            yield Case(operation, "1KiB", clients)
            yield Case(operation, "1KiB", clients, Kind.HEADER)
        if clients <= CLIENTS_AT_1_MIB_MAX:
            for label in LISTINGS:
                yield Case("LIST", label, clients)
                yield Case("LIST", label, clients, Kind.FRESH)
            yield Case("TAGS", "1KiB", clients, Kind.FRESH)
            yield Case("LOCATION", "bucket", clients, Kind.FRESH)
            yield Case("HEAD", "bucket", clients, Kind.FRESH)


def chosen(patterns: Sequence[str] = (), *, everything: bool = False, default: Iterable[str] = DEFAULT) -> list[Case]:
    """Return the cases that match names such as GET-1KiB-16 or PUT-*, or the default cases if there are no patterns.

    Raises: ValueError for a pattern that matches no case.
    """
    cases = list(every())
    if everything:
        return [case for case in cases if not _fits(case, ONLY_BY_NAME)]
    if not patterns:
        order = {name: place for place, name in enumerate(default)}
        return sorted((case for case in cases if case.name in order), key=lambda case: order[case.name])
    for pattern in patterns:
        if not any(_fits(case, [pattern]) for case in cases):
            raise ValueError(f"no case is called {pattern}; --list-cases says what there is")
    return [case for case in cases if _fits(case, patterns)]


def place_in_turn(number: int, objects: int, nodes: int) -> int:
    """Return the object that a request reads, modulo `objects`. Each node reads them all in turn, from its own start."""
    step, node = divmod(number, nodes)
    return step + node * objects // nodes


def _deployed() -> Iterator[Case]:
    for clients in _clients(PART_BYTES):
        yield from (Case("GET", "4KiB", clients, kind) for kind in SDK_KINDS)
        yield from (Case("GET", label, clients, Kind.SDK) for label in ("256KiB", "8MiB"))
        yield Case("RANGE", "16KiB", clients, Kind.SDK)
        for label in ("4KiB", "256KiB", "8MiB"):
            yield Case("PUT", label, clients, Kind.FRESH)
            yield Case("PUT", label, clients, Kind.SDK)
        yield Case("UPLOAD", "64MiB", clients, Kind.SDK)


def _uncached(clients: int) -> Iterator[Case]:
    for label, (size_bytes, _) in UNCACHED.items():
        yield Case("GET", label, clients, Kind.UNCACHED)
        if clients <= CLIENTS_ABOVE_MAX and size_bytes * BATCH_KEYS <= MIB:  # a round ends too soon for larger batches
            yield Case("GET", label, clients, Kind.BATCHED)


def _fits(case: Case, patterns: Sequence[str]) -> bool:
    return any(fnmatch.fnmatchcase(case.name, pattern) for pattern in patterns)


def _clients(size_bytes: int) -> Iterator[int]:
    largest = CLIENTS[-1] if size_bytes < MIB else CLIENTS_AT_1_MIB_MAX if size_bytes == MIB else CLIENTS_ABOVE_MAX
    return (clients for clients in CLIENTS if clients <= largest)
