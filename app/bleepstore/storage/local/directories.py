"""The directories of local storage. `open` creates them; a directory that is missing later has gone away.

A disk that is not mounted leaves an empty mount point. To create missing directories there would mean writing to the
wrong disk, and acknowledged data would be hidden as soon as the right disk is back. So after `open`, only directories
that somebody may have tidied up are created again: empty ones below `blobs`, and this process's own below `tmp`.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.base import MARK_NAME, PlaceGone
from bleepstore.storage.local import files as local_files
from bleepstore.storage.local.temp_dir import HeldDirectory, OwnDirectory
from bleepstore.util import file_modes

_TRIES_MAX = 10
# Errors for a path whose disk, server or FUSE process is gone.
_LOST = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ESTALE, errno.ENOTCONN, errno.ENODEV, errno.ENXIO})
_GONE = "The storage directory is gone. Is its disk mounted?"


class LocalPlace:
    """`sync_directory` makes a directory's entries durable. Thread-safe."""

    def __init__(self, root: str, sync_directory: Callable[[str], None]) -> None:
        self.root = root
        self.blobs = os.path.join(self.root, "blobs")
        self.tmp = os.path.join(self.root, "tmp")
        self.mark = os.path.join(self.root, MARK_NAME)
        self._sync_directory = sync_directory
        self._own = OwnDirectory(self.tmp)
        self._file_mode: int | None = None  # of the files below `tmp`
        self._opened: tuple[int, int] | None = None  # device and inode of `blobs`
        self._had_mark = False  # if so, a place without a mark is a different place
        # Directories that this process has made durable in their parents. Another process may have created one and died
        # before it did so.
        self._settled: set[str] = set()

    # -- life ----------------------------------------------------------------------------------------------------

    def open(self) -> None:
        """Create the directories that are missing. Raises: OSError, ServiceUnavailable.

        If that fails, an existing place is open nevertheless.
        """
        if self._opened is not None:
            return
        self.require()
        try:
            for directory in (self.root, self.blobs, self.tmp):
                self._make(directory)
            for directory in (self.blobs, self.tmp):
                file_modes.restrict(directory)
            self._file_mode = file_modes.file_mode(self._own.path())
        finally:
            with suppress(OSError):
                self._opened = _identity(self.blobs)
                self._had_mark = os.path.exists(self.mark)

    def write_mark(self, mark: bytes, temporary_name: str) -> None:
        """Write the mark into the place that is there now, even if a different one is open.

        Raises: OSError, ServiceUnavailable.
        """
        if self._opened is None:
            for directory in (self.root, self.tmp):
                self._make(directory)
        # Use a separate directory for this file, because another thread may open or close the place meanwhile.
        own = HeldDirectory(self.tmp)
        try:
            local_files.replace(self.mark, mark, os.path.join(own.path, temporary_name))
        finally:
            own.close()
        self._had_mark = True

    def close(self) -> None:
        self._own.close()
        self._opened = None
        self._settled.clear()

    @property
    def is_open(self) -> bool:
        return self._opened is not None

    def is_current(self) -> bool:
        """Return whether the directory that was opened is still there. Raises: OSError.

        Before `open`: whether a place that had a mark still has one.
        """
        try:
            if self._opened is None:
                return not self._had_mark or local_files.exists(self.mark)
            return _identity(self.blobs) == self._opened
        except OSError as error:
            if error.errno not in _LOST:
                raise
            return False

    def require(self) -> None:
        """Raises: PlaceGone, OSError."""
        if not self.is_current():
            raise PlaceGone(_GONE)

    @contextmanager
    def answering(self) -> Iterator[None]:
        """Turn errors of the system into S3 errors, like `local_files.answering`.

        Raises: PlaceGone if the place is gone.
        """
        with local_files.answering():
            try:
                yield
            except OSError as error:
                if error.errno in _LOST:
                    self.require()
                raise

    # -- files ---------------------------------------------------------------------------------------------------

    def create(self, name: str) -> tuple[str, int]:
        """Create a temporary file. Returns its path and a descriptor to write it.

        Raises: OSError, ServiceUnavailable.
        """
        own = self._own.path()
        try:
            return self._create(own, name)
        except FileNotFoundError:
            self.require()
            return self._create(self._own.another(own), name)

    def _create(self, directory: str, name: str) -> tuple[str, int]:
        path = os.path.join(directory, name)
        return path, local_files.create(path, self._file_mode)

    def move_in(self, temporary: str, path: str) -> None:
        """Move a written and fsynced file to its final name, and make that durable (I2).

        Raises: OSError, ServiceUnavailable.
        """
        directory = os.path.dirname(path)
        below_blobs = os.path.dirname(directory), directory
        for _ in range(_TRIES_MAX):
            try:
                for each in below_blobs:
                    if each not in self._settled:
                        _make(each, owned_like=self.blobs)
                os.rename(temporary, path)
                break
            except FileNotFoundError:
                if local_files.exists(path):
                    break  # the file has been moved: NFS repeats a request whose answer was lost
                self.require()
                if not local_files.exists(temporary):
                    raise ServiceUnavailable("Another process removed a file while it was being written.") from None
                self._settled.difference_update(below_blobs)  # somebody has removed the empty directories
        else:
            raise ServiceUnavailable("Another process keeps removing the storage's directories.")
        # The directories now contain a file, so nobody removes them as empty any more.
        for each in (self.root, self.blobs, *below_blobs):
            self._settle(each)
        self._sync_directory(directory)

    # -- directories ---------------------------------------------------------------------------------------------

    def _make(self, directory: str) -> None:
        """Create a directory and its parents if they are missing, so that they survive a power cut. Raises: OSError."""
        if directory in self._settled:
            return
        parent = os.path.dirname(directory)
        if not os.path.isdir(parent):
            self._make(parent)
        _make(directory)
        self._settle(directory)

    def _settle(self, directory: str) -> None:
        """Make a directory's own entry durable. Raises: OSError."""
        if directory in self._settled:
            return
        try:
            self._sync_directory(os.path.dirname(directory))
        except PermissionError:
            if directory != self.root:
                raise
            # The directory above the root may belong to the operator, and the server may not be allowed to open it.
        self._settled.add(directory)


def _make(directory: str, owned_like: str | None = None) -> None:
    try:
        file_modes.make_directory(directory, owned_like)
    except FileExistsError:
        if not os.path.isdir(directory):
            raise


def _identity(directory: str) -> tuple[int, int]:
    status = os.stat(directory)
    return status.st_dev, status.st_ino


__all__ = ["LocalPlace"]
