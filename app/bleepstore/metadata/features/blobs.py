"""The engine interface for garbage collection, and for moving blobs between backends.

specs/crash-only.md describes the life of a blob.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from math import inf

from bleepstore.domain.types import BlobRef, Checksum, Garbage, GarbageKind, Part, Version

GARBAGE_SLICE_MAX = 100  # blobs in one call of `condemn` or `condemn_orphans`
GARBAGE_BATCH_MAX = 1_000  # entries, and parts, in one call of `condemn_each`


class GarbageMethods(ABC):
    """The methods of `MetadataStore` with which the garbage collector and fsck find and clean up unreferenced blobs."""

    @abstractmethod
    def garbage(self, before_ms: int, limit: int) -> Sequence[Garbage]:
        """Return up to `limit` garbage records that were created before the time `before_ms`, oldest first.

        A garbage record is an entry in the garbage collector's queue. It names a blob, an upload or a bucket to clean
        up.
        """

    def count_garbage(self, before_ms: int, limit: int) -> int:
        """Return how many entries `garbage` would return."""
        return len(self.garbage(before_ms, limit))

    def postpone_garbage(self, contents: Sequence[tuple[GarbageKind, str]], now_ms: int) -> None:  # noqa: B027 - optional
        """Restart the grace period of those blobs and manifests that are garbage, because downloads still read them.

        Nothing is written unless one of them is in the queue. Earlier releases see an ordinary entry from `now_ms`.
        Without this method, a download of replaced data must end within the grace period.
        """

    def spare(self, piece: Garbage) -> bool:
        """Stop the garbage queue entry `piece` from deleting a blob that is in use. Return whether that was necessary.

        The garbage collector calls this as a safety check before `condemn()`. The check does a bounded amount of work,
        and normally returns False.

        True means that the engine's bookkeeping was wrong. The engine must correct it in this call, so that `condemn()`
        keeps the blob.
        """
        return False

    @abstractmethod
    def condemn(self, garbage_id: int, now_ms: int) -> Sequence[BlobRef]:
        """Mark a batch of blobs as about to be deleted ("condemned"), and return them for the caller to delete.

        The batch has up to GARBAGE_SLICE_MAX blobs, all from the entry `garbage_id` in the garbage collector's queue.
        An empty result means that the entry has no blobs left. Repeated calls return the same blobs until `forget()` is
        called.

        Once a blob is condemned, no new version may refer to it. If a version or part still uses a queued blob, that
        blob is dropped from the entry instead of being condemned.
        """

    @abstractmethod
    def forget(self, garbage_id: int, blobs: Sequence[BlobRef]) -> None:
        """Remove `blobs` from the entry `garbage_id` in the garbage collector's queue.

        The caller first gets the blobs from `condemn()`, then deletes them from storage, and then calls this method.
        """

    def condemn_each(self, pieces: Sequence[Garbage], now_ms: int) -> Mapping[Garbage, Sequence[BlobRef]]:
        """Do what `condemn` does for up to GARBAGE_BATCH_MAX entries, in a few commits. Return the blobs by entry.

        An entry that needs no work now has no blobs. An engine leaves out the entries that do not suit a batch, or that
        `spare` might have to correct. The caller passes those to `spare` and `condemn`.
        """
        return {}

    def forget_each(self, deleted: Mapping[Garbage, Sequence[BlobRef]]) -> None:
        """Do what `forget` does for entries that `condemn_each` has returned."""
        for piece, blobs in deleted.items():
            self.forget(piece.id, blobs)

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

    def move_blob(self, version: Version, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Update a version's row to refer to the blob `new`, which is a copy of the version's current blob.

        Return whether the row refers to the copy afterwards. The old blob is queued for garbage collection. The row
        keeps its other fields and its position in every ordering, and the change log does not record the move. The call
        is safe to repeat.

        `version` is the row as the caller read it. If the row has since been deleted, or refers to neither the old blob
        nor the copy, nothing changes and the result is False.

        After the deadline `sure_until_s` (a `time.monotonic()` value), an unreferenced copy may have been
        garbage-collected without trace. The copy is then accepted only if another row refers to it, which proves that
        it still exists. An engine need not search other buckets for such a row.

        Raises: BlobCondemned if the garbage collector has marked the copy for deletion, or if the deadline has passed
        and no other row refers to the copy.
        """
        # Why there is a deadline: the copy is unreferenced until this call commits, so the garbage collector may delete
        # it. The collector writes a tombstone first, and the tombstone makes the commit fail. But tombstones expire, so
        # a very late commit could leave the row referring to a deleted copy. The caller therefore chooses a deadline
        # that comes before any such tombstone could expire.
        return self.fill_blob(version, new, None, now_ms, sure_until_s=sure_until_s)

    @abstractmethod
    def fill_blob(
        self, version: Version, new: BlobRef, checksum: Checksum | None, now_ms: int, *, sure_until_s: float = inf
    ) -> bool:
        """Do what `move_blob` does, and set the row's checksum in the same commit, unless `checksum` is None."""

    @abstractmethod
    def move_part(self, upload_id: str, part: Part, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Update a part of a multipart upload to refer to the blob `new`, which is a copy of the part's current blob.

        Return whether the part refers to the copy afterwards. This method follows the same rules as `move_blob()`, and
        also returns False if the upload was aborted. `part` is the part as the caller read it.

        The upload may be in progress or completed. A completed upload's parts can be shared by several objects, and the
        change applies to all of them. A concurrent CompleteMultipartUpload is not affected.
        """

    @abstractmethod
    def shares_parts(self, bucket: str, upload_id: str) -> bool:
        """Return whether a version in another bucket may use the upload's parts."""

    @abstractmethod
    def copy_parts(self, version: Version, numbers: Sequence[int], upload_id: str, expires_ms: int) -> None:
        """Create a completed upload for the version's bucket and key, with copies of some part rows of its upload.

        `numbers` are ascending. The new rows refer to the same blobs. They take several commits, and some are missing
        if the sweep reaches either upload meanwhile, so the caller must read them back. The new upload is in no listing
        and not in the change log. It is garbage from `expires_ms`, unless a version refers to it by then.

        Raises: NoSuchBucket, BlobCondemned.
        """

    @abstractmethod
    def move_manifest(self, version: Version, upload_id: str, now_ms: int) -> bool:
        """Update a version's row to use the same part numbers of an upload that `copy_parts` has created.

        The result and the rules are those of `move_blob`. Raises: BlobCondemned if the sweep has reached that upload.
        """

    @abstractmethod
    def remember_backend(self, name: str) -> None:
        """Permanently record the name of a storage backend, so that `backends` returns it. Safe to repeat."""

    @abstractmethod
    def backends(self) -> Sequence[str]:
        """Return the sorted names of all additional backends (`storage.backends`) that this store has ever had.

        The main backend, which the setting `storage.backend` selects, is not included.
        """
