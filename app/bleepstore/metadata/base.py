"""The contract of a metadata engine.

An engine keeps rows: buckets with their documents, versions, uploads and their parts, garbage, the change log, leases.
Every method is one atomic step that checks its own preconditions (I3, I7) and is safe to repeat with the same `op_id`.
An S3 error is a certain refusal: nothing has changed. `OutcomeUnknown` means that the change may or may not have
happened (I9). Methods may block; an engine that runs under gevent must itself keep the hub free (I8). Every result is
ordered by the UTF-8 bytes of its keys (I6). Every read sees all commits that were acknowledged before it began.

The shared tests in tests/contract/ check every engine against this contract.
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

GARBAGE_SLICE_MAX = 100  # rows that one step of the sweep may touch
CHANGES_PAGE_MAX = 1_000
RACES_MAX = 100  # that one caller may lose in a row (`attempts_at`)
STORE_NOTE = "store"  # the note that holds the store's id
STORE_ID_BYTES = 16  # random bytes, written as hexadecimal digits
EditNotes = Callable[[Mapping[str, str]], Mapping[str, str]]


class OutcomeUnknown(ServiceUnavailable):
    """The commit may or may not have happened: keep the bytes and let the sweep decide (I9)."""

    default = "The metadata server did not answer. The outcome is unknown."


@contextmanager
def after_commit() -> Iterator[None]:
    """Turn S3 errors into OutcomeUnknown. Callers take any other for a refusal, and delete the bytes of the write."""
    try:
        yield
    except S3Error as error:
        raise OutcomeUnknown from error


def attempts_at(what: str) -> Iterator[int]:
    """Bound a loop that begins again when another process has changed `what` since it was read.

    Raises: SlowDown, in place of another attempt after RACES_MAX.
    """
    yield from range(RACES_MAX)
    raise SlowDown(f"Other requests or servers keep changing {what}. Please try again.")


class MetadataUnavailable(ServiceUnavailable):
    """The engine cannot read or write at present, and nothing has changed. `advice` tells the operator why."""

    def __init__(self, advice: str) -> None:
        super().__init__("The metadata cannot be used at the moment. Please try again.")
        self.advice = advice


class MetadataDenied(MetadataUnavailable):
    """The database server answers, but refuses the configured user, password or database."""


class MetadataMissing(MetadataUnavailable):
    """The database server has no store yet. The first start creates it."""


class BlobCondemned(ServiceUnavailable):
    """The sweep has condemned the blob that was to be published (I3). The client may try again."""


class MetadataStore(Aging, Annotations, Appending, Identities, Quotas, Renaming, ABC):
    """A metadata engine.

    `shared`: several processes may use the same data. `inline_max_bytes`: the largest body that a row may carry.
    `is_volatile`: the rows are lost when the process ends. `keeps_notes`: `note`, `put_note`, `progress` and
    `some_blobs` work; without them the store cannot recognise the places that hold its blobs. `doubts_copies`:
    `move_blob` and `move_part` take `sure_until_s`; with other engines, a move makes a separate copy of a blob for each
    row. `is_remote`: the data are on a server, which may be away for a while. `migrate` needs it, and `open` does not.
    `writes_at_once`: how many writes one request may begin before the first of them has ended. `backup_advice`: how to
    back up the data of an engine without `copy`.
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

    def migrate(self) -> None:  # an engine without a layout on disk has nothing to do
        """Bring the stored data to this version's layout.

        Called once at each start, while no other process uses the data. Safe to repeat, and safe to kill at any moment.
        Raises: ServiceUnavailable if the layout is newer than this version.
        """

    @abstractmethod
    def open(self) -> None:
        """Make the engine ready for use.

        Called after the fork, once per process; an engine may start its own threads here.
        """

    def open_existing(self) -> None:
        """As `open`, but begin no store on a database server. Raises: MetadataMissing if it has none."""
        self.open()

    @abstractmethod
    def close(self) -> None:
        """Release what `open` acquired. Safety never depends on this call."""

    @contextmanager
    def standing_aside(self) -> Iterator[None]:
        """Return a context in which no other process waits for this one, so that this process may be suspended.

        Entering blocks until that is so.
        """
        yield

    def settle(self, max_s: float) -> None:  # most engines have nothing to do
        """Bring the data files into a state in which a copy of them is complete, within `max_s`.

        Called after an orderly shutdown, when no process has the engine open. Nothing depends on this call, and the
        process may be killed during it. Raises: ServiceUnavailable, OSError.
        """

    def trouble(self) -> str:
        """Return why writes fail at present, for the log; empty if they do not. Does no I/O and never waits."""
        return ""

    @abstractmethod
    def check(self) -> Health:
        """Return whether a write would be accepted now. Answers within a second."""

    # -- buckets -------------------------------------------------------------------------------------------------

    @abstractmethod
    def create_bucket(self, new: NewBucket, op_id: str) -> Bucket:
        """Create a bucket. Engines without `locks` may ignore `new.versioning`.

        Raises: BucketAlreadyOwnedByYou, BucketAlreadyExists (it has another owner).
        """

    @abstractmethod
    def delete_bucket(self, name: str, op_id: str, now_ms: int) -> None:
        """Delete a bucket that has neither versions nor delete markers. Its open uploads become garbage.

        Raises: NoSuchBucket, BucketNotEmpty.
        """

    @abstractmethod
    def bucket(self, name: str) -> Bucket:
        """Raises: NoSuchBucket."""

    @abstractmethod
    def list_buckets(self, query: BucketQuery) -> Page[Bucket]:
        """Return a page of buckets, ordered by name. Their `documents` are empty."""

    @abstractmethod
    def set_versioning(self, name: str, versioning: Versioning, op_id: str) -> None:
        """Raises: NoSuchBucket."""

    @abstractmethod
    def put_document(self, name: str, kind: str, body: str | None, op_id: str, generation: int | None = None) -> None:
        """Set one of the bucket's documents, or delete it if `body` is None.

        Deleting a document that does not exist is no error. With `generation`, nothing changes unless the bucket still
        has it, so that a document can be edited. Raises: NoSuchBucket, ConditionalRequestConflict (another generation).
        """

    # -- objects -------------------------------------------------------------------------------------------------

    @abstractmethod
    def look_up(self, bucket: str, key: str, version_id: str | None = None, *, inline: bool = False) -> Lookup:
        """Return the bucket with the current version of `key`, or with the one that has the given id.

        The current version may be a delete marker. With `inline`, an inline version includes its bytes, read from the
        same snapshot. Raises: NoSuchBucket.
        """

    def known(self, bucket: str, key: str, *, inline: bool) -> Lookup | None:
        """Return what `look_up` would return now if this process has it in memory, else None. Never waits.

        Returns the same object each time, as long as nothing about it has changed.
        """
        return None

    @abstractmethod
    def publish(self, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        """Make a version visible in one commit (I3).

        The version that was current becomes noncurrent. If the new version replaces the "null" version, that one
        becomes garbage. `modified_ms` is `new.created_ms`, but never earlier than that of the key's newest version.

        With `new.completes`, the same commit completes the upload, and its parts outside the manifest become garbage.
        If the upload is already completed, this raises NoSuchUpload; if its part list has changed,
        ConditionalRequestConflict.

        Raises: NoSuchBucket, PreconditionFailed, NoSuchKey (`if_match` without a current object), NoSuchUpload,
        ConditionalRequestConflict, BlobCondemned.
        """

    def publish_all(self, versions: Sequence[NewVersion]) -> None:
        """Call `publish` for each version in this order, without a condition. An engine may do many at a lower cost.

        Raises: the refusal of the first version that is refused. Later ones may be published all the same.
        """
        for new in versions:
            self.publish(new, None, secrets.token_hex(16))

    @abstractmethod
    def update_version(
        self, bucket: str, key: str, version_id: str | None, change: VersionChange, op_id: str
    ) -> Version:
        """Change the tags, the ACL, the lock or the attributes of the current version or of the one with the given id.

        Return the changed version. Raises: ConditionalRequestConflict (the lock is not `change.lock.seen`), NoSuchBucket, NoSuchKey, NoSuchVersion (also if the row's sequence is not
        `change.sequence`), MethodNotAllowed (the id names a delete marker).
        """

    @abstractmethod
    def remove(self, removal: Removal, condition: Condition | None, op_id: str) -> Removed:
        """Delete the current object or one version.

        With `version_id`, that version is deleted, and the newest remaining one becomes current. If it does not exist,
        nothing is written and no error is raised. Without `version_id`, the bucket's versioning decides:

        * Unversioned: the "null" version is deleted.
        * Enabled: a delete marker is added.
        * Suspended: a delete marker with the id "null" replaces the "null" version.

        The condition applies to the current object, or to the version that `version_id` names. A delete marker named by
        its id fails every condition that compares.

        An engine that `ages` also checks `removal.newest`. One that `locks` refuses to delete a version whose lock
        protects it at `removal.created_ms`, and so does `publish` at `new.created_ms`. See also `checks_premises`.
        Raises: NoSuchBucket, PreconditionFailed, ObjectLocked; NoSuchKey or NoSuchVersion if the condition needs an
        object and there is none.
        """

    def remove_all(self, removals: Sequence[tuple[Removal, Condition | None, str]]) -> Sequence[Removed | S3Error]:
        """Call `remove` for each removal, with its condition and op id.

        Return the results or S3 errors in the same order. Each removal is an atomic step of its own. An engine should
        override this if it can do many at a lower cost than one by one. Raises: errors that are not S3 errors.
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
        """Return a page of current objects: whole rows, or with `brief` only what a listing shows, which is cheaper.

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
        """Raises: NoSuchBucket."""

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
        """Compare a piece of garbage with the live rows, at a bounded cost. The sweep calls this before `condemn`.

        Return True if `condemn` would have given up bytes that a row needs, which means that the engine's bookkeeping
        was wrong. It is corrected then, so that `condemn` keeps these bytes.
        """
        return False

    @abstractmethod
    def condemn(self, garbage_id: int, now_ms: int) -> Sequence[BlobRef]:
        """Condemn up to GARBAGE_SLICE_MAX blobs of one piece of garbage and return them.

        The caller may now delete them. From here on no publish accepts these blobs. Blobs to which a row refers again
        are dropped from the garbage instead. Repeated calls return the same blobs until `forget`. An empty result means
        that this piece of garbage is finished.
        """

    @abstractmethod
    def forget(self, garbage_id: int, blobs: Sequence[BlobRef]) -> None:
        """Drop the rows that led to these blobs, which the caller has deleted."""

    @abstractmethod
    def condemn_orphans(self, blobs: Sequence[BlobRef], now_ms: int) -> Sequence[BlobRef]:
        """Condemn those of the given blobs to which neither a row nor garbage refers, and return them.

        Takes at most GARBAGE_SLICE_MAX blobs.
        """

    @abstractmethod
    def unreferenced(self, blobs: Sequence[BlobRef]) -> Sequence[BlobRef]:
        """Return the blobs that `condemn_orphans` would return, without condemning them. For fsck."""

    @abstractmethod
    def expire_condemned(self, before_ms: int, limit: int) -> int:
        """Forget blobs that were condemned before `before_ms`, at most `limit`, and return how many.

        `before_ms` must be so long ago that no publish of such a blob can still be under way.
        """

    # -- moving bytes between back ends --------------------------------------------------------------------------

    @abstractmethod
    def move_blob(self, version: Version, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Make a row refer to a copy of its blob; the old blob becomes garbage.

        Return whether the row now refers to the copy. `version` is the row as it was read. If the row is gone or refers
        to yet another blob, nothing changes and the result is False. The row's other fields and its place in every
        order stay the same, and the change feed does not record the move. Safe to repeat.

        After `sure_until_s`, on this machine's monotonic clock, the copy may have been swept so long ago that no record
        of it is left. It is then accepted only if a row already refers to it, which the same commit checks; an engine
        may consider only the rows of the same bucket. Raises: BlobCondemned.
        """

    @abstractmethod
    def move_part(self, upload_id: str, part: Part, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        """Do the same as `move_blob` for a part of an upload.

        `part` is the part as it was read. The change holds for the upload and for every object that has its parts as
        content. Also returns False if the upload was aborted. A CompleteMultipartUpload that is under way is not
        disturbed.
        """

    @abstractmethod
    def remember_backend(self, name: str) -> None:
        """Add a name to those that `backends` returns. It is never removed. Safe to repeat."""

    @abstractmethod
    def backends(self) -> Sequence[str]:
        """Return the names of all back ends that this store has ever had besides its main one, ascending."""

    # -- notes of the store about itself -------------------------------------------------------------------------

    def note(self, name: str) -> str | None:
        """Return the text that was last stored under a name, or None.

        In an engine that keeps notes, STORE_NOTE exists from the first `open` on. It holds this store's unique id.
        """
        return None

    def put_note(self, name: str, text: str, expected: str | None) -> bool:
        """Store a text if the present one is `expected` (None: there is none yet). Return whether it was stored."""
        return False

    def progress(self) -> int:
        """Return a number that grows with every change of an object. It falls only when older metadata are restored.

        An engine without such a number always returns 0.
        """
        return 0

    def some_blobs(self, backend: str | None, limit: int) -> Sequence[BlobRef]:
        """Return up to `limit` blobs to which rows refer, in any order.

        They are those of a named back end, or of the main one if `backend` is None.
        """
        return ()

    # -- for fsck, export and the change feed --------------------------------------------------------------------

    @abstractmethod
    def scan_versions(self, after_sequence: int, limit: int, *, inline: bool = False) -> Sequence[Version]:
        """Return the rows of all buckets, ordered by sequence, from the first one after `after_sequence`."""

    @abstractmethod
    def scan_parts(self, after: tuple[str, int], limit: int) -> Sequence[tuple[str, Part]]:
        """Return the parts of all uploads in order of (upload id, number), from the first one after `after`.

        Each part comes with its upload id.
        """

    @abstractmethod
    def verify(self) -> Sequence[str]:
        """Return the problems that the engine finds in its own data, one sentence each.

        An empty result means sound data.
        """

    def recheck(self) -> Sequence[str]:
        """Verify the data if the last server did not shut down in good order and nobody has checked them since.

        Returns problems as `verify` does; an empty result means that nothing is wrong or that no check is due. Call
        this before looking for orphans: if rows are missing, their blobs look like orphans. It takes minutes for
        millions of objects, so call it in a scan thread; requests continue meanwhile. Raises: ServiceUnavailable if the
        check was interrupted and must be repeated later.
        """
        return ()

    @abstractmethod
    def usage(self, largest: int) -> Usage:
        """Return what all buckets hold, and details of the `largest` buckets with the most bytes.

        Includes every acknowledged commit. An engine may read counters or count rows, so callers should keep a result
        for longer than it took to get.
        """

    def file_bytes(self) -> Mapping[str, int]:
        """Return the sizes of the engine's files: "database", and "wal" for its write-ahead log.

        Empty if it has no files.
        """
        return {}

    @abstractmethod
    def register_consumer(self, name: str) -> int:
        """Keep changes for this consumer from now on, and return the sequence after which its changes begin.

        For a consumer that is already registered, return its present mark.
        """

    @abstractmethod
    def unregister_consumer(self, name: str) -> None: ...

    @abstractmethod
    def changes(self, after_sequence: int, limit: int) -> Sequence[Change]:
        """Return the committed changes after `after_sequence`, in order, at most CHANGES_PAGE_MAX."""

    @abstractmethod
    def acknowledge(self, consumer: str, sequence: int) -> None:
        """Record that the consumer has received everything up to `sequence`.

        What all consumers have received is deleted later.
        """

    # -- backups -------------------------------------------------------------------------------------------------

    def copy(self, path: str, progress: Callable[[float], object]) -> MetadataCopy:
        """Copy all data, as of one moment, to the new file `path`. Others may write meanwhile.

        `progress` is called often, with the fraction that is done. Raises: ServiceUnavailable if the engine cannot be
        copied.
        """
        raise ServiceUnavailable(f"The metadata engine {self.name} cannot be copied. {self.backup_advice}")

    def restore(self, pieces: Iterable[bytes], edit_notes: EditNotes = dict) -> None:
        """Load the bytes of a `copy` into an engine that has no data, completely or not at all.

        The copy may be from this version or an older one. Call this before `open`. Leases are not restored.
        `edit_notes` receives all notes by name and returns those that the restored store is to have. Raises:
        ServiceUnavailable.
        """
        raise ServiceUnavailable(f"The metadata engine {self.name} cannot be restored from a copy.")

    # -- leases --------------------------------------------------------------------------------------------------

    @abstractmethod
    def lease(self, name: str, holder: str, now_ms: int, ttl_ms: int) -> bool:
        """Take or renew a lease. Return False while another holder's lease is in force.

        A `ttl_ms` of 0 gives the lease up. A lease that ends more than twice `ttl_ms` from now was written while a
        clock was wrong, and is not in force.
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
