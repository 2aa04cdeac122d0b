"""Reads a range of a blob from its fragments, and decodes around those that are missing, damaged or slow.

The reader works through *windows*. A window is either several whole stripes, or the part of one stripe that the range
covers. While all disks work, the reader fetches only the data blocks of the window, or local parity in their place.

Between two chunks, the reader holds no thread and depends on no open file. It can therefore continue from other
fragments if the healer moves or re-encodes the blob.
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterator, Sequence
from functools import partial
from logging import getLogger
from typing import Final, NamedTuple

from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.storage.erasure import calls as limits, codec
from bleepstore.storage.erasure.calls import Batch, DiskCalls, has_answered
from bleepstore.storage.erasure.code import BLOCK_BYTES, Code
from bleepstore.storage.erasure.disk import Fragment, FragmentDamaged
from bleepstore.storage.erasure.layout import Member, set_of
from bleepstore.storage.erasure.locate import Found, Located, locate, read_blocks
from bleepstore.storage.erasure.quick_reader import QuickReader

# The pool is refreshed after the first search. A search can miss a fragment that the healer moves meanwhile. The next
# one finds it, because the healer deletes the old fragment only after the new one is durable.
SEARCHES_MAX: Final = 3
UNKNOWN: Final = sys.maxsize  # the size of a blob before a disk has reported it

Blocks = tuple[Fragment, bytes]

_log = getLogger("bleepstore.storage")


class _Window(NamedTuple):
    code: Code
    first: int  # the number of the first stripe
    stripes: int

    @property
    def start(self) -> int:
        return self.first * self.code.data * BLOCK_BYTES

    @property
    def end(self) -> int:
        return (self.first + self.stripes) * self.code.data * BLOCK_BYTES


class BlobReader(Iterator[bytes]):
    """An iterator over the verified bytes of a range of a blob. The constructor reads the first chunk.

    If `sources` is given, the reader uses only those fragments. Otherwise it starts with the disks that the layout
    names, searches all disks if those do not suffice, and records a blob that needs healing in the pending lists.

    A `quick` reader gets the first try at each chunk. `first` is a chunk that it has already read.

    The constructor and the iteration raise:

    * ServiceUnavailable if the bytes cannot be read and a disk has not answered.
    * InternalError if too many blocks of a stripe are damaged, or if the range is not within the blob.
    * BlobMissing if too few fragments exist.
    """

    def __init__(
        self,
        calls: DiskCalls,
        ref: BlobRef,
        start: int = 0,
        length: int | None = None,
        sources: Sequence[Located] | None = None,
        *,
        quick: QuickReader | None = None,
        first: bytes = b"",
    ) -> None:
        self.blob_bytes = UNKNOWN
        self.damaged: set[Located] = set()  # the sources that were damaged or missing, or had another position
        self._calls = calls
        self._ref = ref
        self._at = start
        self._end = UNKNOWN if length is None else start + length
        self._given = sources
        self._sources = self._expected() if sources is None else list(sources)
        self._faults = Found([], [], [])  # the disks that have failed since the last search
        self._careful_until = 0  # windows have one stripe up to this offset, because it may have damaged blocks
        self._is_reported = sources is not None
        if not 0 <= start <= self._end:
            raise InternalError(f"blob {ref} has no range [{start}, {self._end})")
        self._quick = quick
        self._first = self._took(first) if first else self._read()

    @property
    def has_one_chunk(self) -> bool:
        """Whether the next chunk is the last. Valid until the iteration begins."""
        return self._at == self._end

    def __next__(self) -> bytes:
        chunk, self._first = self._first, b""
        if not chunk and self._at == self._end:
            raise StopIteration
        return chunk or self._read()

    def next_at_once(self) -> bytes | None:
        """Return the next chunk, or b"" at the end, unless that needs a thread."""
        if self._first or self._at == self._end:
            return next(self, b"")
        return self._read_quickly(may_block=False)

    def close(self) -> None:
        self._quick = None  # and with it, its files and connections

    def _read_quickly(self, *, may_block: bool) -> bytes | None:
        end = None if self._end == UNKNOWN else self._end
        chunk = self._quick and self._quick.read(self._at, end, may_block=may_block)
        return self._took(chunk) if chunk else None

    def _took(self, chunk: bytes) -> bytes:
        if self._quick and self._quick.blob_bytes is not None:
            self._set_size(self._quick.blob_bytes)
        self._at += len(chunk)
        return chunk

    def _expected(self) -> list[Located]:
        layout = self._calls.pool.layout
        code = layout.target.stored
        members = enumerate(layout.disks_of(set_of(self._ref)))
        return [Located(member, Fragment(code, index % code.width, UNKNOWN)) for index, member in members]

    def _read(self) -> bytes:
        """Return the next chunk, from the fragments of any code that has enough of them."""
        if (chunk := self._read_quickly(may_block=True)) is not None:
            return chunk
        for searches in range(SEARCHES_MAX + 1):
            if searches and self._given is None:
                if searches == 2:
                    self._calls.pool.refresh()
                    self._calls.probe_down_disks()
                self._faults = locate(self._calls, self._ref)
                self._sources = self._faults.fragments
            for code in sorted({source.fragment.code for source in self._sources}):
                if (chunk := self._read_in(code)) is not None:
                    self._at += len(chunk)
                    # A blob that is only in another code than expected has been reported by its writer.
                    if any(each.fragment.code == code for each in self.damaged):
                        self._report([source.member for source in self._sources])
                    return chunk
        raise self._failure()

    def _read_in(self, code: Code) -> bytes | None:
        window = self._window(code)
        blocks = self._fetch(window)
        if blocks is None and window.stripes > 1 and self._faults.damaged:
            # A disk rejects a whole read for one damaged block, but each stripe may still have enough good blocks.
            self._careful_until = window.end
            blocks = self._fetch(window := self._window(code))
        return None if blocks is None else self._assemble(window, blocks)

    def _window(self, code: Code) -> _Window:
        stripe_bytes = code.data * BLOCK_BYTES
        first, skipped = divmod(self._at, stripe_bytes)
        if self._at < self._careful_until or (skipped and code.data > 1):
            return _Window(code, first, 1)
        stripes, rest = divmod(self._end - first * stripe_bytes, stripe_bytes)
        if rest and (code.data == 1 or self._end == self.blob_bytes):
            stripes += 1  # every data position of the last stripe is needed too
        return _Window(code, first, max(1, min(stripes, BUDGET.chunk_bytes() // stripe_bytes)))

    def _wanted(self, window: _Window) -> range:
        """Return the positions whose blocks contain the window's part of the range."""
        if window.stripes > 1:
            return range(window.code.data)
        block_bytes, last = self._block_bytes(window), window.code.data - 1
        first = min((self._at - window.start) // block_bytes, last)
        return range(first, min(max(first, (self._end - 1 - window.start) // block_bytes), last) + 1)

    def _block_bytes(self, window: _Window) -> int:
        """Return the length of the blocks in the window's first stripe."""
        return max(1, min(BLOCK_BYTES, window.code.fragment_bytes(self.blob_bytes - window.start)))

    def _assemble(self, window: _Window, blocks: dict[int, bytes]) -> bytes:
        wanted, start = self._wanted(window), window.start
        if self._at == self._end:
            return b""
        if not all(position in blocks for position in wanted):
            data = codec.decode(window.code, blocks, min(window.end, self.blob_bytes) - start)
        elif len(wanted) == 1:
            data, start = blocks[wanted[0]], start + wanted[0] * self._block_bytes(window)
        else:
            data = codec.interleave([memoryview(blocks[position]) for position in wanted])
            start += wanted[0] * self._block_bytes(window)
        return data[self._at - start : self._end - start]

    def _fetch(self, window: _Window) -> dict[int, bytes] | None:
        """Return the window's blocks by position: the wanted ones, or enough to decode them. Otherwise return None."""
        pool, arguments = self._calls.pool, (self._ref, *window)
        untried = [source for source in self._sources if source.fragment.code == window.code]
        untried.sort(key=lambda source: (not pool.is_up(source.member), source.member.node != pool.node))
        blocks: dict[int, bytes] = {}
        batch = Batch[Blocks](self._calls)
        asked: dict[Member, Located] = {}
        late: Collection[Member] = ()
        try:
            while not self._is_enough(window, blocks):
                # Once a disk is late, every other source is asked, so that several hung disks cost only one wait.
                coming = blocks.keys() | {asked[member].fragment.position for member in batch.running}
                source = untried[0] if late and untried else self._choose(window, untried, coming)
                if source is not None:
                    untried.remove(source)
                    if (cached := pool.disk(source.member).read_at_once(*arguments)) is not None:
                        self._accept(source, cached, window, blocks)
                    else:
                        asked[source.member] = source
                        batch.start(source.member, partial(read_blocks, *arguments))
                elif not self._is_enough(window, coming):
                    return None
                elif answer := batch.next(limits.HUNG_S):
                    self._accept(asked[answer[0]], answer[1], window, blocks)
                elif not late:
                    late = list(batch.running)
                else:
                    late = list(batch.running)
                    return None
        finally:
            for member, error in batch.give_up(late).items():
                self._accept(asked[member], error, window, blocks)
        return blocks

    def _is_enough(self, window: _Window, positions: Collection[int]) -> bool:
        return len(positions) >= window.code.data or all(each in positions for each in self._wanted(window))

    def _choose(self, window: _Window, untried: Sequence[Located], coming: Collection[int]) -> Located | None:
        """Return the next fragment to read, or None if the positions already requested (`coming`) are enough."""
        if self._is_enough(window, coming):
            return None
        useful, wanted = [each for each in untried if each.fragment.position not in coming], self._wanted(window)
        # To decode local parity costs less than to fetch data from another node.
        near = self._calls.pool.node if self._calls.pool.node and len(wanted) == window.code.data else None
        preferred = (source for source in useful if source.fragment.position in wanted or source.member.node == near)
        return next(preferred, useful[0] if useful else None)

    def _accept(self, source: Located, result: Blocks | Exception, window: _Window, blocks: dict[int, bytes]) -> None:
        """Add a disk's answer to `blocks`, or take note of the failure."""
        if isinstance(result, Exception):
            self._reject(source, result)
            return
        fragment, data = result
        if self.blob_bytes == UNKNOWN:
            self._set_size(fragment.blob_bytes)
        left_bytes = window.code.fragment_bytes(self.blob_bytes) - window.first * BLOCK_BYTES
        if fragment.blob_bytes != self.blob_bytes or len(data) != min(left_bytes, window.stripes * BLOCK_BYTES):
            self._reject(source, FragmentDamaged())
            return
        if fragment.position != source.fragment.position:
            self.damaged.add(source)  # another disk may have the same position, and then none has the expected one
        blocks[fragment.position] = data  # the fragment knows its position better than the layout does
        self._sources[self._sources.index(source)] = Located(source.member, fragment)

    def _reject(self, source: Located, error: Exception) -> None:
        if has_answered(error):
            self.damaged.add(source)
        else:
            self._faults.silent.append(source.member)
        if not isinstance(error, FragmentDamaged):
            self._sources.remove(source)
        elif source.member not in self._faults.damaged:
            self._faults.damaged.append(source.member)
            path = self._calls.pool.path_of(source.member)
            _log.warning("fragment.damaged", extra={"blob": self._ref, "disk": path, "node": source.member.node})

    def _set_size(self, blob_bytes: int) -> None:
        self.blob_bytes = blob_bytes
        if self._end == UNKNOWN:
            self._end = blob_bytes
        if not self._at <= self._end <= blob_bytes:
            raise InternalError(f"blob {self._ref} has {blob_bytes} bytes, asked for [{self._at}, {self._end})")

    def _report(self, holders: Sequence[Member]) -> None:
        """Add the blob to the pending lists of some disks that have a fragment, without waiting for them."""
        if not self._is_reported:
            self._is_reported, ref, pool = True, self._ref, self._calls.pool
            for member in pool.layout.spread(filter(pool.is_up, holders))[: pool.layout.pending_copies]:
                self._calls.post(member, lambda disk: disk.add_pending(ref))

    def _failure(self) -> Exception:
        holders = [source.member for source in self._sources]
        if self._faults.damaged:
            self._report(self._faults.damaged)
        elif misplaced := [each.member for each in self.damaged if each.member in holders]:
            self._report(misplaced)  # they have the blob, but not as the layout says
        elif holders and {each.member for each in self._expected()} - {*holders, *self._faults.silent}:
            self._report(holders)  # a disk has answered, but lacks its fragment
        if self._faults.silent:
            return ServiceUnavailable("Too many of the disks that may have the object's data are not available.")
        if self._faults.damaged:
            return InternalError(f"blob {self._ref} has more damaged blocks than its parity can replace")
        return BlobMissing(f"blob {self._ref} is missing")
