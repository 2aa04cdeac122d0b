"""A backup repository in a local directory.

The directory is opened once, and all names are resolved relative to that descriptor. If the disk is unmounted during a
backup, the backup therefore fails instead of writing into the empty mount point. Files are written under running/ and
renamed when they are complete.
"""

from __future__ import annotations

import errno
import os
import re
import secrets
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from bleepstore.backup.repository import Entry, FileMissing, Repository, RepositoryError
from bleepstore.util import file_modes, syscalls

READ_BYTES: Final = 1 << 20
_PARTIAL = re.compile(r"[0-9a-f]{16}\.partial", re.ASCII)


class DirectoryRepository(Repository):
    def __init__(self, path: str, *, makes: bool) -> None:
        """Open the directory. If `makes` is true, create it if necessary, but not its parents.

        Raises: RepositoryError.
        """
        self.location = path
        self._known: set[str] = set()  # directories known to exist
        self._unsynced: set[str] = set()  # directories that still need an fsync
        with self._translating_errors(path):
            if makes and not os.path.isdir(path):
                file_modes.make_directory(path)
            self._mode = file_modes.file_mode(path)
            self._directory_mode = file_modes.directory_mode(path)
            status = os.stat(path)
            # When running as root, give new files to the directory's owner, who may run the next backup.
            self._owner = (status.st_uid, status.st_gid) if os.geteuid() == 0 else None
            self._root = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)

    def put(self, name: str, chunks: Iterable[bytes], size_bytes: int) -> None:
        directory = os.path.dirname(name)
        temporary = f"running/{secrets.token_hex(8)}.partial"
        with self._translating_errors(name):
            self._make_directory("running")
            self._make_directory(directory)
            file = os.open(
                temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, self._mode, dir_fd=self._root
            )
        try:
            try:
                self._set_owner(file)
                for chunk in chunks:
                    with self._translating_errors(name):
                        _write(file, chunk)
                with self._translating_errors(name):
                    syscalls.fsync(file)
            finally:
                os.close(file)
            with self._translating_errors(name):
                os.rename(temporary, name, src_dir_fd=self._root, dst_dir_fd=self._root)
        except BaseException:
            with suppress(OSError):
                os.unlink(temporary, dir_fd=self._root)
            raise
        self._unsynced.add(directory)

    def get(self, name: str) -> Iterator[bytes]:
        with self._translating_errors(name):
            file = os.open(name, os.O_RDONLY | os.O_CLOEXEC, dir_fd=self._root)
        return self._chunks(name, file)

    def _chunks(self, name: str, file: int) -> Iterator[bytes]:
        with open(file, "rb", buffering=0) as opened, self._translating_errors(name):
            while chunk := opened.read(READ_BYTES):
                yield chunk

    def list(self, prefix: str) -> Iterator[Entry]:
        assert prefix.endswith("/"), "a directory"
        with self._translating_errors(prefix):
            try:
                directory = os.open(prefix, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC, dir_fd=self._root)
            except FileNotFoundError:
                return
            try:
                with os.scandir(directory) as entries:
                    found = sorted(
                        f"{each.name}/" if each.is_dir(follow_symlinks=False) else each.name for each in entries
                    )
            finally:
                os.close(directory)
        for name in found:
            if name.endswith("/"):
                yield from self.list(prefix + name)
            else:
                with self._translating_errors(prefix + name), suppress(FileNotFoundError):
                    status = os.stat(prefix + name, dir_fd=self._root, follow_symlinks=False)
                    yield Entry(prefix + name, status.st_size, status.st_mtime_ns // 1_000_000)

    def delete(self, name: str) -> None:
        with self._translating_errors(name), suppress(FileNotFoundError):
            os.unlink(name, dir_fd=self._root)
        directory = os.path.dirname(name)
        self._unsynced.add(directory)
        if directory != "running":
            with suppress(OSError):  # the directory is not empty
                os.rmdir(directory, dir_fd=self._root)
                self._known.discard(directory)
                self._unsynced.discard(directory)
                self._unsynced.add(os.path.dirname(directory))

    def sync(self) -> None:
        while self._unsynced:
            directory = self._unsynced.pop()
            with self._translating_errors(directory), suppress(FileNotFoundError):
                opened = os.open(directory or ".", os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC, dir_fd=self._root)
                try:
                    syscalls.fsync(opened)
                finally:
                    os.close(opened)

    def clean_up(self) -> None:
        for entry in self.list("running/"):
            if _PARTIAL.fullmatch(os.path.basename(entry.name)):
                self.delete(entry.name)

    def close(self) -> None:
        os.close(self._root)

    def _make_directory(self, directory: str) -> None:
        if directory in self._known or not directory:
            return
        parent = os.path.dirname(directory)
        self._make_directory(parent)
        with suppress(FileExistsError):
            os.mkdir(directory, self._directory_mode, dir_fd=self._root)
            self._set_owner(directory)
            self._unsynced.add(parent)
        self._known.add(directory)

    def _set_owner(self, entry: int | str) -> None:
        if self._owner is not None:
            with suppress(OSError):  # the file system does not support ownership
                os.chown(entry, *self._owner, dir_fd=None if isinstance(entry, int) else self._root)

    @contextmanager
    def _translating_errors(self, name: str) -> Iterator[None]:
        try:
            yield
        except FileNotFoundError as error:
            if name == self.location:
                raise RepositoryError(f"{self.location} does not exist. Is its disk mounted?") from error
            raise FileMissing(f"{name} is missing in {self.location}") from error
        except OSError as error:
            may_pass = error.errno in (errno.EAGAIN, errno.EINTR, errno.ETIMEDOUT, errno.ESTALE)
            raise RepositoryError(
                f"{self.location}: {name}: {os.strerror(error.errno or 0)}", may_pass=may_pass
            ) from error


def _write(file: int, chunk: bytes) -> None:
    left = memoryview(chunk)
    while left:
        left = left[os.write(file, left) :]
