"""Compares a bucket's rows with the objects of its origin, and builds the commits that make them equal."""

from __future__ import annotations

from hashlib import md5
from typing import Final

from bleepstore.core.feed.describe import op_id, removal_op_id
from bleepstore.core.integrity.expected import is_md5_etag
from bleepstore.core.store import Store
from bleepstore.domain.config.names import FIRST_SCAN, ORIGIN, ORIGIN_WRITES
from bleepstore.domain.config.origins import Attachment, State, crc_in, new_reference, origin_and_token
from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import check_key
from bleepstore.domain.types import NULL_VERSION, Bucket, Content, Guard, NewVersion, Removal, Tags, Version
from bleepstore.origins import checksums
from bleepstore.origins.sources.base import Description, ObjectChanged, Source, Unreadable
from bleepstore.origins.sources.entry import Entry

# A time further ahead is replaced by the current time, or the key's next versions would inherit it.
AHEAD_MAX_MS: Final = 3_600_000
# A write gets the time of a service's answer, whose clock may be this far behind the one that dates its objects.
WRITE_SKEW_MAX_MS: Final = 2_000

_EMPTY_ETAG: Final = md5(usedforsecurity=False).hexdigest()
_EMPTY: Final = Content(is_inline=True, inline=b"")


def has_content(row: Version, entry: Entry) -> bool:
    if row.size_bytes != entry.size_bytes:
        return False
    if ref := row.content.origin_ref:
        return origin_and_token(ref)[1] == entry.token
    return not row.size_bytes or row.etag in (entry.etag, _derived_etag(entry))


def describe(source: Source, key: str, row: Version | None) -> Description | None:
    """Like `Source.describe`. A directory's folder is an object only while it has the row that a client has written."""
    if row is not None and not row.size_bytes and source.has_folder(key):
        return Description(Entry(key, modified_ms=row.modified_ms), row.attributes)
    return source.describe(key)


def content_of(origin: str, entry: Entry, crc: bytes = b"") -> Content:
    return Content(new_reference(origin, entry.token, crc)) if entry.size_bytes else _EMPTY


def modified_ms_of(entry: Entry, now_ms: int) -> int:
    return now_ms if is_ahead(entry, now_ms) else max(entry.modified_ms, 0)


def is_copy(row: Version) -> bool:
    return bool(row.size_bytes and not row.content.origin_ref)


def is_key(name: str) -> bool:
    try:
        check_key(name)
    except S3Error:
        return False
    return True


def is_ahead(entry: Entry, now_ms: int) -> bool:
    return entry.modified_ms > now_ms + AHEAD_MAX_MS


class Rows:
    """Builds commits that fail with PreconditionFailed if the bucket or the given row has changed since it was read."""

    def __init__(self, store: Store, bucket: Bucket, attachment: Attachment) -> None:
        assert attachment.is_scanned
        self._store = store
        self._bucket = bucket
        self._origin = attachment.origin
        self._operation = FIRST_SCAN if attachment.state is State.INDEXING else ORIGIN
        self._now_ms = store.now_ms()
        self._is_written = ORIGIN_WRITES in bucket.documents

    def matches(self, row: Version, entry: Entry) -> bool:
        """Return whether a listing shows no change. Times are compared in seconds, which is all that a HEAD reports."""
        if not entry.etag and is_copy(row) and is_md5_etag(row.etag):  # Google lists some objects without their MD5
            return (row.size_bytes, row.modified_ms) == (entry.size_bytes, entry.modified_ms)
        is_same_second = row.modified_ms // 1_000 == max(entry.modified_ms, 0) // 1_000
        is_older = self._is_written and entry.modified_ms < row.modified_ms + WRITE_SKEW_MAX_MS
        return has_content(row, entry) and (is_same_second or is_older or is_ahead(entry, self._now_ms))

    def keeps_copy(self, row: Version, entry: Entry, source: Source) -> bool:
        """Return whether a row's copy still has the entry's content.

        If the object's time has changed, an equal ETag proves that only if it is an MD5, against which the copy was
        verified.
        """
        is_proven = source.has_exact_tokens or bool(is_md5_etag(row.etag)) or self.matches(row, entry)
        return is_copy(row) and has_content(row, entry) and is_proven

    def publication(self, found: Description, row: Version | None, source: Source) -> tuple[NewVersion, str] | None:
        """Return the version to publish and its operation id, or None if `row` is to stay.

        If `row` has a copy of the same bytes, the new version keeps that copy. In a bucket that clients have written
        to, it keeps what only the row holds, for as long as the bytes are the same. To find that out, it may read the
        object.
        """
        bucket = self._bucket
        entry = found.entry
        checksum = found.checksum
        etag = (entry.etag or _derived_etag(entry)) if entry.size_bytes else _EMPTY_ETAG
        owner_id, acl = bucket.owner_id, None
        is_kept = has_new_token = False
        if row and self._is_written and not is_copy(row):
            try:
                has_new_token = not has_content(row, entry)
                is_kept = not has_new_token or checksums.has_same_bytes(source, row, entry)
            except ObjectChanged, Unreadable:
                return None  # a later request or scan decides
        if row and is_kept:
            found = _with_unheld(found, row, source)
            etag, checksum, owner_id, acl = row.etag, row.checksum, row.owner_id, row.acl
        described = (etag, found.attributes, found.tags)
        if row and self.matches(row, entry) and (row.etag, row.attributes, row.tags) == described:
            return None
        if row and self.keeps_copy(row, entry, source):
            content, checksum = row.content, row.checksum
        elif row and is_kept and (ref := row.content.origin_ref):
            content = content_of(self._origin, entry, crc_in(ref))
            checksums.hand_over(self._store, row, content)
        else:
            content = content_of(self._origin, entry)
        new = NewVersion(
            bucket=bucket.name, key=entry.key, version_id=NULL_VERSION, owner_id=owner_id, acl=acl,
            created_ms=self._now_ms, size_bytes=entry.size_bytes, etag=etag, content=content,
            attributes=found.attributes, tags=found.tags, checksum=checksum, guard=self._guard(row),
            modified_ms=modified_ms_of(entry, self._now_ms),
        )  # fmt: skip
        is_only_moved = row and is_kept and has_new_token and (row.etag, row.attributes, row.tags) == described
        return new, op_id(
            self._store, bucket, entry.key, size_bytes=entry.size_bytes, etag=etag, attributes=found.attributes,
            operation=FIRST_SCAN if is_only_moved else self._operation,  # the first has no events
        )  # fmt: skip

    def removal(self, row: Version) -> tuple[Removal, None, str]:
        """Return the arguments of `MetadataStore.remove`."""
        bucket = self._bucket
        guard = self._guard(row)
        removal = Removal(
            bucket=bucket.name, key=row.key, version_id=None, marker_id=NULL_VERSION, owner_id=bucket.owner_id,
            created_ms=self._now_ms, guard=guard,
        )  # fmt: skip
        return removal, None, removal_op_id(self._store, bucket, row.key, None, self._operation)

    def _guard(self, row: Version | None) -> Guard:
        return Guard(self._bucket.id, self._bucket.generation, None if row is None else row.sequence)


def _with_unheld(found: Description, row: Version, source: Source) -> Description:
    """Add to an object's description what its row holds, and the origin cannot."""

    def merged(own: Tags, theirs: Tags, prefix: str) -> Tags:
        pairs = {name: value for name, value in own if not source.can_hold(prefix + name.lower(), value)} | dict(theirs)
        return own if pairs == dict(own) else tuple(pairs.items())

    attributes = row.attributes
    if source.attributes_of(row.key) is None:  # otherwise, the origin's are only a guess
        attributes = attributes._replace(
            headers=merged(attributes.headers, found.attributes.headers, ""),
            user_metadata=merged(attributes.user_metadata, found.attributes.user_metadata, "x-amz-meta-"),
        )
    is_same = dict(row.tags) == dict(found.tags) or not (found.tags or source.can_hold_tags(row.tags))
    return found._replace(attributes=attributes, tags=row.tags if is_same else found.tags)


def _derived_etag(entry: Entry) -> str:
    """Return an ETag in the form of a multipart upload's, which no client takes for an MD5 of the bytes."""
    return md5(f"{entry.token}/{entry.key}".encode(), usedforsecurity=False).hexdigest() + "-1"
