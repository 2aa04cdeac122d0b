"""Only util/syscalls.py and util/page_cache.py may use what some systems lack, or what behaves differently there."""

from __future__ import annotations

import re

from tests import ROOT
from tests.packaging.pythons.like_macos import LINUX_ONLY

APP = ROOT / "app/bleepstore"
DIFFERENT = {"os": "fsync|sendfile", "socket": "SOCK_SEQPACKET|SO_RCVLOWAT", "select": "POLLHUP", "sys": "platform"}
# All but the first two refuse to start on other systems, or use ctypes only for libraries and for Python's own functions.
EXEMPT = (
    "util/syscalls.py",
    "util/page_cache.py",
    "cluster/",
    "runtime/lifetime.py",
    "server/grpc_process.py",
    "cli/privileges.py",
    "storage/erasure/isa_l.py",
    "storage/erasure/memory.py",
)
# These have a fallback, which tests/packaging/pythons exercises.
READERS_OF_PROC = {
    "core/clock/store_clock.py",
    "core/leases.py",
    "observe/metrics/worker_files.py",
    "util/cgroups.py",
    "util/child_python.py",
    "util/mounts.py",
    "util/procinfo.py",
}


def test_optional_system_calls_are_made_in_one_module() -> None:
    # Each pattern begins with plain text, which makes the search fast.
    uses = [
        re.compile(rf"{module}(?:\.| import .*\b|, \")(?:{names})\b")
        for module, names in (*LINUX_ONLY.items(), *DIFFERENT.items())
    ]
    uses += map(re.compile, ("import ctypes", "from ctypes", '"/dev/shm'))
    found = []
    for path in APP.rglob("*.py"):
        name, text = path.relative_to(APP).as_posix(), path.read_text()
        if not name.startswith(EXEMPT):
            found += [(name, each[0]) for use in uses for each in use.finditer(text)]
            if name not in READERS_OF_PROC and ('"/proc' in text or "'/proc" in text):
                found.append((name, "/proc"))
    assert found == []
