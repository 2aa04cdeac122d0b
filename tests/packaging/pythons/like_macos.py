"""Makes a Python on Linux lack what macOS lacks. The kernel still behaves like Linux, so this does not replace a Mac.

Every process of a test installation calls `imitate` as it starts, if /proc has been hidden from it.
"""

import importlib
import re
import sys

LINUX_ONLY = {
    "os": r"(RWF|MFD|EFD|TFD|GRND|SPLICE|CLONE|XATTR|POSIX_FADV)_\w+|O_(DIRECT|TMPFILE|PATH|NOATIME|LARGEFILE|RSYNC)"
    r"|memfd_create|fdatasync|posix_fa\w+|pipe2|splice|copy_file_range|(eventfd|timerfd|pidfd)\w*|getrandom|unshare"
    r"|setns|waitid|\w+xattr|[gs]etres[ug]id|sched_[gs]et(affinity|param|scheduler)",
    "socket": r"MSG_(MORE|CMSG_CLOEXEC)|SOCK_(CLOEXEC|NONBLOCK)|SO_(PEERCRED|PASSCRED|DOMAIN|PROTOCOL)"
    r"|TCP_(KEEPIDLE|CORK|CONGESTION|QUICKACK|DEFER_ACCEPT|INFO|USER_TIMEOUT)",
    "select": r"epoll|EPOLL\w+|POLLRDHUP",
    "signal": r"SIG(RTMIN|RTMAX|PWR|POLL|CLD|STKFLT)|sigtimedwait|sigwaitinfo|pidfd_send_signal",
    "fcntl": r"F_([GS]ETPIPE_SZ|\w*SEAL\w*|NOTIFY)|FICLONE\w*",
    "resource": r"prlimit|RUSAGE_THREAD|RLIMIT_(MSGQUEUE|NICE|RTPRIO|RTTIME|SIGPENDING)",
    "time": r"CLOCK_(BOOTTIME|TAI)|pthread_getcpuclockid",
    "mmap": r"MAP_(POPULATE|STACK)|MADV_(\w*HUGEPAGE|\w+DUMP|\w+FORK|REMOVE)",
    "errno": r"E(UCLEAN|REMOTEIO|NOMEDIUM|NOKEY|BADFD|NONET|DEADLOCK)",
}
F_FULLFSYNC = 51
BOOT_ID = b"5A0C1D52-7E0B-4B57-9C41-0D6E2B7F3A18"


def imitate():
    import ctypes
    import fcntl
    import os
    import resource
    import types

    for name, pattern in LINUX_ONLY.items():
        module = importlib.import_module(name)
        for hidden in [each for each in vars(module) if re.fullmatch(pattern, each)]:
            delattr(module, hidden)
            if hidden in getattr(module, "__all__", ()):
                module.__all__.remove(hidden)
    importlib.reload(importlib.import_module("selectors"))  # it has already chosen epoll

    real_fsync, real_fcntl = os.fsync, fcntl.fcntl
    del os.fsync  # it exists there, but is not durable
    os.__all__.remove("fsync")
    fcntl.F_FULLFSYNC = F_FULLFSYNC
    fcntl.fcntl = lambda fd, what, *more: real_fsync(fd) if what == F_FULLFSYNC else real_fcntl(fd, what, *more)
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))

    def sysctlbyname(name, value, *_):
        value.value = {b"kern.bootsessionuuid": BOOT_ID}[name]
        return 0

    real_library, libc = ctypes.CDLL, types.SimpleNamespace(sysctlbyname=sysctlbyname)
    ctypes.CDLL = lambda name, *more, **options: real_library(name, *more, **options) if name else libc

    # Only this module may see the other platform. Libraries would look for their macOS binaries.
    importlib.import_module("bleepstore.util")
    sys.platform = "darwin"
    importlib.import_module("bleepstore.util.syscalls")
    sys.platform = "linux"
