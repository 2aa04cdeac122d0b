"""The interface to a backup repository: a set of named files in a directory or a bucket."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from typing import NamedTuple


class BackupError(Exception):
    """A backup cannot be created, read or restored. The message tells the operator what is wrong."""


class RepositoryError(BackupError):
    """Raised when the backup repository cannot store or return a file.

    If the attribute `may_pass` is true, the error is transient and a retry may help.
    """

    def __init__(self, message: str, *, may_pass: bool = False) -> None:
        super().__init__(message)
        self.may_pass = may_pass


class FileMissing(RepositoryError):
    """The repository has no such file."""


class Entry(NamedTuple):
    """A file in a listing. `modified_ms` comes from the repository's clock."""

    name: str
    size_bytes: int
    modified_ms: int


class Repository(ABC):
    """A backup repository. All methods can block, are thread-safe, and raise RepositoryError on failure."""

    location: str  # for messages: the repository's path, or its URL and the endpoint of its service
    url: str = ""  # s3://bucket/prefix, if the repository is in a bucket

    @abstractmethod
    def put(self, name: str, chunks: Iterable[bytes], size_bytes: int) -> None:
        """Store a file atomically and durably, replacing any file with this name.

        `size_bytes` is only a hint. Exceptions raised by the iterable propagate.
        """

    @abstractmethod
    def get(self, name: str) -> Iterator[bytes]:
        """Return a file's contents in chunks. The file is opened before this returns. Raises: FileMissing."""

    @abstractmethod
    def list(self, prefix: str) -> Iterator[Entry]:
        """Return the files under `prefix`, which ends with a slash, in bytewise order of their names."""

    @abstractmethod
    def delete(self, name: str) -> None:
        """Delete a file. A missing file is not an error."""

    @abstractmethod
    def sync(self) -> None:
        """Make all earlier file creations and deletions durable."""

    @abstractmethod
    def clean_up(self) -> None:
        """Remove partial files left by interrupted writes. Call this only while no other process is writing."""

    @abstractmethod
    def close(self) -> None: ...


class Listing:
    """Looks up file sizes in a sorted repository listing, without loading the whole listing.

    The listing is read only once, so `size_of` must be called with names in ascending order.
    """

    def __init__(self, entries: Iterator[Entry]) -> None:
        self._entries = entries
        self._next = next(entries, None)

    def size_of(self, name: str) -> int | None:
        while self._next is not None and self._next.name < name:
            self._next = next(self._entries, None)
        return self._next.size_bytes if self._next is not None and self._next.name == name else None
