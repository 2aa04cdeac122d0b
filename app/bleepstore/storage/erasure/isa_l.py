"""Calls the copy of ISA-L that PyECLib has loaded.

To rebuild a block, PyECLib copies every source, inverts a matrix and holds the GIL. That takes several times as long as
the arithmetic, which this module applies to the caller's own buffers.
"""

from __future__ import annotations

import ctypes
import functools
import io
import os
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

LIBRARIES: Final = ("libisal-pyeclib.so.2", "libisal.so.2")  # in PyECLib's wheels, and in other builds
TABLE_BYTES: Final = 32  # for each factor


def combine(factors: bytes, sources: Sequence[bytes | memoryview]) -> bytes | None:
    """Multiply each source by its factor in GF(2^8), and return the sum. Return None if ISA-L was not found.

    A source that is a view must be writable, because ctypes does not give the address of any other.
    """
    library, count, size_bytes = _library(), len(sources), len(sources[0])
    if len(factors) != count or any(len(each) != size_bytes for each in sources):
        raise ValueError("the sources must have equal lengths, and one factor each")
    if library is None or not size_bytes:
        return None
    tables = ctypes.create_string_buffer(TABLE_BYTES * count)
    library.ec_init_tables(count, 1, factors, tables)
    result = io.BytesIO(bytes(size_bytes))  # unlike a bytearray, this yields its bytes without a copy
    with result.getbuffer() as buffer:
        library.ec_encode_data(size_bytes, count, 1, tables, _pointers(sources), _pointers([buffer]))
    return result.getvalue()


def _pointers(buffers: Sequence[bytes | memoryview]) -> ctypes.Array[ctypes.c_char_p]:
    starts = [
        each if isinstance(each, bytes) else ctypes.addressof(ctypes.c_char.from_buffer(each)) for each in buffers
    ]
    return (ctypes.c_char_p * len(starts))(*map(ctypes.c_char_p, starts))


@functools.cache
def _library() -> ctypes.CDLL | None:
    for name in LIBRARIES:
        with suppress(OSError):
            return ctypes.CDLL(name, os.RTLD_NOLOAD)
    return None
