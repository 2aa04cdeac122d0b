"""The system calls that use only what the kernel has in memory, and so never wait for a disk.

The event loop may make them. Where one is unavailable (see syscalls.py), it answers as if nothing were cached.
"""

from __future__ import annotations

import errno
import mmap
import os
from collections.abc import Callable, Sequence
from functools import cache
from typing import Final

from bleepstore.util import syscalls

_OPENAT2: Final = 437  # the system call number on every architecture except alpha
_CACHESTAT: Final = 451  # likewise
_AT_FDCWD: Final = -100
_RWF_NOWAIT: Final = 8
_RESOLVE_CACHED: Final = 0x20
_RESOLVE_BELOW: Final = 0x01 | 0x04 | 0x08  # RESOLVE_NO_XDEV, RESOLVE_NO_SYMLINKS and RESOLVE_BENEATH
_STATX_FLAGS: Final = 0x1000 | 0x4000  # AT_EMPTY_PATH and AT_STATX_DONT_SYNC
_STATX_INO: Final = 0x100
_STATX_CTIME: Final = 0x80


def link_cached(path: str) -> str | None:
    """Return the text of a short symbolic link, if the kernel's cache has it. This keeps the GIL."""
    call = _cached_link_reader()
    return None if call is None else call(os.fsencode(path))


def open_cached(path: str) -> int | None:
    """Open a file for reading and return its descriptor, or None unless the path is known to be in the kernel's cache.

    This takes two microseconds. Handing the call to another thread takes thirty times as long.
    """
    call = _cached_opener()
    return None if call is None else call(os.fsencode(path))


def open_cached_directory(path: bytes, identity: tuple[int, int]) -> int | None:
    """Like `open_cached`, for the directory that `open_cached_below` needs.

    A network file system can block even on a cached path. So it must still have the device and inode `identity`, which
    the caller knows to be local.
    """
    calls = _cached_opener_below()
    return None if calls is None else calls[0](path, identity)


def open_cached_below(directory_fd: int, path: bytes) -> int | None:
    """Like `open_cached`, for a relative path without NUL that stays in the directory and passes no link or mount."""
    calls = _cached_opener_below()
    return None if calls is None else calls[1](directory_fd, path)


def stamp_cached(path: str) -> tuple[int, int, int] | None:
    """Return a file's device, inode and change time in ns, if the kernel's cache has them. This keeps the GIL."""
    call = _cached_stamper()
    return None if call is None else call(os.fsencode(path))


def read_cached(fd: int, buffers: Sequence[bytearray | memoryview], offset: int) -> int:
    """Like `os.preadv`, but read only from the page cache.

    Raises: BlockingIOError if the read might wait for the disk, and another OSError if the file system cannot tell.
    """
    return _cached_reader()(fd, buffers, offset, _RWF_NOWAIT)


def is_in_page_cache(fd: int, offset: int, length: int) -> bool:
    """Return whether every page of a range of a file is known to be in the page cache. This reads nothing."""
    return syscalls.IS_LINUX and _page_cache_test()(
        fd, offset - offset % mmap.PAGESIZE, length + offset % mmap.PAGESIZE
    )


@cache
def _cached_reader() -> Callable[[int, Sequence[bytearray | memoryview], int, int], int]:
    """Return `os.preadv` if it takes flags, or else a function that calls the C library's preadv2(2)."""
    if hasattr(os, "RWF_NOWAIT"):
        return os.preadv
    import ctypes

    call = (syscalls.c_function("preadv64v2") or syscalls.c_function("preadv2")) if syscalls.IS_LINUX else None
    addressof, view_of, word = ctypes.addressof, (ctypes.c_char * 0).from_buffer, ctypes.c_size_t

    def read(fd: int, buffers: Sequence[bytearray | memoryview], offset: int, flags: int) -> int:
        if call is None:
            raise BlockingIOError
        views = [view_of(each) for each in buffers]  # while they exist, no buffer can move
        words = [number for view, each in zip(views, buffers, strict=True) for number in (addressof(view), len(each))]
        count: int = call(fd, (word * len(words))(*words), len(views), ctypes.c_int64(offset), flags)
        del views  # the traceback of an error must not keep the buffers from being resized or released
        if count < 0:
            raise OSError(error := ctypes.get_errno(), os.strerror(error))
        return count

    return read


@cache
def _cached_opener() -> Callable[[bytes], int | None] | None:
    """Return a function that calls openat2(2) with RESOLVE_CACHED (Linux 5.12), or None if that is unavailable."""
    if not syscalls.IS_LINUX or os.uname().machine == "alpha":
        return None
    import ctypes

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
    return (
        None if ctypes.get_errno() in {*syscalls.UNSUPPORTED, errno.EPERM} else open_at_once
    )  # EPERM comes from a sandbox


@cache
def _cached_opener_below() -> tuple[Callable[..., int | None], Callable[..., int | None]] | None:
    if _cached_opener() is None or syscalls.c_function("statx") is None:
        return None
    import ctypes
    import struct

    libc, long, how = syscalls.c_library_with_gil(), ctypes.c_long, ctypes.c_uint64 * 3
    syscall, statx, close = libc.syscall, libc.statx, libc.close
    as_root = how(os.O_PATH | os.O_CLOEXEC, 0, _RESOLVE_CACHED)
    as_file = how(os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK | os.O_NOCTTY, 0, _RESOLVE_CACHED | _RESOLVE_BELOW)
    number, size = long(_OPENAT2), ctypes.c_size_t(ctypes.sizeof(how))
    new_status, fields = ctypes.c_char * 256, struct.Struct("32xQ96xII").unpack_from  # struct statx

    def open_directory(path: bytes, identity: tuple[int, int]) -> int | None:
        fd: int = syscall(number, _AT_FDCWD, path, as_root, size)
        if fd < 0:
            return None
        statx(fd, b"", _STATX_FLAGS, _STATX_INO, status := new_status())  # a failure leaves zeros
        inode, major, minor = fields(status)
        if (os.makedev(major, minor), inode) == identity:
            return fd
        close(fd)
        return None

    def open_below(directory_fd: int, path: bytes) -> int | None:
        fd: int = syscall(number, directory_fd, path, as_file, size)
        return fd if fd >= 0 else None

    return open_directory, open_below


@cache
def _cached_stamper() -> Callable[[bytes], tuple[int, int, int] | None] | None:
    if _cached_opener_below() is None:
        return None
    import ctypes
    import struct

    libc, how = syscalls.c_library_with_gil(), (ctypes.c_uint64 * 3)(os.O_PATH | os.O_CLOEXEC, 0, _RESOLVE_CACHED)
    number, directory, size = ctypes.c_long(_OPENAT2), ctypes.c_long(_AT_FDCWD), ctypes.c_size_t(ctypes.sizeof(how))
    new_status, fields = ctypes.c_char * 256, struct.Struct("32xQ56xqI28xII").unpack_from  # struct statx

    def stamp(path: bytes) -> tuple[int, int, int] | None:
        fd: int = libc.syscall(number, directory, path, how, size)
        if fd < 0:
            return None
        has_failed = libc.statx(fd, b"", _STATX_FLAGS, _STATX_INO | _STATX_CTIME, status := new_status())
        libc.close(fd)
        inode, changed_s, changed_ns, major, minor = fields(status)
        return None if has_failed else (os.makedev(major, minor), inode, changed_s * 10**9 + changed_ns)

    return stamp


@cache
def _cached_link_reader() -> Callable[[bytes], str | None] | None:
    if _cached_opener() is None:
        return None
    import ctypes

    libc, how = (
        syscalls.c_library_with_gil(),
        (ctypes.c_uint64 * 3)(os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, 0, _RESOLVE_CACHED),
    )
    number, directory, size = ctypes.c_long(_OPENAT2), ctypes.c_long(_AT_FDCWD), ctypes.c_size_t(ctypes.sizeof(how))
    new_text = ctypes.c_char * 64

    def read(path: bytes) -> str | None:
        fd: int = libc.syscall(number, directory, path, how, size)
        if fd < 0:
            return None
        length = libc.readlinkat(fd, b"", text := new_text(), ctypes.c_size_t(len(text)))
        libc.close(fd)
        return None if length < 0 else os.fsdecode(text.raw[:length])

    return read


@cache
def _page_cache_test() -> Callable[[int, int, int], bool]:
    """Return a function that asks cachestat(2) (Linux 6.5), and then mincore(2), which takes ten microseconds more."""
    import ctypes
    import struct

    libc, pointer, size, int_ = syscalls.c_library_with_gil(), ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int
    syscall, new_counts, as_range = libc.syscall, ctypes.c_uint64 * 5, struct.Struct("QQ").pack
    map_file = ctypes.PYFUNCTYPE(ctypes.c_ssize_t, pointer, size, int_, int_, int_, ctypes.c_long)(("mmap", libc))
    mincore = ctypes.PYFUNCTYPE(int_, pointer, size, pointer)(("mincore", libc))
    unmap = ctypes.PYFUNCTYPE(int_, pointer, size)(("munmap", libc))

    def test(fd: int, offset: int, length: int) -> bool:
        pages, counts = -(-length // mmap.PAGESIZE), new_counts()
        if syscall(_CACHESTAT, fd, as_range(offset, length), counts, 0) == 0 and counts[0] == pages:
            return True
        if os.fstat(fd).st_uid != os.geteuid():  # mincore may then report every page as cached
            return False
        if (address := map_file(None, length, mmap.PROT_READ, mmap.MAP_SHARED, fd, offset)) == -1:
            return False
        mincore(address, length, flags := ctypes.create_string_buffer(pages))  # a failure leaves zeros
        unmap(address, length)
        return 0 not in flags.raw

    return test
