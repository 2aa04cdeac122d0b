"""Data types for objects: versions and their content, the mutations on them, and multipart uploads."""

from __future__ import annotations

import enum
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple, NewType

from bleepstore.domain.acl import Acl
from bleepstore.domain.encryption import Encryption, Seal
from bleepstore.domain.object_lock import Lock, LockChange
from bleepstore.domain.types.store import Bucket, Versioning

# Refers to one blob of a storage back end. Opaque to all code but the back end that made it.
BlobRef = NewType("BlobRef", str)


NULL_VERSION = "null"


@dataclass(frozen=True, slots=True)
class FileSpan:
    """The bytes [offset, offset + length) of an open file. The sender of the body closes `fd`."""

    fd: int
    offset: int
    length: int


# The body of a response. Its sender closes an iterator that has a method `close`.
Body = bytes | FileSpan | Iterator[bytes]


class Checksum(NamedTuple):
    """`value` is base64; a composite one ends in "-N", as in S3. `algorithm` is S3's name, such as "CRC64NVME"."""

    algorithm: str
    value: str
    type: str = "FULL_OBJECT"  # or "COMPOSITE"


class Restored(NamedTuple):
    """An object of a storage class with its own back end, whose bytes are back on that of its bucket until `until_ms`.

    `is_done` is false as long as they are on their way.
    """

    until_ms: int
    is_done: bool = False


class Attributes(NamedTuple):
    """What a client stores with an object besides its bytes, and gets back unchanged."""

    headers: tuple[tuple[str, str], ...] = ()  # Content-Type, Cache-Control, …: canonical name, value as received
    user_metadata: tuple[tuple[str, str], ...] = ()  # name without "x-amz-meta-", lower case
    storage_class: str = "STANDARD"
    website_redirect: str | None = None
    restored: Restored | None = None  # set by the server


Tags = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class PartRun:
    """`count` parts, numbered consecutively from `first_number`, of `size_bytes` each."""

    first_number: int
    count: int
    size_bytes: int


@dataclass(frozen=True, slots=True)
class Manifest:
    """The parts of an upload, in order, as the content of an object. Copies of the object share its manifest."""

    upload_id: str
    runs: tuple[PartRun, ...]

    @property
    def parts_count(self) -> int:
        return sum(run.count for run in self.runs)


class Content(NamedTuple):
    """Where a version's bytes are: in `blob`, in the parts of `manifest`, or inline. A delete marker has none of these.

    If `is_inline` is true and `inline` is None, the version was read without its bytes.
    """

    blob: BlobRef | None = None
    manifest: Manifest | None = None
    is_inline: bool = False
    inline: bytes | None = None


class NewVersion(NamedTuple):
    """A version to be published. Unless versioning is enabled, the engine replaces `version_id` by "null"."""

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
    acl: Acl | None = None  # None: private to the owner
    checksum: Checksum | None = None
    # Only for CompleteMultipartUpload: the upload, and the revision of its part list that was validated. If the list
    # has changed since, the publish is refused.
    completes: Completion | None = None
    lock: Lock | None = None
    encryption: Encryption | None = None  # of the content's bytes, inline ones included
    writer: str | None = None  # whose quota it counts towards; None: the owner's


@dataclass(frozen=True, slots=True)
class Completion:
    upload_id: str
    revision: int


class Version(NamedTuple):
    """One row: a version of an object, or a delete marker. `sequence` orders the versions of a key, never a clock."""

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
    encryption: Encryption | None = None  # of the content's bytes, inline ones included
    writer: str | None = None  # whose quota it counts towards; None: the owner's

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
    """A bucket and one of its versions, read in one snapshot. `version` is None if the key or version id is unknown.

    `described` caches the header sections of responses that send this version or its tags, by the form of the request
    (`s3/pipeline.py`). They are kept as long as this lookup.
    """

    bucket: Bucket
    version: Version | None
    described: dict[str, Described] | None = field(default=None, compare=False, repr=False)


class Described(NamedTuple):
    """The header section of a response that sends a whole version, in two parts: before and behind the request's id.

    `behind` includes the empty line at the end. `document` is the body if it is not the version's bytes.
    """

    before: bytes
    behind: bytes
    place: int  # where the metrics count such responses (observe/metrics/requests.py); 0: nowhere
    document: bytes | None = None


class Published(NamedTuple):
    version_id: str
    sequence: int
    modified_ms: int
    versioning: Versioning  # of the bucket at the commit; decides whether the response names the version


class Premise(NamedTuple):
    """What a lifecycle rule's verdict on a row rests on. The row is removed only if all of it holds at the commit.

    The row has this `sequence` (an id is not enough: "null" is given out again) and still has these `tags`. With
    `newer_min` 0 it is its key's newest row. Otherwise the key has at least so many newer rows, and still has the row
    `Removal.newest`, so this one has not been current since. `is_alone`: the key has no older row. `generation` is that
    of the bucket, whose rules were applied.
    """

    generation: int
    sequence: int
    tags: Tags = ()
    newer_min: int = 0
    is_alone: bool = False


class Removal(NamedTuple):
    """The arguments of DeleteObject. It deletes one version if `version_id` is given, else the current object.

    `newest` is for callers that have looked at the key before: the sequence of its newest row, a delete marker or not.
    The current object is deleted only if that row is still the newest. A version is deleted only if no row that was
    newer has gone, so a noncurrent version that has become current stays. Else the removal raises PreconditionFailed.
    So it does if the `premise` about the named version, or about the current object, does not hold.
    """

    bucket: str
    key: str
    version_id: str | None
    marker_id: str  # the id of the delete marker, if one is added
    owner_id: str  # the owner of the delete marker
    created_ms: int
    newest: int | None = None
    bypasses_governance: bool = False
    date_ms: int | None = None  # by the store's clock; None: `created_ms`
    premise: Premise | None = None

    @property
    def locks_at_ms(self) -> int:
        """The time at which the version's lock must have ended."""
        return self.created_ms if self.date_ms is None else self.date_ms


class Removed(NamedTuple):
    """The result of DeleteObject. `version_id` is that of the marker added or of the version removed, if any."""

    versioning: Versioning
    version_id: str | None = None
    is_delete_marker: bool = False  # a delete marker was added or removed


@dataclass(frozen=True, slots=True)
class Condition:
    """Conditions on the current object, or on the version that a removal names, checked inside the commit.

    `if_match` holds ETags without quotes, or ("*",); `if_none_match` holds ETags only. Dates are in whole seconds. A
    current delete marker counts as no object.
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
        """Return whether the condition can only hold if there is an object."""
        asked = (self.if_match, self.if_match_size_bytes, self.if_match_modified_s, self.if_modified_since_s)
        return any(each is not None for each in asked)

    @property
    def compares(self) -> bool:
        """Return whether the outcome depends on the object's ETag, size or date, not only on its existence."""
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


@dataclass(frozen=True, slots=True)
class VersionChange:
    """A change that leaves ETag and Last-Modified as they are. None keeps the present value.

    `sequence` identifies the row for which the caller was authorised. A row that has replaced it is not changed.
    """

    tags: Tags | None = None
    acl: Acl | None = None
    sequence: int | None = None
    lock: LockChange | None = None
    attributes: Attributes | None = None


class UploadState(enum.StrEnum):
    OPEN = "open"
    COMPLETED = "completed"


@dataclass(frozen=True, slots=True)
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
    revision: int = 0  # grows with every change to the part list
    completed: CompletedUpload | None = None
    lock: Lock | None = None
    encryption: Encryption | None = None
    writer: str | None = None  # as in `NewVersion`


@dataclass(frozen=True, slots=True)
class CompletedUpload:
    """Kept as long as the object's parts, so that a repeated CompleteMultipartUpload gets the same answer."""

    etag: str
    version_id: str
    versioning: Versioning
    runs: tuple[PartRun, ...]
    checksum: Checksum | None = None


@dataclass(frozen=True, slots=True)
class Part:
    number: int
    size_bytes: int
    etag: str  # hexadecimal MD5, or as many random digits
    modified_ms: int
    blob: BlobRef
    checksum: Checksum | None = None
    seal: Seal | None = None  # of an encrypted upload
