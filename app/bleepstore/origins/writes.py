"""Writes a client's change through to a writable origin. The origin's conditional write decides; the row is its index.

1. Lock the key, and judge the client's condition by the row. Ask the origin before refusing.
2. Change the origin, on condition of the row's token. If it refuses, index the key, and begin again.
3. Commit the row. Nothing may reject that, so `admit` refuses beforehand what could.

Under the lock, never read another key of an origin through `core`: its refresh may wait for that key's lock.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.config.paths.description import origin_location
from bleepstore.core.integrity import coverage
from bleepstore.core.lookup import require_writable
from bleepstore.core.mode import Effect
from bleepstore.core.objects import read
from bleepstore.core.store import Store
from bleepstore.domain import quotas
from bleepstore.domain.conditions import check_condition
from bleepstore.domain.config.origins import State, attachment_of, findings_of, origin_and_token, writes_of
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    NoSuchKey,
    NoSuchUpload,
    PreconditionFailed,
    S3Error,
    S3NotImplemented,
    ServiceUnavailable,
    SlowDown,
)
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import (
    NULL_VERSION,
    Bucket,
    Condition,
    Guard,
    ListQuery,
    Lookup,
    NewVersion,
    Published,
    Removal,
    Removed,
    UploadState,
    Version,
    VersionChange,
    Versioning,
)
from bleepstore.metadata.base import attempts_at
from bleepstore.origins import marks, status
from bleepstore.origins.exclusions import exclusions, is_in_repository
from bleepstore.origins.key_locks import KeyLocks
from bleepstore.origins.refresh import refresh
from bleepstore.origins.rows import content_of, describe, has_content, modified_ms_of
from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable, Source, Unreadable
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.writing import FolderInTheWay, Outgoing, Unwritable, Writer
from bleepstore.storage.base import BlobSink

ATTEMPTS_MAX: Final = 16  # while other programs keep changing the key
DELETES_AT_ONCE: Final = 16

_REMOVED: Final = Removed(Versioning.UNVERSIONED)
_BUSY: Final = "Other programs keep changing this key in the bucket's origin. Please try again."


class _Known(NamedTuple):
    """A key's row, and the token of the object that it describes."""

    found: Lookup
    token: str | None


class OriginWrites:
    """Implements `core.hooks.WriteThrough`, for one request."""

    def __init__(self, store: Store, bucket: Bucket, source: Source, locks: KeyLocks) -> None:
        self._store = store
        self._bucket = bucket
        self._source = source
        self._locks = locks
        self._admitted: Writer | None = None

    def admit(self, key: str, owner_id: str, writer: str | None) -> None:
        with self._logging_outage():
            admitted = self._writer()
            if quotas.limits_of(self._bucket) != quotas.NO_LIMITS:
                require_writable(self._store, self._bucket, "a quota")
            for user_id in {quotas.counted(writer, owner_id), quotas.counted(None, owner_id)}:
                if user_id is not None and self._store.metadata.user_limits(user_id) != quotas.NO_LIMITS:
                    require_writable(self._store, self._bucket, "writes of a user who has a quota")
            admitted.check_key(key)
            self._require_not_excluded(key)
        self._admitted = admitted

    @contextmanager
    def receiving(self, key: str) -> Iterator[BlobSink]:
        assert self._admitted is not None
        with self._logging_outage(), closing(self._admitted):
            yield self._admitted.sink(key) or self._store.storage_for(self._bucket.name)

    def publish(self, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        store = self._store
        if new.completes is None:
            with self.locked(new.key):
                return self._put(new, condition, op_id)
        self.admit(new.key, new.owner_id, new.writer)
        with self.receiving(new.key), self.locked(new.key):
            self._require_same_parts(new)
            published = self._put(new, condition, op_id)
            with suppress(S3Error):  # it expires
                store.metadata.abort_upload(new.bucket, new.key, new.completes.upload_id, new_op_id(), store.now_ms())
        return published

    def remove_all(self, removals: Sequence[tuple[Removal, Condition | None, str]]) -> Sequence[Removed | S3Error]:
        def outcome(removal: Removal, condition: Condition | None, op_id: str) -> Removed | S3Error:
            try:
                with self._logging_outage():
                    return self._remove(writer, removal, condition, op_id)
            except S3Error as error:
                return error

        with self._logging_outage():
            writer = self._writer()
        return runtime.gather([partial(outcome, *each) for each in removals], DELETES_AT_ONCE)

    def update(self, version: Version, change: VersionChange, op_id: str) -> None:
        metadata, key = self._store.metadata, version.key
        with self._logging_outage():
            writer = self._writer()
            with self.locked(key), suppress(ObjectChanged):
                row = self._ask(key).found.version
                if row is None or not _is_same_object(row, version):
                    return  # as if the change had come just before the object was replaced
                if change.tags is not None:
                    writer.set_tags(key, change.tags)
                metadata.update_version(row.bucket, key, NULL_VERSION, replace(change, is_written_through=True), op_id)

    def index(self, key: str) -> bool:
        store, bucket, source = self._store, self._bucket, self._source
        attachment, known = attachment_of(bucket), writes_of(bucket)
        assert attachment is not None
        is_accepted = known.is_marked and attachment.location == origin_location(source.settings)
        if not is_accepted or attachment.state is not State.FOLLOWING or store.mode.refusal(Effect.CHANGE):
            return False
        with self._logging_outage(), suppress(Unwritable, Unreadable):
            source.writer(known.mark).check_key(key)
            if not self._is_excluded(key) and source.describe(key):  # an ordinary miss does not wait for the lock
                with self.locked(key):
                    return self._ask(key).found.version is not None
        return False

    def locked(self, key: str) -> AbstractContextManager[object]:
        return self._locks.locked(self._store, self._bucket, key)

    def _logging_outage(self) -> AbstractContextManager[object]:
        return status.logging_outage(self._store, self._source.settings.name)

    def _writer(self) -> Writer:
        """Raises: ServiceUnavailable unless the bucket is ready for writes; the error of the store's mode."""
        bucket = self._bucket
        self._store.mode.admit(marks.CHANGES_ORIGIN)
        marks.require_upgraded(self._store)
        attachment, known = attachment_of(bucket), writes_of(bucket)
        assert attachment is not None
        if attachment.location != origin_location(self._source.settings):
            raise OriginUnavailable("its location has changed, and no scan has accepted that", "away")
        if known.obstacle:
            raise OriginUnavailable(known.obstacle, "not writable at present. Its status says why")
        if attachment.state is not State.FOLLOWING or not known.is_marked:
            raise ServiceUnavailable(f"The bucket {bucket.name} accepts writes after its next scan. Try again later.")
        return self._source.writer(known.mark)

    def _is_excluded(self, key: str) -> bool:
        settings = self._source.settings
        own_names = () if settings.include_backups else findings_of(self._bucket).own_names
        return bool(exclusions(settings.exclude, own_names).covering(key))

    def _require_not_excluded(self, key: str) -> None:
        settings = self._source.settings
        if self._is_excluded(key):
            raise Unwritable("its name is excluded")
        if any(key.startswith(f"{each}/") or key == each for each in writes_of(self._bucket).mounts):
            raise Unwritable("it is on another file system")
        if not settings.include_backups and is_in_repository(self._source, key):
            raise Unwritable("it belongs to a BleepStore backup, which needs `include_backups: true`")

    def _put(self, new: NewVersion, condition: Condition | None, operation: str) -> Published:
        writer = self._admitted
        assert writer is not None
        md5_hex = "" if new.completes else new.etag
        outgoing = Outgoing(new.key, new.size_bytes, partial(self._chunks, new), new.attributes, new.tags, md5_hex)
        blocks = writer.block_checksums(outgoing)

        def write(token: str | None, is_conditional: bool) -> Entry:
            try:
                return writer.put(outgoing, token, is_conditional=is_conditional)
            except FolderInTheWay:
                below = self._store.metadata.list_current(ListQuery(new.bucket, f"{new.key}/", limit=1))
                if below.entries or not writer.clear_folder(new.key):
                    raise
                raise ObjectChanged from None

        found, entry = self._change(new.key, condition, write, is_delete=False)
        assert entry is not None
        content = content_of(self._source.settings.name, entry, blocks.digest())
        if content.blob and new.size_bytes > coverage.WRITTEN_ABOVE_BYTES:
            coverage.record(self._store, content.blob, blocks, is_new=True)
        row = new._replace(
            version_id=NULL_VERSION, content=content, writer=None, completes=None,
            modified_ms=modified_ms_of(entry, new.created_ms),
        )  # fmt: skip
        published = self._commit(
            found,
            new.key,
            entry,
            lambda guard: self._store.metadata.publish(row._replace(guard=guard), None, operation),
        )
        return published or Published(NULL_VERSION, 0, entry.modified_ms, Versioning.UNVERSIONED)

    def _remove(self, writer: Writer, removal: Removal, condition: Condition | None, operation: str) -> Removed:
        store, key = self._store, removal.key
        self._require_not_excluded(key)
        try:
            writer.check_key(key)
        except Unwritable:
            if store.metadata.look_up(self._bucket.name, key).version is not None:
                raise
            check_condition(condition, None)
            return _REMOVED
        if removal.version_id not in (None, NULL_VERSION):
            return _REMOVED

        def delete(token: str | None, is_conditional: bool) -> None:
            if token is not None:
                writer.delete(key, token, is_conditional=is_conditional)

        with self.locked(key):
            found, _ = self._change(key, condition, delete, is_delete=True)
            if found.version is None:
                return _REMOVED
            self._commit(
                found, key, None, lambda guard: store.metadata.remove(removal._replace(guard=guard), None, operation)
            )
        return _REMOVED

    def _change(
        self, key: str, condition: Condition | None, change: Callable[[str | None, bool], Entry | None], is_delete: bool
    ) -> tuple[Lookup, Entry | None]:
        """Call `change` until the origin accepts it. Return the row that it has replaced, and its result."""
        conditions = writes_of(self._bucket).conditions

        def is_enforced(row: Version | None) -> bool:
            return conditions.delete if is_delete else conditions.create if row is None else conditions.replace

        found = self._look_up(key)
        row, known = found.version, None
        # Some S3 services ignore If-Match once the object has been deleted.
        must_ask = condition is not None and condition.needs_object and not self._source.has_exact_tokens
        if is_enforced(row) and _holds(condition, row) and not must_ask:
            if row is None:
                known = None if is_delete else _Known(found, None)
            elif ref := row.content.origin_ref:
                known = _Known(found, origin_and_token(ref)[1])
        for _ in range(ATTEMPTS_MAX):
            found, token = known or self._ask(key)
            check_condition(condition, found.version)
            if condition is not None and not is_enforced(found.version) and (found.version or not is_delete):
                raise S3NotImplemented(
                    "The bucket's origin ignores the condition of such a change, so it could not be kept."
                )
            with suppress(ObjectChanged):
                return found, change(token, is_enforced(found.version))
            known = None
        raise SlowDown(_BUSY)

    def _look_up(self, key: str) -> Lookup:
        found = self._store.metadata.look_up(self._bucket.name, key)
        attachment = attachment_of(found.bucket)
        if found.bucket.id != self._bucket.id or attachment is None or attachment.state is not State.FOLLOWING:
            raise ServiceUnavailable("The bucket has stopped following its origin. Please try again.")
        return found

    def _ask(self, key: str) -> _Known:
        """Index a key, and return its row. Raises: Unwritable if the origin has something there that gets no row."""
        found = self._look_up(key)
        for _ in range(ATTEMPTS_MAX):
            attachment = attachment_of(found.bucket)
            assert attachment is not None
            try:
                described = refresh(self._store, found, attachment, self._source, key)
            except Unreadable as error:
                raise Unwritable(error.reason) from None
            if described and described.entry.obstacle:
                raise Unwritable(described.entry.obstacle)
            found = self._look_up(key)
            if described is None and found.version is None:
                return _Known(found, None)
            if described and found.version and has_content(found.version, described.entry):
                return _Known(found, described.exact_token or described.entry.token)
        raise SlowDown(_BUSY)

    def _commit[T](self, found: Lookup, key: str, entry: Entry | None, commit: Callable[[Guard], T]) -> T | None:
        """Record that the origin has `entry`. Return None if a later change has replaced it, whose row then stays."""
        try:
            for _ in attempts_at("the bucket's objects"):
                bucket, row = found.bucket, found.version
                with suppress(PreconditionFailed):
                    return commit(Guard(bucket.id, bucket.generation, None if row is None else row.sequence))
                found = self._look_up(key)
                if (found.version and found.version.sequence) != (row and row.sequence):  # the lock has expired
                    now = describe(self._source, key, found.version)
                    if (now and now.entry.token) != (entry and entry.token):
                        self._ask(key)
                        break
        except S3Error as error:
            raise ServiceUnavailable(
                f"The bucket's origin has the change, but it could not be recorded here: {error.message}"
            ) from error
        return None

    def _chunks(self, new: NewVersion, start: int, length: int) -> Generator[bytes]:
        if (inline := new.content.inline) is not None:
            yield inline[start : start + length]
            return
        version = Version(
            bucket=new.bucket, key=new.key, version_id=NULL_VERSION, sequence=0, is_current=True, is_delete_marker=False,
            owner_id=new.owner_id, modified_ms=new.created_ms, size_bytes=new.size_bytes, etag=new.etag,
            content=new.content, checksum=new.checksum,
        )  # fmt: skip
        with closing(read.chunks(read.open_content(self._store, version, start, length, is_copy=True))) as chunks:
            for chunk in chunks:
                length -= len(chunk)
                if not length:
                    self._require_same_parts(new)
                yield chunk

    def _require_same_parts(self, new: NewVersion) -> None:
        if (completes := new.completes) is not None:
            upload = self._store.metadata.upload(new.bucket, new.key, completes.upload_id)
            if upload.state is not UploadState.OPEN:
                raise NoSuchUpload(UploadId=upload.upload_id)
            if upload.revision != completes.revision:
                raise ConditionalRequestConflict


def _is_same_object(row: Version, seen: Version) -> bool:
    """A row is published again if only its object's time has changed."""
    return row.sequence == seen.sequence or all(
        getattr(row, name) == getattr(seen, name) for name in ("etag", "attributes", "tags", "acl", "owner_id")
    )


def _holds(condition: Condition | None, row: Version | None) -> bool:
    try:
        check_condition(condition, row)
    except PreconditionFailed, NoSuchKey:
        return False
    return True
