"""Decompresses S2, the extension of Snappy with which MinIO compresses objects. Snappy's decoders reject it.

    chunk: | type, 1 byte | length, LE24 | masked CRC32C of the plain bytes, LE32 | block or plain bytes |
    block: | plain length, varint | element | element | …

The low two bits of an element's first byte say whether it is a literal, or a copy of earlier output with an offset of
1, 2 or 4 bytes. S2 adds the *repeat*: a copy with the one-byte offset 0, which reuses the last offset.

Source: "Format Extensions" in S2's README, and Snappy's descriptions of its block and framing formats.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from bleepstore.domain.digests import crc_function
from bleepstore.migration.minio.volume.obstacles import parsing
from bleepstore.migration.minio.volume.streams import Reader, varint

BLOCK_MAX_BYTES: Final = 4 << 20
CHUNK_MAX_BYTES: Final = BLOCK_MAX_BYTES + 16  # a block that does not shrink is stored as it is

_COMPRESSED, _PLAIN, _FIRST_SKIPPABLE = 0x00, 0x01, 0x80
_CRC_MASK: Final = 0xA282EAD8
_REPEAT_BASES: Final = {1: 8, 2: 260, 3: 65_540}  # by the number of bytes that are added to them


def decompressed(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the verified blocks of a stream. Raises: Obstacle."""
    stream = Reader(chunks)
    with parsing("its compressed data"):
        while not stream.is_at_end:
            head = stream.take(4)
            size_bytes = int.from_bytes(head[1:], "little")
            if head[0] < _FIRST_SKIPPABLE and size_bytes > CHUNK_MAX_BYTES:
                raise ValueError("a chunk is too large")
            body = stream.take(size_bytes)
            if head[0] >= _FIRST_SKIPPABLE:  # the stream's name, its index, or padding
                continue
            if head[0] not in (_COMPRESSED, _PLAIN):
                raise ValueError(f"a chunk has the unknown type {head[0]}")
            plain = body[4:] if head[0] == _PLAIN else block(body[4:])
            crc = crc_function("CRC32C")(plain, 0)
            if ((crc >> 15 | crc << 17) + _CRC_MASK) & 0xFFFFFFFF != int.from_bytes(body[:4], "little"):
                raise ValueError("a checksum is wrong")
            yield plain


def block(packed: bytes) -> bytes:
    """Decompress one block. Raises: ValueError, IndexError."""
    size_bytes, at = varint(packed, 0)
    if size_bytes > BLOCK_MAX_BYTES:
        raise ValueError("a block is too large")
    plain, offset, end = bytearray(), 0, len(packed)
    while at < end:
        tag = packed[at]
        kind, length, at = tag & 3, (tag >> 2) + 1, at + 1
        if kind == 0:
            if length > 60:
                length, at = int.from_bytes(packed[at : at + length - 60], "little") + 1, at + length - 60
            if len(plain) + length > size_bytes:
                raise ValueError("a literal reaches outside its block")
            plain += packed[at : at + length]
            at += length
            continue
        if kind == 1:
            length, near, at = (tag >> 2 & 7) + 4, tag >> 5 << 8 | packed[at], at + 1
            if near:
                offset = near
            elif (extra := length - 8) > 0:
                length, at = _REPEAT_BASES[extra] + int.from_bytes(packed[at : at + extra], "little"), at + extra
        elif kind == 2:
            offset, at = packed[at] | packed[at + 1] << 8, at + 2
        else:
            offset, at = int.from_bytes(packed[at : at + 4], "little"), at + 4
        start = len(plain) - offset
        if start < 0 or not offset or start + offset + length > size_bytes:
            raise ValueError("a copy reaches outside its block")
        plain += (
            plain[start : start + length] if length <= offset else (plain[start:] * (length // offset + 1))[:length]
        )
    if (at, len(plain)) != (end, size_bytes):
        raise ValueError("a block has the wrong length")
    return bytes(plain)
