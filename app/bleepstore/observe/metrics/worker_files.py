"""The files in which worker processes count, one for each, and which of the workers are alive.

A file is named after a *slot* and not after a process id. A worker that replaces a dead one takes over the free slot
and continues its counts. So a killed worker loses no count, and restarts do not pile up files. A worker holds its slot
by a file lock, which the kernel releases however the worker ends.

    <parent>/bleepstore-metrics-XXXX/alive          locked by the master and, through inheritance, by its workers
                                     slot-0.lock    locked by the worker that counts in slot-0.cells; names this worker
                                     slot-0.cells   its counts (mmap_values.py)
                                     buckets        the bucket names that are labels, one per line

A directory whose `alive` is not locked was left by a killed server; the next start removes it.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator
from typing import NamedTuple

DIRECTORY_VARIABLE = "_BLEEPSTORE_METRICS_DIR"  # workers inherit it
DIRECTORY_PREFIX = "bleepstore-metrics-"
SLOTS_MAX = 1_024
OWNER_BYTES = 48
MAKE_TRIES_MAX = 3


class LiveWorker(NamedTuple):
    """`slot` is the value of the label `worker`: the lowest number that was free when the worker began."""

    slot: int
    pid: int


def directory() -> str | None:
    """Return the directory in which this server's workers count, or None if no master has made one."""
    return os.environ.get(DIRECTORY_VARIABLE)


def live_workers() -> list[LiveWorker]:
    """Return the workers that are alive now, ordered by slot. Collectors may call this in any worker."""
    workers = []
    for slot, text in _owners(directory()):
        pid, _, begun = text.partition(" ")
        if begun and _begun_of(pid) == begun:
            workers.append(LiveWorker(slot, int(pid)))
    return workers


def cell_files(place: str) -> list[tuple[int, str]]:
    """Return the slot and the path of every file of cells, including those of dead workers."""
    found = [(slot, os.path.join(place, f"slot-{slot}.cells")) for slot, _ in _owners(place)]
    return [(slot, path) for slot, path in found if os.path.exists(path)]


def bucket_file(place: str) -> str:
    return os.path.join(place, "buckets")


def _owners(place: str | None) -> Iterator[tuple[int, str]]:
    """Yield the slots that were ever taken, with what the last holder wrote: its process id, and when it began."""
    for slot in range(SLOTS_MAX) if place else ():
        try:
            with open(_slot_path(place or "", slot), encoding="ascii") as file:
                yield slot, file.read(OWNER_BYTES).strip()
        except FileNotFoundError:
            return


def _begun_of(pid: str) -> str:
    """Return when a process began, as the kernel writes it, or "" if the process has ended.

    Process ids are used again, but never with the same time.
    """
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if fields[0] in "ZX" else fields[19]


# -- In the master -----------------------------------------------------------------------------------------------


def setup(*, is_on: bool) -> None:
    """Make the workers' directory, once per master and before the first fork. Remove those that dead servers left."""
    if not is_on:
        os.environ.pop(DIRECTORY_VARIABLE, None)
        return
    if _is_made_by_us(directory()):
        return  # a reload
    parent = _parent_directory()
    remove_left_over(parent)
    os.environ[DIRECTORY_VARIABLE] = _make_directory(parent)


def _make_directory(parent: str) -> str:
    for _ in range(MAKE_TRIES_MAX):
        made = tempfile.mkdtemp(prefix=DIRECTORY_PREFIX, dir=parent)
        # Kept open until the process ends, and inherited by workers on purpose: the lock shows that one of them lives.
        alive = os.open(_alive_path(made), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        if _lock(alive):
            os.write(alive, b"%d" % os.getpid())
            return made
        os.close(alive)  # another server that starts now is removing it as left over
    raise OSError(f"cannot create a directory for metrics in {parent}")


def _is_made_by_us(place: str | None) -> bool:
    if not place:
        return False
    try:
        with open(_alive_path(place), "rb") as file:
            return file.read(20) == b"%d" % os.getpid()
    except OSError:
        return False


def _parent_directory() -> str:
    """Return a directory in memory if possible. On a disk, the kernel would write the files out every few seconds."""
    return "/dev/shm" if os.access("/dev/shm", os.W_OK | os.X_OK) else tempfile.gettempdir()  # noqa: S108  # by mkdtemp


def remove_left_over(parent: str) -> None:
    for place in _own_directories(parent):
        with contextlib.suppress(OSError):
            alive = os.open(_alive_path(place), os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW)
            if _lock(alive):
                shutil.rmtree(place, ignore_errors=True)
            os.close(alive)


def _own_directories(parent: str) -> Iterator[str]:
    with os.scandir(parent) as entries:
        for entry in entries:
            if entry.name.startswith(DIRECTORY_PREFIX) and _is_own_directory(entry):
                yield entry.path


def _is_own_directory(entry: os.DirEntry[str]) -> bool:
    try:
        return entry.is_dir(follow_symlinks=False) and entry.stat(follow_symlinks=False).st_uid == os.getuid()
    except FileNotFoundError:
        return False  # another server has ended meanwhile, and removed it


# -- In a worker -------------------------------------------------------------------------------------------------


@contextlib.contextmanager
def taking(place: str) -> Iterator[str]:
    """Take a free slot, which is held until the process ends, and give the path of its cells.

    The worker counts as alive only after the block, which can thus clear its predecessor's gauges before anybody sees them.
    """
    for number in range(SLOTS_MAX):
        held = os.open(_slot_path(place, number), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        if _lock(held):
            try:
                yield os.path.join(place, f"slot-{number}.cells")
            finally:
                owner = f"{os.getpid()} {_begun_of('self')}"
                os.pwrite(held, owner.ljust(OWNER_BYTES).encode(), 0)  # overwrites the predecessor's in one call
            return
        os.close(held)
    raise OSError(f"all {SLOTS_MAX} slots for metrics are taken")


def _lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _alive_path(place: str) -> str:
    return os.path.join(place, "alive")


def _slot_path(place: str, number: int) -> str:
    return os.path.join(place, f"slot-{number}.lock")
