"""Stores multipart uploads in a key-value store.

An upload and its parts are stored with the other rows of their bucket, in a group ("scope") that one commit can change
atomically.
"""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import islice

from bleepstore.domain.errors import NoSuchUpload
from bleepstore.domain.quotas import Growth, counted
from bleepstore.domain.types import Part, Upload, UploadState
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.key_rows import check_writable
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.quotas import KeyedQuotas
from bleepstore.metadata.kv.rows import (
    UploadRow,
    dump_part,
    dump_upload,
    load_content,
    load_part,
    load_ref_count,
    load_upload,
)


class Uploads(KeyedQuotas):
    def create_upload(self, upload: Upload, op_id: str, *, is_written_through: bool = False) -> None:
        def attempt() -> None:
            tx, row = self._change_in(upload.bucket)
            if not is_written_through:
                check_writable(row)
            key = layout.UPLOAD + upload.upload_id.encode()
            if tx.get(key) is not None:
                return  # each request generates its own upload id, so this must be a retry
            self._register(layout.upload_content(upload.upload_id), row.bucket.id, home=row.bucket.id)
            if (writer := counted(upload.writer, upload.owner_id)) is not None:
                self._register_writer(writer, row.bucket.id)
            tx.put(key, dump_upload(UploadRow(upload, size_bytes=0)))
            for index in layout.open_upload(upload.key, upload.created_ms, upload.upload_id):
                tx.put(index, upload.upload_id.encode())
            self._log(tx, row, op_id, "create_upload", upload.key)
            tx.commit()

        self._retried(attempt)

    def upload(self, bucket: str, key: str, upload_id: str) -> Upload:
        found = self._upload_row(bucket, key, upload_id)
        if found is None or found.is_aborted:
            raise NoSuchUpload(UploadId=upload_id)
        if found.upload.state is UploadState.COMPLETED and not self._is_referenced(layout.upload_content(upload_id)):
            raise NoSuchUpload(UploadId=upload_id)
        return found.upload

    def initiator_of_aborted(self, bucket: str, key: str, upload_id: str) -> str | None:
        found = self._upload_row(bucket, key, upload_id)
        return found.upload.initiator_id if found is not None and found.is_aborted else None

    def _upload_row(self, bucket: str, key: str, upload_id: str) -> UploadRow | None:
        value = self._value(layout.bucket_scope(self._read_bucket(bucket).id), layout.UPLOAD + upload_id.encode())
        found = load_upload(value, bucket) if value else None
        return found if found is not None and found.upload.key == key else None

    def _is_referenced(self, content: bytes) -> bool:
        """Return whether any bucket still refers to a blob or to an upload's parts. `content` is their row key."""
        return any(self._ref_count(holder, content).count for holder in self._content(content).holders)

    def put_part(self, bucket: str, key: str, upload_id: str, part: Part, op_id: str) -> None:
        self._put_part(bucket, key, upload_id, part, op_id, is_checked=True)

    def put_stored_part(self, bucket: str, key: str, upload_id: str, part: Part, op_id: str) -> None:
        self._put_part(bucket, key, upload_id, part, op_id, is_checked=False)

    def _put_part(self, bucket: str, key: str, upload_id: str, part: Part, op_id: str, *, is_checked: bool) -> None:
        def attempt() -> None:
            tx, row = self._change_in(bucket)
            stored = _open_row(tx, bucket, key, upload_id)
            upload = stored.upload
            row_key, content = layout.part(upload_id, part.number), layout.blob_content(part.blob)
            old = load_part(value) if (value := tx.get(row_key)) else None
            more_bytes = part.size_bytes - (old.size_bytes if old else 0)
            self._reserve_part(tx, upload, Growth(row.bucket, key, more_bytes if is_checked else 0))
            self._register(content, row.bucket.id)
            counts = Counter({content: 1})
            if old is not None:
                counts[layout.blob_content(old.blob)] -= 1
            self._count(tx, row.bucket, counts, part.modified_ms)
            tx.put(row_key, dump_part(part))
            changed = dataclasses.replace(upload, revision=upload.revision + 1)
            size_bytes = self._size_of(tx.scope, stored) + more_bytes
            tx.put(layout.UPLOAD + upload_id.encode(), dump_upload(UploadRow(changed, size_bytes=size_bytes)))
            self._log(tx, row, op_id, "put_part", key)
            tx.commit()

        self._retried(attempt)

    def parts(self, upload_id: str, first: int, last: int, limit: int) -> Sequence[Part]:
        home = self._content(layout.upload_content(upload_id)).home
        if home is None:
            return []
        rows = self._keyspace.scan(layout.bucket_scope(home), *layout.parts_between(upload_id, first, last), limit)
        return [load_part(entry.value) for _, entry in rows]

    def abort_upload(self, bucket: str, key: str, upload_id: str, op_id: str, now_ms: int) -> None:
        def attempt() -> None:
            tx, row = self._change_in(bucket)
            upload = read_open_upload(tx, bucket, key, upload_id)
            tx.put(layout.UPLOAD + upload_id.encode(), dump_upload(UploadRow(upload, is_aborted=True)))
            for index in layout.open_upload(upload.key, upload.created_ms, upload_id):
                tx.delete(index)
            # Leave a reference count of 0 with a garbage item, as if the last object using these parts had been
            # deleted.
            content = layout.upload_content(upload_id)
            ref_count = load_ref_count(tx.get(layout.REF_COUNT + content))
            garbage = self._add_garbage(tx, row.bucket, "manifest", upload_id, now_ms)
            self._put_ref_count(tx, content, dataclasses.replace(ref_count, garbage=garbage))
            self._log(tx, row, op_id, "abort_upload", key)
            tx.commit()

        self._retried(attempt)

    def stale_uploads(self, before_ms: int, limit: int) -> Sequence[Upload]:
        lists = [self._stale_in(bucket_id, before_ms, limit) for bucket_id in self._scope_ids()]
        return [upload for *_, upload in islice(merge(*lists), max(limit, 0))]

    def _stale_in(self, bucket_id: int, before_ms: int, limit: int) -> list[tuple[int, int, str, Upload]]:
        scope = layout.bucket_scope(bucket_id)
        if (bucket := self._live_bucket(bucket_id)) is None:
            return []
        found = []
        end = layout.OPEN_BY_AGE + layout.number(max(before_ms, 0))
        for _, entry in self._keyspace.scan(scope, layout.OPEN_BY_AGE, end, limit):
            value = self._value(scope, layout.UPLOAD + entry.value)
            row = load_upload(value, bucket.name) if value else None
            if row is not None and row.upload.state is UploadState.OPEN and not row.is_aborted:
                found.append((row.upload.created_ms, bucket_id, row.upload.upload_id, row.upload))
        return found

    def scan_parts(self, after: tuple[str, int], limit: int) -> Sequence[tuple[str, Part]]:
        return list(islice(self._all_parts(after, limit), max(limit, 0)))

    def _all_parts(self, after: tuple[str, int], limit: int) -> Iterator[tuple[str, Part]]:
        start = layout.upload_content(after[0])
        shards = [
            self._walk(scope, start, layout.prefix_end(layout.UPLOAD), page=min(max(limit, 1), 1_000))
            for scope in layout.content_scopes()
        ]
        for content, entry in merge(*shards, key=lambda row: row[0]):
            upload_id, home = content[1:].decode(), load_content(entry.value).home
            if home is None:
                raise Conflict  # an upload's record is always created with `home` set
            first = after[1] + 1 if upload_id == after[0] else 0
            between = layout.parts_between(upload_id, first, layout.PART_NUMBER_MAX)
            for _, row in self._walk(layout.bucket_scope(home), *between):
                yield upload_id, load_part(row.value)


def read_open_upload(tx: Transaction, bucket: str, key: str, upload_id: str) -> Upload:
    return _open_row(tx, bucket, key, upload_id).upload


def _open_row(tx: Transaction, bucket: str, key: str, upload_id: str) -> UploadRow:
    value = tx.get(layout.UPLOAD + upload_id.encode())
    row = load_upload(value, bucket) if value else None
    if row is None or row.is_aborted or row.upload.key != key or row.upload.state is not UploadState.OPEN:
        raise NoSuchUpload(UploadId=upload_id)
    return row
