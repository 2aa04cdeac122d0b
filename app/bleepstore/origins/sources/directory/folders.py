"""Opens, creates and removes the folders of a writable directory. The functions block, and raise OSError."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

from bleepstore.origins.sources.directory.root import Root
from bleepstore.origins.sources.directory.walk import DEPTH_MAX
from bleepstore.origins.sources.spellings import MERGED, other_spellings
from bleepstore.origins.sources.writing import Unwritable
from bleepstore.util import syscalls

SYNCED_MAX: Final = 10_000

_synced: dict[tuple[str, bytes], tuple[int, int]] = {}  # the device and inode of durable folders, by root and path


@contextmanager
def closed(fd: int) -> Iterator[int]:
    try:
        yield fd
    finally:
        os.close(fd)


def descend(root: Root, top_fd: int, names: Sequence[bytes], *, creates: bool) -> tuple[int, bool]:
    """Open the last folder of a path that exists, and return whether that is the whole path. Raises: Unwritable."""
    fd = os.dup(top_fd)
    try:
        device = os.fstat(fd).st_dev if names else 0
        for depth, name in enumerate(names, 1):
            if (child_fd := _open_child(root, fd, name, creates=creates)) is None:
                return fd, False
            with closed(fd) as parent_fd:
                fd = child_fd
                status = os.fstat(fd)
                if status.st_dev != device:
                    raise Unwritable("it is on another file system")
                path, identity = (root.path, b"/".join(names[:depth])), (device, status.st_ino)
                if creates and _synced.get(path) != identity:
                    if is_alias(parent_fd, name):
                        raise Unwritable(MERGED)
                    syscalls.fsync(parent_fd)  # whoever has made the folder may not have done so yet
                    if len(_synced) >= SYNCED_MAX:
                        _synced.clear()
                    _synced[path] = identity
    except BaseException:
        os.close(fd)
        raise
    return fd, True


def is_synced(root: Root, names: Sequence[bytes], fd: int) -> bool:
    """Return whether `descend` has made this folder's path durable."""
    status = os.fstat(fd)
    return _synced.get((root.path, b"/".join(names))) == (status.st_dev, status.st_ino)


def may_be_synced(root: Root, names: Sequence[bytes]) -> bool:
    """Guess the same without I/O."""
    return not names or (root.path, b"/".join(names)) in _synced


def remove_if_empty(root: Root, parent_fd: int, name: bytes) -> bool:
    """Remove a folder if it has nothing but empty folders. Return whether it is gone."""
    try:
        if not _is_empty(root, parent_fd, name, DEPTH_MAX):
            return False
        _remove(root, parent_fd, name)
    except FileNotFoundError:
        return not exists(parent_fd, name)
    except OSError as error:
        if error.errno not in (errno.ENOTEMPTY, errno.EEXIST, errno.ENOTDIR, errno.ELOOP):
            raise
        return False
    syscalls.fsync(parent_fd)
    return True


def exists(folder_fd: int, name: bytes) -> bool:
    with suppress(FileNotFoundError):
        return bool(os.lstat(name, dir_fd=folder_fd))
    return False


def is_alias(folder_fd: int, name: bytes) -> bool:
    """Return whether a name leads to an entry that is spelled otherwise. One folder may merge names, and the next not."""
    others = (each.encode() for each in other_spellings(name.decode()))
    if not any(os.access(each, os.F_OK, dir_fd=folder_fd, follow_symlinks=False) for each in others):
        return False
    with closed(os.open(".", os.O_RDONLY, dir_fd=folder_fd)) as fd, os.scandir(fd) as children:
        return all(os.fsencode(each.name) != name for each in children) and exists(folder_fd, name)


def _open_child(root: Root, fd: int, name: bytes, *, creates: bool) -> int | None:
    try:
        return root.open_folder(fd, name)
    except FileNotFoundError:
        if not creates:
            return None
    except OSError as error:
        if error.errno not in (errno.ENOTDIR, errno.ELOOP):
            raise
        is_link = stat.S_ISLNK(os.lstat(name, dir_fd=fd).st_mode)
        raise Unwritable(f"one of its folders is a {'symbolic link' if is_link else 'file'}") from None
    with suppress(FileExistsError):
        os.mkdir(name, dir_fd=fd)
    syscalls.fsync(fd)  # an earlier folder may have had the same name and inode
    return root.open_folder(fd, name)


def _is_empty(root: Root, parent_fd: int, name: bytes, depth_max: int) -> bool:
    with closed(root.open_folder(parent_fd, name)) as fd, os.scandir(fd) as children:
        if os.fstat(fd).st_dev != os.fstat(parent_fd).st_dev:
            raise Unwritable("a file system is mounted there")
        return all(
            depth_max
            and each.is_dir(follow_symlinks=False)
            and _is_empty(root, fd, os.fsencode(each.name), depth_max - 1)
            for each in children
        )


def _remove(root: Root, parent_fd: int, name: bytes) -> None:
    with closed(root.open_folder(parent_fd, name)) as fd:
        for child in os.listdir(fd):
            _remove(root, fd, os.fsencode(child))
    os.rmdir(name, dir_fd=parent_fd)
