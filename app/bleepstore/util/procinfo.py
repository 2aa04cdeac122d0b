"""Reads /proc to find out which processes hold a file lock, and to describe them in error messages."""

from __future__ import annotations

from pathlib import Path

COMMAND_MAX = 100  # characters of a command line that are shown
# The number of times that /proc/locks is read. A single read can miss a lock: the kernel returns the file a page at a
# time, and skips a line if any process releases a lock between two pages.
READINGS = 3
_STOPPED = {"T", "t"}


def lock_holders(inode: int, table: Path = Path("/proc/locks")) -> list[int]:
    """Return the sorted ids of the processes that hold an flock on a file, or [] if /proc/locks is unreadable."""
    try:
        lines = {line for _ in range(READINGS) for line in table.read_text(encoding="ascii").splitlines()}
    except OSError:
        return []
    pids = set()
    for line in lines:
        # 1: FLOCK  ADVISORY  WRITE 4242 fe:01:1835010 0 EOF      ("->" after the first number: waiting, not holding)
        words = line.split()
        if len(words) >= 6 and words[1] == "FLOCK" and words[5].rpartition(":")[2] == str(inode):
            pids.add(int(words[4]))
    return sorted(pid for pid in pids if pid > 0)


def describe(pid: int, root: Path = Path("/proc")) -> str:
    """Return a description such as "process 4242 (bleepstore sweep)", with advice if the process is stopped."""
    try:
        command = (root / str(pid) / "cmdline").read_bytes().decode("utf-8", "replace").replace("\0", " ")
        # The state follows the name, which may contain any character.
        state = (root / str(pid) / "stat").read_text(encoding="utf-8", errors="replace").rpartition(")")[2].split()[0]
    except OSError, IndexError:
        return f"process {pid}"
    command = " ".join(command.split())[:COMMAND_MAX]
    named = f"process {pid} ({command})" if command.isprintable() and command else f"process {pid}"
    if state in _STOPPED:
        return f"{named}, which is stopped: continue it (kill -CONT {pid}) or end it"
    return named
