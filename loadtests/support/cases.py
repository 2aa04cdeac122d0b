"""The cases of `loadtests.compare`. A case is an operation, a size, a number of clients, and a way of signing."""

from __future__ import annotations

import fnmatch
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from loadtests.support.multipart import PART_BYTES

KIB, MIB = 1 << 10, 1 << 20
SIZES = {
    "1KiB": KIB, "4KiB": 4 * KIB, "64KiB": 64 * KIB, "1MiB": MIB, "8MiB": 8 * MIB, "64MiB": 64 * MIB, "256MiB": 256 * MIB,
}  # fmt: skip
# The data sets of the uncached reads: the size and the number of their objects. 110 KB is a typical training image.
# None fits into a worker's cache of 16 MiB, which holds 5,461 objects of 1 KiB.
UNCACHED = {"1KiB": (KIB, 30_000), "4KiB": (4 * KIB, 12_000), "110KB": (110_000, 4_000)}
BATCH_KEYS = 250  # objects per request of a batch read
CLIENTS = (1, 4, 16, 64, 256, 1_000)
CLIENTS_AT_1_MIB_MAX = 256
FRESH_MAX_BYTES = 64 * KIB
CLIENTS_ABOVE_MAX = 16

# The number of keys in the bucket, by listing. "prefixes" uses a delimiter and returns 100 common prefixes.
# "folder" uses the same bucket, and lists some of the keys below one of those prefixes.
LISTINGS = {"flat": 1_000, "prefixes": 10_000, "folder": 10_000, "1e5": 100_000, "1e6": 1_000_000}
PREFIXES = 100
PAGE_KEYS = 1_000
FOLDER_KEYS = 30

# The cases measured by default.
DEFAULT = (
    "GET-1KiB-16-fresh", "GET-1KiB-16-uncached", "GET-1KiB-1-fresh", "PUT-1KiB-16-header", "PUT-1KiB-1-header",
    "LIST-folder-16-fresh", "LIST-prefixes-16-fresh", "TAGS-1KiB-16-fresh", "LOCATION-bucket-16-fresh",
    "GET-1KiB-16", "GET-1KiB-256", "GET-1KiB-1", "GET-1KiB-16-header", "HEAD-1KiB-16",
    "PUT-1KiB-16", "PUT-1KiB-256", "PUT-1KiB-1", "PUT-64KiB-16", "GET-64KiB-16", "PUT-1MiB-16", "GET-1MiB-16",
    "PUT-64MiB-4", "GET-64MiB-4", "DELETE-1KiB-16", "LIST-flat-16", "COPY-8MiB-4",
    "GET-4KiB-16-uncached", "GET-110KB-16-uncached", "GET-4KiB-16-batched",
)  # fmt: skip
ONLY_BY_NAME = ("LIST-1e6-*",)  # this bucket is slow to fill, so even --all leaves it out


@dataclass(frozen=True)
class Case:
    """A case to measure. `label` names a size or a listing. `size_bytes` is the object size, or 0 for a listing."""

    operation: str
    label: str
    clients: int
    in_header: bool = False
    is_fresh: bool = False  # signed in the header, and no request is sent twice
    is_uncached: bool = False  # a fresh GET that reads more objects than BleepStore's object cache holds
    is_batched: bool = False  # uncached, and BleepStore gets BATCH_KEYS keys per request; an operation is one object

    @property
    def name(self) -> str:
        kind = "uncached" if self.is_uncached else "header" if self.in_header else "fresh" if self.is_fresh else ""
        return "-".join(
            filter(None, [self.operation, self.label, str(self.clients), "batched" if self.is_batched else kind])
        )

    @property
    def size_bytes(self) -> int:
        return UNCACHED[self.label][0] if self.is_uncached else SIZES.get(self.label, 0)

    @property
    def moved_bytes(self) -> int:
        """The number of object bytes that one operation transfers over the network."""
        return self.size_bytes if self.operation in ("PUT", "GET", "UPLOAD") else 0

    @property
    def is_for_wrk(self) -> bool:
        """Whether wrk can run this case. wrk hangs on HEAD and copies large bodies, so our client runs those."""
        return self.operation not in ("HEAD", "UPLOAD") and self.moved_bytes < 8 * MIB

    @property
    def method(self) -> str:
        """The HTTP method of the case's requests."""
        return {"COPY": "PUT", "LIST": "GET", "TAGS": "GET", "LOCATION": "GET"}.get(self.operation, self.operation)


def every() -> Iterator[Case]:
    """Yield all cases."""
    for label, size_bytes in SIZES.items():
        for clients in _clients(size_bytes):
            for operation in ("GET", "PUT"):
                yield Case(operation, label, clients)
                if size_bytes <= MIB:
                    yield Case(operation, label, clients, in_header=True)
            if size_bytes <= FRESH_MAX_BYTES:
                yield Case("GET", label, clients, is_fresh=True)
            if size_bytes >= 8 * MIB:
                yield Case("COPY", label, clients)
            if size_bytes > PART_BYTES:
                yield Case("UPLOAD", label, clients)
    for clients in CLIENTS:
        yield from _uncached(clients)
        for operation in ("HEAD", "DELETE"):
            yield Case(operation, "1KiB", clients)
            yield Case(operation, "1KiB", clients, in_header=True)
        if clients <= CLIENTS_AT_1_MIB_MAX:
            for label in LISTINGS:
                yield Case("LIST", label, clients)
                yield Case("LIST", label, clients, is_fresh=True)
            yield Case("TAGS", "1KiB", clients, is_fresh=True)
            yield Case("LOCATION", "bucket", clients, is_fresh=True)


def chosen(patterns: Sequence[str] = (), *, everything: bool = False) -> list[Case]:
    """Return the cases that match names such as GET-1KiB-16 or PUT-*, or the default cases if there are no patterns.

    Raises: ValueError for a pattern that matches no case.
    """
    cases = list(every())
    if everything:
        return [case for case in cases if not _fits(case, ONLY_BY_NAME)]
    if not patterns:
        order = {name: place for place, name in enumerate(DEFAULT)}
        return sorted((case for case in cases if case.name in order), key=lambda case: order[case.name])
    for pattern in patterns:
        if not any(_fits(case, [pattern]) for case in cases):
            raise ValueError(f"no case is called {pattern}; --list-cases says what there is")
    return [case for case in cases if _fits(case, patterns)]


def _uncached(clients: int) -> Iterator[Case]:
    for label, (size_bytes, _) in UNCACHED.items():
        yield Case("GET", label, clients, is_fresh=True, is_uncached=True)
        if clients <= CLIENTS_ABOVE_MAX and size_bytes * BATCH_KEYS <= MIB:  # a round ends too soon for larger batches
            yield Case("GET", label, clients, is_fresh=True, is_uncached=True, is_batched=True)


def _fits(case: Case, patterns: Sequence[str]) -> bool:
    return any(fnmatch.fnmatchcase(case.name, pattern) for pattern in patterns)


def _clients(size_bytes: int) -> Iterator[int]:
    largest = CLIENTS[-1] if size_bytes < MIB else CLIENTS_AT_1_MIB_MAX if size_bytes == MIB else CLIENTS_ABOVE_MAX
    return (clients for clients in CLIENTS if clients <= largest)
