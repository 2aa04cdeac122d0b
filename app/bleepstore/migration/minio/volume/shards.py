"""Joins the erasure-coded shards of a part.

A part is cut into blocks. A drive stores one shard of each block, after a hash of 32 bytes. Shard i is the value of a
polynomial over GF(2^8) at i, and the first shards are the block's own bytes. The hash is HighwayHash, which is not
checked: the object's ETag or its encryption proves the bytes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, reduce
from operator import xor
from typing import Final

from bleepstore.migration.minio.volume.obstacles import DAMAGED, Obstacle
from bleepstore.migration.minio.volume.xl_meta import Version

HASH_BYTES: Final = 32
CHUNK_BYTES: Final = 256 << 10

_POLYNOMIAL: Final = 0x11D

Shard = Callable[[int, int], bytes]  # returns the bytes at an offset, given their number


def shard_bytes(version: Version, stored_bytes: int) -> int:
    """Return the size of a part's file on each drive."""
    whole, rest = divmod(stored_bytes, version.block_bytes)
    return whole * _stride(version, version.block_bytes) + (_stride(version, rest) if rest else 0)


def joined(version: Version, stored_bytes: int, shards: Mapping[int, Shard], start: int = 0) -> Iterator[bytes]:
    """Yield a part's stored bytes from `start` on. `shards` are by index, and at least `version.data_shards`.

    Raises: Obstacle.
    """
    points = tuple(sorted(shards)[: version.data_shards])
    while start < stored_bytes:
        number, in_block = divmod(start, version.block_bytes)
        block_bytes = min(version.block_bytes, stored_bytes - number * version.block_bytes)
        piece_bytes = _stride(version, block_bytes) - HASH_BYTES
        index, in_piece = divmod(in_block, piece_bytes)
        size_bytes = min(piece_bytes - in_piece, block_bytes - in_block, CHUNK_BYTES)
        offset = number * _stride(version, version.block_bytes) + HASH_BYTES + in_piece
        pieces = [shards[each](offset, size_bytes) for each in ([index] if index in shards else points)]
        if any(len(each) != size_bytes for each in pieces):
            raise Obstacle("a file with its data ends too early", DAMAGED)
        yield pieces[0] if index in shards else _interpolated(pieces, points, index)
        start += size_bytes


def _stride(version: Version, block_bytes: int) -> int:
    return HASH_BYTES + -(-block_bytes // version.data_shards)


def _interpolated(pieces: Sequence[bytes], points: Sequence[int], wanted: int) -> bytes:
    """Apply Lagrange's formula to each byte. In this field, both addition and subtraction are XOR."""
    terms = []
    for piece, point in zip(pieces, points, strict=True):
        factor = 1
        for other in set(points) - {point}:
            factor = _times(factor)[_times(point ^ other).index(wanted ^ other)]
        terms.append(int.from_bytes(piece.translate(_times(factor))))
    return int(reduce(xor, terms)).to_bytes(len(pieces[0]))


@cache
def _times(factor: int) -> bytes:
    """Return the products of `factor` with all 256 values. Looking up a product's position divides by `factor`."""
    products = [0]
    for _ in range(8):
        products += [each ^ factor for each in products]
        factor = factor << 1 ^ (_POLYNOMIAL if factor & 0x80 else 0)
    return bytes(products)
