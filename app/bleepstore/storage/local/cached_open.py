"""Opens files without waiting for the disk, using openat2(2) with RESOLVE_CACHED (Linux 5.12 and later).

If the path is in the kernel's cache, the calling thread opens the file in two microseconds. Handing the call to another
thread takes thirty times as long.
"""

from __future__ import annotations

import errno
import functools
import os
import sys
from collections.abc import Callable

_OPENAT2 = 437  # the system call number on every architecture except alpha
_AT_FDCWD = -100
_RESOLVE_CACHED = 0x20
_UNSUPPORTED = frozenset(
    {errno.ENOSYS, errno.EPERM, errno.EINVAL}
)  # an older kernel, or a sandbox that forbids openat2


def open_cached(path: str) -> int | None:
    """Open a file for reading and return its descriptor, or None if the path is not in the kernel's cache."""
    call = _opener()
    return None if call is None else call(os.fsencode(path))


@functools.cache
def _opener() -> Callable[[bytes], int | None] | None:
    """Return a function that opens a file with openat2, or None if that system call is unavailable."""
    if sys.platform != "linux" or os.uname().machine == "alpha":
        return None
    import ctypes  # imported late: it costs half a megabyte, and only large objects need it

    # Unlike CDLL, PyDLL does not release the GIL. The call never blocks, and reacquiring the GIL could be slow.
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
    return None if ctypes.get_errno() in _UNSUPPORTED else open_at_once
