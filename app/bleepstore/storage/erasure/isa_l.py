"""Calls the copies of ISA-L that PyECLib and the package `isal` have loaded.

For each stripe, PyECLib copies every block several times, and may invert a matrix. That takes several times as long as
the arithmetic, which this module applies to the caller's own buffers.

Short calls keep the GIL. With several threads, getting it back costs more than the call.
"""

from __future__ import annotations

import ctypes
import functools
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from bleepstore.domain.digests import crc_function
from bleepstore.storage.erasure.memory import address

LIBRARIES: Final = ("libisal-pyeclib.so.2", "libisal.so.2")  # in PyECLib's wheels, and in other builds
TABLE_BYTES: Final = 32  # for each factor
TABLES_CACHED: Final = 64
SHORT_PRODUCTS: Final = 2 << 20  # this many multiplications take about 0.1 ms

_ONES: Final = 0xFFFF_FFFF
_SAMPLE: Final = bytes(range(251)) * 17


def combine(factors: bytes, sources: Sequence[bytes | memoryview], results: Sequence[memoryview]) -> bool:
    """Fill each result with the sum of the sources, each times its factor in GF(2^8). Return False without ISA-L.

    `factors` has one row for each result.
    """
    libraries, count, size_bytes = _library(), len(sources), len(sources[0])
    if len(factors) != count * len(results) or any(len(each) != size_bytes for each in (*sources, *results)):
        raise ValueError("the buffers must have equal lengths, and each pair must have one factor")
    if any(each.readonly for each in results):
        raise ValueError("the results must be writable")
    if libraries is None:
        return False
    if size_bytes and results:
        library, tables = libraries[len(factors) * size_bytes > SHORT_PRODUCTS], _tables(libraries[0], factors, count)
        library.ec_encode_data(size_bytes, count, len(results), tables, _pointers(sources), _pointers(results))
    return True


def crc32c_of(chunk: memoryview) -> Callable[[int, int, int], int]:
    """Return a function that continues a CRC-32C over a short part of `chunk`. Unlike awscrt's, it keeps the GIL.

    Its arguments are the part's start and end, which must be within the chunk, and the CRC so far.
    """
    call = _crc32_iscsi()
    if call is None:
        return lambda start, end, crc: crc_function("CRC32C")(chunk[start:end], crc)
    base = address(chunk)
    return lambda start, end, crc: call(base + start, len(chunk[start:end]), crc ^ _ONES) ^ _ONES


def _pointers(buffers: Sequence[bytes | memoryview]) -> ctypes.Array[ctypes.c_void_p]:
    return (ctypes.c_void_p * len(buffers))(*map(address, buffers))


@functools.lru_cache(TABLES_CACHED)
def _tables(library: ctypes.CDLL, factors: bytes, count: int) -> ctypes.Array[ctypes.c_char]:
    tables = ctypes.create_string_buffer(TABLE_BYTES * len(factors))
    library.ec_init_tables(count, len(factors) // count, factors, tables)
    return tables


@functools.cache
def _library() -> tuple[ctypes.CDLL, ctypes.CDLL] | None:
    """Return the library twice: for calls that keep the GIL, and for calls that release it."""
    for name in LIBRARIES:
        with suppress(OSError):
            return ctypes.PyDLL(name, os.RTLD_NOLOAD), ctypes.CDLL(name, os.RTLD_NOLOAD)
    return None


@functools.cache
def _crc32_iscsi() -> Callable[[int, int, int], int] | None:
    from isal import isal_zlib

    with suppress(OSError, AttributeError):  # another build may hide the name
        signature = ctypes.PYFUNCTYPE(ctypes.c_uint, ctypes.c_void_p, ctypes.c_int, ctypes.c_uint)
        call = signature(("crc32_iscsi", ctypes.PyDLL(isal_zlib.__file__, os.RTLD_NOLOAD)))
        # The package does not promise this function, and a wrong checksum would make a fragment unreadable.
        if call(_SAMPLE, len(_SAMPLE), 7 ^ _ONES) ^ _ONES == crc_function("CRC32C")(_SAMPLE, 7):
            return call
    return None
