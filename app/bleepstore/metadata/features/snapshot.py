"""The interface of a metadata snapshot: a consistent copy of an engine's data, from which a backup is made."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from types import TracebackType
from typing import NamedTuple, Self

from bleepstore.domain.types import BlobRef


class CopiedBlob(NamedTuple):
    """A blob that a row of the snapshot refers to, with its size in storage.

    `digest` is the MD5 of the stored bytes if it looks like an MD5. For an encrypted blob, it is `CRC64NVME:` followed
    by that checksum.
    """

    ref: BlobRef
    size_bytes: int
    digest: str


class MetadataCopy(ABC):
    """A metadata snapshot, readable as bytes. `MetadataStore.restore` accepts it in this release and in later ones."""

    size_bytes: int

    @abstractmethod
    def blobs(self, backend: str | None) -> Iterator[CopiedBlob]:
        """Return the blobs that the snapshot needs from one backend, ordered by reference. None is the main backend."""

    @abstractmethod
    def backends(self) -> Sequence[str]:
        """Return the backend names that may prefix the snapshot's blob references; see `MetadataStore.backends`."""

    @abstractmethod
    def total(self) -> tuple[int, int]:
        """Return the approximate number of blobs and their total size in bytes.

        A blob that several rows share is counted once for each row.
        """

    @abstractmethod
    def name_of(self, ref: BlobRef) -> str:
        """Return the name of an object that needs this blob, as bucket/key."""

    @abstractmethod
    def pieces(self, piece_bytes: int) -> Iterator[bytes]:
        """Return the snapshot's bytes in chunks of `piece_bytes`. The last chunk may be shorter."""

    @abstractmethod
    def close(self) -> None:
        """Delete the snapshot."""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


__all__ = ["CopiedBlob", "MetadataCopy"]
