"""Data types for object versions, their content, requests to write or delete them, and multipart uploads."""

from __future__ import annotations

import enum
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple, NewType

from bleepstore.domain.acl import Acl
from bleepstore.domain.encryption import Encryption, Seal
from bleepstore.domain.object_lock import Lock, LockChange
from bleepstore.domain.types.store import Bucket, Versioning
from bleepstore.util.frozen import frozen_dataclass

# A reference to a blob in a storage backend. Only the backend that created it may interpret it.
BlobRef = NewType("BlobRef", str)


ORIGIN_MARK = "@"  # starts a reference to bytes that are in the bucket's origin, and in no backend

NULL_VERSION = "null"

ANY_SEQUENCE = -1  # as `Guard.newest`: only the bucket must be unchanged


@frozen_dataclass
class FileSpan:
    """The bytes [offset, offset + length) of an open file. The code that sends the body must close `fd`."""

    fd: int
    offset: int
    length: int
    is_cached: bool = False  # all its pages were in the page cache a moment ago


# The body of a response. If it is an iterator with a `close` method, the code that sends it must call that method.
Body = bytes | FileSpan | Iterator[bytes]


class Checksum(NamedTuple):
    """An S3 checksum. `algorithm` is S3's name for it, such as "CRC64NVME".

    `value` is base64. A composite value ends in "-N", as in S3.
    """

    algorithm: str
    value: str
    type: str = "FULL_OBJECT"  # or "COMPOSITE"


class Restored(NamedTuple):
    """The state of a RestoreObject request for an object.

    A storage class can have its own backend. Restoring an object transfers its bytes from there to the bucket's
    backend, where they stay until `until_ms`. `is_done` is false while the transfer is in progress.
    """

    until_ms: int
    is_done: bool = False


class Attributes(NamedTuple):
    """The metadata that a client stores with an object and gets back unchanged.

    `replication` is the version's replication state, or "" if it has none. Its first word is the value of
    x-amz-replication-status, and the rest belongs to the sender. No other version inherits it.
    """

    headers: tuple[tuple[str, str], ...] = ()  # Content-Type, Cache-Control, …: canonical name, value as received
    user_metadata: tuple[tuple[str, str], ...] = ()  # lower-case names, without "x-amz-meta-"
    storage_class: str = "STANDARD"
    website_redirect: str | None = None
    restored: Restored | None = None  # set by the server
    replication: str = ""  # set by the server

    @property
    def replication_status(self) -> str:
        return self.replication.partition(" ")[0]


REPLICA = "REPLICA"  # the replication status of a version that another server has sent


class ReplicationChange(NamedTuple):
    """A change of `Attributes.replication`. Unless `seen` is None, the stored state must still be `seen`."""

    seen: str | None
    new: str


Tags = tuple[tuple[str, str], ...]


@frozen_dataclass
class PartRun:
    """A run of `count` consecutively numbered parts, starting at `first_number`, each of `size_bytes`."""

    first_number: int
    count: int
    size_bytes: int


@frozen_dataclass
class Manifest:
    """The ordered list of uploaded parts that make up an object. Copies of the object share its manifest."""

    upload_id: str
    runs: tuple[PartRun, ...]

    @property
    def parts_count(self) -> int:
        return sum(run.count for run in self.runs)


class Content(NamedTuple):
    """Where a version's bytes are stored: in one `blob`, in the parts of a `manifest`, or `inline` in the metadata.

    A delete marker has none of these. If `is_inline` is true but `inline` is None, the bytes are stored inline but the
    query did not load them.
    """

    blob: BlobRef | None = None
    manifest: Manifest | None = None
    is_inline: bool = False
    inline: bytes | None = None

    @property
    def origin_ref(self) -> BlobRef | None:
        """The reference, if only the bucket's origin has the bytes. No other row may get it (I19)."""
        return self.blob if self.blob is not None and self.blob[0] == ORIGIN_MARK and ":" in self.blob else None


class Guard(NamedTuple):
    """What the server has read before it changes a key. The commit fails if any of that has changed.

    Only a commit with a guard may change a read-only bucket.
    """

    bucket_id: int
    generation: int
    newest: int | None  # the key's highest sequence number, or None if it has neither a version nor a delete marker

    def matches(self, bucket_id: int, generation: int, newest: int | None) -> bool:
        return (self.bucket_id, self.generation) == (bucket_id, generation) and self.newest in (newest, ANY_SEQUENCE)


class Replacement(NamedTuple):
    """The times at which a replica replaces its key's null version. The replica's own time is the sender's choice."""

    now_ms: int  # the grace period of the old content starts here
    locks_at_ms: int  # as in `Removal`


class NewVersion(NamedTuple):
    """A new object version that is about to be committed to the metadata.

    Unless the bucket has versioning enabled, the metadata engine replaces `version_id` with "null".

    A replica (`is_replica`) keeps `version_id` and `created_ms` as given. It may be a delete marker, with no content.
    """

    bucket: str
    key: str
    version_id: str
    owner_id: str
    created_ms: int
    size_bytes: int
    etag: str
    content: Content
    attributes: Attributes = Attributes()
    tags: Tags = ()
    acl: Acl | None = None  # None means private to the owner
    checksum: Checksum | None = None
    # Set only by CompleteMultipartUpload: the upload, and the revision of its part list that was validated. If the list
    # has changed since, the publish is rejected.
    completes: Completion | None = None
    lock: Lock | None = None
    encryption: Encryption | None = None  # also applies to inline content
    writer: str | None = None  # the user whose quota is charged; None means the owner
    is_replica: bool = False
    replaces: Replacement | None = None  # only for a replica with the id "null", and only with a condition
    guard: Guard | None = None
    modified_ms: int | None = None  # only with a guard: the row's exact time, even if the row before it has a later one

    @property
    def is_delete_marker(self) -> bool:
        return not any(self.content)


@frozen_dataclass
class Completion:
    upload_id: str
    revision: int


class Version(NamedTuple):
    """A stored version of an object, or a delete marker. A key's versions are ordered by `sequence`.

    A version gets a higher `sequence` if an older replica of its key arrives later.
    """

    bucket: str
    key: str
    version_id: str
    sequence: int
    is_current: bool
    is_delete_marker: bool
    owner_id: str
    modified_ms: int
    size_bytes: int = 0
    etag: str = ""
    content: Content = Content()
    attributes: Attributes = Attributes()
    tags: Tags = ()
    acl: Acl | None = None
    checksum: Checksum | None = None
    lock: Lock | None = None
    encryption: Encryption | None = None  # also applies to inline content
    writer: str | None = None  # the user whose quota is charged; None means the owner

    @property
    def storage_class(self) -> str:
        return self.attributes.storage_class

    @property
    def checksum_algorithm(self) -> str | None:
        return self.checksum.algorithm if self.checksum is not None else None

    @property
    def checksum_type(self) -> str | None:
        return self.checksum.type if self.checksum is not None else None


@dataclass(slots=True)
class Lookup:
    """The result of looking up an object: its bucket and its version, both read from one metadata snapshot.

    `version` is None if the object key or version id does not exist.

    An engine may return the same instance until the object or its bucket changes. The server keeps two results of a read
    in it, which later reads then share: the serialised response headers that are the same for every caller
    (`described`), and whether the inline bytes have matched their digest (`is_verified`).
    """

    bucket: Bucket
    version: Version | None
    described: str | None = field(default=None, compare=False, repr=False)
    is_verified: bool = field(default=False, compare=False, repr=False)


class Published(NamedTuple):
    version_id: str
    sequence: int
    modified_ms: int
    versioning: Versioning  # the bucket's state at the commit, which decides whether the response has a version id


class Premise(NamedTuple):
    """The facts on which a lifecycle rule based its decision to remove a version.

    These facts can change before the removal commits. The metadata engine therefore checks them again in the commit,
    and removes the version only if they are all still true.
    """

    generation: int  # the bucket's generation counter; if it still matches, the lifecycle rules have not changed
    sequence: int  # identifies the version, which a version id cannot do because the id "null" is reused
    tags: Tags = ()  # the version must still have exactly these tags
    # The minimum number of newer versions that the key must have. 0 is special: the key must have no newer version.
    # With any other value, the version `Removal.newest` must also still exist, which proves that the version to be
    # removed has not become current in the meantime.
    newer_min: int = 0
    is_alone: bool = False  # if true, the key must have no older version


class Removal(NamedTuple):
    """The arguments of DeleteObject, which deletes the version `version_id` or, if that is None, the current object.

    The optional fields `newest` and `premise` are preconditions that guard against concurrent changes to the key. If
    either is not met, the removal raises PreconditionFailed.
    """

    bucket: str
    key: str
    version_id: str | None
    marker_id: str  # the id of the delete marker, if one is added
    owner_id: str  # the owner of the delete marker
    created_ms: int
    # The key's highest sequence number (of a version or delete marker) when the caller read the key. Suppose it was 7:
    #  * Deleting the current object requires that the highest number is still 7.
    #  * Deleting a specific version, say 5, requires that it is 7 or more. If it is lower, newer versions have been
    #    deleted, so 5 may have become current since the caller chose it.
    newest: int | None = None
    bypasses_governance: bool = False
    date_ms: int | None = None  # the time for object lock checks (`Store.date_ms`); defaults to `created_ms`
    premise: Premise | None = None  # set by lifecycle rules
    replication: str = ""  # the replication state of the delete marker, if one is added
    guard: Guard | None = None

    @property
    def locks_at_ms(self) -> int:
        """The time at which Object Lock is evaluated. The removal fails if the version is protected at that time."""
        return self.created_ms if self.date_ms is None else self.date_ms


class Removed(NamedTuple):
    """The result of DeleteObject. `version_id` identifies the delete marker added or the version removed, if any."""

    versioning: Versioning
    version_id: str | None = None
    is_delete_marker: bool = False  # a delete marker was added or removed


@frozen_dataclass
class Condition:
    """The preconditions of a write or delete. The metadata engine checks them atomically with the commit.

    They apply to the current object or, if a specific version is being deleted, to that version. If the current version
    is a delete marker, the object counts as absent.

    The field `if_match` holds unquoted ETags, or ("*",) for `If-Match: *`. The field `if_none_match` holds only ETags,
    because `If-None-Match: *` sets `if_none_match_any` instead. Dates are in whole seconds.
    """

    if_none_match_any: bool = False
    if_match: tuple[str, ...] | None = None
    if_match_size_bytes: int | None = None
    if_match_modified_s: int | None = None
    if_none_match: tuple[str, ...] = ()
    if_modified_since_s: int | None = None
    if_unmodified_since_s: int | None = None

    @property
    def needs_object(self) -> bool:
        """Whether the condition can hold only if the object exists."""
        asked = (self.if_match, self.if_match_size_bytes, self.if_match_modified_s, self.if_modified_since_s)
        return any(each is not None for each in asked)

    @property
    def compares(self) -> bool:
        """Whether the condition tests the object's ETag, size or date, and not just its existence."""
        if self.if_match not in (None, ("*",)) or self.if_none_match:
            return True
        asked = (
            self.if_match_size_bytes,
            self.if_match_modified_s,
            self.if_modified_since_s,
            self.if_unmodified_since_s,
        )
        return any(each is not None for each in asked)

    def holds_for(self, version: Version) -> bool:
        """Return whether an object meets the condition."""
        tags, modified_s = self.if_match, version.modified_ms // 1000
        return (
            not self.if_none_match_any
            and (tags is None or "*" in tags or version.etag in tags)
            and version.etag not in self.if_none_match
            and self.if_match_size_bytes in (None, version.size_bytes)
            and self.if_match_modified_s in (None, modified_s)
            and (self.if_modified_since_s is None or modified_s > self.if_modified_since_s)
            and (self.if_unmodified_since_s is None or modified_s <= self.if_unmodified_since_s)
        )


@frozen_dataclass
class VersionChange:
    """An update to a version's metadata, such as its tags or ACL. The ETag and Last-Modified do not change.

    If a field is None, the version keeps its existing value for that field.

    The field `sequence` is a precondition rather than a new value. It is the sequence number that the version had when
    the request was authorised. If the version has been overwritten since, the update is not applied. An engine
    that renumbers versions checks it only for the id "null", or if no id is given, because other ids are not reused.

    The replication state changes only through `replication`. The state inside `attributes` is ignored.
    """

    tags: Tags | None = None
    acl: Acl | None = None
    sequence: int | None = None
    lock: LockChange | None = None
    attributes: Attributes | None = None
    replication: ReplicationChange | None = None
    is_written_through: bool = False  # a writable origin has agreed, so the bucket may be read-only

    @property
    def is_bookkeeping(self) -> bool:
        """Whether only the replication state changes. The change feed omits such a change."""
        others = (self.tags, self.acl, self.lock, self.attributes)
        return self.replication is not None and all(each is None for each in others)


class UploadState(enum.StrEnum):
    OPEN = "open"
    COMPLETED = "completed"


@frozen_dataclass
class Upload:
    upload_id: str
    bucket: str
    key: str
    owner_id: str
    initiator_id: str
    created_ms: int
    attributes: Attributes = Attributes()
    tags: Tags = ()
    acl: Acl | None = None
    checksum_algorithm: str | None = None
    checksum_type: str | None = None
    state: UploadState = UploadState.OPEN
    revision: int = 0  # increases with every change to the part list
    completed: CompletedUpload | None = None
    lock: Lock | None = None
    encryption: Encryption | None = None
    writer: str | None = None  # as in `NewVersion`


@frozen_dataclass
class CompletedUpload:
    """The result of CompleteMultipartUpload.

    It is stored for as long as the upload's parts exist, so that a retried request gets the same response.
    """

    etag: str
    version_id: str
    versioning: Versioning
    runs: tuple[PartRun, ...]
    checksum: Checksum | None = None


@frozen_dataclass
class Part:
    number: int
    size_bytes: int
    etag: str  # the MD5 in hexadecimal, or random digits of the same length
    modified_ms: int
    blob: BlobRef
    checksum: Checksum | None = None
    seal: Seal | None = None  # set if the upload is encrypted
