"""Creates a private temporary directory that lasts as long as any process of a server.

The file `alive` in it is locked by its creator and, through inheritance, by that process's children. If it is not
locked, the server has ended, and the next server to start removes the directory.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator

CREATE_ATTEMPTS_MAX = 3


def create(parent: str, prefix: str) -> str:
    """Return a new directory, after removing those that dead servers have left. Raises: OSError."""
    remove_left_over(parent, prefix)
    for _ in range(CREATE_ATTEMPTS_MAX):
        created = tempfile.mkdtemp(prefix=prefix, dir=parent)
        alive = os.open(_alive_path(created), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)  # it is never closed
        if try_lock(alive) and os.path.exists(_alive_path(created)):
            os.write(alive, b"%d" % os.getpid())
            return created
        os.close(alive)  # another server that is starting mistook the directory for a leftover, and removes it
    raise OSError(f"cannot create a directory {prefix}* in {parent}")


def is_created_by_us(directory: str) -> bool:
    try:
        with open(_alive_path(directory), "rb") as file:
            return file.read(20) == b"%d" % os.getpid()
    except OSError:
        return False


def remove_left_over(parent: str, prefix: str) -> None:
    for directory in _own_directories(parent, prefix):
        with contextlib.suppress(OSError):
            alive = os.open(_alive_path(directory), os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW)
            if try_lock(alive):
                shutil.rmtree(directory, ignore_errors=True)
            os.close(alive)


def try_lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _own_directories(parent: str, prefix: str) -> Iterator[str]:
    with os.scandir(parent) as entries:
        for entry in entries:
            if entry.name.startswith(prefix) and _is_own_directory(entry):
                yield entry.path


def _is_own_directory(entry: os.DirEntry[str]) -> bool:
    try:
        return entry.is_dir(follow_symlinks=False) and entry.stat(follow_symlinks=False).st_uid == os.getuid()
    except FileNotFoundError:
        return False  # another server has just removed it


def _alive_path(directory: str) -> str:
    return os.path.join(directory, "alive")
