"""The fast way to rebuild fragments: computes only the wanted positions, directly from other fragments.

It handles the usual case, in which whole fragments are missing and the others are intact. For anything else, the caller
reads the blob through `BlobReader` and encodes it again, which takes several times as much processor time.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from typing import Final

from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import codec
from bleepstore.storage.erasure.calls import DiskCalls, successes
from bleepstore.storage.erasure.code import BLOCK_BYTES, Code
from bleepstore.storage.erasure.disk import READ_BLOCKS_MAX
from bleepstore.storage.erasure.fan_out import FanOut
from bleepstore.storage.erasure.layout import Member
from bleepstore.storage.erasure.locate import Located, read_blocks

WINDOW_BLOCKS: Final = 64  # read at once, from all sources together
AHEAD_BYTES_MAX: Final = 4 << 20  # of one blob, computed while its disks write or sync


class Window:
    """The buffer for sources that are in the page cache. All blobs of a batch take turns to use it.

    That is faster than a buffer for each: the threads would hand each other the GIL at every system call.
    """

    def __init__(self) -> None:
        self.lock = threading.Lock()

    @cached_property
    def buffer(self) -> memoryview:
        return memoryview(bytearray(WINDOW_BLOCKS * BLOCK_BYTES))


def rebuild(
    calls: DiskCalls,
    window: Window,
    ref: BlobRef,
    code: Code,
    sources: Sequence[Located],
    wanted: Mapping[Member, int],
    before_commit: Callable[[], object],
    spend: Callable[[int], object],
) -> dict[Member, int] | None:
    """Write the wanted fragments of an erasure-coded blob, and return the layout version of each disk that committed.

    Return None, without committing anything, if `sources` has too few positions in `code` or one of them fails.
    `spend` is told how many bytes are about to be read and written.

    Raises: as `write_fragments`.
    """
    chosen = _choose(calls.pool.node, code, sources, wanted)
    if len(chosen) < code.data:
        return None
    moving = [each for each in chosen if each.fragment.position in wanted.values()]
    if len(moving) == len(wanted):
        chosen = moving  # nothing has to be computed
    blob_bytes = chosen[0].fragment.blob_bytes
    size_bytes = code.fragment_bytes(blob_bytes)
    count = min(READ_BLOCKS_MAX, WINDOW_BLOCKS // len(chosen))
    starts = range(0, code.blocks(blob_bytes) or 1, count)
    unsent: list[dict[int, bytes]] = []

    def compute(blocks: Mapping[int, bytes | memoryview] | None) -> dict[int, bytes] | None:
        if blocks is None:
            return None
        return {at: bytes(blocks[at]) if at in blocks else codec.rebuild(code, blocks, at) for at in wanted.values()}

    fan_out = FanOut(calls, ref, code, wanted, blob_bytes)
    try:
        for first in starts:
            piece_bytes, is_last = min(count * BLOCK_BYTES, size_bytes - first * BLOCK_BYTES), first == starts[-1]
            spend(piece_bytes * (len(chosen) + len(wanted)))
            with window.lock:
                pieces = compute(_read_cached(calls, ref, chosen, first, piece_bytes, window.buffer))
            if not (pieces := pieces or compute(_read(calls, ref, chosen, first, count))):
                return None
            unsent.append(pieces)
            if is_last or len(unsent) * len(wanted) * piece_bytes >= AHEAD_BYTES_MAX:
                fan_out.wait()
                if is_last:
                    before_commit()
                pieces_by_position, unsent = {at: [each[at] for each in unsent] for at in pieces}, []
                fan_out.send_pieces(pieces_by_position, blob_bytes if is_last else None)
        return fan_out.wait()
    finally:
        fan_out.discard()


def _choose(node: str, code: Code, sources: Sequence[Located], wanted: Mapping[Member, int]) -> list[Located]:
    """Return up to `code.data` sources with different positions. Prefer those that only have to move, then local ones."""
    usable = [each for each in sources if each.fragment.code == code and each.member not in wanted]
    usable.sort(
        key=lambda each: (each.fragment.position not in wanted.values(), each.member.node != node, each.fragment)
    )
    by_position: dict[int, Located] = {}
    for each in usable:
        by_position.setdefault(each.fragment.position, each)
    return list(by_position.values())[: code.data]


def _read_cached(
    calls: DiskCalls, ref: BlobRef, sources: Sequence[Located], first: int, size_bytes: int, buffer: memoryview
) -> dict[int, memoryview] | None:
    """Return `size_bytes` from the block `first` on, by position, or None unless all are in the page cache."""
    if any(each.member.node != calls.pool.node for each in sources):
        return None
    blocks = {}
    for index, (member, fragment) in enumerate(sources):
        blocks[fragment.position] = part = buffer[index * size_bytes : (index + 1) * size_bytes]
        cached = calls.pool.disk(member).open_at_once(ref, fragment.code)
        if not cached or cached.fragment != fragment or not cached.read_into(first, [part]):
            return None
    return blocks


def _read(
    calls: DiskCalls, ref: BlobRef, sources: Sequence[Located], first: int, count: int
) -> dict[int, bytes] | None:
    """Return up to `count` blocks from the block `first` on, by position, or None if a source has failed or changed."""
    expected = dict(sources)
    answers = successes(calls.each(expected, partial(read_blocks, ref, sources[0].fragment.code, first, count)))
    if {member: fragment for member, (fragment, _) in answers.items()} != expected:
        return None
    return {fragment.position: blocks for fragment, blocks in answers.values()}
