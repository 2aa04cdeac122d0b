"""Opens paths below an origin's directory, without leaving it or entering the store's own data.

Each name is opened relative to its parent's descriptor, and never through a link. Replacing a part of the path with a
link therefore cannot lead outside the directory. Nothing stays open in an idle server, so the directory can be
unmounted.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import get_ident
from typing import Final

from bleepstore import runtime
from bleepstore.origins.sources.base import OriginUnavailable, Unreadable
from bleepstore.util import page_cache
from bleepstore.util.mounts import contains, mount_of, mounts

# A cached file on one of these is opened without waiting for a network or another process.
LOCAL_FILE_SYSTEMS: Final = frozenset({"bcachefs", "btrfs", "ext2", "ext3", "ext4", "f2fs", "xfs", "zfs"})
ABSENT: Final = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG})

_NOT_NAMES: Final = frozenset({b"", b".", b".."})

Identity = tuple[int, int]  # device and inode


class Root:
    """An origin's directory. All methods except `open_at_once` block, and raise OSError or OriginUnavailable."""

    def __init__(self, path: str, own_paths: Sequence[str], *, may_be_link: bool = True) -> None:
        self.path = path
        self._flags = os.O_RDONLY | os.O_DIRECTORY | (0 if may_be_link else os.O_NOFOLLOW)
        self._encoded = os.fsencode(path)
        self._own_paths = own_paths
        self._own: dict[Identity, str] = {}
        self._checked: Identity | None = None
        self._local: Identity | None = None
        self._held: dict[int, int] = {}  # by thread, the descriptor that the reads of one loop iteration share

    @property
    def local_device(self) -> int | None:
        """The directory's device, if it was on a local file system when it was last opened."""
        return None if (local := self._local) is None else local[0]

    def below(self, folder: str) -> Root:
        return Root(os.path.join(self.path, folder), self._own_paths, may_be_link=False)

    def open(self, *, checks_again: bool = False) -> int:
        try:
            fd = os.open(self.path, self._flags)
        except OSError as error:
            raise OriginUnavailable(f"the directory {self.path} cannot be opened: {error.strerror}") from None
        with _closed_on_error(fd):
            if checks_again or _identity(os.fstat(fd)) != self._checked:
                self._check(fd)
        return fd

    def open_folder(self, parent_fd: int, name: str | bytes) -> int:
        fd = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent_fd)
        with _closed_on_error(fd):
            self.require_foreign(os.fstat(fd))
        return fd

    @contextmanager
    def parent_of(self, key: str) -> Iterator[tuple[int, bytes]]:
        """Yield the descriptor of a key's folder, and the file's name. Raises: Unreadable."""
        fd = self.open()
        try:
            names = names_in(key)
            if not names:
                raise FileNotFoundError(errno.ENOENT, "no file can have this key")
            for name in names[:-1]:
                if stat.S_ISLNK(os.lstat(name, dir_fd=fd).st_mode):  # not reported as missing, so that the copies stay
                    raise Unreadable("one of its folders is a symbolic link")
                parent_fd = fd
                fd = self.open_folder(parent_fd, name)
                os.close(parent_fd)
            yield fd, names[-1]
        finally:
            os.close(fd)

    def open_at_once(self, key: str) -> int | None:
        """Open a key's path without blocking, or return None. The caller must check that it is a regular file."""
        local = self._local
        if local is None:
            return None
        names = names_in(key)
        if not names:
            return None
        path = b"/".join(names)
        thread = get_ident()
        if (root_fd := self._held.get(thread)) is not None:
            return page_cache.open_cached_below(root_fd, path)
        if (root_fd := page_cache.open_cached_directory(self._encoded, local)) is None:
            return None
        fd = page_cache.open_cached_below(root_fd, path)
        self._held[thread] = root_fd
        runtime.after_turn(lambda: os.close(self._held.pop(thread)))
        return fd

    def open_folders_at_once(self, *paths: bytes) -> list[int]:
        """Open all paths with one system call each, or none. No path passes a link or a mount."""
        if self._local is None or (root_fd := page_cache.open_cached_directory(self._encoded, self._local)) is None:
            return []
        fds = [fd for each in paths if (fd := page_cache.open_cached_below(root_fd, each + b"/.")) is not None]
        is_whole = len(fds) == len(paths)
        for fd in [root_fd] if is_whole else [root_fd, *fds]:
            os.close(fd)
        return fds if is_whole else []

    def sizes_of(self, keys: Iterable[str]) -> dict[str, int]:
        """Return the sizes of the keys that exist. This follows links to folders, so treat a size only as a hint."""
        fd = self.open()
        sizes = {}
        try:
            for key in keys:
                try:  # `suppress` would cost as much as the call
                    sizes[key] = 0 if key[-1] == "/" else os.lstat(key.encode(), dir_fd=fd).st_size
                except OSError, ValueError:
                    pass
        finally:
            os.close(fd)
        return sizes

    def require_foreign(self, status: os.stat_result) -> None:
        """Raise OriginUnavailable if a file or folder is one of this store's own data paths."""
        if own := self._own.get(_identity(status)):
            raise self._overlap(own)

    def require_in_place(self, fd: int) -> None:
        if not os.path.samestat(os.stat(self.path), os.fstat(fd)):
            raise OriginUnavailable(f"the directory {self.path} was replaced or unmounted while it was being read")

    def _check(self, fd: int) -> None:
        table = mounts()
        root = Path(os.path.realpath(self.path))
        identity = _identity(os.fstat(fd))
        above = _identities([root, *root.parents])
        below = [each for each in table if Path(each.point).is_relative_to(root)]
        own: dict[Identity, str] = {}
        for path in map(os.path.realpath, self._own_paths):
            itself = _identities([Path(path)])
            device = mount_of(table, Path(path)).device
            own |= dict.fromkeys(itself, path)
            served = [self.path, *(each.point for each in below if each.device == device)]
            is_nested = any(contains(each, path) or contains(path, each) for each in served)
            if is_nested or itself & above or identity in _identities(Path(path).parents):
                self._checked = self._local = None
                raise self._overlap(path)
        self.require_in_place(fd)
        device = f"{os.major(identity[0])}:{os.minor(identity[0])}"  # that of a Btrfs subvolume is not in the table
        mount = next((each for each in table if each.device == device), mount_of(table, root))
        # Other threads skip this check once they see `_checked` or `_local`, so `_own` is set first.
        self._own = own
        self._checked = identity
        self._local = identity if mount.kind in LOCAL_FILE_SYSTEMS else None

    def _overlap(self, own: str) -> OriginUnavailable:
        return OriginUnavailable(f"the directory {self.path} overlaps this store's own data at {own}")


def names_in(key: str) -> list[bytes]:
    """Return the parts of a key's path, or [] if no listing can produce the key."""
    names = key.encode("utf-8", "surrogateescape").split(b"/")
    return names if "\0" not in key and _NOT_NAMES.isdisjoint(names) else []


def _identity(status: os.stat_result) -> Identity:
    return status.st_dev, status.st_ino


def _identities(paths: Iterable[Path]) -> set[Identity]:
    found = set()
    for path in paths:
        with suppress(OSError):  # a disk of the store may be missing or broken
            found.add(_identity(path.stat()))
    return found


@contextmanager
def _closed_on_error(fd: int) -> Iterator[None]:
    try:
        yield
    except BaseException:
        os.close(fd)
        raise
