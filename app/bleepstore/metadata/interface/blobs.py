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
    """The methods of `MetadataStore` that the garbage collector and fsck use to find and release unreferenced blobs."""

    @abstractmethod
    def garbage(self, before_ms: int, limit: int) -> Sequence[Garbage]:
        """Return up to `limit` garbage records that were created before the time `before_ms`, oldest first.

        A garbage record is an entry in the garbage collector's queue. It names a blob, an upload or a bucket to clean
        up.
        """

    def spare(self, piece: Garbage) -> bool:
        """Double-check that the blobs which `piece` queues for deletion are unused. Return True if one is still needed.

        The garbage collector calls this before `condemn()`, which releases the blobs for deletion. The check does a
        bounded amount of work, and normally returns False.

        A blob that is still needed indicates an error in the engine's bookkeeping. The engine must then correct the
        bookkeeping, so that `condemn()` keeps the blob.
        """
        return False

    @abstractmethod
    def condemn(self, garbage_id: int, now_ms: int) -> Sequence[BlobRef]:
        """Mark a batch of blobs as about to be deleted ("condemned"), and return them for the caller to delete.

        The batch has up to GARBAGE_SLICE_MAX blobs, all from the entry `garbage_id` in the garbage collector's queue.
        An empty result means that the entry has no blobs left. Repeated calls return the same blobs until `forget()` is
        called.

        Once a blob is condemned, no new version may refer to it. A blob that a version or part already uses again is
        not condemned, but is dropped from the entry.
        """

    @abstractmethod
    def forget(self, garbage_id: int, blobs: Sequence[BlobRef]) -> None:
        """Remove `blobs` from the entry `garbage_id` in the garbage collector's queue.

        Call this after deleting the blobs that `condemn()` returned from storage.
        """

    @abstractmethod
    def condemn_orphans(self, blobs: Sequence[BlobRef], now_ms: int) -> Sequence[BlobRef]:
        """Mark the unreferenced blobs among `blobs` as about to be deleted ("condemned"), and return them.

        A blob is unreferenced if no metadata row refers to it and it is not already queued for garbage collection.
        `blobs` may have at most GARBAGE_SLICE_MAX entries.
        """

    @abstractmethod
    def unreferenced(self, blobs: Sequence[BlobRef]) -> Sequence[BlobRef]:
        """Return those of `blobs` that no metadata row refers to and that are not queued for garbage collection.

        This is a read-only variant of `condemn_orphans()`, for fsck. It does not mark the blobs for deletion.
        """

    @abstractmethod
    def expire_condemned(self, before_ms: int, limit: int) -> int:
        """Delete up to `limit` tombstones of blobs that were marked for deletion ("condemned") before `before_ms`.

        Return the number of tombstones deleted.

        A tombstone prevents a slow write from committing a reference to a deleted blob. `before_ms` must therefore be
        so far in the past that no write of those blobs can still be in progress.
        """


class MoveMethods(ABC):
    """The methods of `MetadataStore` for moving blobs between backends."""

    @abstractmethod
    def move_blob(self, version: Version, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Update a version's row to refer to the blob `new`, which is a copy of the version's current blob.

        Return whether the row refers to the copy afterwards. The old blob is queued for garbage collection. The row
        keeps its other fields and its position in every ordering, and the change log does not record the move. The call
        is safe to repeat.

        `version` is the row as the caller read it. If the row has since been deleted, or refers to neither the old blob
        nor the copy, nothing changes and the result is False.

        Until this call commits, the copy is unreferenced, so the garbage collector may delete it. The row must never
        refer to a deleted copy, which the engine ensures as follows:

         * The garbage collector writes a tombstone before it deletes a blob. The commit fails if the copy has a
           tombstone.
         * Tombstones expire. `sure_until_s` is a time, on this machine's monotonic clock, before which a tombstone for
           the copy cannot have expired.
         * After that time, a missing tombstone proves nothing. The commit then accepts the copy only if another row
           already refers to it. An engine may limit its search for that row to the same bucket.

        Raises: BlobCondemned.
        """

    @abstractmethod
    def move_part(self, upload_id: str, part: Part, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Update a part of a multipart upload to refer to the blob `new`, which is a copy of the part's current blob.

        Return whether the part refers to the copy afterwards. This method follows the same rules as `move_blob()`, and
        also returns False if the upload was aborted.

        `part` is the part as the caller read it. The change applies to the upload and to every object that was
        assembled from the upload. A concurrent CompleteMultipartUpload is not affected.
        """

    @abstractmethod
    def remember_backend(self, name: str) -> None:
        """Permanently record the name of a storage backend, so that `backends` returns it. Safe to repeat."""

    @abstractmethod
    def backends(self) -> Sequence[str]:
        """Return the sorted names of all backends that this store has ever had, except the main one."""
