"""The files of one local disk: their paths, how they are replaced, and what their errors mean.

directory.py shows the tree.
"""

from __future__ import annotations

import errno
import itertools
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from bleepstore.config.sections.cluster import DATA_MAX, PARITY_MAX
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.storage.erasure.disk import DOCUMENT_NAME, REFERENCE, DiskUnavailable, PoolRefused
from bleepstore.storage.erasure.disks.directory import (
    BLOBS,
    DOCUMENTS,
    FRAGMENTS,
    IDENTITY,
    PACKS,
    PENDING,
    format_of,
    identity,
    make_top_level,
    read_id,
)
from bleepstore.storage.local import files
from bleepstore.storage.local.directories import LocalDirectories
from bleepstore.util import durable_files, file_modes, page_cache, syscalls

_FOLDERS: Final = {COPY: "copies"} | {
    Code(data, parity): f"{data}+{parity}" for data in range(2, DATA_MAX + 1) for parity in range(PARITY_MAX + 1)
}
_CODES: Final = {folder: code for code, folder in _FOLDERS.items()}
_READ_ONLY: Final = frozenset({errno.EROFS, errno.EACCES, errno.EPERM})


class DiskFiles(LocalDirectories):
    """The directory tree of one disk. It is current while its `disk.json` has the disk's id. Thread-safe."""

    def __init__(self, root: str, disk_id: str, monotonic: Callable[[], float]) -> None:
        super().__init__(root, durable_files.sync_directory)
        self.blobs = f"{root}/{FRAGMENTS}"
        self.pending = f"{root}/{PENDING}"
        self.packs = f"{root}/{PACKS}"
        self.unsettled = f"{self.packs}/unsettled"
        self.index = f"{self.packs}/index"
        self.canary = f"{self.packs}/canary"
        self._id = disk_id
        self._monotonic = monotonic
        self._verified: tuple[int, int, int] | None = None  # device, inode and change time of `disk.json`
        self._numbers = itertools.count()
        self._new_files = "", 0, False  # a temporary directory, the mode of its files, and whether they need `chown`
        self._calls: dict[object, float] = {}  # the start time of each call in progress

    # -- identity and errors -------------------------------------------------------------------------------------

    def is_current(self) -> bool:
        try:
            status = os.stat(f"{self.root}/{IDENTITY}")
            found = status.st_dev, status.st_ino, status.st_ctime_ns
            if found != self._verified:
                if read_id(self.root) != self._id:
                    return False
                self._durable.clear()
                self._verified = found
        except FileNotFoundError, NotADirectoryError, PoolRefused:
            return False
        return True

    def require(self) -> None:
        if not self.is_current():
            raise DiskUnavailable("A disk is gone or has been exchanged. Is it mounted?")

    def require_for_write(self) -> None:
        """Like `require`, but ask the kernel's cache first. If the disk has failed, the write itself finds that out."""
        if self._verified is None or page_cache.stamp_cached(f"{self.root}/{IDENTITY}") != self._verified:
            self.require()

    @contextmanager
    def errors(self, *, is_write: bool = False) -> Iterator[None]:
        """Convert OSError to DiskUnavailable, or to SlowDown if the disk can still be read."""
        try:
            with files.as_s3_errors():
                yield
        except DiskUnavailable:
            raise
        except ServiceUnavailable as error:
            with suppress(OSError):
                self.require()
            cause = error.__cause__
            if is_write and isinstance(cause, OSError) and cause.errno in _READ_ONLY:
                raise SlowDown(f"A disk is read-only: {cause.strerror}.") from cause
            raise DiskUnavailable(error.message) from error

    def call(self, *, is_write: bool = False) -> _Call:
        """Like `errors`, and count the call in `waiting_s`. Listings do not use this, because they may take long."""
        call = _Call(self, self._calls, is_write)
        self._calls[call] = self._monotonic()
        return call

    def waiting_s(self) -> float:
        now_s = self._monotonic()
        return now_s - min(self._calls.copy().values(), default=now_s)

    # -- writing -------------------------------------------------------------------------------------------------

    def restore_top_level(self) -> None:
        """Recreate the top-level directories that a clean-up job or a copy has left out. Raises: OSError."""
        make_top_level(self.root, self.require)

    def require_format(self, number: int) -> None:
        """Raise the disk's format to `number`, so that releases which do not know it refuse the disk."""
        if format_of(self.root) < number:
            self.replace(f"{self.root}/{IDENTITY}", identity(self._id, number))

    def link_temporary(self, text: str) -> str:
        """Create a symbolic link among the temporary files, and return its path."""
        temporary, fd = self.create_temporary()  # this makes sure of the directory
        os.close(fd)
        os.unlink(temporary)
        os.symlink(text, temporary)
        return temporary

    def create_temporary(self) -> tuple[str, int]:
        """Like `create`, with a name of its own, because two threads may write the same fragment."""
        return self.create(f"{next(self._numbers):032x}")

    def _create(self, directory: str, name: str) -> tuple[str, int]:
        known, mode, needs_owner = self._new_files
        if known != directory:
            status = os.stat(directory)
            mode, needs_owner = file_modes.file_mode(directory), bool(status.st_uid or status.st_gid)
            self._new_files = directory, mode, needs_owner
        path = f"{directory}/{name}"
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, mode)
        if needs_owner:
            file_modes.inherit_owner(fd, directory)
        return path, fd

    def replace(self, path: str, content: bytes) -> None:
        """Replace a small file durably. The write may use the reserve, so that a full disk can still be managed."""
        self.require()
        temporary, fd = self.create_temporary()
        try:
            with open(fd, "wb") as file:
                file.write(content)
                file.flush()
                syscalls.fsync(fd)
            self.move_in(temporary, path)
        except BaseException:
            with suppress(OSError):
                os.unlink(temporary)
            raise

    def move_in(self, temporary: str, path: str) -> None:
        self.require_for_write()
        super().move_in(temporary, path)

    def _created_on_demand(self, directory: str) -> tuple[str, ...]:
        parent = directory.rpartition("/")[0] or "/"
        return () if self.root in (directory, parent) else (*self._created_on_demand(parent), directory)

    # -- paths ---------------------------------------------------------------------------------------------------

    def codes(self) -> list[Code]:
        """Return the codes in which the disk may have fragments."""
        return sorted({COPY, *self.folders()})  # a legacy file is a copy too

    def folders(self) -> list[Code]:
        """Return the codes that have a directory on the disk."""
        return [_CODES[name] for name in files.names(self.blobs) if name in _CODES]

    def set_directory(self, prefix: str, code: Code | None) -> str:
        """Return the directory of a set's fragments in `code`, or of its legacy files if `code` is None."""
        if code is not None and code not in _FOLDERS:
            raise ValueError(f"fragments are not stored in the code {code}")
        top = f"{self.root}/{BLOBS}" if code is None else f"{self.blobs}/{_FOLDERS[code]}"
        return f"{top}/{prefix[0]}/{prefix[1]}"

    def fragment_path(self, ref: BlobRef, code: Code | None) -> str:
        """Return the path of a blob's fragment in `code`, or of its legacy file if `code` is None."""
        return f"{self.set_directory(_checked(ref), code)}/{ref}"

    def pack_path(self, name: str) -> str:
        return f"{self.packs}/{name[:2]}/{name}"

    def unsettled_path(self, name: str) -> str:
        return f"{self.unsettled}/{name}"

    def pending_path(self, ref: BlobRef) -> str:
        return f"{self.pending}/{_checked(ref)[:2]}/{ref}"

    def document_path(self, name: str) -> str:
        if not DOCUMENT_NAME.fullmatch(name):
            raise ValueError(f"{name!r} is not the name of a document")
        return f"{self.root}/{DOCUMENTS}/{name}"


class _Call:
    """The context of `DiskFiles.call`. One made from a generator would cost as much as the system call in it."""

    __slots__ = ("_calls", "_files", "_is_write")

    def __init__(self, disk_files: DiskFiles, calls: dict[object, float], is_write: bool) -> None:
        self._files, self._calls, self._is_write = disk_files, calls, is_write

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        try:
            if isinstance(error, (OSError, ServiceUnavailable)):
                with self._files.errors(is_write=self._is_write):
                    raise error
        finally:
            del self._calls[self]


def references(directory: str, prefix: str) -> Iterator[BlobRef]:
    """Yield the names in a directory that are references of the set with the two digits `prefix`."""
    with suppress(FileNotFoundError, NotADirectoryError), os.scandir(directory) as entries:
        for entry in entries:
            if entry.name[:2] == prefix and REFERENCE.fullmatch(entry.name):
                yield BlobRef(entry.name)


def _checked(ref: BlobRef) -> BlobRef:
    if not REFERENCE.fullmatch(ref):
        raise ValueError(f"{ref!r} is not the reference of a blob")
    return ref
