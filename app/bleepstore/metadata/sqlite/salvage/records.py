"""Decodes SQLite's records. Source: "Record Format" in "Database File Format", sqlite.org."""

from __future__ import annotations

import struct
from collections.abc import Callable
from functools import lru_cache, partial
from typing import Any, Final

LAYOUTS_MAX: Final = 4_096  # cached; rows whose values have the same lengths share a layout

_Column = tuple[Callable[[bytes], Any], int, int]  # the decoder of a value, and where the value starts and ends

_INTEGER: Final = partial(int.from_bytes, signed=True)
# The letter in a shape, the decoder and the size, for each serial type below that of BLOB and TEXT values.
_FIXED: Final[tuple[tuple[str, Callable[[bytes], Any], int], ...]] = (
    ("N", lambda _: None, 0),
    *(("I", _INTEGER, size_bytes) for size_bytes in (1, 2, 3, 4, 6, 8)),
    ("I", lambda value: struct.unpack(">d", value)[0], 8),
    ("I", lambda _: 0, 0),
    ("I", lambda _: 1, 0),
)


def varint(data: bytes, at: int) -> tuple[int, int]:
    """Return the variable-length integer at a position, and the position after it. Raises: IndexError."""
    value = 0
    for end in range(at + 1, at + 9):
        byte = data[end - 1]
        value = value << 7 | byte & 0x7F
        if byte < 0x80:
            return value, end
    return _INTEGER((value << 8 | data[at + 8]).to_bytes(8)), at + 9


def decode(record: bytes, size_bytes: int) -> tuple[str, list[Any]]:
    """Return a record's shape and its values. If only the start of its `size_bytes` is given, later values are omitted.

    The shape has a letter for each column: N for NULL, I for a number, T for text and B for a BLOB.

    Raises: ValueError or IndexError if this is not a record.
    """
    shape, columns, expected_bytes = _layout(record[: varint(record, 0)[0]])
    if expected_bytes != size_bytes:
        raise ValueError("the record's size is wrong")
    return shape, [load(record[start:end]) for load, start, end in columns if end <= len(record)]


@lru_cache(LAYOUTS_MAX)
def _layout(header: bytes) -> tuple[str, list[_Column], int]:
    shape, columns = "", []
    start, at = varint(header, 0)
    while at < len(header):
        serial_type, at = varint(header, at)
        if serial_type < 12:
            letter, load, size_bytes = _FIXED[serial_type]
        else:
            letter, load = ("T", bytes.decode) if serial_type & 1 else ("B", bytes)
            size_bytes = (serial_type - 12) // 2
        shape += letter
        columns.append((load, start, start + size_bytes))
        start += size_bytes
    return shape, columns, start
