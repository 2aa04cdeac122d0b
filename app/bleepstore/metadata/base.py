"""The interface that every metadata engine implements: `MetadataStore`, with its errors and limits.

An engine stores buckets and their configuration documents, object versions, multipart uploads and their parts, garbage
records, the change log and leases. These rules apply to all of its methods:

 * Each method is one atomic step that checks its own preconditions (I3, I7). It is safe to repeat with the same `op_id`.
 * An S3 error means that nothing has changed. The exception is `OutcomeUnknown`: the change may have happened (I9).
 * Methods may block, but an engine that runs under gevent must not block the gevent hub (I8).
 * Results are ordered by the UTF-8 bytes of their keys (I6).
 * A read sees every commit that was acknowledged before the read began.

`MetadataStore` inherits required methods from `interface/` and optional ones from `features/`. The tests in
tests/contract/ check every engine against the whole interface.
"""

from __future__ import annotations

import secrets
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from math import inf
from typing import Literal, overload

from bleepstore import runtime
from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import (
    BlobRef,
    Bucket,
    BucketQuery,
    Change,
    Condition,
    Garbage,
    GarbageKind,
    Health,
    Listed,
    ListedVersion,
    ListQuery,
    Lookup,
    NewBucket,
    NewVersion,
    Page,
    Part,
    Published,
    Removal,
    Removed,
    Upload,
    UploadQuery,
    Usage,
    Version,
    VersionChange,
    Versioning,
    VersionQuery,
)
from bleepstore.metadata.features.annotations import Annotations
from bleepstore.metadata.features.append import Appending
from bleepstore.metadata.features.identities import Identities
from bleepstore.metadata.features.lifecycle import Aging
from bleepstore.metadata.features.quotas import Quotas
from bleepstore.metadata.features.rename import Renaming
from bleepstore.metadata.features.snapshot import CopiedBlob, MetadataCopy

GARBAGE_SLICE_MAX = 100  # rows that one batch of the sweep may touch
CHANGES_PAGE_MAX = 1_000
RACES_MAX = 100  # consecutive races that a caller may lose (`attempts_at`)
STORE_NOTE = "store"  # the system property that holds the store's id
STORE_ID_BYTES = 16  # random bytes, written as hexadecimal digits
EditNotes = Callable[[Mapping[str, str]], Mapping[str, str]]


class OutcomeUnknown(ServiceUnavailable):
    """The commit may or may not have happened. The caller must keep the blob and leave its fate to the sweep (I9)."""

    default = "The metadata server did not answer. The outcome is unknown."


@contextmanager
def after_commit() -> Iterator[None]:
    """Convert S3 errors that are raised after a commit into OutcomeUnknown.

    Callers treat any other S3 error as a rejected write, and would delete the blob that was just published.
    """
    try:
        yield
    except S3Error as error:
        raise OutcomeUnknown from error


def attempts_at(what: str) -> Iterator[int]:
    """Yield attempt numbers for a loop that retries whenever another process has changed `what` concurrently.

    Raises: SlowDown after RACES_MAX attempts.
    """
    yield from range(RACES_MAX)
    raise SlowDown(f"Other requests or servers keep changing {what}. Please try again.")


class MetadataUnavailable(ServiceUnavailable):
    """The engine cannot read or write at the moment, and nothing has changed. `advice` tells the operator why."""

    def __init__(self, advice: str) -> None:
        super().__init__("The metadata cannot be used at the moment. Please try again.")
        self.advice = advice


class MetadataDenied(MetadataUnavailable):
    """The database server is reachable, but rejects the configured user, password or database."""


class MetadataMissing(MetadataUnavailable):
    """The database server does not contain a store yet. BleepStore creates one at its first start."""


class BlobCondemned(ServiceUnavailable):
    """The blob cannot be published because the sweep has already condemned it (I3). The client may try again."""


class MetadataStore(Aging, Annotations, Appending, Identities, Quotas, Renaming, ABC):
    """The base class of all metadata engines. An engine describes its capabilities with these attributes:

    * `shared`: several processes may use the same data.
    * `inline_max_bytes`: the largest object body that can be stored in a row.
    * `is_volatile`: the rows are lost when the process ends.
    * `keeps_notes`: `note`, `put_note`, `progress` and `some_blobs` work. Without them, the store cannot check that it
      owns its storage locations.
    * `doubts_copies`: `move_blob` and `move_part` accept `sure_until_s`. Without it, a move copies a blob separately
      for each row that refers to it.
    * `locks`: the engine enforces Object Lock.
    * `is_remote`: the data is on a server that may be temporarily unavailable. `migrate` needs that server, but `open`
      does not.
    * `writes_at_once`: how many concurrent writes one request may have in progress.
    * `backup_advice`: tells the operator how to back up an engine that does not implement `copy`.
    """

    name: str
    shared: bool
    inline_max_bytes: int
    is_volatile = False
    keeps_notes = False
    doubts_copies = False
    locks = False
    is_remote = False
    writes_at_once = 256
    backup_advice = "Use the engine's own backup tools."

    # -- lifecycle -----------------------------------------------------------------------------------------------

    def migrate(self) -> None:  # a no-op for engines without a stored format
        """Convert the stored data to the format of this release.

        Called once at each start, while no other process uses the data. Safe to repeat, and safe to kill at any moment.
        Raises: ServiceUnavailable if a newer release wrote the data.
        """

    @abstractmethod
    def open(self) -> None:
        """Make the engine ready for use.

        Called after the fork, once per process; an engine may start its own threads here.
        """

    def open_existing(self) -> None:
        """Like `open`, but never create a store on a database server. Raises: MetadataMissing if there is none."""
        self.open()

    @abstractmethod
    def close(self) -> None:
        """Release the resources that `open` acquired. Data safety never depends on this call."""

    @contextmanager
    def standing_aside(self) -> Iterator[None]:
        """Return a context in which this process holds no lock that others need, so that it can safely be suspended.

        Entering the context blocks until those locks are released.
        """
        yield

    def settle(self, max_s: float) -> None:  # a no-op for most engines
        """Flush the data files so that a plain copy of them is complete. Take at most `max_s` seconds.

        Called after a clean shutdown, when no process has the engine open. Correctness does not depend on this call,
        and the process may be killed during it. Raises: ServiceUnavailable, OSError.
        """

    def trouble(self) -> str:
        """Return why writes are currently failing, for the log, or "" if they work. Does no I/O and never blocks."""
        return ""

    @abstractmethod
    def check(self) -> Health:
        """Report whether a write would be accepted now. Returns within a second."""

    # -- buckets -------------------------------------------------------------------------------------------------

    @abstractmethod
    def create_bucket(self, new: NewBucket, op_id: str) -> Bucket:
        """Create a bucket. Engines without Object Lock (`locks`) may ignore `new.versioning`.

        Raises: BucketAlreadyOwnedByYou, BucketAlreadyExists (the bucket has another owner).
        """

    @abstractmethod
    def delete_bucket(self, name: str, op_id: str, now_ms: int) -> None:
        """Delete a bucket that has neither versions nor delete markers. Its open uploads become garbage.

        Raises: NoSuchBucket, BucketNotEmpty.
        """

    @abstractmethod
    def bucket(self, name: str) -> Bucket:
        """Return the bucket with this name. Raises: NoSuchBucket."""

    @abstractmethod
    def list_buckets(self, query: BucketQuery) -> Page[Bucket]:
        """Return a page of buckets, ordered by name. Their `documents` are empty."""

    @abstractmethod
    def set_versioning(self, name: str, versioning: Versioning, op_id: str) -> None:
        """Set the bucket's versioning state. Raises: NoSuchBucket."""

    @abstractmethod
    def put_document(self, name: str, kind: str, body: str | None, op_id: str, generation: int | None = None) -> None:
        """Set one of the bucket's configuration documents, or delete it if `body` is None.

        Deleting a missing document is not an error. If `generation` is given, the change applies only while the bucket
        still has that generation, which makes read-modify-write safe. Raises: NoSuchBucket, ConditionalRequestConflict
        (the generation has changed).
        """

    # -- objects -------------------------------------------------------------------------------------------------

    @abstractmethod
    def look_up(self, bucket: str, key: str, version_id: str | None = None, *, inline: bool = False) -> Lookup:
        """Return the bucket and the version `version_id` of `key`, or the current version if no id is given.

        The current version may be a delete marker. With `inline`, an inline version includes its bytes, read from the
        same snapshot. Raises: NoSuchBucket.
        """

    def known(self, bucket: str, key: str, *, inline: bool) -> Lookup | None:
        """Return the result of `look_up` from this process's cache, or None if it is not cached. Never blocks.

        The same object is returned on every call for as long as the cached result is valid.
        """
        return None

    @abstractmethod
    def publish(self, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        """Make a version visible in one commit (I3).

        The previous current version becomes noncurrent. If the new version replaces the "null" version, the old "null"
        version becomes garbage. `modified_ms` is `new.created_ms`, but never earlier than that of the key's newest
        version.

        With `new.completes`, the same commit completes the multipart upload, and parts that are not in the manifest
        become garbage. This raises NoSuchUpload if the upload is already completed, and ConditionalRequestConflict if
        its part list has changed.

        Raises: NoSuchBucket, PreconditionFailed, NoSuchKey (`if_match` without a current object), NoSuchUpload,
        ConditionalRequestConflict, BlobCondemned.
        """

    def publish_all(self, versions: Sequence[NewVersion]) -> None:
        """Publish each version in order, unconditionally. An engine may override this to batch the work.

        Raises: the error of the first version that is rejected. Later versions may still have been published.
        """
        for new in versions:
            self.publish(new, None, secrets.token_hex(16))

    @abstractmethod
    def update_version(
        self, bucket: str, key: str, version_id: str | None, change: VersionChange, op_id: str
    ) -> Version:
        """Change the tags, ACL, lock or attributes of a version, and return the changed version.

        Without `version_id`, the current version is changed. Raises: ConditionalRequestConflict (the lock differs from
        `change.lock.seen`), NoSuchBucket, NoSuchKey, NoSuchVersion (also if the row's sequence is not
        `change.sequence`), MethodNotAllowed (the id names a delete marker).
        """

    @abstractmethod
    def remove(self, removal: Removal, condition: Condition | None, op_id: str) -> Removed:
        """Delete the current object or one version.

        With `version_id`, that version is deleted, and the newest remaining one becomes current. If the version does
        not exist, nothing is written and no error is raised. Without `version_id`, the bucket's versioning state
        decides:

         * Unversioned: the "null" version is deleted.
         * Enabled: a delete marker is added.
         * Suspended: a delete marker with the id "null" replaces the "null" version.

        The condition applies to the current object, or to the version that `version_id` names. If that version is a
        delete marker, every condition that compares a value fails.

        An engine with lifecycle support (`ages`) also checks `removal.newest`; see also `checks_premises`. An engine
        with Object Lock (`locks`) does not delete a version that is protected at `removal.created_ms`. `publish`
        applies the same rule at `new.created_ms`.

        Raises: NoSuchBucket, PreconditionFailed, ObjectLocked; NoSuchKey or NoSuchVersion if the condition needs an
        object and there is none.
        """

    def remove_all(self, removals: Sequence[tuple[Removal, Condition | None, str]]) -> Sequence[Removed | S3Error]:
        """Call `remove` for each (removal, condition, op id), and return the results or S3 errors in the same order.

        Each removal is a separate atomic step. An engine should override this if it can batch the work. Raises: only
        errors that are not S3 errors.
        """

        def outcome(removal: Removal, condition: Condition | None, op_id: str) -> Removed | S3Error:
            try:
                return self.remove(removal, condition, op_id)
            except S3Error as error:
                return error

        return runtime.gather([partial(outcome, *each) for each in removals], self.writes_at_once)

    @overload
    def list_current(self, query: ListQuery) -> Page[Version]: ...
    @overload
    def list_current(self, query: ListQuery, *, brief: Literal[True]) -> Page[Listed]: ...
    @abstractmethod
    def list_current(self, query: ListQuery, *, brief: bool = False) -> Page[Version] | Page[Listed]:
        """Return a page of current objects.

        With `brief`, return only the fields that a listing shows, which is cheaper.

        Raises: NoSuchBucket.
        """

    @overload
    def list_versions(self, query: VersionQuery) -> Page[Version]: ...
    @overload
    def list_versions(self, query: VersionQuery, *, brief: Literal[True]) -> Page[ListedVersion]: ...
    @abstractmethod
    def list_versions(self, query: VersionQuery, *, brief: bool = False) -> Page[Version] | Page[ListedVersion]:
        """Return a page of versions and delete markers: keys ascending, newest first within a key.

        `last_id` is a version id. If the version `after_version_id` has been deleted, the page continues with the next
        older one; see specs/listing.md. Raises: NoSuchBucket.
        """

    # -- multipart uploads ---------------------------------------------------------------------------------------

    @abstractmethod
    def create_upload(self, upload: Upload, op_id: str) -> None:
        """Record a new multipart upload. Raises: NoSuchBucket."""

    @abstractmethod
    def upload(self, bucket: str, key: str, upload_id: str) -> Upload:
        """Return an open upload, or a completed one whose parts an object still uses.

        Raises: NoSuchBucket, NoSuchUpload.
        """

    @abstractmethod
    def put_part(self, bucket: str, key: str, upload_id: str, part: Part, op_id: str) -> None:
        """Add a part to an open upload. If it replaces a part with the same number, the old one becomes garbage.

        Raises: NoSuchBucket, NoSuchUpload, BlobCondemned.
        """

    @abstractmethod
    def parts(self, upload_id: str, first: int, last: int, limit: int) -> Sequence[Part]:
        """Return the parts numbered `first` to `last`, ascending, at most `limit`. An unknown upload has no parts."""

    @abstractmethod
    def abort_upload(self, bucket: str, key: str, upload_id: str, op_id: str, now_ms: int) -> None:
        """Remove an open upload at once; its parts become garbage.

        Raises: NoSuchBucket, NoSuchUpload (also if it is completed).
        """

    @abstractmethod
    def list_uploads(self, query: UploadQuery) -> Page[Upload]:
        """Return a page of open uploads. Raises: NoSuchBucket."""

    @abstractmethod
    def stale_uploads(self, before_ms: int, limit: int) -> Sequence[Upload]:
        """Return open uploads that were created before `before_ms`, oldest first."""

    # -- garbage (specs/crash-only.md shows the life of a blob) --------------------------------------------------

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

    # -- moving blobs between backends ---------------------------------------------------------------------------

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

    # -- system properties ("notes") -----------------------------------------------------------------------------

    def note(self, name: str) -> str | None:
        """Return the value of a system property (a "note": a named string about the store itself), or None.

        In an engine with `keeps_notes`, STORE_NOTE exists from the first `open` on. It holds this store's unique id.
        """
        return None

    def put_note(self, name: str, text: str, expected: str | None) -> bool:
        """Set a system property if its current value is `expected` (None means unset). Return whether it was set."""
        return False

    def progress(self) -> int:
        """Return a counter that grows with every change to an object, and falls only when older metadata is restored.

        An engine without such a counter always returns 0.
        """
        return 0

    def some_blobs(self, backend: str | None, limit: int) -> Sequence[BlobRef]:
        """Return up to `limit` referenced blobs of a backend, in any order. None selects the main backend."""
        return ()

    # -- for fsck, export and the change feed --------------------------------------------------------------------

    @abstractmethod
    def scan_versions(self, after_sequence: int, limit: int, *, inline: bool = False) -> Sequence[Version]:
        """Return the versions of all buckets in sequence order, starting after `after_sequence`."""

    @abstractmethod
    def scan_parts(self, after: tuple[str, int], limit: int) -> Sequence[tuple[str, Part]]:
        """Return (upload id, part) for the parts of all uploads, ordered by upload id and number, starting after
        `after`.
        """

    @abstractmethod
    def verify(self) -> Sequence[str]:
        """Check the engine's data for consistency, and return one sentence for each problem found."""

    def recheck(self) -> Sequence[str]:
        """Verify the data if the last shutdown was not clean and the data has not been checked since.

        Returns problems as `verify` does. An empty result means that nothing is wrong or that no check is due. Call
        this before searching for orphans, because the blobs of lost rows look like orphans. It takes minutes for
        millions of objects, so call it in a scan thread while requests continue. Raises: ServiceUnavailable if the
        check was interrupted and must be repeated later.
        """
        return ()

    @abstractmethod
    def usage(self, largest: int) -> Usage:
        """Return the total usage of all buckets, with details for the `largest` biggest buckets by bytes.

        The result includes every acknowledged commit. An engine may have to count rows, so callers should cache the
        result for longer than the call took.
        """

    def file_bytes(self) -> Mapping[str, int]:
        """Return the sizes of the engine's files: "database", and "wal" for its write-ahead log.

        Empty if it has no files.
        """
        return {}

    @abstractmethod
    def register_consumer(self, name: str) -> int:
        """Start retaining changes for this consumer, and return the sequence after which its changes begin.

        If the consumer is already registered, return its current position.
        """

    @abstractmethod
    def unregister_consumer(self, name: str) -> None: ...

    @abstractmethod
    def changes(self, after_sequence: int, limit: int) -> Sequence[Change]:
        """Return the committed changes after `after_sequence`, in order, at most CHANGES_PAGE_MAX."""

    @abstractmethod
    def acknowledge(self, consumer: str, sequence: int) -> None:
        """Record that the consumer has received all changes up to `sequence`.

        Changes that all consumers have received are deleted later.
        """

    # -- backups -------------------------------------------------------------------------------------------------

    def copy(self, path: str, progress: Callable[[float], object]) -> MetadataCopy:
        """Write a consistent snapshot of all data to the new file `path`, while other processes may keep writing.

        `progress` is called often, with the fraction that is done. Raises: ServiceUnavailable if the engine does not
        support copying.
        """
        raise ServiceUnavailable(f"The metadata engine {self.name} cannot be copied. {self.backup_advice}")

    def restore(self, pieces: Iterable[bytes], edit_notes: EditNotes = dict) -> None:
        """Load the bytes of a `copy` into an empty engine, completely or not at all. Call this before `open`.

        The copy may come from this release or an older one. Leases are not restored. `edit_notes` receives all system
        properties by name, and returns those that the restored store should have. Raises: ServiceUnavailable.
        """
        raise ServiceUnavailable(f"The metadata engine {self.name} cannot be restored from a copy.")

    # -- leases --------------------------------------------------------------------------------------------------

    @abstractmethod
    def lease(self, name: str, holder: str, now_ms: int, ttl_ms: int) -> bool:
        """Acquire or renew a lease for `holder`. Return False while another holder has a valid lease.

        A `ttl_ms` of 0 releases the lease. A lease that expires more than twice `ttl_ms` from now was written with a
        wrong clock, and is not valid.
        """


__all__ = [
    "CHANGES_PAGE_MAX",
    "GARBAGE_SLICE_MAX",
    "RACES_MAX",
    "STORE_ID_BYTES",
    "STORE_NOTE",
    "BlobCondemned",
    "CopiedBlob",
    "EditNotes",
    "GarbageKind",
    "MetadataCopy",
    "MetadataDenied",
    "MetadataMissing",
    "MetadataStore",
    "MetadataUnavailable",
    "OutcomeUnknown",
    "attempts_at",
]
