"""A cache of parsed heads that arrive again byte for byte: reads by one presigned URL, or of public objects.

Only the parsing is saved. Everything that is decided about a request, from its signature to the object's state, is
decided each time.
"""

from __future__ import annotations

from collections.abc import Callable
from mmap import MAP_ANONYMOUS, MAP_PRIVATE, mmap
from typing import NamedTuple

from bleepstore.s3.request import Headers
from bleepstore.s3.routing.routed import Routed
from bleepstore.server.http.parser import RequestHead

Prove = Callable[[Routed, Headers], Routed | None]  # ShortWay.prove

GENERATION_MAX_BYTES = 8 << 20  # memory of each of the two generations
PARSED_BYTES = 3_000  # memory of a parsed head, besides its bytes
SEEN_MAX = 1 << 16  # hashes of heads that have arrived once
BLOCK_MAX_BYTES = 2_048  # longer heads are not kept; most have 500 bytes
# If kept heads are seldom found again, keep only one new head in so many. Otherwise clients that go through more heads
# than fit into the cache would pay for keeping each of them, without any use. Keeping one costs a quarter of what finding
# it saves.
ADMITTED_OF = 8
WINDOW = 4_096  # heads that were not found, after which it is decided anew


class Remembered(NamedTuple):
    """A parsed head. `routed` is the rule that the request leads to, and what it signed; None if that is not known."""

    head: RequestHead
    routed: Routed | None


class RememberedHeads:
    """The remembered heads of one worker. A head is kept when it arrives for the second time.

    There are two generations. A head that is found in the old one moves to the young one. When the young one is full,
    it replaces the old one. So heads that no longer arrive make room for others: most signatures expire after a quarter
    of an hour.
    """

    def __init__(self) -> None:
        self._young: dict[bytes, Remembered] = {}
        self._old: dict[bytes, Remembered] = {}
        self._young_bytes = 0
        # The last bits of a hash choose two places, which hold the latest two hashes. Unused pages take no memory.
        self._seen = memoryview(mmap(-1, SEEN_MAX * 8, MAP_PRIVATE | MAP_ANONYMOUS)).cast("q")
        self._found = self._missed = 0  # in this window; only heads that have arrived before are missed
        self._is_useful = True

    def find(self, block: bytes) -> Remembered | None:
        """Return what is remembered of a head, or None. `block` is the head without the empty line after it."""
        found = self._young.get(block)
        if found is None:
            if not self._old:
                return None
            found = self._old.pop(block, None)
            if found is None:
                return None
            self._keep(block, found)
        self._found += 1
        return found

    def note(self, block: bytes, head: RequestHead, routed: Routed, prove: Prove) -> None:
        """Record the head of a request without a body that takes the short way, and keep it if it has arrived before.

        `find` has returned None for this head.
        """
        mark, seen = hash(block), self._seen
        place = mark % SEEN_MAX & ~1
        if mark not in (seen[place], seen[place + 1]):
            seen[place + 1] = seen[place]
            seen[place] = mark
            return
        if len(block) > BLOCK_MAX_BYTES or not self._admits():
            return
        proved = prove(routed, head.fields)
        if proved is not None:
            self._keep(block, Remembered(head, proved))

    def _admits(self) -> bool:
        self._missed += 1
        if self._missed == WINDOW:
            self._is_useful = 4 * self._found >= WINDOW
            self._found = self._missed = 0
        return self._is_useful or self._missed % ADMITTED_OF == 0

    def _keep(self, block: bytes, remembered: Remembered) -> None:
        self._young[block] = remembered
        self._young_bytes += len(block) + PARSED_BYTES
        if self._young_bytes >= GENERATION_MAX_BYTES:
            self._old, self._young, self._young_bytes = self._young, {}, 0
