"""Keeps the objects of a cold tier as files, under the names that they would have in a storage service.

    DIRECTORY/
      identity.json, blobs/, log/    the objects (storage/remote/backend.py, tiering/history.py)
      tmp/9b1f….bleepstore           a file that is being written

Only a directory with `log/` is a cold tier. Every path here leads through `log/..`, so the kernel itself fails each call
on the empty mount point of a missing disk. Another program's directory may have a `log/` too, so nothing is written or
removed before the directory has been checked.
"""

from __future__ import annotations

import errno
import os
import re
import secrets
import time
from bisect import bisect_right
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import lru_cache, partial
from io import FileIO
from itertools import islice
from typing import Final

from bleepstore import runtime
from bleepstore.runtime.may_hang import TimeLimit
from bleepstore.storage.base import MARK_NAME
from bleepstore.storage.local import files
from bleepstore.storage.remote.part_memory import PART_BYTES
from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError
from bleepstore.storage.remote.upstream import Download, Entry, Page, Upload, Upstream
from bleepstore.util import durable_files, file_modes, syscalls

LOG: Final = "log"
TIMELINE: Final = re.compile(r"\d{10}_[0-9a-f]{8}", re.ASCII)  # a folder in it
CALL_MAX_S: Final = 60.0
PAGE_ENTRIES: Final = 1_000
FOLDERS_CACHED: Final = 4  # by listings in progress
ABANDONED_AFTER_S: Final = 600  # other machines may share the directory, so only its age shows that a file is abandoned

_TEMPORARY: Final = re.compile(r"[0-9a-f]{32}\.bleepstore", re.ASCII)
_OWN: Final = (f"{LOG}/", MARK_NAME, "blobs/", "nodes/", "probe/", "tmp/")
_OF_THE_DISK: Final = (".", "@", "#", "lost+found/")  # beginnings of names, such as a NAS's @eaDir and #recycle
_KINDS: Final[dict[int | None, Kind]] = {
    **dict.fromkeys((errno.ENOSPC, errno.EDQUOT), Kind.FULL),
    **dict.fromkeys((errno.EACCES, errno.EPERM, errno.EROFS, errno.EFBIG), Kind.REFUSED),
}


class Directory(Upstream):
    """The files of a cold tier. The methods of `Upstream` give up on a hung disk after `call_max_s`."""

    parts_max = 1 << 20

    def __init__(self, path: str, call_max_s: float = CALL_MAX_S) -> None:
        self._path = path
        self._root = f"{path}/{LOG}/../"
        self._limit = TimeLimit(call_max_s)
        self._names = lru_cache(FOLDERS_CACHED)(self._read_names)
        self._is_checked = False

    def has_timeline(self) -> bool:
        return any(TIMELINE.fullmatch(name) for name in files.names(f"{self._path}/{LOG}"))

    def objection(self) -> str:
        """Return why no tier may begin here, or "". A directory that has a tier may also have other files."""
        others = _names_in(self._path)
        if f"{LOG}/" in others:
            if self.has_timeline():
                return ""
            others = [name for name in others if name not in _OWN]
            others += [
                f"{LOG}/{name}" for name in _names_in(f"{self._path}/{LOG}") if not name.startswith(_OF_THE_DISK)
            ]
        if other := next((name for name in others if not name.startswith(_OF_THE_DISK)), None):
            return f"{self._path} has other files, such as {other}. Set storage.tiered.directory to a new or empty directory."
        return ""

    def require_own(self) -> None:
        """Raises: UpstreamError, OSError."""
        if not self._is_checked:
            if objection := self.objection():
                raise UpstreamError(Trouble(Kind.REFUSED, "OtherFiles", objection))
            self._is_checked = self.has_timeline()

    def call[T](self, function: Callable[..., T], *arguments: object) -> T:
        """Return `function(*arguments)`, which uses the disk. Raises: OSError, UpstreamError."""

        def explained() -> T:
            try:
                return function(*arguments)
            except FileNotFoundError:
                if files.exists(self._root):
                    raise
            advice = (
                f"{self._path} has no cold tier. Is its disk mounted, and is the path right? To start a new tier there, "
                "run `bleepstore tier init`"
            )
            raise UpstreamError(Trouble(Kind.AWAY, "NotMounted", advice))

        return self._limit.call(explained)

    def classify(self, error: Exception) -> Trouble | None:
        if not isinstance(error, OSError):
            return None
        path = str(error.filename or "").removeprefix(self._root)
        code, kind = errno.errorcode.get(error.errno or 0, "OSError"), _KINDS.get(error.errno, Kind.AWAY)
        return Trouble(kind, code, f"{os.path.join(self._path, path)}: {error.strerror}")

    def put(self, name: str, content: memoryview) -> None:
        self.call(self._store, name, bytes(content))  # a copy, because a hung call outlives the caller's buffer

    replace = put

    def begin(self, name: str) -> Upload:
        return _Upload(self, self.call(self._new_temporary), partial(self._move_in, name))

    def get(self, name: str, start: int, end: int | None) -> Download:
        return _Download(self, *self.call(self._open, name), start, end)

    def size(self, name: str) -> int:
        return self.call(self._size, name)

    def delete(self, name: str) -> None:
        self.call(self._delete, name)

    def page(self, prefix: str, cursor: str | None) -> Page:
        """List a folder and its subfolders in order. The cursor names the listing, whose pages share what it read."""
        listing, _, after = (cursor or secrets.token_hex(8)).partition(" ")
        entries = self.call(lambda: list(islice(self._walk(prefix, listing, after), PAGE_ENTRIES)))
        if len(entries) < PAGE_ENTRIES:
            self._names.cache_clear()
            return Page(entries, None)
        return Page(entries, f"{listing} {entries[-1].name}")

    def clean_up(self) -> int:
        """Remove abandoned temporary files, and return their number. Also remove the empty folders of old timelines."""
        for timeline in filter(TIMELINE.fullmatch, os.listdir(self._root + LOG)):
            with suppress(OSError):  # it has files
                os.rmdir(f"{self._root}{LOG}/{timeline}")
        before_ms = (time.time() - ABANDONED_AFTER_S) * 1_000
        found = files.files(f"{self._root}tmp")
        abandoned = [name for name, _, modified_ms in found if modified_ms < before_ms and _TEMPORARY.fullmatch(name)]
        for name in abandoned:
            files.unlink(f"{self._root}tmp/{name}")
        return len(abandoned)

    def close(self) -> None:
        self._names.cache_clear()

    def _store(self, name: str, content: bytes) -> None:
        temporary = self._new_temporary()
        self._make_folders(name)
        with durable_files.replacing(self._root + name, temporary) as file:
            file.write(content)
        _uncache(self._root + name)

    def _move_in(self, name: str, temporary: str, size_bytes: int) -> None:
        self._make_folders(name)
        path = self._root + name
        try:
            os.rename(temporary, path)
        except FileNotFoundError:
            if os.stat(path).st_size != size_bytes:  # otherwise an earlier attempt has renamed it
                raise
        durable_files.sync_directory(os.path.dirname(path))

    def _new_temporary(self) -> str:
        os.stat(self._root)
        self.require_own()
        with suppress(FileExistsError):
            file_modes.make_directory(f"{self._root}tmp")
        return f"{self._root}tmp/{secrets.token_hex(16)}.bleepstore"

    def _make_folders(self, name: str) -> None:
        """Create the folders above a file. Existing ones are synced too, because their creator may not have got that far."""
        parent = self._root
        for folder in name.split("/")[:-1]:
            with suppress(FileExistsError):
                file_modes.make_directory(parent + folder, owned_like=self._root)
            durable_files.sync_directory(parent)
            parent += f"{folder}/"

    def _size(self, name: str) -> int:
        file, size_bytes = self._open(name)
        file.close()
        return size_bytes

    def _open(self, name: str) -> tuple[FileIO, int]:
        """Return an open file and its size."""
        folder, leaf = os.path.split(name)
        with self._opened(folder, leaf) as fd:  # opening the folder makes NFS notice another machine's new files
            if fd is None:
                raise UpstreamError(Trouble(Kind.MISSING, "ENOENT", f"{self._path}/{name} is missing"))
            size_bytes = os.fstat(fd).st_size
            return FileIO(os.dup(fd)), size_bytes

    def _delete(self, name: str) -> None:
        folder, leaf = os.path.split(name)
        with self._opened(folder) as fd, suppress(FileNotFoundError):
            if fd is not None:
                self.require_own()
                os.unlink(leaf, dir_fd=fd)
                syscalls.fsync(fd)  # a deleted checkpoint must not return after its blobs have gone

    def _walk(self, folder: str, listing: str, after: str) -> Iterator[Entry]:
        """Yield the files below `folder` that sort behind `after`. One that has just been deleted gets the size 0."""
        names = self._names(folder, listing)
        start = bisect_right(names, after)
        if start and names[start - 1].endswith("/") and after.startswith(names[start - 1]):
            start -= 1
        with self._opened(folder) as fd:
            for name in names[start:] if fd is not None else ():
                if name.endswith("/"):
                    yield from self._walk(name, listing, after)
                    continue
                entry = Entry(name, 0, 0)
                with suppress(FileNotFoundError):
                    status = os.stat(name.removeprefix(folder), dir_fd=fd)
                    entry = Entry(name, status.st_size, status.st_mtime_ns // 1_000_000)
                yield entry

    def _read_names(self, folder: str, _listing: str) -> list[str]:
        """Return the sorted names in a folder. Those of subfolders end with a slash.

        The folder is read twice. A single pass during a merge could miss both the merged segment and its parts.
        """
        names: set[str] = set()
        for _ in range(2):
            with self._opened(folder) as fd:
                if fd is not None:
                    with os.scandir(fd) as entries:
                        names.update(folder + each.name + "/" * each.is_dir() for each in entries)
        return sorted(names)

    @contextmanager
    def _opened(self, *steps: str) -> Iterator[int | None]:
        """Open a path step by step. Yield None only if it is missing from a directory that is known to be the tier."""
        with ExitStack() as stack:
            fd = os.open(self._root, os.O_RDONLY | os.O_CLOEXEC)
            stack.callback(os.close, fd)
            try:
                for step in filter(None, steps):
                    fd = os.open(step, os.O_RDONLY | os.O_CLOEXEC, dir_fd=fd)
                    stack.callback(os.close, fd)
            except FileNotFoundError:
                yield None
            else:
                yield fd


class _Upload(Upload):
    def __init__(self, directory: Directory, temporary: str, move_in: Callable[[str, int], None]) -> None:
        self._call = directory.call
        self._temporary = temporary
        self._move_in = move_in

    def put_part(self, number: int, content: memoryview, is_last: bool) -> None:
        self._call(self._write, (number - 1) * PART_BYTES, bytes(content))

    def complete(self, size_bytes: int) -> None:
        self._call(self._move_in, self._temporary, size_bytes)

    def abort(self) -> None:
        self._call(files.unlink, self._temporary)

    def _write(self, offset: int, content: bytes) -> None:
        """Write and sync one part. Only the first creates the file, so a file that has been removed gets no hole."""
        with open(self._temporary, "r+b", opener=None if offset else file_modes.open_file) as file:
            file.seek(offset)
            file.write(content)
            file.flush()
            syscalls.fsync(file.fileno())
        _uncache(self._temporary)


class _Download(Download):
    def __init__(self, directory: Directory, file: FileIO, size_bytes: int, start: int, end: int | None) -> None:
        self._call = directory.call
        self._file = file
        self._position = start
        self._end = size_bytes if end is None else end
        self.size_bytes = size_bytes

    def read(self, count: int) -> bytes:
        count = min(count, self._end - self._position)
        chunk = self._call(os.pread, self._file.fileno(), count, self._position) if count > 0 else b""
        self._position += len(chunk)
        return chunk

    def close(self) -> None:
        runtime.start_thread(self._close)  # even this can hang on a network file system

    def _close(self) -> None:
        with suppress(OSError):
            self._file.close()


def _names_in(folder: str) -> list[str]:
    """List a folder that may be missing. The names of subfolders end with a slash."""
    with suppress(FileNotFoundError), os.scandir(folder) as entries:
        return sorted(each.name + "/" * each.is_dir() for each in entries)
    return []


def _uncache(path: str) -> None:
    """Drop a synced file from the page cache, so that `read_back` verifies what the disk has."""
    with open(path, "rb", buffering=0) as file:
        syscalls.drop_cached(file.fileno())
