"""The fast way to rebuild fragments: computes only the wanted positions, directly from other fragments.

It handles the usual case, in which whole fragments are missing and the others are intact. For anything else, the caller
reads the blob through `BlobReader` and encodes it again, which takes several times as much processor time.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final

from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import codec
from bleepstore.storage.erasure.calls import DiskCalls, successes
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import READ_BLOCKS_MAX
from bleepstore.storage.erasure.fan_out import FanOut
from bleepstore.storage.erasure.layout import Member
from bleepstore.storage.erasure.locate import Located, read_blocks

# Blocks that are read at once, from all sources together. With more, the allocator returns the buffers to the kernel
# after each window, and the page faults cost more than the arithmetic.
WINDOW_BLOCKS: Final = 32


def rebuild(
    calls: DiskCalls,
    ref: BlobRef,
    code: Code,
    sources: Sequence[Located],
    wanted: Mapping[Member, int],
    before_commit: Callable[[], object],
) -> dict[Member, int] | None:
    """Write the wanted fragments of an erasure-coded blob, and return the layout version of each disk that committed.

    Return None, without committing anything, if `sources` has too few positions in `code` or one of them fails.

    Raises: as `write_fragments`.
    """
    chosen = _choose(calls.pool.node, code, sources, wanted)
    if len(chosen) < code.data:
        return None
    blob_bytes = chosen[0].fragment.blob_bytes
    count = min(READ_BLOCKS_MAX, max(WINDOW_BLOCKS // code.data, 1))
    starts = range(0, code.blocks(blob_bytes) or 1, count)
    fan_out = FanOut(calls, ref, code, wanted, blob_bytes)
    try:
        for first in starts:
            blocks = _read(calls, ref, chosen, first, count)
            if blocks is None:
                return None
            pieces = {at: blocks[at] if at in blocks else codec.rebuild(code, blocks, at) for at in wanted.values()}
            if first == starts[-1]:
                before_commit()
            fan_out.send_pieces(pieces, blob_bytes if first == starts[-1] else None)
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


def _read(
    calls: DiskCalls, ref: BlobRef, sources: Sequence[Located], first: int, count: int
) -> dict[int, bytes] | None:
    """Return the next blocks by position, or None if a source has failed or changed."""
    arguments = ref, sources[0].fragment.code, first, count
    cached = {each.member: calls.pool.disk(each.member).read_at_once(*arguments) for each in sources}
    others = [member for member, found in cached.items() if found is None]
    answers = cached | successes(calls.each(others, partial(read_blocks, *arguments)))
    blocks = {}
    for member, fragment in sources:
        found = answers[member]
        if found is None or found[0] != fragment:
            return None
        blocks[fragment.position] = found[1]
    return blocks
