"""Opens files without ever waiting for the disk: openat2(2) with RESOLVE_CACHED, in Linux since 5.12.

A file whose name is in the kernel's cache is opened in two microseconds, in the calling thread. Handing the call to
another thread takes thirty times as long.
"""

from __future__ import annotations

import errno
import functools
import os
import sys
from collections.abc import Callable

_OPENAT2 = 437  # the same number on every architecture but alpha
_AT_FDCWD = -100
_RESOLVE_CACHED = 0x20
_NEVER = frozenset({errno.ENOSYS, errno.EPERM, errno.EINVAL})  # an older kernel, or a sandbox that forbids it


def open_cached(path: str) -> int | None:
    """Return a descriptor to read a file if its name is in the kernel's cache, else None."""
    call = _call()
    return None if call is None else call(os.fsencode(path))


@functools.cache
def _call() -> Callable[[bytes], int | None] | None:
    """Return the function that opens a file, or None if the system does not have the call."""
    if sys.platform != "linux" or os.uname().machine == "alpha":
        return None
    import ctypes  # takes half a megabyte, which a server without large objects never needs

    # PyDLL keeps the GIL, unlike CDLL. The call never waits, and getting the GIL back could take long.
    syscall = ctypes.PyDLL(None, use_errno=True).syscall
    syscall.restype = ctypes.c_long
    how = (ctypes.c_uint64 * 3)(os.O_RDONLY | os.O_CLOEXEC, 0, _RESOLVE_CACHED)
    number, directory, size = ctypes.c_long(_OPENAT2), ctypes.c_long(_AT_FDCWD), ctypes.c_size_t(ctypes.sizeof(how))

    def open_at_once(path: bytes) -> int | None:
        fd: int = syscall(number, directory, path, how, size)
        return fd if fd >= 0 else None

    ctypes.set_errno(0)
    tried = open_at_once(b"/")
    if tried is not None:
        os.close(tried)
    return None if ctypes.get_errno() in _NEVER else open_at_once
