"""The system calls that are not available everywhere, each with its fallback. No other module makes them,
apart from page_cache.py.

A call can be unavailable for three reasons:

* The system lacks it, as macOS does.
* Python was built for an old C library and lacks the name, as conda-forge's builds do.
* The name exists, but the kernel, a sandbox or one file system refuses the call.

specs/portability.md lists the differences. ctypes is imported late, because it costs half a megabyte.
"""

from __future__ import annotations

import errno
import fcntl
import mmap
import os
import select
import socket
import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from typing import IO, Any, Final

IS_LINUX: Final = sys.platform == "linux"
IS_MACOS: Final = sys.platform == "darwin"
HAS_PROC: Final = IS_LINUX and os.path.exists("/proc/self/fd")

# ENOTSUP and EOPNOTSUPP are different numbers on macOS.
UNSUPPORTED: Final = frozenset({errno.ENOSYS, errno.EOPNOTSUPP, errno.ENOTSUP, errno.EINVAL, errno.ENOTTY})
COPY_BYTES: Final = 256 << 10  # the most that a fallback reads or writes in one call
MACOS_OPEN_FILES: Final = 10_240  # OPEN_MAX: older versions reject more, even if the hard limit is infinite

# These are 0 where they are missing.
O_DIRECT: Final[int] = getattr(os, "O_DIRECT", 0)
MSG_MORE: Final[int] = getattr(socket, "MSG_MORE", 0)
TCP_CONGESTION: Final[int] = getattr(socket, "TCP_CONGESTION", 0)
_TCP_CORK: Final[int] = getattr(socket, "TCP_CORK", 0)
_TCP_NOTSENT_LOWAT: Final[int] = getattr(socket, "TCP_NOTSENT_LOWAT", 25 if IS_LINUX else 0)  # conda-forge lacks it
_F_FULLFSYNC: Final[int] = getattr(fcntl, "F_FULLFSYNC", 0)

_HUNG_UP: Final[int] = getattr(select, "POLLRDHUP", select.POLLHUP)  # macOS reports POLLHUP at the end of input
_SO_NWRITE: Final = 0x1024  # on macOS
_FALLOC_FL_KEEP_SIZE: Final = 1
_FALLOC_FL_PUNCH_HOLE: Final = 2
_MFD_CLOEXEC: Final = 1
_SYNC_FILE_RANGE_WRITE: Final = 2
_RENAME_NOREPLACE: Final = 1
_RENAME_EXCHANGE: Final = 2
_ACL: Final = "system.posix_acl_access"
_M_ARENA_MAX: Final = -8


def fsync(fd: int) -> None:
    """Make a file or a directory durable. On macOS, fsync(2) would leave the data in the drive's cache."""
    if _F_FULLFSYNC:
        with _if_supported():
            fcntl.fcntl(fd, _F_FULLFSYNC)
            return
    os.fsync(fd)


def fdatasync(fd: int) -> None:
    """Make a file's content and length durable."""
    if IS_LINUX and hasattr(os, "fdatasync"):
        os.fdatasync(fd)
    else:
        fsync(fd)


def reserve(fd: int, offset: int, length: int) -> None:
    """Extend a file to include a range, and allocate its space. Other processes may be writing to the file.

    The fallback leaves existing holes, and concurrent calls can make the file longer than any of them asked for.
    """
    if hasattr(os, "posix_fallocate"):
        with _if_supported():
            os.posix_fallocate(fd, offset, length)
            return
    flags = fcntl.fcntl(fd, fcntl.F_GETFL)
    fcntl.fcntl(fd, fcntl.F_SETFL, flags | os.O_APPEND)  # so that the zeros cannot overwrite anything
    try:
        while (missing := offset + length - os.fstat(fd).st_size) > 0:
            os.write(fd, bytes(min(missing, COPY_BYTES)))
    finally:
        fcntl.fcntl(fd, fcntl.F_SETFL, flags)


def allocate(fd: int, size_bytes: int) -> int:
    """Preallocate disk space for a file. Return the number of bytes allocated, or 0 if the file system cannot do so.

    Unlike `reserve`, this does not change the file's length, and never falls back to writing every block.
    """
    import ctypes

    try:
        _call_on_linux("fallocate", fd, _FALLOC_FL_KEEP_SIZE, ctypes.c_int64(0), ctypes.c_int64(size_bytes))
    except OSError as error:
        if error.errno not in UNSUPPORTED:
            raise
        return 0
    return size_bytes


def syncfs(fd: int) -> None:
    """Make everything durable that has been written to the file system of an open file. Only Linux can."""
    _call_on_linux("syncfs", fd)


def exchange(folder_fd: int, name: bytes, other_folder_fd: int, other_name: bytes) -> None:
    """Atomically swap two entries. Only Linux can, and not on every file system."""
    _call_on_linux("renameat2", folder_fd, name, other_folder_fd, other_name, _RENAME_EXCHANGE)


def rename_unless_taken(folder_fd: int, name: bytes, new_folder_fd: int, new_name: bytes) -> None:
    """Rename an entry, or raise FileExistsError. Only Linux can, and not on every file system."""
    _call_on_linux("renameat2", folder_fd, name, new_folder_fd, new_name, _RENAME_NOREPLACE)


def open_unnamed(folder_fd: int, mode: int) -> int | None:
    """Create a file that has no name until `link_unnamed`. Return None if the file system cannot."""
    if HAS_PROC and hasattr(os, "O_TMPFILE"):
        with _if_supported():
            return os.open(".", os.O_TMPFILE | os.O_WRONLY, mode, dir_fd=folder_fd)
    return None


def link_unnamed(fd: int, folder_fd: int, name: bytes) -> None:
    os.link(b"/proc/self/fd/%d" % fd, name, dst_dir_fd=folder_fd, follow_symlinks=True)


def path_of(fd: int) -> str:
    """Return the present path of an open file, or "" if the system does not tell."""
    return os.readlink(f"/proc/self/fd/{fd}") if HAS_PROC else ""


def copy_acl(folder_fd: int, name: bytes, fd: int) -> None:
    """Give an open file the POSIX ACL of a folder's entry, or none if that has none. Only Linux has these."""
    if HAS_PROC and hasattr(os, "getxattr"):
        with _if_supported():
            path = b"/proc/self/fd/%d/%s" % (folder_fd, name)
            if _ACL in os.listxattr(path, follow_symlinks=False):
                os.setxattr(fd, _ACL, os.getxattr(path, _ACL, follow_symlinks=False))
            elif _ACL in os.listxattr(fd):
                os.removexattr(fd, _ACL)


def start_writeback(fd: int) -> None:
    """Begin to write a file's bytes to the disk, if the system can. Only a later sync waits, or reports errors."""
    import ctypes

    with suppress(OSError):
        _call_on_linux("sync_file_range", fd, ctypes.c_int64(0), ctypes.c_int64(0), _SYNC_FILE_RANGE_WRITE)


def punch_hole(fd: int, offset: int, length: int) -> None:
    """Replace a range of a file with zeros that take no space, if the file system can."""
    import ctypes

    with _if_supported():
        mode = _FALLOC_FL_KEEP_SIZE | _FALLOC_FL_PUNCH_HOLE
        _call_on_linux("fallocate", fd, mode, ctypes.c_int64(offset), ctypes.c_int64(length))


def has_data(fd: int) -> bool:
    """Return whether a file has anything but holes. This moves the file's position."""
    try:
        os.lseek(fd, 0, os.SEEK_DATA)
    except OSError as error:
        if error.errno != errno.ENXIO:
            raise
        return False
    return True


def set_flags_at_once(fd: int, flags: int) -> bool:
    """Replace the status flags of an open file, if that is possible without releasing the GIL. Return whether it was."""
    return IS_LINUX and c_library_with_gil().fcntl(fd, fcntl.F_SETFL, flags) == 0


def advise_sequential(fd: int) -> None:
    """Enlarge a file's read-ahead window, if possible."""
    with suppress(AttributeError, OSError):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_SEQUENTIAL)


def drop_cached(fd: int) -> None:
    """Drop a synced file's pages from the page cache, where that is possible."""
    if hasattr(os, "posix_fadvise"):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)


def advise_huge_pages(memory: mmap.mmap) -> None:
    """Have the kernel back a mapping with huge pages, if possible."""
    with suppress(AttributeError, OSError):
        memory.madvise(mmap.MADV_HUGEPAGE)


def anonymous_file(label: str, *, is_small: bool = False) -> IO[bytes]:
    """Return an empty file without a name, in memory if possible. The caller closes it.

    A file that `is_small` fits into /dev/shm, and so is not worth the memory of ctypes.
    """
    if hasattr(os, "memfd_create"):
        with suppress(OSError):
            return open(os.memfd_create(label), "w+b")
    elif not is_small and (call := c_function("memfd_create")) and (fd := call(label.encode(), _MFD_CLOEXEC)) >= 0:
        return open(fd, "w+b")
    from tempfile import TemporaryFile

    return TemporaryFile(dir=memory_directory())


@contextmanager
def reopenable_file(label: str) -> Iterator[tuple[IO[bytes], str]]:
    """Yield an empty private file, and a path by which this process can open it any number of times.

    Without HAS_PROC, it is an ordinary temporary file, which a killed process leaves behind. The /dev/fd of macOS is no
    substitute: all who open a path there share one file position.
    """
    if HAS_PROC:
        with anonymous_file(label) as file:
            yield file, f"/proc/self/fd/{file.fileno()}"
    else:
        from tempfile import NamedTemporaryFile

        with NamedTemporaryFile(prefix=f"bleepstore-{label}-") as file:
            yield file, os.path.realpath(file.name)


def lasting_file(label: str, content: bytes) -> str:
    """Return the path of a private file with this content, which this process and its children can open until it ends.

    Without HAS_PROC, it is an ordinary temporary file, which stays behind.
    """
    if HAS_PROC:
        with anonymous_file(label) as file:
            file.write(content)
            return path_for_others(f"/proc/self/fd/{os.dup(file.fileno())}")
    from tempfile import NamedTemporaryFile

    with NamedTemporaryFile(prefix=f"bleepstore-{label}-", delete=False) as named:
        named.write(content)
        return named.name


def path_for_others(path: str) -> str:
    """Return a path as other processes must write it. It differs only for one of this process's descriptors."""
    own = "/proc/self"
    return os.path.realpath(own) + path.removeprefix(own) if path.startswith(f"{own}/") else path


def memory_directory() -> str:
    """Return a directory for temporary files: one in memory if there is one, and otherwise the usual one."""
    from tempfile import gettempdir

    return "/dev/shm" if os.access("/dev/shm", os.W_OK | os.X_OK) else gettempdir()  # noqa: S108  # used with tempfile


def sendfile(socket_fd: int, fd: int, offset: int, count: int) -> int:
    """Send up to `count` bytes of a file, and return how many were sent, or 0 at its end. Raises: OSError."""
    if IS_LINUX:  # elsewhere, sendfile(2) can send some bytes and still fail with EINTR
        try:
            return os.sendfile(socket_fd, fd, offset, count)
        except OSError as error:
            if error.errno not in UNSUPPORTED:
                raise
    return os.write(socket_fd, os.pread(fd, min(count, COPY_BYTES), offset))


def set_low_water(sock: socket.socket, least_bytes: int) -> None:
    """If possible, have a socket reported as readable only when `least_bytes` have arrived or its input has ended."""
    if IS_LINUX:  # on macOS, a non-blocking read would also refuse to return fewer bytes
        with suppress(OSError):
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, least_bytes)


def set_cork(sock: socket.socket, is_corked: bool) -> None:
    """If possible, have a TCP socket send only full segments until the cork is removed, or for at most 200 ms."""
    if _TCP_CORK:
        with suppress(OSError):  # a Unix socket has no cork
            sock.setsockopt(socket.IPPROTO_TCP, _TCP_CORK, is_corked)


def limit_unsent(sock: socket.socket, most_bytes: int) -> None:
    """If possible, limit what a TCP socket queues besides the bytes in flight. 0 restores the system's default."""
    if _TCP_NOTSENT_LOWAT:
        with suppress(OSError):  # a Unix socket has a short queue anyway
            sock.setsockopt(socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, most_bytes)


def queued_bytes(sock: socket.socket) -> int:
    """Return how many of the bytes written to a socket the other side has not accepted, or 0 if that is unknown."""
    try:
        if IS_MACOS:
            return sock.getsockopt(socket.SOL_SOCKET, _SO_NWRITE)
        return int.from_bytes(fcntl.ioctl(sock, termios.TIOCOUTQ, bytes(4)), sys.byteorder)
    except OSError, ValueError:  # ValueError: the socket was closed in the meantime
        return 0


def has_hung_up(socket_fd: int) -> bool:
    """Return whether the other side has closed or reset a connection, even if there is unread input."""
    poll = select.poll()
    poll.register(socket_fd, _HUNG_UP)
    return bool(poll.poll(0))


def keepalive_options(idle_s: int, interval_s: int, probes: int) -> list[tuple[int, int, int]]:
    """Return the arguments for each call of `setsockopt` that is needed to probe an idle TCP connection."""
    idle = "TCP_KEEPALIVE" if IS_MACOS else "TCP_KEEPIDLE"
    values = {idle: idle_s, "TCP_KEEPINTVL": interval_s, "TCP_KEEPCNT": probes}
    known = [(socket.IPPROTO_TCP, getattr(socket, name), values[name]) for name in values if hasattr(socket, name)]
    return [(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1), *known]


def share_heaps() -> None:
    """Have threads that start from now on use glibc's existing heaps. Each new heap would keep megabytes for itself."""
    if IS_LINUX and "MALLOC_ARENA_MAX" not in os.environ and (call := c_function("mallopt")):
        call(_M_ARENA_MAX, 2)


def trim_heaps() -> None:
    """Have malloc return its free pages to the system. Only glibc keeps them, and has a call for this."""
    if call := c_function("malloc_trim"):
        call(0)


def usable_cpus() -> int:
    """Return the number of CPUs that this process may run on."""
    try:
        return len(os.sched_getaffinity(0))
    except AttributeError, OSError:
        return os.cpu_count() or 1


def kernel_boot_id() -> str | None:
    """Return an id that changes whenever the machine boots, or None if the system does not provide one."""
    if IS_MACOS:
        return _sysctl_text(b"kern.bootsessionuuid")
    with suppress(OSError), open("/proc/sys/kernel/random/boot_id", encoding="utf-8") as file:
        return file.read().strip()
    return None


def prepare_to_fork() -> None:
    """Change the defaults of macOS that do not suit a server with forked workers."""
    if not IS_MACOS:
        return
    # Without any proxy variable, urllib asks a system framework for the proxies, which can crash a forked process.
    if not any(value and name.lower().endswith("_proxy") for name, value in os.environ.items()):
        os.environ["no_proxy"] = "*"


def skip_c_exit_handlers() -> None:
    """Make the process end as soon as Python has shut down, with the same exit code. Only glibc offers that.

    Otherwise OpenSSL frees its state at exit, and a daemon thread that is in a TLS call crashes the process.
    """
    if on_exit := c_function("on_exit"):
        on_exit(c_function("_exit"), None)  # the last handler runs first, and its argument is the exit code


@contextmanager
def _if_supported() -> Iterator[None]:
    """Continue after the block if its call is not supported. A real failure, such as EIO, must not reach a fallback."""
    try:
        yield
    except OSError as error:
        if error.errno not in UNSUPPORTED:
            raise


@cache
def c_function(name: str) -> Any:
    """Return a function of the C library, or None if it has none of that name."""
    import ctypes

    return getattr(ctypes.CDLL(None, use_errno=True), name, None)


def _call_on_linux(name: str, *arguments: object) -> None:
    """Call a function of the C library that returns 0 or sets errno. Raises: OSError, with ENOSYS if it is missing."""
    import ctypes

    if (call := c_function(f"{name}64") or c_function(name)) is None:
        raise OSError(errno.ENOSYS, os.strerror(errno.ENOSYS))
    while call(*arguments):
        if (error := ctypes.get_errno()) != errno.EINTR:
            raise OSError(error, os.strerror(error))


@cache
def c_library_with_gil() -> Any:
    """Return the C library for calls that never block, and are shorter than a hand-over of the GIL."""
    import ctypes

    return ctypes.PyDLL(None)


def _sysctl_text(name: bytes) -> str | None:
    import ctypes

    value = ctypes.create_string_buffer(256)
    size = ctypes.c_size_t(len(value))
    if c_function("sysctlbyname")(name, value, ctypes.byref(size), None, ctypes.c_size_t(0)) != 0:
        return None
    return value.value.decode() or None
