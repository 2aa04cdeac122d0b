"""Reads a blob without the threads of its disks, as long as its fragments are intact and where the layout says.

Local fragments must be in the page cache. Those of other nodes are requested over connections that are already open,
and the wait for them is short and lets the hub serve other requests. Whatever else happens, this reader gives up
without drawing any conclusion. `BlobReader` then reads the same fragments, and deals with the fault.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Final, NamedTuple

from bleepstore.domain.types import BlobRef
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.storage.erasure import codec, memory
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.code import BLOCK_BYTES
from bleepstore.storage.erasure.disk import Fragment, StartedRead
from bleepstore.storage.erasure.layout import Member, set_of

WAIT_MAX_S: Final = 0.25  # for other nodes; less than the time before their first heartbeat


class _Block(NamedTuple):
    position: int
    stripe: int
    start: int  # in the blob
    size_bytes: int


class QuickReader:
    """Reads the chunks of one blob. Only one thread at a time may use it, which may be the hub's."""

    def __init__(self, calls: DiskCalls, ref: BlobRef) -> None:
        pool = calls.pool
        layout = pool.layout
        self.blob_bytes: int | None = None
        self._calls, self._ref, self._code = calls, ref, layout.target.stored
        self._local: dict[int, Member] = {}  # by position
        self._remote: dict[int, Member] = {}
        for index, member in enumerate(layout.disks_of(set_of(ref))):
            if pool.is_up(member):
                (self._local if member.node == pool.node else self._remote).setdefault(index % self._code.width, member)

    @property
    def is_local(self) -> bool:
        """Whether this machine has enough fragments."""
        return len(self._local) >= self._code.data

    def read(self, start: int, end: int | None) -> bytes | None:
        """Return the first chunk of a range, verified, or None. If `end` is None, the range ends with the blob."""
        blob_bytes = self.blob_bytes = self.blob_bytes or self._find_size()
        end = (blob_bytes or 0) if end is None else end
        if blob_bytes is None or not 0 <= start < end <= blob_bytes:
            return None
        stripe_bytes = self._code.data * BLOCK_BYTES
        first = start // stripe_bytes
        end = min(end, (first + max(1, BUDGET.chunk_bytes() // stripe_bytes)) * stripe_bytes)
        fragment_bytes, blocks = self._code.fragment_bytes(blob_bytes), []
        for stripe in range(first, -(-end // stripe_bytes)):
            size_bytes = min(BLOCK_BYTES, fragment_bytes - stripe * BLOCK_BYTES)
            for position in range(self._code.data):
                if start - size_bytes < (at := stripe * stripe_bytes + position * size_bytes) < end:
                    blocks.append(_Block(position, stripe, at, size_bytes))
        wanted = {block.position for block in blocks}
        if wanted <= self._local.keys():
            return self._read_in_place(blocks, blob_bytes, start, end)
        pieces = self._pieces(wanted, first, blocks[-1].stripe + 1 - first, blob_bytes)
        if pieces is None:
            return None
        views = [pieces[each.position][(each.stripe - first) * BLOCK_BYTES :][: each.size_bytes] for each in blocks]
        views[-1] = views[-1][: end - blocks[-1].start]
        views[0] = views[0][start - blocks[0].start :]
        return b"".join(views)

    def _find_size(self) -> int | None:
        member = next(iter(self._local.values()), None)
        found = member and self._calls.pool.disk(member).read_at_once(self._ref, self._code, 0, 0)
        return found[0].blob_bytes if found else None

    def _read_in_place(self, blocks: Sequence[_Block], blob_bytes: int, start: int, end: int) -> bytes | None:
        """Have the kernel put each block of the local fragments at its place in the chunk."""
        base = blocks[0].start
        chunk = memory.blank(blocks[-1].start + blocks[-1].size_bytes - base)
        if not self._fill(chunk.getbuffer(), blocks, blob_bytes):
            return None
        return chunk.getvalue()[start - base : end - base]

    def _fill(self, buffer: memoryview, blocks: Sequence[_Block], blob_bytes: int) -> bool:
        base, places = blocks[0].start, dict[int, tuple[int, list[memoryview]]]()
        for position, stripe, start, size_bytes in blocks:
            places.setdefault(position, (stripe, []))[1].append(buffer[start - base : start - base + size_bytes])
        for position, (stripe, views) in places.items():
            disk, expected = self._calls.pool.disk(self._local[position]), Fragment(self._code, position, blob_bytes)
            if not disk.read_at_once_into(self._ref, expected, stripe, views):
                return False
        return True

    def _pieces(self, wanted: set[int], first: int, count: int, blob_bytes: int) -> dict[int, memoryview] | None:
        """Return the wanted positions' blocks of `count` stripes."""
        code, positions = self._code, sorted(wanted)
        if len(wanted) == code.data:  # to decode local parity costs less than to fetch data from another node
            positions = [*self._local, *self._remote][: code.data]
        if len(positions) < len(wanted) or (answers := self._fetch(positions, first, count)) is None:
            return None
        size_bytes = min(count * BLOCK_BYTES, code.fragment_bytes(blob_bytes) - first * BLOCK_BYTES)
        pieces = {}
        for position, answer in answers.items():
            if answer is None or (answer[0], len(answer[1])) != (Fragment(code, position, blob_bytes), size_bytes):
                return None
            pieces[position] = memoryview(answer[1])
        if lost := {position: memory.aligned(size_bytes) for position in wanted - pieces.keys()}:
            codec.compute(code, pieces, lost)
        return pieces | lost

    def _fetch(
        self, positions: Sequence[int], first: int, count: int
    ) -> dict[int, tuple[Fragment, bytes] | None] | None:
        pool, arguments = self._calls.pool, (self._ref, self._code, first, count)
        answers: dict[int, tuple[Fragment, bytes] | None] = {}
        started: dict[int, StartedRead] = {}
        try:
            for position in positions:
                if position in self._local:
                    answers[position] = pool.disk(self._local[position]).read_at_once(*arguments)
                    if answers[position] is None:
                        return None
                elif position in self._remote and (read := pool.disk(self._remote[position]).start_read(*arguments)):
                    started[position] = read
                else:
                    return None
            until_s = time.monotonic() + WAIT_MAX_S
            for position, read in list(started.items()):
                if not read.is_answered(until_s):
                    return None
                answers[position] = started.pop(position).finish(WAIT_MAX_S)
            return answers
        finally:
            for position, read in started.items():  # the disk's own threads wait, so that the connection is kept
                self._calls.post(self._remote[position], read.abandon, is_optional=False)
