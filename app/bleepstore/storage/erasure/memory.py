"""Buffers that are not filled with zeros first, and their addresses for ISA-L and for direct I/O.

A new buffer holds whatever its memory held before, so the caller must overwrite all of it, or drop it.
"""

from __future__ import annotations

import ctypes
import io
from typing import Final

from bleepstore.storage.local.writer import PAGE_BYTES

_Exported = ctypes.c_size_t * 16  # has room for a Py_buffer, which begins with the address
_NEW: Final = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.c_char_p, ctypes.c_ssize_t)
_new_bytes: Final = _NEW(("PyBytes_FromStringAndSize", ctypes.pythonapi))
_new_bytearray: Final = _NEW(("PyByteArray_FromStringAndSize", ctypes.pythonapi))
_export: Final = ctypes.PYFUNCTYPE(ctypes.c_int, ctypes.py_object, ctypes.c_void_p, ctypes.c_int)(
    ("PyObject_GetBuffer", ctypes.pythonapi)
)
_release: Final = ctypes.PYFUNCTYPE(None, ctypes.c_void_p)(("PyBuffer_Release", ctypes.pythonapi))


def blank(size_bytes: int) -> io.BytesIO:
    """Return memory to fill through `getbuffer`. Once all views of it are gone, `getvalue` needs no copy."""
    return io.BytesIO(_new_bytes(None, size_bytes))


def aligned(size_bytes: int) -> memoryview:
    """Return a buffer that begins at a page, if it can hold one."""
    if size_bytes < PAGE_BYTES:
        return memoryview(bytearray(size_bytes))
    whole = memoryview(_new_bytearray(None, size_bytes + PAGE_BYTES))
    start = -address(whole) % PAGE_BYTES
    return whole[start : start + size_bytes]


def address(buffer: bytes | memoryview) -> int:
    """Return the address of a contiguous buffer. It is valid for as long as the caller keeps `buffer`."""
    _export(buffer, exported := _Exported(), 0)
    found: int = exported[0]
    _release(exported)
    return found
