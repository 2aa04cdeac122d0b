"""Caches parsed request heads (the request line and headers) that recur byte for byte.

Repeated reads of a presigned URL or of a public object are typical examples. A cache hit skips only the parsing. The
signature, the permissions and the object's state are checked for every request.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from mmap import MAP_ANONYMOUS, MAP_PRIVATE, mmap
from typing import NamedTuple

from bleepstore.s3.request import Headers
from bleepstore.s3.routing.routed import Routed
from bleepstore.server.http.parser import RequestHead

ParseSignature = Callable[[Routed, Headers], Routed | None]  # FastPath.with_parsed_signature

GENERATION_MAX_BYTES = 8 << 20  # the memory limit for each of the two generations
GENERATION_MAX_S = 60.0
PARSED_BYTES = 3_000  # the memory that a parsed head needs in addition to its raw bytes
SEEN_MAX = 1 << 16  # the most hashes to keep of request heads that were seen only once
BLOCK_MAX_BYTES = 2_048  # longer heads are not cached; most have about 500 bytes
# When the hit rate is low, cache only one in this many new heads. Otherwise clients that cycle through more heads than
# the cache holds would pay for every insertion and gain nothing. An insertion costs a quarter of what a hit saves.
ADMIT_ONE_IN = 8
WINDOW = 4_096  # the hit rate is evaluated again after this many misses


class CachedHead(NamedTuple):
    """A request line and headers in parsed form, as they are cached.

    The field `routed` holds the request's route and parsed signature, or is None if the route is unknown.
    """

    head: RequestHead
    routed: Routed | None


class HeadCache:
    """One worker's cache of parsed request heads (the request line and headers).

    A head is cached the second time that it arrives.

    To evict unused entries, the cache has a young and an old generation. A hit in the old generation moves the entry to
    the young one. When an entry is added to a young generation that is full or older than GENERATION_MAX_S, the old one
    is discarded and the young one takes its place.

    An SDK repeats a head only within one second, because it signs the time. Without the age limit, such heads would
    slowly fill the cache for hours, which looks like a leak.
    """

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic, self._young_since_s = monotonic, monotonic()
        self._young: dict[bytes, CachedHead] = {}
        self._old: dict[bytes, CachedHead] = {}
        self._young_bytes = 0
        # A two-way hash table of recently seen hashes, indexed by their low bits. Untouched pages use no memory.
        self._seen = memoryview(mmap(-1, SEEN_MAX * 8, MAP_PRIVATE | MAP_ANONYMOUS)).cast("q")
        # Since the hit rate was last evaluated; only request heads seen before count as misses.
        self._hits = self._misses = 0
        self._is_useful = True

    def find(self, block: bytes) -> CachedHead | None:
        """Return the parsed request head for `block`, or None if it is not cached.

        `block` is the raw request line and headers, without the final empty line.
        """
        found = self._young.get(block)
        if found is None:
            if not self._old:
                return None
            found = self._old.pop(block, None)
            if found is None:
                return None
            self._keep(block, found)
        self._hits += 1
        return found

    def note(self, block: bytes, head: RequestHead, routed: Routed, parse_signature: ParseSignature) -> None:
        """Record a cache miss.

        If the same request line and headers (`block`) were seen before, cache their parsed form.

        Call this only for a request that has no body and qualifies for the fast path, which serves requests without
        WSGI.
        """
        digest, seen = hash(block), self._seen
        index = digest % SEEN_MAX & ~1
        if digest not in (seen[index], seen[index + 1]):
            seen[index + 1] = seen[index]
            seen[index] = digest
            return
        if len(block) > BLOCK_MAX_BYTES or not self._admits():
            return
        signed = parse_signature(routed, head.fields)
        if signed is not None:
            self._keep(block, CachedHead(head, signed))

    def _admits(self) -> bool:
        self._misses += 1
        if self._misses == WINDOW:
            self._is_useful = 4 * self._hits >= WINDOW
            self._hits = self._misses = 0
        return self._is_useful or self._misses % ADMIT_ONE_IN == 0

    def _keep(self, block: bytes, cached: CachedHead) -> None:
        self._young[block] = cached
        self._young_bytes += len(block) + PARSED_BYTES
        now_s = self._monotonic()
        if self._young_bytes >= GENERATION_MAX_BYTES or now_s - self._young_since_s >= GENERATION_MAX_S:
            self._old, self._young, self._young_bytes, self._young_since_s = self._young, {}, 0, now_s
