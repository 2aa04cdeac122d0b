"""The engine interface for garbage collection, and for moving blobs between backends.

specs/crash-only.md describes the life of a blob.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from math import inf

from bleepstore.domain.types import BlobRef, Garbage, Part, Version

GARBAGE_SLICE_MAX = 100  # rows that one batch of the sweep may touch


class GarbageMethods(ABC):
    """The methods of `MetadataStore` that the sweep and fsck use to find and release unreferenced blobs."""

    @abstractmethod
    def garbage(self, before_ms: int, limit: int) -> Sequence[Garbage]:
        """Return the garbage that was recorded before `before_ms`, oldest first."""

    def spare(self, piece: Garbage) -> bool:
        """Check a garbage record against the live rows, at a bounded cost. The sweep calls this before `condemn`.

        Return True if `condemn` would have released a blob that a row still needs, which means that the engine's
        bookkeeping was wrong. In that case, also correct the bookkeeping so that `condemn` keeps the blob.
        """
        return False

    @abstractmethod
    def condemn(self, garbage_id: int, now_ms: int) -> Sequence[BlobRef]:
        """Condemn up to GARBAGE_SLICE_MAX blobs of one garbage record, and return them for the caller to delete.

        A condemned blob can never be published. Blobs that a row refers to again are removed from the garbage instead.
        Repeated calls return the same blobs until `forget` is called. An empty result means that the record is
        finished.
        """

    @abstractmethod
    def forget(self, garbage_id: int, blobs: Sequence[BlobRef]) -> None:
        """Delete the rows that track these condemned blobs. Call it after deleting the blobs from storage."""

    @abstractmethod
    def condemn_orphans(self, blobs: Sequence[BlobRef], now_ms: int) -> Sequence[BlobRef]:
        """Condemn and return those of `blobs` that no row and no garbage record refers to.

        Accepts at most GARBAGE_SLICE_MAX blobs.
        """

    @abstractmethod
    def unreferenced(self, blobs: Sequence[BlobRef]) -> Sequence[BlobRef]:
        """Return the blobs that `condemn_orphans` would return, without condemning them. For fsck."""

    @abstractmethod
    def expire_condemned(self, before_ms: int, limit: int) -> int:
        """Delete up to `limit` records of blobs that were condemned before `before_ms`, and return their number.

        `before_ms` must be so long ago that no attempt to publish such a blob can still be in progress.
        """


class MoveMethods(ABC):
    """The methods of `MetadataStore` for moving blobs between backends."""

    @abstractmethod
    def move_blob(self, version: Version, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Point a version's row at `new`, a copy of its blob, and return whether the row now refers to the copy.

        The old blob becomes garbage. `version` is the row as the caller read it. If the row is gone or refers to a
        third blob, nothing changes and the result is False. The row keeps its other fields and its position in every
        ordering, and the change feed does not record the move. Safe to repeat.

        `sure_until_s` is a deadline on this machine's monotonic clock. After it, the sweep may have deleted the copy so
        long ago that no record of it remains. The commit then accepts the copy only if some row already refers to it.
        An engine may limit that check to the rows of the same bucket. Raises: BlobCondemned.
        """

    @abstractmethod
    def move_part(self, upload_id: str, part: Part, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Like `move_blob`, but for a part of a multipart upload.

        `part` is the part as the caller read it. The change applies to the upload and to every object that consists of
        its parts. Also returns False if the upload was aborted. A concurrent CompleteMultipartUpload is not affected.
        """

    @abstractmethod
    def remember_backend(self, name: str) -> None:
        """Add a name permanently to the list that `backends` returns. Safe to repeat."""

    @abstractmethod
    def backends(self) -> Sequence[str]:
        """Return the sorted names of all backends that this store has ever had, except the main one."""
