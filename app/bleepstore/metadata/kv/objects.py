"""Looks up, creates, updates and removes object versions in a key-value store."""

from __future__ import annotations

import dataclasses
from abc import abstractmethod
from collections import Counter

from bleepstore.domain.conditions import check_condition
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    MethodNotAllowed,
    NoSuchKey,
    NoSuchVersion,
    ObjectLocked,
    PreconditionFailed,
    SlowDown,
)
from bleepstore.domain.types import (
    NULL_VERSION,
    Attributes,
    CompletedUpload,
    Completion,
    Condition,
    Content,
    Lookup,
    NewVersion,
    Published,
    Removal,
    Removed,
    Upload,
    UploadState,
    Version,
    VersionChange,
    Versioning,
)
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.key_rows import (
    History,
    check_condition_on_named,
    check_guard,
    check_premise,
    check_writable,
    content_of,
    heads,
)
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.lifecycle import remind_of
from bleepstore.metadata.kv.quotas import KeyedQuotas
from bleepstore.metadata.kv.rows import BucketRow, UploadRow, dump_upload
from bleepstore.metadata.kv.uploads import read_open_upload
from bleepstore.metadata.kv.usage import counters_of

READS_MAX = 100  # attempts at one lookup while concurrent writers keep changing its rows


class Objects(KeyedQuotas):
    def look_up(self, bucket: str, key: str, version_id: str | None = None, *, inline: bool = False) -> Lookup:
        for _ in range(READS_MAX):
            # This transaction is never committed, so the code below checks that its reads are consistent.
            tx, row = self._change_in(bucket, heads(key))
            history = History(tx, row, key)
            try:
                version = history.head if version_id is None else history.named(version_id)
            except Conflict:
                continue
            if version and inline and version.content.is_inline:
                body = history.tx.get(layout.INLINE + layout.number(version.sequence))
                if body is None:
                    continue  # replaced since its row was read
                version = version._replace(content=Content(is_inline=True, inline=body))
            if (version_id is None and self._keyspace.reads_many) or tx.still_has(layout.BUCKET):
                # The bucket and the version, as read here, both existed at one moment.
                return Lookup(row.bucket, version)
        raise SlowDown

    # -- publish -------------------------------------------------------------------------------------------------

    def publish(self, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        ahead = (*heads(new.key), *(() if self._keyspace.adds else counters_of(new)))
        return self._retried(lambda: self._publish(*self._change_in(new.bucket, ahead), new, condition, op_id))

    def _publish(
        self,
        tx: Transaction,
        row: BucketRow,
        new: NewVersion,
        condition: Condition | None,
        op_id: str,
        *,
        is_registered: bool = False,
    ) -> Published:
        """Make one attempt at `publish`. `is_registered` means that the caller has called `_register` already."""
        if new.is_replica:
            return self._publish_replica(tx, row, new, condition, op_id, is_registered=is_registered)
        history = History(tx, row, new.key)
        check_guard(new.guard, history)
        versioning = row.bucket.versioning
        is_enabled = versioning is Versioning.ENABLED
        upload = self._fenced_upload(tx, new, new.completes) if new.completes else None
        old = history.same(new.version_id) if is_enabled else history.named(NULL_VERSION)
        if old is not None and is_enabled:
            # Each request generates its own version id, so this must be a retry of the same request.
            return Published(old.version_id, old.sequence, old.modified_ms, versioning)
        check_condition(condition, history.head)
        if old is not None and old.lock is not None and old.lock.protects(new.created_ms):
            raise ObjectLocked
        version = self._version(new, history, history.next_id(new.version_id) if is_enabled else NULL_VERSION)
        counts = Counter[bytes]()
        self._drop(history, old, counts)
        return self._commit_version(history, new, version, upload, counts, op_id, is_registered=is_registered)

    @abstractmethod
    def _publish_replica(
        self,
        tx: Transaction,
        row: BucketRow,
        new: NewVersion,
        condition: Condition | None,
        op_id: str,
        *,
        is_registered: bool,
    ) -> Published: ...

    def _commit_version(
        self,
        history: History,
        new: NewVersion,
        version: Version,
        upload: Upload | None,
        counts: Counter[bytes],
        op_id: str,
        *,
        is_registered: bool,
    ) -> Published:
        """Add `version`, which was made from `new`, complete its `upload` if it has one, and commit."""
        tx, row = history.tx, history.row
        versioning = row.bucket.versioning
        history.add(version, new.content.inline)
        self._refer(version.content, None if is_registered else row.bucket.id, counts)
        self._count(tx, row.bucket, counts, new.created_ms if new.replaces is None else new.replaces.now_ms)
        self._charge(tx, row, history.tally, enforces=not version.is_delete_marker, completes=upload is not None)
        if upload and new.completes:
            self._close(tx, upload, new, version, versioning)
            if self._has_unlisted(tx, new):
                self._add_garbage(tx, row.bucket, "unlisted", new.completes.upload_id, new.created_ms)
        self._log(tx, row, op_id, "remove" if version.is_delete_marker else "publish", new.key, version.version_id)
        tx.commit()
        return Published(version.version_id, version.sequence, version.modified_ms, versioning)

    def _version(self, new: NewVersion, history: History, version_id: str) -> Version:
        last = history.head
        clamped_ms = max(new.created_ms, last.modified_ms if last else 0)
        return Version(
            bucket=new.bucket, key=new.key, version_id=version_id,
            sequence=self._sequence(history.row.bucket, last.sequence if last else 0), is_current=True,
            is_delete_marker=False, owner_id=new.owner_id,
            modified_ms=clamped_ms if new.modified_ms is None else new.modified_ms, size_bytes=new.size_bytes,
            etag=new.etag, content=new.content._replace(inline=None), attributes=new.attributes, tags=new.tags,
            acl=new.acl, checksum=new.checksum, lock=new.lock, encryption=new.encryption, writer=new.writer,
        )  # fmt: skip

    def _refer(self, content: Content, bucket_id: int | None, counts: Counter[bytes]) -> None:
        """Record that the bucket refers to a version's blob or multipart upload, and count the new reference.

        Each blob or upload has a list of the buckets that the garbage collector must check for references (see
        layout.py). This method adds the bucket to that list, unless `bucket_id` is None because the caller has done so.
        It also increments the entry for the blob or upload in `counts`, which the caller then stores. It does nothing
        if the version has neither a blob nor an upload.

        Raises: BlobCondemned if the garbage collector has already marked the data for deletion.
        """
        id_ = content_of(content)
        if id_ is not None:
            if bucket_id is not None:
                self._register(id_, bucket_id)
            counts[id_] += 1

    def _drop(self, history: History, old: Version | None, counts: Counter[bytes]) -> None:
        if old is None:
            return
        history.drop(old)
        id_ = content_of(old.content)
        if id_ is not None:
            counts[id_] -= 1

    def _fenced_upload(self, tx: Transaction, new: NewVersion, completion: Completion) -> Upload:
        """Read and return the row of the multipart upload that is being completed.

        The row is read through the transaction `tx`, so the transaction will commit only if the row has not changed in
        the meantime.

        Raises: NoSuchUpload, ConditionalRequestConflict.
        """
        upload = read_open_upload(tx, new.bucket, new.key, completion.upload_id)
        if upload.revision != completion.revision:
            raise ConditionalRequestConflict
        return upload

    def _close(
        self, tx: Transaction, upload: Upload, new: NewVersion, version: Version, versioning: Versioning
    ) -> None:
        manifest = new.content.manifest
        completed = CompletedUpload(
            new.etag, version.version_id, versioning, manifest.runs if manifest else (), new.checksum
        )
        upload = dataclasses.replace(upload, state=UploadState.COMPLETED, completed=completed)
        tx.put(layout.UPLOAD + upload.upload_id.encode(), dump_upload(UploadRow(upload)))
        for key in layout.open_upload(upload.key, upload.created_ms, upload.upload_id):
            tx.delete(key)

    def _has_unlisted(self, tx: Transaction, new: NewVersion) -> bool:
        """Return whether the client may have uploaded parts that it did not list in CompleteMultipartUpload.

        If another part is uploaded between this check and the commit, the upload's row changes, and the transaction
        `tx` fails with a conflict. An outdated answer is therefore never committed.
        """
        manifest = new.content.manifest
        if manifest is None:
            return True
        parts = tx.scan(*layout.parts_between(manifest.upload_id, 1, layout.PART_NUMBER_MAX), manifest.parts_count + 1)
        return len(parts) != manifest.parts_count

    # -- change and remove ---------------------------------------------------------------------------------------

    def update_version(
        self, bucket: str, key: str, version_id: str | None, change: VersionChange, op_id: str
    ) -> Version:
        def attempt() -> Version:
            tx, row = self._change_in(bucket)
            if not (change.is_bookkeeping or change.is_written_through):
                check_writable(row)
            history = History(tx, row, key)
            version = history.object if version_id is None else history.named(version_id)
            if version is None:
                raise NoSuchVersion(Key=key, VersionId=version_id) if version_id else NoSuchKey(Key=key)
            if change.sequence not in (None, version.sequence) and version_id in (None, NULL_VERSION):
                raise NoSuchVersion(Key=key, VersionId=version.version_id)
            if version.is_delete_marker and not change.is_bookkeeping:
                raise MethodNotAllowed
            if change.lock is not None and change.lock.seen != version.lock:
                raise ConditionalRequestConflict
            state = version.attributes.replication
            if change.replication is not None:
                if change.replication.seen not in (None, state):
                    raise ConditionalRequestConflict
                state = change.replication.new
            changed = version._replace(
                attributes=(change.attributes or version.attributes)._replace(replication=state),
                lock=version.lock if change.lock is None else change.lock.new,
                tags=version.tags if change.tags is None else change.tags,
                acl=version.acl if change.acl is None else change.acl,
            )
            history.put(changed)
            remind_of(tx, row, key)
            if not change.is_bookkeeping:
                self._log(tx, row, op_id, "update_version", key, changed.version_id)
            tx.commit()
            return changed

        return self._retried(attempt)

    def remove(self, removal: Removal, condition: Condition | None, op_id: str) -> Removed:
        ahead = heads(removal.key)
        return self._retried(lambda: self._remove(*self._change_in(removal.bucket, ahead), removal, condition, op_id))

    def _remove(
        self, tx: Transaction, row: BucketRow, removal: Removal, condition: Condition | None, op_id: str
    ) -> Removed:
        history = History(tx, row, removal.key)
        check_guard(removal.guard, history)
        versioning = row.bucket.versioning
        is_enabled = versioning is Versioning.ENABLED
        adds_marker = removal.version_id is None and versioning is not Versioning.UNVERSIONED
        if removal.version_id is not None:
            old = history.named(removal.version_id)
            check_condition_on_named(condition, old)
        else:
            old = history.same(removal.marker_id) if is_enabled else history.named(NULL_VERSION)
            if old is not None and is_enabled:
                return Removed(versioning, old.version_id, True)  # a retry of the same request
            check_condition(condition, history.head)
        self._check_newest(removal, history)
        check_premise(removal, history, history.head if removal.version_id is None else old)
        if (
            old is not None
            and old.lock is not None
            and old.lock.protects(removal.locks_at_ms, bypasses_governance=removal.bypasses_governance)
        ):
            raise ObjectLocked
        if old is None and not adds_marker:
            return Removed(versioning)
        counts = Counter[bytes]()
        marker = self._marker(removal, history) if adds_marker else None
        newest = history.head
        self._drop(history, old, counts)
        if (
            removal.version_id is not None
            and history.head
            and (history.head != newest or history.head.is_delete_marker)
        ):
            remind_of(tx, row, removal.key)
        if marker is not None:
            history.add(marker, None)
            old = marker
        self._count(tx, row.bucket, counts, removal.created_ms)
        self._charge(tx, row, history.tally, enforces=False)
        assert old is not None
        self._log(tx, row, op_id, "remove", removal.key, old.version_id)
        tx.commit()
        return Removed(versioning, old.version_id, old.is_delete_marker)

    def _check_newest(self, removal: Removal, history: History) -> None:
        """Raise PreconditionFailed if a concurrent change to the object has made the removal unsafe.

        `removal.newest` is the sequence number of the newest version that the caller saw, or None to skip the check. A
        removal without a version id requires that this version is still the newest.

        A removal with a version id also accepts a higher sequence number. A lower one means that the newest versions
        were deleted, so the version to be removed may have become current.
        """
        if removal.newest is None:
            return
        newest = history.head.sequence if history.head else 0
        if newest < removal.newest or (removal.version_id is None and newest != removal.newest):
            raise PreconditionFailed

    def _marker(self, removal: Removal, history: History) -> Version:
        bucket, last = history.row.bucket, history.head
        return Version(
            bucket=removal.bucket, key=removal.key,
            version_id=history.next_id(removal.marker_id) if bucket.versioning is Versioning.ENABLED else NULL_VERSION,
            sequence=self._sequence(bucket, last.sequence if last else 0), is_current=True, is_delete_marker=True,
            owner_id=removal.owner_id, modified_ms=max(removal.created_ms, last.modified_ms if last else 0),
            attributes=Attributes(replication=removal.replication),
        )  # fmt: skip
