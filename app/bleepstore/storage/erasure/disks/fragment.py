"""The file format of a fragment. specs/erasure.md specifies it. All integers are big-endian.

    blocks     the fragment's bytes, from offset 0, in blocks of 64 KiB; the last block may be shorter
    table      4 bytes for each block: its CRC-32C
    footer     "BSFR" | format (1) | data (1) | parity (1) | position (1) | blob size (8) | reference (16) | CRC-32C (4)

The CRC of a block starts from a value that depends on the reference, the code, the position and the block's number. A
block and its table entry therefore verify only in the place for which they were written. The table needs no checksum
of its own, and a reader fetches only the entries that it uses.

Every format must end with 36 bytes that start with the magic and the format number, and end with their CRC. A reader
can then tell a newer format from damage.
"""

from __future__ import annotations

import io
import os
import struct
from collections.abc import Sequence
from typing import Final

from bleepstore.domain.digests import combine_function, crc_function
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import isa_l, memory
from bleepstore.storage.erasure.code import BLOCK_BYTES, COPY, Code
from bleepstore.storage.erasure.disk import DiskUnavailable, Fragment, FragmentDamaged
from bleepstore.storage.erasure.disks.pack import Extent
from bleepstore.util import page_cache

FORMAT: Final = 1
MAGIC: Final = b"BSFR"

_FIELDS: Final = struct.Struct(">4sBBBBQ16s")
_CRC_BYTES: Final = 4
FOOTER_BYTES: Final = _FIELDS.size + _CRC_BYTES
_TAIL_BYTES: Final = 4_096  # read together with the footer; this covers the table of a fragment of up to 63 MiB


class Trailer:
    """Computes the table and the footer of a fragment while its bytes are written."""

    def __init__(self, ref: BlobRef, code: Code, position: int) -> None:
        self._ref, self._code, self._position = ref, code, position
        self._crc32c = crc_function("CRC32C")
        self._seed = self._crc = _seed(ref, code, position)
        self._table = bytearray()
        self._size_bytes = 0

    def update(self, chunk: bytes | memoryview) -> None:
        crc32c, start, size_bytes, crc = isa_l.crc32c_of(memoryview(chunk)), 0, self._size_bytes, self._crc
        for end in range(BLOCK_BYTES - size_bytes % BLOCK_BYTES, len(chunk) + 1, BLOCK_BYTES):
            self._table += crc32c(start, end, crc).to_bytes(_CRC_BYTES)
            start, crc = end, self._seed ^ ((size_bytes + end) // BLOCK_BYTES)
        self._crc = crc32c(start, len(chunk), crc) if start < len(chunk) else crc
        self._size_bytes += len(chunk)

    def finish(self, blob_bytes: int) -> bytes:
        """Return the table and the footer. Raises: ValueError if the fragment's size does not suit `blob_bytes`."""
        if blob_bytes < 0 or self._size_bytes != self._code.fragment_bytes(blob_bytes):
            raise ValueError(f"{self._size_bytes} bytes are not a {self._code} fragment of {blob_bytes} bytes")
        last = self._crc.to_bytes(_CRC_BYTES) if self._size_bytes % BLOCK_BYTES else b""
        fields = _FIELDS.pack(MAGIC, FORMAT, *self._code, self._position, blob_bytes, bytes.fromhex(self._ref))
        return b"".join((self._table, last, fields, self._crc32c(fields, 0).to_bytes(_CRC_BYTES)))


class Reader:
    """Reads verified blocks from an open file, or from an `extent` of an open pack. The caller closes `fd`.

    If `may_block` is false, a read that the page cache cannot serve raises OSError. The constructor and the methods
    also raise FragmentDamaged, and DiskUnavailable if a newer release wrote the fragment.
    """

    def __init__(
        self, fd: int, ref: BlobRef, code: Code, extent: Extent | None = None, *, may_block: bool = True
    ) -> None:
        self._fd, self._read_at = fd, _read_exactly if may_block else _read_cached
        self._base, size_bytes = (0, os.fstat(fd).st_size) if extent is None else (extent.start, extent.size_bytes)
        self._tail_start = max(0, size_bytes - _TAIL_BYTES)
        self._tail = self._read_at(fd, self._base + self._tail_start, size_bytes - self._tail_start)
        self.fragment = _parse_footer(self._tail[-FOOTER_BYTES:], ref, code)
        self._table_start = code.fragment_bytes(self.fragment.blob_bytes)
        if size_bytes != (expected_bytes := file_bytes(self._table_start)):
            raise FragmentDamaged(f"the file has {size_bytes} bytes instead of {expected_bytes}")
        self._seed = _seed(ref, code, self.fragment.position)

    def read(self, first_block: int, count: int) -> tuple[Fragment, bytes]:
        """Return the fragment's description, and up to `count` of its blocks."""
        start = first_block * BLOCK_BYTES
        size_bytes = min(count * BLOCK_BYTES, self._table_start - start)
        if size_bytes <= 0:
            return self.fragment, b""
        blocks = self._fetch(start, size_bytes)
        self._verify([memoryview(blocks)], first_block, size_bytes)
        return self.fragment, blocks

    def read_into(self, first_block: int, buffers: Sequence[memoryview]) -> None:
        """Fill one buffer, which must end with a block, or one buffer for each block, from the page cache."""
        size_bytes = sum(map(len, buffers))
        if page_cache.read_cached(self._fd, buffers, self._base + first_block * BLOCK_BYTES) != size_bytes:
            raise BlockingIOError
        self._verify(buffers, first_block, size_bytes)

    def _fetch(self, start: int, length: int) -> bytes:
        offset = start - self._tail_start
        if offset < 0:
            return self._read_at(self._fd, self._base + start, length)
        return self._tail[offset : offset + length]

    def _verify(self, buffers: Sequence[memoryview], first_block: int, size_bytes: int) -> None:
        crc32c, count = crc_function("CRC32C"), -(-size_bytes // BLOCK_BYTES)
        table = self._fetch(self._table_start + first_block * _CRC_BYTES, count * _CRC_BYTES)
        entries = struct.unpack(f">{len(table) // _CRC_BYTES}I", table)
        if len(buffers) != len(entries):
            (whole,) = buffers
            if crc32c(whole, 0) == _combined(entries, self._seed, first_block, size_bytes):
                return
            buffers = [whole[start : start + BLOCK_BYTES] for start in range(0, size_bytes, BLOCK_BYTES)]
        for number, (block, expected) in enumerate(zip(buffers, entries, strict=True), first_block):
            if crc32c(block, self._seed ^ number) != expected:
                raise FragmentDamaged(f"block {number} does not match its checksum")


def read_legacy(fd: int, first_block: int, count: int) -> tuple[Fragment, bytes]:
    """Like `Reader.read`, but for a file of the `local` backend, which is a copy without a table or a footer."""
    size_bytes = os.fstat(fd).st_size
    start = min(first_block * BLOCK_BYTES, size_bytes)
    blocks = _read_exactly(fd, start, min(count * BLOCK_BYTES, size_bytes - start))
    return Fragment(COPY, 0, size_bytes, is_legacy=True), blocks


def file_bytes(fragment_bytes: int) -> int:
    """Return the size of the file that stores a fragment."""
    return fragment_bytes + -(-fragment_bytes // BLOCK_BYTES) * _CRC_BYTES + FOOTER_BYTES


def content_bytes(size_bytes: int) -> int:
    """Return the size of the fragment in a file of `size_bytes`. This is the inverse of `file_bytes`."""
    rest = max(0, size_bytes - FOOTER_BYTES)
    return max(0, rest - -(-rest // (BLOCK_BYTES + _CRC_BYTES)) * _CRC_BYTES)


def _parse_footer(footer: bytes, ref: BlobRef, code: Code) -> Fragment:
    fields, crc = footer[:-_CRC_BYTES], int.from_bytes(footer[-_CRC_BYTES:])
    if len(footer) != FOOTER_BYTES or not fields.startswith(MAGIC) or crc_function("CRC32C")(fields, 0) != crc:
        raise FragmentDamaged("the footer is missing or does not match its checksum")
    _, number, data, parity, position, blob_bytes, raw_ref = _FIELDS.unpack(fields)
    if number > FORMAT:
        # This is not reported as damage, because the healer would overwrite the fragment.
        raise DiskUnavailable(
            f"A fragment has format {number} and was written by a newer version of BleepStore: run that version."
        )
    if (number, raw_ref.hex(), (data, parity)) != (FORMAT, ref, code) or position >= code.width:
        raise FragmentDamaged(f"the file holds fragment {position} of blob {raw_ref.hex()} in {data}+{parity}")
    return Fragment(code, position, blob_bytes)


def _combined(entries: Sequence[int], seed: int, first_block: int, size_bytes: int) -> int:
    """Return the CRC that consecutive blocks have together if each matches its entry in the table.

    Each call that computes a CRC releases the GIL. With several threads, that costs more than checking a block.
    """
    combine, crc = combine_function("CRC32C"), 0
    for index, entry in enumerate(entries):
        # A CRC is linear, so this replaces the value from which the block's CRC started by the CRC so far.
        crc = combine(crc ^ seed ^ (first_block + index), entry, min(BLOCK_BYTES, size_bytes - index * BLOCK_BYTES))
    return crc


def _seed(ref: BlobRef, code: Code, position: int) -> int:
    return crc_function("CRC32C")(bytes.fromhex(ref) + bytes((*code, position)), 0)


def _read_exactly(fd: int, start: int, length: int) -> bytes:
    content = os.pread(fd, length, start)
    if len(content) != length:
        raise FragmentDamaged("the file ends too early")
    return content


def _read_cached(fd: int, start: int, length: int) -> bytes:
    content = memory.blank(length) if length > _TAIL_BYTES else io.BytesIO(bytes(length))
    if page_cache.read_cached(fd, [content.getbuffer()], start) != length:
        raise BlockingIOError
    return content.getvalue()
