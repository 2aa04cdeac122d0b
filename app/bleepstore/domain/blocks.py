"""Block checksums, with which any range of a blob can be verified without reading the rest.

They are the running CRC-32 of the blob at every block boundary, as four big-endian bytes each:

    offset    0        64 KiB     128 KiB    …    the blob's size
    value     0        CRC of     CRC of          CRC of the
                       block 0    blocks 0-1      whole blob

One CRC call therefore verifies any run of blocks: it starts from the value before the run, and must give the one after.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from bleepstore.domain.digests import Chunk, crc_function

BLOCK_BYTES: Final = 64 << 10
VALUE_BYTES: Final = 4


class BlockChecksums(NamedTuple):
    """The values for the boundaries from `start`, which is a multiple of BLOCK_BYTES."""

    start: int
    values: bytes

    def at(self, boundary: int) -> int:
        """Return the CRC of the blob up to a multiple of BLOCK_BYTES, or up to its end."""
        index = -((self.start - boundary) // BLOCK_BYTES) * VALUE_BYTES
        return int.from_bytes(self.values[index : index + VALUE_BYTES])


class BlockHasher:
    """Computes a blob's block checksums. It is also a digest object for CRC32, so no byte is hashed twice."""

    def __init__(self) -> None:
        self._crc = crc_function("CRC32")
        self._value = 0
        self._values = bytearray()  # for the start of each block that has begun
        self._room_bytes = 0

    def update(self, data: Chunk, /) -> None:
        view, value, room_bytes = memoryview(data), self._value, self._room_bytes
        while view:
            if not room_bytes:
                self._values += value.to_bytes(VALUE_BYTES)
                room_bytes = BLOCK_BYTES
            piece, view = view[:room_bytes], view[room_bytes:]
            value = self._crc(piece, value)
            room_bytes -= len(piece)
        self._value, self._room_bytes = value, room_bytes

    def digest(self) -> bytes:
        return self._value.to_bytes(VALUE_BYTES)

    def checksums(self) -> BlockChecksums:
        return BlockChecksums(0, bytes(self._values) + self.digest())


def blocks_around(start: int, length: int, size_bytes: int) -> tuple[int, int]:
    """Return the start and the end of the blocks that a range of a blob touches."""
    end = start + length
    return start - start % BLOCK_BYTES, min(end + -end % BLOCK_BYTES, size_bytes)
