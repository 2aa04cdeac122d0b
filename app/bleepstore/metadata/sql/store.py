"""The base class of the SQL metadata engines.

It implements all reads, and every write that consists of a single `Mutation` (one atomic change to the database).

A subclass defines how the SQL statements are run. For writes, it implements `submit` and `submit_all` (see writing.py).
For reads, it implements the property `_opened` (see reads.py).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from bleepstore.domain.errors import NoSuchUpload
from bleepstore.domain.types import (
    BlobRef,
    Bucket,
    BucketQuery,
    Change,
    FeedPositions,
    ListQuery,
    Lookup,
    Page,
    Part,
    Upload,
    UploadQuery,
    Usage,
    Version,
    VersionQuery,
)
from bleepstore.metadata.base import CHANGES_PAGE_MAX
from bleepstore.metadata.features.lifecycle import Reminder, Written
from bleepstore.metadata.features.sums import FolderSum
from bleepstore.metadata.sql import buckets, changes, lifecycle, listing, move, properties, rows, scans, uploads, usage
from bleepstore.metadata.sql.annotations import SqlAnnotations
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.identities import SqlIdentities
from bleepstore.metadata.sql.mutation import Params, Read, Value
from bleepstore.metadata.sql.quotas import SqlQuotas
from bleepstore.metadata.sql.sweeping import SqlSweeping


class SqlStore(SqlAnnotations, SqlIdentities, SqlQuotas, SqlSweeping):
    def bucket(self, name: str) -> Bucket:
        return self._opened.bucket(name)

    def look_up(self, bucket: str, key: str, version_id: str | None = None, *, inline: bool = False) -> Lookup:
        return self._opened.look_up(bucket, key, version_id, inline)

    def list_buckets(self, query: BucketQuery) -> Page[Bucket]:
        return buckets.list_buckets(self._opened.listed_rows, query)

    def list_current(self, query: ListQuery, *, brief: bool = False) -> Page[Any]:
        bucket_id, reader = self._id_of(query), self._opened
        if brief:
            return listing.list_current_briefly(reader.listed_rows, bucket_id, query)
        return listing.list_current(reader.scan_rows, bucket_id, query)

    def list_versions(self, query: VersionQuery, *, brief: bool = False) -> Page[Any]:
        bucket_id, read = self._id_of(query), self._opened.scan_rows
        if brief:
            return listing.list_versions_briefly(read, bucket_id, query)
        return listing.list_versions(read, bucket_id, query)

    def sum_objects(self, query: ListQuery, depth: int) -> Page[FolderSum]:
        return listing.sum_objects(self._opened.scan_rows, self._id_of(query), query, depth)

    def sum_old_versions(self, query: VersionQuery, depth: int) -> Page[FolderSum]:
        return listing.sum_old_versions(self._opened.scan_rows, self._id_of(query), query, depth)

    def list_uploads(self, query: UploadQuery) -> Page[Upload]:
        return listing.list_uploads(self._opened.scan_rows, self._id_of(query), query)

    def _id_of(self, query: ListQuery | VersionQuery | UploadQuery) -> int:
        return query.bucket_id or self.bucket(query.bucket).id

    def upload(self, bucket: str, key: str, upload_id: str) -> Upload:
        found = self._opened.rows(uploads.READ_UPLOAD, {"bucket": bucket, "key": key, "upload_id": upload_id})
        if not found:
            self.bucket(bucket)
        if not found or not found[0][0]:
            raise NoSuchUpload(UploadId=upload_id)
        return rows.upload(bucket, found[0][1:])

    def initiator_of_aborted(self, bucket: str, key: str, upload_id: str) -> str | None:
        found = self._read(uploads.INITIATOR_OF_ABORTED, {"bucket": bucket, "key": key, "upload_id": upload_id})
        return found[0][0] if found else None

    def parts(self, upload_id: str, first: int, last: int, limit: int) -> Sequence[Part]:
        return self._opened.scan(scans.parts, upload_id, first, last, limit)

    def stale_uploads(self, before_ms: int, limit: int) -> Sequence[Upload]:
        found = self._read(uploads.STALE_UPLOADS, {"before_ms": before_ms, "limit": limit})
        return [rows.upload(row[0], row[1:]) for row in found]

    def shares_parts(self, bucket: str, upload_id: str) -> bool:
        # This may read every copy in the bucket, so it must not run on the hub.
        return bool(self._opened.scan_rows(move.SHARES_PARTS, {"bucket": bucket, "upload_id": upload_id}))

    def backends(self) -> Sequence[str]:
        return [row[0] for row in self._read(move.READ_BACKENDS, {})]

    def note(self, name: str) -> str | None:
        found = self._reader_of_note(name)(properties.READ_NOTE, {"name": name})
        return found[0][0] if found else None

    def put_note(self, name: str, text: str, expected: str | None) -> bool:
        return bool(self._write_rows(properties.PUT_NOTE, {"name": name, "body": text, "expected": expected}))

    def list_notes(self, prefix: str, limit: int) -> Sequence[tuple[str, str]]:
        named: Params = {"prefix": prefix, "end": f"{prefix}\U0010ffff", "limit": limit}
        return [(name, text) for name, text in self._reader_of_note(prefix)(properties.LIST_NOTES, named)]

    def _reader_of_note(self, name: str) -> Read:
        return self._read

    def delete_note(self, name: str, expected: str) -> bool:
        return bool(self._write_rows(properties.DELETE_NOTE, {"name": name, "expected": expected}))

    def some_blobs(self, backend: str | None, limit: int) -> Sequence[BlobRef]:
        found = self._read(properties.SOME_BLOBS, properties.named_blobs(backend, limit))
        return [BlobRef(row[0]) for row in found]

    def configured(self, kind: str, after: str, limit: int) -> Sequence[str]:
        found = self._opened.scan_rows(lifecycle.CONFIGURED, {"kind": kind, "after": after, "limit": limit})
        return [row[0] for row in found]

    def reminded(self, after: str, limit: int) -> Sequence[str]:
        return [row[0] for row in self._opened.scan_rows(lifecycle.REMINDED, {"after": after, "limit": limit})]

    def written_after(self, bucket: Bucket, sequence: int, limit: int) -> Written:
        return self._opened.scan(lifecycle.written_after, bucket, sequence, limit)

    def remind(self, bucket: Bucket, reminders: Sequence[Reminder]) -> None:
        self.submit_all([Request(lifecycle.REMIND, lifecycle.named(bucket, each)) for each in reminders])

    def reminders(self, bucket: Bucket, before_ms: int, limit: int) -> Sequence[Reminder]:
        named = {"bucket_id": bucket.id, "before_ms": before_ms, "limit": limit}
        return [Reminder(*row) for row in self._read(lifecycle.READ_REMINDERS, named)]

    def forget_reminders(self, bucket: Bucket, reminders: Sequence[Reminder]) -> None:
        self.submit_all([Request(lifecycle.FORGET_REMINDER, lifecycle.named(bucket, each)) for each in reminders])

    def scan_versions(self, after_sequence: int, limit: int, *, inline: bool = False) -> Sequence[Version]:
        return self._opened.scan(scans.versions, after_sequence, limit, inline)

    def scan_parts(self, after: tuple[str, int], limit: int) -> Sequence[tuple[str, Part]]:
        return self._opened.scan(scans.all_parts, after, limit)

    def usage(self, largest: int) -> Usage:
        return self._opened.scan(usage.read_usage, largest)

    def register_consumer(self, name: str) -> int:
        return int(self._write_rows(changes.REGISTER, {"name": name})[0][0])

    def unregister_consumer(self, name: str) -> None:
        self.write(changes.UNREGISTER, {"name": name})

    def changes(self, after_sequence: int, limit: int) -> Sequence[Change]:
        named = {"after": after_sequence, "limit": min(limit, CHANGES_PAGE_MAX)}
        return [Change(*row) for row in self._read(changes.READ_CHANGES, named)]

    def acknowledge(self, consumer: str, sequence: int) -> None:
        self.write(changes.ACKNOWLEDGE, {"name": consumer, "sequence": sequence})

    def feed_positions(self) -> FeedPositions:
        found = self._read(changes.READ_POSITIONS, {})
        return FeedPositions(max((row[2] for row in found), default=0), {row[0]: row[1] for row in found})

    def lease(self, name: str, holder: str, now_ms: int, ttl_ms: int) -> bool:
        named: dict[str, Value] = {"name": name, "holder": holder, "now_ms": now_ms, "expires_ms": now_ms + ttl_ms}
        return bool(self._write_rows(changes.LEASE, named))
