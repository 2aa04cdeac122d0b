"""Creates the directories of local storage, and detects when they have disappeared.

An unmounted disk leaves an empty mount point. If the server recreated its directories there, it would write to the
wrong disk, and remounting the right disk would hide data that had been acknowledged. For that reason, only `open`
creates the top-level directories.

After `open`, the server recreates only the directories that an external clean-up job may have removed: empty
subdirectories of `blobs`, and this process's subdirectory of `tmp`.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.base import MARK_NAME, PlaceGone
from bleepstore.storage.local import files
from bleepstore.storage.local.temp_dir import LockedDirectory, ProcessTempDir
from bleepstore.util import durable_files, file_modes

_TRIES_MAX = 10
# Errors that a path can give when its disk, file server or FUSE process has disappeared.
_LOST = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ESTALE, errno.ENOTCONN, errno.ENODEV, errno.ENXIO})
_GONE = "The storage directory is gone. Is its disk mounted?"


class LocalDirectories:
    """Manages the directory tree of one local backend. Thread-safe.

    The constructor's argument `sync_directory` is the function to call to make a directory's entries durable.
    """

    def __init__(self, root: str, sync_directory: Callable[[str], None]) -> None:
        self.root = root
        self.blobs = os.path.join(self.root, "blobs")
        self.tmp = os.path.join(self.root, "tmp")
        self.mark = os.path.join(self.root, MARK_NAME)
        self._sync_directory = sync_directory
        self._temp_dir = ProcessTempDir(self.tmp)
        self._file_mode: int | None = None  # mode of new files under `tmp`
        self._opened: tuple[int, int] | None = None  # device and inode of `blobs`
        self._had_mark = False  # if True and the ownership marker is missing, the storage location has been replaced
        # The directories that this process has made durable, by fsyncing their parent. A directory that exists is not
        # necessarily durable: another process may have created it and died before the fsync.
        self._durable: set[str] = set()

    # -- opening, closing and checking ---------------------------------------------------------------------------

    def open(self) -> None:
        """Open the directory tree, and create any missing directories. Raises: OSError, ServiceUnavailable.

        If this fails but the `blobs` directory exists, `is_open` still becomes true, so that existing blobs can be
        read.
        """
        if self._opened is not None:
            return
        self.require()
        try:
            for directory in (self.root, self.blobs, self.tmp):
                self._make(directory)
            for directory in (self.blobs, self.tmp):
                file_modes.restrict(directory)
            self._file_mode = file_modes.file_mode(self._temp_dir.path())
        finally:
            with suppress(OSError):
                self._opened = _identity(self.blobs)
                self._had_mark = os.path.exists(self.mark)

    def write_mark(self, mark: bytes, temporary_name: str) -> None:
        """Write the ownership marker, a file in the root directory that says which store this backend belongs to.

        The marker is written even if the root directory has been replaced since `open()` was called, for example by a
        remount. It then goes into the new directory.

        Raises: OSError, ServiceUnavailable.
        """
        if self._opened is None:
            for directory in (self.root, self.tmp):
                self._make(directory)
        # Use a separate temporary directory, because another thread may call `open` or `close` meanwhile.
        with durable_files.in_place_if_full(self.mark, mark), closing(LockedDirectory(self.tmp)) as own:
            durable_files.replace(self.mark, mark, os.path.join(own.path, temporary_name))
        self._had_mark = True

    def close(self) -> None:
        self._temp_dir.close()
        self._opened = None
        self._durable.clear()

    @property
    def is_open(self) -> bool:
        return self._opened is not None

    def is_current(self) -> bool:
        """Return False if the storage directory has disappeared or been replaced, otherwise True. Raises: OSError."""
        try:
            if self._opened is None:
                # The tree is not open, so there is no inode to compare. The only sign of a change is that the ownership
                # marker is missing, although an earlier `open` found it or `write_mark` wrote it.
                return not self._had_mark or files.exists(self.mark)
            return _identity(self.blobs) == self._opened
        except OSError as error:
            if error.errno not in _LOST:
                raise
            return False

    def require(self) -> None:
        """Raise PlaceGone if the storage directory has disappeared or been replaced. May also raise OSError."""
        if not self.is_current():
            raise PlaceGone(_GONE)

    @contextmanager
    def as_s3_errors(self) -> Iterator[None]:
        """Convert OSError to an S3 error, or to PlaceGone if the storage directory has disappeared."""
        try:
            yield
        except OSError as error:
            with files.as_s3_errors():
                if error.errno in _LOST:
                    self.require()
                raise

    # -- files ---------------------------------------------------------------------------------------------------

    def create(self, name: str) -> tuple[str, int]:
        """Create a temporary file, and return its path and a writable descriptor.

        Raises: OSError, ServiceUnavailable.
        """
        own = self._temp_dir.path()
        try:
            return self._create(own, name)
        except FileNotFoundError:
            self.require()
            return self._create(self._temp_dir.another(own), name)

    def _create(self, directory: str, name: str) -> tuple[str, int]:
        path = f"{directory}/{name}"
        return path, durable_files.create(path, self._file_mode)

    def move_in(self, temporary: str, path: str) -> None:
        """Rename a written and fsynced file to its final name, and make the rename durable.

        A blob must be durable before clients can see it (invariant I2 in app/DESIGN.md).

        Raises: OSError, ServiceUnavailable.
        """
        directory = path.rpartition("/")[0]
        below_blobs = self._created_on_demand(directory)
        for _ in range(_TRIES_MAX):
            try:
                for each in below_blobs:
                    if each not in self._durable:
                        _make(each, owned_like=self.blobs)
                os.rename(temporary, path)
                break
            except FileNotFoundError:
                if files.exists(path, follows_link=False):
                    break  # the rename succeeded: NFS retransmits a request whose reply was lost
                self.require()
                if not files.exists(temporary, follows_link=False):
                    raise ServiceUnavailable("Another process removed a file while it was being written.") from None
                self._durable.difference_update(below_blobs)  # another process removed the empty directories
        else:
            raise ServiceUnavailable("Another process keeps removing the storage's directories.")
        # The directories now contain a file, so a job that removes empty directories will leave them alone.
        for each in (self.root, self.blobs, *below_blobs):
            self._make_durable(each)
        self._sync_directory(directory)

    # -- directories ---------------------------------------------------------------------------------------------

    def _created_on_demand(self, directory: str) -> tuple[str, ...]:
        """Return the directories that `move_in` may create to reach `directory`, the outermost first."""
        return directory.rpartition("/")[0], directory

    def _make(self, directory: str) -> None:
        """Durably create a directory and any missing parents. Raises: OSError."""
        if directory in self._durable:
            return
        parent = os.path.dirname(directory)
        if not os.path.isdir(parent):
            self._make(parent)
        _make(directory)
        self._make_durable(directory)

    def _make_durable(self, directory: str) -> None:
        """Make sure that a directory survives a power cut, by fsyncing its parent. Raises: OSError."""
        if directory in self._durable:
            return
        try:
            self._sync_directory(os.path.dirname(directory))
        except PermissionError:
            if directory != self.root:
                raise
            # The root's parent may belong to the operator, so the server may lack permission to open it.
        self._durable.add(directory)


def _make(directory: str, owned_like: str | None = None) -> None:
    try:
        file_modes.make_directory(directory, owned_like)
    except FileExistsError:
        # If another process has just removed the directory, `stat` raises FileNotFoundError, and `move_in` retries.
        if not stat.S_ISDIR(os.stat(directory).st_mode):
            raise


def _identity(directory: str) -> tuple[int, int]:
    status = os.stat(directory)
    return status.st_dev, status.st_ino
