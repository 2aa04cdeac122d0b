"""The interface of a metadata snapshot: a consistent copy of an engine's data, from which a backup is made."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from types import TracebackType
from typing import NamedTuple, Self

from bleepstore.domain.types import BlobRef, Version


class CopiedBlob(NamedTuple):
    """A blob (stored object data) that a row of the snapshot refers to, with its size in storage.

    A backup uses `digest` to verify the stored bytes:

    * For an unencrypted blob, it is the ETag. If the ETag has the form of an MD5, it must match the stored bytes.
      Otherwise an engine may give the row's checksum as `ALGORITHM:base64`, or the backup checks only the size.
    * For an encrypted blob, it is `CRC64NVME:` followed by the CRC64NVME checksum of the stored bytes.
    """

    ref: BlobRef
    size_bytes: int
    digest: str


class MetadataCopy(ABC):
    """A metadata snapshot, readable as bytes.

    This release and all later releases can load those bytes with `MetadataStore.restore`.
    """

    size_bytes: int
    engine: str = ""  # the engine in whose format the snapshot is, if that is not the engine that made it

    @abstractmethod
    def blobs(self, backend: str | None) -> Iterator[CopiedBlob]:
        """Yield the blobs that the snapshot refers to and that are stored in `backend`, sorted by their `ref` field.

        If `backend` is None, yield the blobs in the main storage backend.
        """

    @abstractmethod
    def backends(self) -> Sequence[str]:
        """Return the names of the storage backends, other than the main one, that may hold blobs of this snapshot.

        If a blob is stored in one of these backends, its `BlobRef` begins with the backend's name. See
        `MetadataStore.backends`.
        """

    @abstractmethod
    def total(self) -> tuple[int, int]:
        """Return the approximate number of blobs and their total size in bytes.

        A blob that several rows share is counted once for each row.
        """

    @abstractmethod
    def name_of(self, ref: BlobRef) -> str:
        """Return the name of an object that needs this blob, as bucket/key."""

    def scan_versions(self, after_sequence: int, limit: int) -> Sequence[Version]:
        """Return the snapshot's next versions with their inline bytes, so that a backup can verify those bytes."""
        return ()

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
