"""The files in a voter's directory.

raft.db                 the Raft log and the votes; it reuses its pages, but never shrinks
rsnapshots/<id>.db      the snapshot: a whole database, into which each Raft snapshot merges the write-ahead log
db.sqlite, -wal, -shm   the live database; at every start, rqlited deletes it and copies the snapshot
db.sqlite.ballast       ours: reserved space, released so that deletes work on a full disk (voter_space.py)
checked                 ours: its modification time is that of the last check, unless that found damage
probe                   ours: overwritten now and then while there are no requests, to notice a hung disk
incomplete              ours: the snapshot or the log is unusable, so rqlited must not start
damaged/                ours: the log and the snapshot that the last rebuild of a node has replaced
"""

from __future__ import annotations

import glob
import os
import shutil
from contextlib import suppress
from typing import Final

from bleepstore.storage.local import files
from bleepstore.util import durable_files, file_modes, syscalls

LOG: Final = "raft.db"
SNAPSHOTS: Final = "rsnapshots"
SNAPSHOT: Final = f"{SNAPSHOTS}/*.db"
FULL_NEEDED: Final = f"{SNAPSHOTS}/FULL_NEEDED"  # makes the next snapshot a new copy of the live database
DATABASE: Final = "db.sqlite"
WAL: Final = f"{DATABASE}-wal"
BALLAST: Final = f"{DATABASE}.ballast"
RESTORING: Final = "rqlite-restore-*"
SCRATCH: Final = ("rqlite-*", f"{SNAPSHOTS}/*.tmp/*")  # rqlited deletes these at every start
CHECKED: Final = "checked"
PROBE: Final = "probe"
INCOMPLETE: Final = "incomplete"
DAMAGED: Final = "damaged"


def paths(directory: str, *patterns: str) -> list[str]:
    return sorted(path for each in patterns for path in glob.glob(os.path.join(glob.escape(directory), each)))


def size_bytes(directory: str, *patterns: str) -> int:
    total = 0
    for path in paths(directory, *patterns):
        with suppress(FileNotFoundError):
            total += os.stat(path).st_size
    return total


def versions(directory: str, *names: str) -> list[tuple[int, int, int] | None]:
    """Return a value for each file that changes when the file is written, replaced or lost."""
    found: list[tuple[int, int, int] | None] = []
    for name in names:
        try:
            status = os.stat(os.path.join(directory, name))
            found.append((status.st_ino, status.st_size, status.st_mtime_ns))
        except OSError:
            found.append(None)
    return found


def probe(directory: str) -> None:
    """Test the disk by writing and syncing one block in place, which costs less than a new file. Raises: OSError."""
    with open(file_modes.open_file(os.path.join(directory, PROBE), os.O_WRONLY), "wb", 0) as file:
        file.write(b"\n")
        syscalls.fdatasync(file.fileno())


def is_incomplete(directory: str) -> bool:
    return os.path.exists(os.path.join(directory, INCOMPLETE))


def delete_derived(directory: str) -> None:
    """Delete a stopped voter's live database and ballast. Both can be recreated. Raises: OSError."""
    for path in paths(directory, f"{DATABASE}*"):
        files.unlink(path)


def clear(directory: str) -> None:
    """Move an unusable log and snapshot aside, so that the voter gets a new copy. Safe to repeat. Raises: OSError."""
    kept = os.path.join(directory, DAMAGED)
    if paths(directory, LOG) and os.path.isdir(kept):  # the log moves first, so `kept` is from an earlier rebuild
        shutil.rmtree(kept)
    file_modes.make_directories(kept)
    for path in paths(directory, LOG, SNAPSHOTS):
        os.rename(path, os.path.join(kept, os.path.basename(path)))
    delete_derived(directory)
    durable_files.sync_directory(directory)
    files.unlink(os.path.join(directory, INCOMPLETE))
    durable_files.sync_directory(directory)
