"""A copy of all that a metadata engine holds, as of one moment: what a backup is made from."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from types import TracebackType
from typing import NamedTuple, Self

from bleepstore.domain.types import BlobRef


class CopiedBlob(NamedTuple):
    """A blob to which a row of the copy refers, with the size of the stored bytes.

    `digest` is their MD5 if it has the form of one, or `CRC64NVME:` with that checksum for encrypted bytes.
    """

    ref: BlobRef
    size_bytes: int
    digest: str


class MetadataCopy(ABC):
    """A copy as a sequence of bytes. `MetadataStore.restore` accepts it in this version and in later ones."""

    size_bytes: int

    @abstractmethod
    def blobs(self, backend: str | None) -> Iterator[CopiedBlob]:
        """Return the blobs that the copy needs from one back end, ordered by reference. None is the main back end."""

    @abstractmethod
    def backends(self) -> Sequence[str]:
        """Return the names that blob references in the copy may begin with; see `MetadataStore.backends`."""

    @abstractmethod
    def total(self) -> tuple[int, int]:
        """Return the approximate number of blobs and of their bytes.

        A blob that several rows share is counted for each of them.
        """

    @abstractmethod
    def name_of(self, ref: BlobRef) -> str:
        """Return the name of an object that needs this blob, as bucket/key."""

    @abstractmethod
    def pieces(self, piece_bytes: int) -> Iterator[bytes]:
        """Return the copy's bytes in pieces of this size; the last one may be shorter."""

    @abstractmethod
    def close(self) -> None:
        """Remove the copy."""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


__all__ = ["CopiedBlob", "MetadataCopy"]
