"""Erasure codes, and the arithmetic that maps a blob's bytes to its fragments.

A blob is cut into stripes of `data` blocks, and each stripe gets `parity` further blocks. Fragment `i` consists of
block `i` of every stripe. With the code 2+1:

    blob        A B C D e f         A to D are whole blocks; e and f are the two halves of the remainder
    fragment 0  A C e
    fragment 1  B D f
    fragment 2  p(A,B) p(C,D) p(e,f)

The last stripe is padded with zeros so that its blocks have equal lengths. The fragments of a blob therefore all have
the same size.
"""

from __future__ import annotations

from typing import Final, NamedTuple

BLOCK_BYTES: Final = 1 << 16  # each block has its own checksum


class Code(NamedTuple):
    """Splits a blob into `data` fragments and adds `parity` more. Any `data` of them are enough to read the blob.

    If `data` is 1, every fragment is a copy of the blob.
    """

    data: int
    parity: int

    def __str__(self) -> str:
        return f"{self.data}+{self.parity}"

    @property
    def width(self) -> int:
        """The number of fragments of a blob."""
        return self.data + self.parity

    @property
    def stored(self) -> Code:
        """The code that the fragments record. Copies are identical however many there are, so they record COPY."""
        return COPY if self.data == 1 else self

    def fragment_bytes(self, blob_bytes: int) -> int:
        """Return the size of each fragment of a blob, without checksums."""
        return -(-blob_bytes // self.data)

    def blocks(self, blob_bytes: int) -> int:
        """Return the number of blocks in each fragment of a blob, which is also the number of stripes."""
        return -(-self.fragment_bytes(blob_bytes) // BLOCK_BYTES)


COPY: Final = Code(1, 0)
