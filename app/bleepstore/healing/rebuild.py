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
from bleepstore.storage.erasure.code import BLOCK_BYTES, Code
from bleepstore.storage.erasure.disk import READ_BLOCKS_MAX
from bleepstore.storage.erasure.fan_out import FanOut
from bleepstore.storage.erasure.layout import Member
from bleepstore.storage.erasure.locate import Located, read_blocks

WINDOW_BLOCKS: Final = 64  # read at once, from all sources together


def rebuild(
    calls: DiskCalls,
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
    window = memoryview(bytearray(len(chosen) * min(count * BLOCK_BYTES, size_bytes)))
    starts = range(0, code.blocks(blob_bytes) or 1, count)
    fan_out = FanOut(calls, ref, code, wanted, blob_bytes)
    try:
        for first in starts:
            piece_bytes = min(count * BLOCK_BYTES, size_bytes - first * BLOCK_BYTES)
            spend(piece_bytes * (len(chosen) + len(wanted)))
            blocks = _read(calls, ref, chosen, first, piece_bytes, window)
            if blocks is None:
                return None
            # A piece must not refer to the window, which is filled again while the disks write.
            pieces = {
                at: bytes(blocks[at]) if at in blocks else codec.rebuild(code, blocks, at) for at in wanted.values()
            }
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
    calls: DiskCalls, ref: BlobRef, sources: Sequence[Located], first: int, size_bytes: int, window: memoryview
) -> dict[int, bytes | memoryview] | None:
    """Return `size_bytes` from the block `first` on, by position, or None if a source has failed or changed.

    Only this thread writes to `window`. A disk's thread could still do so after its call was given up.
    """
    blocks: dict[int, bytes | memoryview] = {}
    others = {}
    for index, (member, fragment) in enumerate(sources):
        buffer = window[index * size_bytes : (index + 1) * size_bytes]
        if calls.pool.disk(member).read_at_once_into(ref, fragment, first, buffer):
            blocks[fragment.position] = buffer
        else:
            others[member] = fragment
    read = partial(read_blocks, ref, sources[0].fragment.code, first, -(-size_bytes // BLOCK_BYTES))
    answers = successes(calls.each(others, read)) if others else {}
    for member, fragment in others.items():
        found = answers.get(member)
        if found is None or found[0] != fragment:
            return None
        blocks[fragment.position] = found[1]
    return blocks
