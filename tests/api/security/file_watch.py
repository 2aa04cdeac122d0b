"""Traces every path that a server's processes pass to the kernel, and finds those that they should not access."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests import ROOT
from tests.support.components import require
from tests.support.data_files import paths_below
from tests.support.waiting import wait_until
from tests.system.reliability.crashes.strace_order import is_attached

# The files allowed in the data directory (app/bleepstore/storage/local/backend.py, app/bleepstore/metadata/sql). No
# part of their names comes from a client.
LAYOUT = re.compile(
    r"(/\.lock|/access_logs|/metadata\.db(-wal|-shm|-journal|\.[a-z]+)?"
    r"|/objects(/identity\.json|/blobs(/[0-9a-f](/[0-9a-f](/[0-9a-f]{32})?)?)?|/tmp(/[0-9]+-[0-9a-f]+(/lock|/[0-9a-f]{32})?)?)?)?"
)
# Lazily imported code, and the paths that the interpreter checks while it imports.
CODE = tuple(
    f"{place}/" for place in {sys.prefix, sys.base_prefix, str(ROOT / "app"), "/proc/self", "/usr/lib", "/lib"}
)
# A worker that has waited long for the write lock reads these, to name the lock's holder.
LOCK_HOLDERS = re.compile(r"/proc/(locks|\d+/(cmdline|stat))")

_QUOTED = re.compile(r'"((?:[^"\\]|\\.)*)"')
_CHANGES = re.compile(
    r"O_WRONLY|O_RDWR|O_CREAT|O_TRUNC|^\d+ +(mkdir|rename|link|symlink|unlink|rmdir|truncate|chmod|chown|mknod)"
)


@contextmanager
def watched_files(pids: Sequence[int], trace: Path) -> Iterator[None]:
    """Write every system call that names a path to `trace`, until the block ends."""
    attached = [argument for pid in pids for argument in ("-p", str(pid))]
    command = [require("strace"), "-f", "-qq", "-s", "4096", "-e", "trace=%file", "-e", "signal=none", "-o", str(trace)]
    watching = subprocess.Popen([*command, *attached])
    try:
        wait_until(lambda: is_attached(watching, pids), f"strace to attach to {pids}")
        yield
    finally:
        watching.terminate()
        watching.wait()


def foreign_paths(trace: Path, data_dir: Path) -> list[str]:
    """Return the calls that name a path outside the store, except read-only access to the program's own files."""
    lines = trace.read_text(errors="replace").splitlines()
    return [line for line in lines if not all(_is_own(path, line, data_dir) for path in _QUOTED.findall(line))]


def foreign_files(data_dir: Path) -> list[str]:
    """Return the files in the data directory that do not belong there."""
    return [path for path in _files(data_dir) if not LAYOUT.fullmatch(path)]


def _files(data_dir: Path) -> Iterable[str]:
    return ("/" + str(path.relative_to(data_dir)) for path in paths_below(data_dir))


def _is_own(path: str, line: str, data_dir: Path) -> bool:
    root = str(data_dir)
    if path.startswith(root) and LAYOUT.fullmatch(path[len(root) :]):
        return True
    # SQLite checks whether each parent directory is a symbolic link.
    is_above = (root + "/").startswith(path.rstrip("/") + "/")
    may_read = path == "" or is_above or path.startswith(CODE) or bool(LOCK_HOLDERS.fullmatch(path))
    return may_read and not _CHANGES.search(line)
