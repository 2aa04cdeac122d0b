"""Reads a blob with few calls and threads, as long as its fragments are intact and where the layout says.

Local fragments come from the page cache. Those of other nodes are requested over connections that are already open,
and the wait for them is short and lets the hub serve other requests. Whatever else happens, this reader gives up
without drawing any conclusion. `BlobReader` then reads the same fragments, and deals with the fault.

A long range is read in *spans* of several chunks. The local files stay open during a span, and each other node gets
one request for all of it. The node sends piece after piece, so TCP does the reading ahead.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence
from functools import partial
from typing import Final
from weakref import WeakSet

from bleepstore.domain.types import BlobRef
from bleepstore.runtime.transfer_memory import BUDGET, LARGE_BYTES, SEND_QUEUES, Share
from bleepstore.storage.erasure import codec, memory
from bleepstore.storage.erasure.calls import Batch, DiskCalls, successes
from bleepstore.storage.erasure.code import BLOCK_BYTES
from bleepstore.storage.erasure.disk import CachedFragment, Fragment, StartedRead
from bleepstore.storage.erasure.layout import Member, set_of
from bleepstore.storage.erasure.locate import read_blocks

WAIT_MAX_S: Final = 0.25  # for a disk or a node; less than the time before a node's first heartbeat
SPAN_BYTES: Final = 16 << 20
LONG_SPANS_MAX: Final = 32  # in one process; further readers hold no file and no connection between their chunks

type _Block = tuple[int, int, int, int]  # its position, its stripe, its start in the blob, and its size
type _Answers = dict[int, tuple[Fragment, bytes]]  # by position


class _Span:
    """What a reader holds while it reads the stripes before `end`, in chunks of `step`. Dropping it releases all."""

    def __init__(self, step: int, end: int, files: dict[int, CachedFragment]) -> None:
        self.step, self.end = step, end
        self.files = files  # by position
        self.streams: dict[int, StartedRead] = {}
        self.positions: Sequence[int] = ()  # those that are read, if the local data fragments do not suffice
        self.queued: Share | None = None  # for what other nodes have sent ahead, which the kernel keeps


_LONG_SPANS: Final = WeakSet[_Span]()


class QuickReader:
    """Reads the chunks of one blob, in order. Only one thread at a time may use it, which may be the hub's."""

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
        self._span = _Span(0, 0, {})
        self._resume_at = 0

    def read(self, start: int, end: int | None, *, may_block: bool) -> bytes | None:
        """Return the first chunk of a range, verified, or None. If `end` is None, the range ends with the blob.

        After None, a caller that may not block can ask again in a thread. If that fails too, the caller must read the
        chunk in another way, and gets None for the following SPAN_BYTES.
        """
        if start < self._resume_at:
            return None
        chunk = self._read(start, end, may_block and len(self._local) < self._code.data)
        if chunk is None and may_block:
            self._give_up(start)
        return chunk

    def _give_up(self, start: int) -> None:
        self._span, self._resume_at = _Span(0, 0, {}), start + SPAN_BYTES

    def _read(self, start: int, end: int | None, uses_threads: bool) -> bytes | None:
        blob_bytes = self.blob_bytes = self.blob_bytes or self._find_size(uses_threads)
        end = (blob_bytes or 0) if end is None else end
        if blob_bytes is None or not 0 <= start < end <= blob_bytes:
            return None
        stripe_bytes = self._code.data * BLOCK_BYTES
        first, chunk_bytes = start // stripe_bytes, BUDGET.chunk_bytes()
        if first >= self._span.end or chunk_bytes < LARGE_BYTES:
            self._span = self._new_span(first, -(-end // stripe_bytes), chunk_bytes)
        span = self._span
        after = min(first + span.step, span.end)
        end = min(end, after * stripe_bytes)
        fragment_bytes, blocks = self._code.fragment_bytes(blob_bytes), list[_Block]()
        for stripe in range(first, after):
            size_bytes = min(BLOCK_BYTES, fragment_bytes - stripe * BLOCK_BYTES)
            for position in range(self._code.data):
                if start - size_bytes < (at := stripe * stripe_bytes + position * size_bytes) < end:
                    blocks.append((position, stripe, at, size_bytes))
        wanted, base = {block[0] for block in blocks}, blocks[0][2]
        if not span.positions and wanted <= self._local.keys():
            chunk = self._read_in_place(blocks)
            chunk = chunk and chunk[start - base : end - base]
        elif pieces := self._pieces(wanted, first, after - first, blob_bytes, uses_threads):
            views = [pieces[each][(stripe - first) * BLOCK_BYTES :][:size] for each, stripe, _, size in blocks]
            views[-1] = views[-1][: end - blocks[-1][2]]
            views[0] = views[0][start - base :]
            chunk = b"".join(views)
        else:
            chunk = None
        if chunk and after == span.end:
            self._span = _Span(0, 0, {})
        return chunk

    def _new_span(self, first: int, end: int, chunk_bytes: int) -> _Span:
        """Return a span of several chunks if the range has them and the limits allow that, or else of one."""
        stripe_bytes = self._code.data * BLOCK_BYTES
        step = max(1, chunk_bytes // stripe_bytes)
        span = _Span(step, min(end, first + step), self._span.files)
        if span.end < end and chunk_bytes == LARGE_BYTES and len(_LONG_SPANS) < LONG_SPANS_MAX:
            end = min(end, first + SPAN_BYTES // stripe_bytes // step * step)
            queued_bytes = (end - first) * BLOCK_BYTES * max(0, self._code.data - len(self._local))
            if SEND_QUEUES.has_room(queued_bytes):
                span.end, span.queued = end, Share(queued_bytes, SEND_QUEUES)
                _LONG_SPANS.add(span)
        return span

    def _find_size(self, uses_threads: bool) -> int | None:
        for position, (fragment, _) in (self._read_local([*self._local][:1], 0, 0, uses_threads) or {}).items():
            if fragment.position == position:
                return fragment.blob_bytes
        return None

    def _file(self, position: int) -> CachedFragment | None:
        files = self._span.files
        if position not in files:
            if not (opened := self._calls.pool.disk(self._local[position]).open_at_once(self._ref, self._code)):
                return None
            files[position] = opened
        return files[position]

    def _read_in_place(self, blocks: Sequence[_Block]) -> bytes | None:
        """Have the kernel put each block of the local fragments at its place in the chunk."""
        chunk = memory.blank(blocks[-1][2] + blocks[-1][3] - blocks[0][2])
        return chunk.getvalue() if self._fill(chunk.getbuffer(), blocks) else None

    def _fill(self, buffer: memoryview, blocks: Sequence[_Block]) -> bool:
        base, places = blocks[0][2], dict[int, tuple[int, list[memoryview]]]()
        for position, stripe, start, size_bytes in blocks:
            places.setdefault(position, (stripe, []))[1].append(buffer[start - base : start - base + size_bytes])
        for position, (stripe, views) in places.items():
            file = self._file(position)
            if not file or file.fragment != (self._code, position, self.blob_bytes, False):
                return False
            if not file.read_into(stripe, views):
                return False
        return True

    def _pieces(
        self, wanted: set[int], first: int, count: int, blob_bytes: int, uses_threads: bool
    ) -> dict[int, memoryview] | None:
        """Return the wanted positions' blocks of `count` stripes."""
        code, span = self._code, self._span
        if span.end > first + count or len(wanted) == code.data:
            # To decode local parity costs less than to fetch data from another node.
            span.positions = span.positions or [*self._local, *self._remote][: code.data]
            if len(span.positions) < code.data:
                return None
        positions = span.positions or sorted(wanted)
        local = self._read_local([each for each in positions if each in self._local], first, count, uses_threads)
        if local is None:
            return None
        answers = local | self._read_remote([each for each in positions if each not in local], first, count)
        size_bytes = min(count * BLOCK_BYTES, code.fragment_bytes(blob_bytes) - first * BLOCK_BYTES)
        pieces = {
            position: memoryview(blocks)
            for position, (fragment, blocks) in answers.items()
            if fragment == (code, position, blob_bytes, False) and len(blocks) == size_bytes
        }
        if len(pieces) < len(positions):
            self._give_up(first * code.data * BLOCK_BYTES)  # the streams cannot go back to this chunk
            return None
        if lost := {position: memory.aligned(size_bytes) for position in wanted - pieces.keys()}:
            codec.compute(code, pieces, lost)
        return pieces | lost

    def _read_local(self, positions: Collection[int], first: int, count: int, uses_threads: bool) -> _Answers | None:
        """Read from the page cache, or else in the disks' threads, so that a cold disk does not end the streams."""
        answers = {
            each: found for each in positions if (file := self._file(each)) and (found := file.read(first, count))
        }
        if uses_threads and (missing := {self._local[each]: each for each in positions if each not in answers}):
            batch = Batch[tuple[Fragment, bytes]](self._calls)
            for member in missing:
                batch.start(member, partial(read_blocks, self._ref, self._code, first, count))
            answers |= {missing[each]: found for each, found in successes(batch.results_within(WAIT_MAX_S)).items()}
        return answers if len(answers) == len(positions) else None

    def _read_remote(self, positions: Collection[int], first: int, count: int) -> _Answers:
        """Return the answers that arrive before the first failure."""
        streams, answers = self._span.streams, dict[int, tuple[Fragment, bytes]]()
        unanswered = {}
        try:
            for position in positions:
                if position not in streams or not streams[position].has_more:
                    disk = self._calls.pool.disk(self._remote[position]) if position in self._remote else None
                    if not (read := disk and disk.start_read(self._ref, self._code, first, count, self._span.end)):
                        return answers
                    streams[position] = unanswered[position] = read
            until_s = time.monotonic() + WAIT_MAX_S
            for position in positions:
                if position in unanswered and not streams[position].is_answered(until_s):
                    break
                unanswered.pop(position, None)
                if not (answer := streams[position].take(WAIT_MAX_S)):
                    break
                answers[position] = answer
            return answers
        finally:
            for position, read in unanswered.items():  # the disk's own threads wait, so that the connection is kept
                self._calls.post(self._remote[position], read.abandon, is_optional=False)
