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
        """Return up to `limit` garbage records that were created before the time `before_ms`, oldest first."""

    def spare(self, piece: Garbage) -> bool:
        """Double-check that no live row needs the blobs of a garbage record. The sweep calls this before `condemn`.

        The check does a bounded amount of work, and normally returns False. If `condemn` would release a blob that a
        row still needs, the engine's bookkeeping is wrong. In that case, correct the bookkeeping so that `condemn`
        keeps the blob, and return True.
        """
        return False

    @abstractmethod
    def condemn(self, garbage_id: int, now_ms: int) -> Sequence[BlobRef]:
        """Condemn up to GARBAGE_SLICE_MAX blobs of one garbage record, and return them for the caller to delete.

        A condemned blob can never be published. If a version or part has started to refer to a blob again, that blob is
        dropped from the garbage record and is not condemned.

        Repeated calls return the same blobs until `forget` is called. An empty result means that the record has no
        blobs left.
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
        """Return those of `blobs` that no row and no garbage record refers to.

        This is a read-only variant of `condemn_orphans`, for fsck: it selects the same blobs but does not condemn them.
        """

    @abstractmethod
    def expire_condemned(self, before_ms: int, limit: int) -> int:
        """Delete up to `limit` records of blobs that were condemned before `before_ms`. Return how many were deleted.

        Such a record is what prevents its blob from being published. `before_ms` must therefore be so far in the past
        that no attempt to publish the blob can still be in progress.
        """


class MoveMethods(ABC):
    """The methods of `MetadataStore` for moving blobs between backends."""

    @abstractmethod
    def move_blob(self, version: Version, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Update a version's row to refer to the blob `new`, which is a copy of the version's current blob.

        Return whether the row refers to the copy afterwards. The old blob becomes garbage. The row keeps its other
        fields and its position in every ordering, and the change log does not record the move. The call is safe to
        repeat.

        `version` is the row as the caller read it. If the row has since been deleted, or refers to neither the old blob
        nor the copy, nothing changes and the result is False.

        Until this call commits, the copy looks like an orphan, so the sweep may condemn and delete it. The row must
        never refer to a deleted copy, which the engine ensures as follows:

         * The sweep records each blob that it condemns, and the commit fails if the copy has such a record.
         * These records expire. The caller therefore passes `sure_until_s`, a time on this machine's monotonic clock
           before which a record for the copy cannot have expired.
         * After that time, a missing record proves nothing. The commit then accepts the copy only if another row
           already refers to it. An engine may limit its search for that row to the same bucket.

        Raises: BlobCondemned.
        """

    @abstractmethod
    def move_part(self, upload_id: str, part: Part, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Update a part of a multipart upload to refer to the blob `new`, which is a copy of the part's current blob.

        Return whether the part refers to the copy afterwards. The result is False if the upload was aborted, and in the
        cases that `move_blob` describes. The other rules of `move_blob` apply too.

        `part` is the part as the caller read it. The change applies to the upload and to every object that consists of
        its parts. A concurrent CompleteMultipartUpload is not affected.
        """

    @abstractmethod
    def remember_backend(self, name: str) -> None:
        """Permanently record the name of a storage backend, so that `backends` returns it. Safe to repeat."""

    @abstractmethod
    def backends(self) -> Sequence[str]:
        """Return the sorted names of all backends that this store has ever had, except the main one."""
