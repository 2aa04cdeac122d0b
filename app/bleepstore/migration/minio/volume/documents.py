"""Parses MinIO's JSON and MessagePack documents in bounded memory and time.

A document's size is no such bound: one byte can stand for a list, and five can declare a list of billions. The values
are therefore counted before they are built.
"""

from __future__ import annotations

import json
from typing import Any, Final

import msgpack

PARSED_MAX_BYTES: Final = 64 << 20  # of a JSON document
VALUE_BYTES: Final = 100  # the memory that a parsed value takes, apart from its text
VALUES_MAX: Final = 100_000  # in MessagePack; a version has five for each of its parts
DEPTH_MAX: Final = 8  # likewise; a version has four levels

_ARRAYS: Final = frozenset({*range(0x90, 0xA0), 0xDC, 0xDD})  # by their first byte
_MAPS: Final = frozenset({*range(0x80, 0x90), 0xDE, 0xDF})


def parsed_bytes(text: bytes) -> int:
    """Estimate the memory that a JSON document takes once it is parsed."""
    return len(text) + VALUE_BYTES * sum(map(text.count, b",:[{"))


def from_json(text: bytes) -> Any:
    """Raises: ValueError, RecursionError."""
    if parsed_bytes(text) > PARSED_MAX_BYTES:
        raise ValueError(f"its values would take more than {PARSED_MAX_BYTES >> 20} MiB of memory")
    return json.loads(text)


def from_msgpack(packed: bytes, *, raw: bool = False) -> Any:
    """With `raw`, strings stay bytes. Raises: ValueError, LookupError, TypeError, UnpackException."""
    items, left = msgpack.Unpacker(raw=raw, max_buffer_size=len(packed) + 1), VALUES_MAX
    items.feed(packed)

    def value(depth: int) -> Any:
        nonlocal left
        if (at := items.tell()) == len(packed):
            raise msgpack.OutOfData
        if not (is_map := packed[at] in _MAPS) and packed[at] not in _ARRAYS:
            return items.unpack()
        count = items.read_map_header() if is_map else items.read_array_header()
        left -= count * (1 + is_map)
        if left < 0 or depth == DEPTH_MAX:
            raise ValueError(f"it has more than {VALUES_MAX:,} values or {DEPTH_MAX} levels")
        if is_map:
            return {value(depth + 1): value(depth + 1) for _ in range(count)}
        return [value(depth + 1) for _ in range(count)]

    document = value(0)
    if items.tell() < len(packed):
        raise ValueError("it has bytes after its end")
    return document
