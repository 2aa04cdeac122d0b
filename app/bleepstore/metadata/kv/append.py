"""Implements appending to an object for the key-value metadata engines.

Each append is one commit within the bucket's scope, the group of keys that can be changed atomically.
"""

from __future__ import annotations

import dataclasses
from collections import Counter

from bleepstore.domain.appends import Append
from bleepstore.domain.conditions import check_condition
from bleepstore.domain.errors import ConditionalRequestConflict, ObjectLocked
from bleepstore.domain.renames import inherited_lock
from bleepstore.domain.types import NULL_VERSION, Content, NewVersion, Published, UploadState, Version, Versioning
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.key_rows import History, check_guard
from bleepstore.metadata.kv.keyspace import Transaction
from bleepstore.metadata.kv.rename import Renames
from bleepstore.metadata.kv.rows import UploadRow, dump_part, dump_upload, load_upload


class Appends(Renames):
    def append(self, append: Append, op_id: str) -> Published:
        source = self.look_up(append.bucket, append.key).version
        published = self._retried(lambda: self._append_part(append, op_id))
        if source is not None and source.sequence == append.seen != published.sequence:
            self._copy_annotations(source, source._replace(sequence=published.sequence))
        return published

    def _append_part(self, append: Append, op_id: str) -> Published:
        tx, row = self._change_in(append.bucket)
        history = History(tx, row, append.key)
        check_guard(append.guard, history)
        is_enabled = row.bucket.versioning is Versioning.ENABLED
        replaced = history.same(append.version_id) if is_enabled else history.named(NULL_VERSION)
        if replaced is not None and is_enabled:
            return Published(replaced.version_id, replaced.sequence, replaced.modified_ms, row.bucket.versioning)
        check_condition(append.condition, history.head)
        old = history.object
        if old is None or old.sequence != append.seen:
            raise ConditionalRequestConflict
        if replaced is not None and replaced.lock is not None and replaced.lock.protects(append.created_ms):
            raise ObjectLocked
        self._add_part(tx, append)
        version = self._version(
            _grown(append, old), history, history.next_id(append.version_id) if is_enabled else NULL_VERSION
        )
        blob = layout.blob_content(append.part.blob)
        self._register(blob, row.bucket.id)
        counts = Counter({blob: 1})
        self._drop(history, replaced, counts)
        history.add(version, None)
        self._refer(version.content, row.bucket.id, counts)
        self._count(tx, row.bucket, counts, append.created_ms)
        self._charge(tx, row, history.tally, own_upload=append.manifest.upload_id)
        self._log(tx, row, op_id, "publish", append.key, version.version_id)
        tx.commit()
        return Published(version.version_id, version.sequence, version.modified_ms, row.bucket.versioning)

    def _add_part(self, tx: Transaction, append: Append) -> None:
        """Record the appended data as a new part of the multipart upload in which an appendable object is stored.

        Raises: ConditionalRequestConflict if the upload can no longer be extended, or if another append has already
        added a part with this number or a higher one.
        """
        upload_id, number = append.manifest.upload_id, append.part.number
        row_key = layout.UPLOAD + upload_id.encode()
        value = tx.get(row_key)
        row = load_upload(value, append.bucket) if value else None
        if row is None or row.is_aborted or row.upload.completed is not None:
            raise ConditionalRequestConflict
        # Every append rewrites the upload's row. If another append adds a part after this scan, this commit conflicts.
        if tx.scan(*layout.parts_between(upload_id, number, layout.PART_NUMBER_MAX), 1):
            raise ConditionalRequestConflict
        upload = row.upload
        if upload.state is UploadState.OPEN:
            for index in layout.open_upload(upload.key, upload.created_ms, upload_id):
                tx.delete(index)
        changed = dataclasses.replace(upload, state=UploadState.COMPLETED, revision=upload.revision + 1)
        tx.put(row_key, dump_upload(UploadRow(changed)))
        tx.put(layout.part(upload_id, number), dump_part(append.part))


def _grown(append: Append, old: Version) -> NewVersion:
    attributes = old.attributes._replace(replication=append.replication)
    return NewVersion(
        bucket=append.bucket, key=append.key, version_id=append.version_id, owner_id=old.owner_id,
        created_ms=append.created_ms, size_bytes=append.size_bytes, etag=append.etag,
        content=Content(manifest=append.manifest), attributes=attributes, tags=old.tags, acl=old.acl,
        checksum=append.checksum, completes=None, lock=inherited_lock(old.lock, append.retention),
        encryption=append.encryption, writer=append.writer or old.writer,
    )  # fmt: skip
