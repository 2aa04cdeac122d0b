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
from collections.abc import Callable, Sequence
from typing import Final

from bleepstore.domain.digests import combine_function, crc_function
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import isa_l, memory
from bleepstore.storage.erasure.code import BLOCK_BYTES, COPY, Code
from bleepstore.storage.erasure.disk import DiskUnavailable, Fragment, FragmentDamaged
from bleepstore.util import syscalls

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
        crc32c, start = isa_l.crc32c_of(memoryview(chunk)), 0
        while start < len(chunk):
            end = min(len(chunk), start + BLOCK_BYTES - self._size_bytes % BLOCK_BYTES)
            self._crc = crc32c(start, end, self._crc)
            self._size_bytes += end - start
            start = end
            if self._size_bytes % BLOCK_BYTES == 0:
                self._table += self._crc.to_bytes(_CRC_BYTES)
                self._crc = self._seed ^ (self._size_bytes // BLOCK_BYTES)

    def finish(self, blob_bytes: int) -> bytes:
        """Return the table and the footer. Raises: ValueError if the fragment's size does not suit `blob_bytes`."""
        if blob_bytes < 0 or self._size_bytes != self._code.fragment_bytes(blob_bytes):
            raise ValueError(f"{self._size_bytes} bytes are not a {self._code} fragment of {blob_bytes} bytes")
        last = self._crc.to_bytes(_CRC_BYTES) if self._size_bytes % BLOCK_BYTES else b""
        fields = _FIELDS.pack(MAGIC, FORMAT, *self._code, self._position, blob_bytes, bytes.fromhex(self._ref))
        return b"".join((self._table, last, fields, self._crc32c(fields, 0).to_bytes(_CRC_BYTES)))


def read(
    fd: int, ref: BlobRef, code: Code, first_block: int, count: int, *, may_block: bool = True
) -> tuple[Fragment, bytes]:
    """Return the description of the fragment in an open file, and up to `count` of its blocks, verified.

    If `may_block` is false, a read that the page cache cannot serve raises OSError.

    Raises: FragmentDamaged, OSError; DiskUnavailable if a newer release wrote the fragment.
    """
    fragment, fetch = _open(fd, ref, code, _read_exactly if may_block else _read_cached)
    table_start = code.fragment_bytes(fragment.blob_bytes)
    count = min(count, code.blocks(fragment.blob_bytes) - first_block)
    if count <= 0:
        return fragment, b""
    table = fetch(table_start + first_block * _CRC_BYTES, count * _CRC_BYTES)
    start = first_block * BLOCK_BYTES
    blocks = fetch(start, min(count * BLOCK_BYTES, table_start - start))
    _verify([memoryview(blocks)], table, _seed(ref, code, fragment.position), first_block)
    return fragment, blocks


def read_into(
    fd: int, ref: BlobRef, expected: Fragment, first_block: int, blocks: memoryview | Sequence[memoryview]
) -> bool:
    """Fill one buffer, or one for each block, from the page cache. Return whether that gave verified blocks.

    Raises: as `read`.
    """
    fragment, fetch = _open(fd, ref, expected.code, _read_cached)
    buffers = [blocks] if isinstance(blocks, memoryview) else blocks
    start, size_bytes = first_block * BLOCK_BYTES, sum(map(len, buffers))
    table_start = fragment.code.fragment_bytes(fragment.blob_bytes)
    if fragment != expected or syscalls.read_cached(fd, buffers, start) != size_bytes:
        return False
    table = fetch(table_start + first_block * _CRC_BYTES, COPY.blocks(size_bytes) * _CRC_BYTES)
    seed = _seed(ref, fragment.code, fragment.position)
    _verify(buffers, table, seed, first_block)
    return True


def read_legacy(fd: int, first_block: int, count: int) -> tuple[Fragment, bytes]:
    """Like `read`, but for a file of the `local` backend, which is a copy without a table or a footer."""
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


def _open(
    fd: int, ref: BlobRef, code: Code, read_at: Callable[[int, int, int], bytes]
) -> tuple[Fragment, Callable[[int, int], bytes]]:
    """Check the footer. Return the fragment's description, and a function that takes a start and a length to read."""
    size_bytes = os.fstat(fd).st_size
    tail_start = max(0, size_bytes - _TAIL_BYTES)
    tail = read_at(fd, tail_start, size_bytes - tail_start)
    fragment = _parse_footer(tail[-FOOTER_BYTES:], ref, code)
    if size_bytes != (expected_bytes := file_bytes(code.fragment_bytes(fragment.blob_bytes))):
        raise FragmentDamaged(f"the file has {size_bytes} bytes instead of {expected_bytes}")

    def fetch(start: int, length: int) -> bytes:
        offset = start - tail_start
        return tail[offset : offset + length] if offset >= 0 else read_at(fd, start, length)

    return fragment, fetch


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


def _verify(buffers: Sequence[memoryview], table: bytes, seed: int, first_block: int) -> None:
    """Check consecutive blocks, which are in one buffer or in one each."""
    crc32c, entries = crc_function("CRC32C"), struct.unpack(f">{len(table) // _CRC_BYTES}I", table)
    if len(buffers) != len(entries):
        (whole,) = buffers
        if crc32c(whole, 0) == _combined(entries, seed, first_block, len(whole)):
            return
        buffers = [whole[start : start + BLOCK_BYTES] for start in range(0, len(whole), BLOCK_BYTES)]
    for number, (block, expected) in enumerate(zip(buffers, entries, strict=True), first_block):
        if crc32c(block, seed ^ number) != expected:
            raise FragmentDamaged(f"block {number} does not match its checksum")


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
    if syscalls.read_cached(fd, [content.getbuffer()], start) != length:
        raise BlockingIOError
    return content.getvalue()
