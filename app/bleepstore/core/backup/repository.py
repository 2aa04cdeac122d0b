"""Where backups are kept, as the core sees it: files by name, in a folder or in a bucket."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from typing import NamedTuple


class BackupError(Exception):
    """A backup cannot be made, read or restored. The message is for the operator and names what is wrong."""


class TargetError(BackupError):
    """The target could not store or return a file. `may_pass`: trying again may help."""

    def __init__(self, message: str, *, may_pass: bool = False) -> None:
        super().__init__(message)
        self.may_pass = may_pass


class FileMissing(TargetError):
    """The target has no such file."""


class Entry(NamedTuple):
    """A file in a listing. `modified_ms` is by the target's clock."""

    name: str
    size_bytes: int
    modified_ms: int


class Target(ABC):
    """Methods may block, and may be called from several threads at once. All raise TargetError."""

    place: str  # as the operator named it

    @abstractmethod
    def put(self, name: str, pieces: Iterable[bytes], size_bytes: int) -> None:
        """Store a file, whole and durable or not at all. It replaces an older file of this name.

        `size_bytes` is only a hint. Exceptions that `pieces` raises are passed on.
        """

    @abstractmethod
    def get(self, name: str) -> Iterator[bytes]:
        """Return a file's bytes in pieces. The file is opened before this returns. Raises: FileMissing."""

    @abstractmethod
    def list(self, prefix: str) -> Iterator[Entry]:
        """Return the files below `prefix`, which ends with a slash, in the order of their names' bytes."""

    @abstractmethod
    def delete(self, name: str) -> None:
        """Delete a file. A missing one is fine."""

    @abstractmethod
    def settle(self) -> None:
        """Make durable which files exist: all that were stored or deleted before."""

    @abstractmethod
    def clean_up(self) -> None:
        """Remove what killed writers have left behind. Call this only while nobody else writes."""

    @abstractmethod
    def close(self) -> None: ...


__all__ = ["BackupError", "Entry", "FileMissing", "Target", "TargetError"]
