"""Suspends a leader while its disk hangs, so that the other voters elect a new one.

Raft sends heartbeats from goroutines that never touch the disk. A leader whose disk hangs therefore stays the leader,
although it commits nothing. It cannot hand over the leadership either, because that needs the loop that waits for the
disk.

A timeout alone cannot tell a hung disk from a slow one. The watch therefore acts only if a thread of rqlited has been in
one uninterruptible sleep for HUNG_S, and the block device has completed no request in that time. A slow disk completes
requests, and a thread that waits for a CPU is not asleep. The process is stopped rather than killed, so no election
takes place if the disk returns before the followers miss their heartbeats.

Some file systems, such as NFS, ZFS and Btrfs, have no single block device. The watch does nothing on them.
Source: "Block layer statistics in /sys/block/<dev>/stat", Linux documentation.
"""

from __future__ import annotations

import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from logging import getLogger
from pathlib import Path
from typing import Final

HUNG_S: Final = 1.0
POLL_S: Final = 0.25

_COMPLETED: Final = (0, 4, 11, 15)  # the columns that count completed reads, writes, discards and flushes

_log = getLogger("bleepstore.cluster")


def watch(process: subprocess.Popen[bytes], directory: str, is_leader: Callable[[], bool]) -> None:
    """Watch the disk of `directory` in a new thread, until the process ends. Raises: OSError."""
    device = os.stat(directory).st_dev
    statistics = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    if os.access(statistics, os.R_OK):
        threading.Thread(target=_run, args=(process, statistics, is_leader), name="disk-watch", daemon=True).start()


def _run(process: subprocess.Popen[bytes], statistics: Path, is_leader: Callable[[], bool]) -> None:
    completed: list[bytes] = []
    since_s: dict[str, float] = {}  # when each sleep was first seen
    is_suspended = False
    while process.returncode is None:
        time.sleep(POLL_S)
        sleeps: list[str] = []
        if is_suspended or is_leader():
            with suppress(OSError):  # the process has ended, or the device has been removed
                before, completed = completed, _completed(statistics)
                since_s = since_s if completed == before else {}
                sleeps = _sleeps(process.pid)
        now_s = time.monotonic()
        since_s = {each: since_s.get(each, now_s) for each in sleeps}
        is_hung = any(now_s - each >= HUNG_S for each in since_s.values())
        if is_hung != is_suspended:
            is_suspended = is_hung
            process.send_signal(signal.SIGSTOP if is_hung else signal.SIGCONT)
            if is_hung:
                _log.warning("rqlited.suspended", extra={"pid": process.pid, "reason": "its disk does not respond"})
            else:
                _log.info("rqlited.resumed", extra={"pid": process.pid})


def _completed(statistics: Path) -> list[bytes]:
    return [count for column, count in enumerate(_head(statistics, 1_024).split()) if column in _COMPLETED]


def _sleeps(pid: int) -> list[str]:
    """Return an id for each thread of a process that is in uninterruptible sleep. The id changes once it has run."""
    found = []
    for thread in os.listdir(f"/proc/{pid}/task"):
        with suppress(FileNotFoundError, ProcessLookupError):
            if _head(f"/proc/{pid}/task/{thread}/stat", 64).rpartition(b") ")[2].startswith(b"D"):
                lines = Path(f"/proc/{pid}/task/{thread}/status").read_text().splitlines()
                found.append(f"{thread} {[line for line in lines if 'ctxt_switches' in line]}")
    return found


def _head(path: str | Path, size_bytes: int) -> bytes:
    """Return the start of a file. A file object would cost more than the read."""
    fd = os.open(path, os.O_RDONLY)
    try:
        return os.read(fd, size_bytes)
    finally:
        os.close(fd)
