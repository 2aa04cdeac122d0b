"""Helpers for parsing bytes that arrive in chunks of any size."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

VARINT_MAX_BYTES: Final = 10


class Reader:
    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks, self._buffer = iter(chunks), bytearray()

    @property
    def is_at_end(self) -> bool:
        return not self._has(1)

    def take(self, size_bytes: int) -> bytes:
        """Return exactly that many bytes. Raises: ValueError."""
        if not self._has(size_bytes):
            raise ValueError("it ends too early")
        taken = bytes(self._buffer[:size_bytes])
        del self._buffer[:size_bytes]
        return taken

    def _has(self, size_bytes: int) -> bool:
        while len(self._buffer) < size_bytes and (chunk := next(self._chunks, None)) is not None:
            self._buffer += chunk
        return len(self._buffer) >= size_bytes


def sliced(chunks: Iterable[bytes], start: int, size_bytes: int) -> Iterator[bytes]:
    """Yield the bytes [start, start + size_bytes), and read no further. Raises: ValueError."""
    remaining = iter(chunks)
    while size_bytes:
        if (chunk := next(remaining, None)) is None:
            raise ValueError("it ends too early")
        piece, start = chunk[start : start + size_bytes], max(start - len(chunk), 0)
        size_bytes -= len(piece)
        if piece:
            yield piece


def varint(data: bytes, start: int) -> tuple[int, int]:
    """Return the LEB128 number at `start`, and the offset after it. Raises: ValueError."""
    value = 0
    for index, byte in enumerate(data[start : start + VARINT_MAX_BYTES]):
        value |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return value, start + index + 1
    raise ValueError("a number does not end")
