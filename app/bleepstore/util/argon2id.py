"""Argon2id, in memory that the kernel may back with huge pages.

In the library's own memory, page faults take more than half of the time. Every derivation gets a new mapping, so an
idle process keeps none.
"""

from __future__ import annotations

import mmap
from contextlib import suppress
from typing import Any, Final

from bleepstore.util import syscalls

KEY_BYTES: Final = 32


def derive(secret: bytes, salt: bytes, *, passes: int, memory_kib: int, lanes: int) -> bytes:
    """Return a key, computed by one thread for each lane. Raises: OSError without enough memory or threads."""
    from argon2.low_level import ARGON2_VERSION, Type, core, error_to_str, ffi

    with mmap.mmap(-1, memory_kib << 10, mmap.MAP_PRIVATE) as memory, ffi.from_buffer("uint8_t[]", memory) as blocks:

        def allocate(result: Any, _size_bytes: int) -> int:
            result[0] = blocks
            return 0

        buffers = {
            name: ffi.new("uint8_t[]", content)
            for name, content in (("out", KEY_BYTES), ("pwd", secret), ("salt", salt))
        }
        callbacks = {}
        syscalls.advise_huge_pages(memory)
        with suppress(MemoryError):  # where a security policy forbids callbacks, the library allocates its own memory
            callbacks = {
                "allocate_cbk": ffi.callback("int(uint8_t **, size_t)", allocate),
                "free_cbk": ffi.callback("void(uint8_t *, size_t)", lambda _blocks, _size_bytes: None),
            }
        numbers = {
            "version": ARGON2_VERSION, "outlen": KEY_BYTES, "pwdlen": len(secret), "saltlen": len(salt),
            "t_cost": passes, "m_cost": memory_kib, "lanes": lanes, "threads": lanes,
        }  # fmt: skip
        if code := core(ffi.new("argon2_context *", buffers | callbacks | numbers), Type.ID.value):
            raise OSError(f"Argon2 failed: {error_to_str(code)}")
        return bytes(buffers["out"])
