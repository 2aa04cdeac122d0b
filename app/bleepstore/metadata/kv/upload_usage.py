"""Reads the bytes of a bucket's unfinished uploads. Source: specs/decisions/0108-parts-are-summed-by-upload.md.

An open upload's row holds the size of its parts. Earlier releases drop that field when they add a part. Their uploads
are therefore summed from their parts.

These reads are no snapshot, and no commit checks them. quotas.py explains why they are safe.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Final

from bleepstore.domain import quotas
from bleepstore.domain.multipart import replica_id_of
from bleepstore.domain.quotas import Growth
from bleepstore.domain.types import NULL_VERSION, Upload, UploadState, Versioning
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.base import KeyValueBase
from bleepstore.metadata.kv.key_rows import History, heads
from bleepstore.metadata.kv.rows import BucketRow, UploadRow, load_bucket, load_part, load_upload
from bleepstore.metadata.kv.usage_delta import EVERYBODY

SUMS_MAX: Final = 10_000  # uploads of earlier releases whose size a process caches

type Sized = tuple[Upload, int]  # an open upload, and the size of its parts


class UploadUsage(KeyValueBase):
    def __init__(self, *args: Any, **named: Any) -> None:
        super().__init__(*args, **named)
        self._sums: dict[tuple[str, int], int] = {}  # by upload id and revision

    def _open_uploads(self, bucket_id: int, user_id: str) -> list[Sized]:
        """Return a bucket's open uploads that count for a user, or all of them for EVERYBODY."""
        scope = layout.bucket_scope(bucket_id)
        row_keys = ((scope, layout.UPLOAD + entry.value) for _, entry in self._under(scope, layout.OPEN_BY_KEY))
        values = (tx.get(row_key) for tx, some in self._in_chunks(row_keys, 1) for row_key in some)
        return [
            (row.upload, self._size_of(scope, row))
            for row in (load_upload(value, "") for value in values if value)
            if row.upload.state is UploadState.OPEN
            and not row.is_aborted
            and user_id in (EVERYBODY, quotas.counted(row.upload.writer, row.upload.owner_id))
        ]

    def _size_of(self, scope: bytes, row: UploadRow) -> int:
        """Return the size of an open upload's parts."""
        if row.size_bytes is not None:
            return row.size_bytes
        name = row.upload.upload_id, row.upload.revision
        if (size_bytes := self._sums.get(name)) is None:
            parts = self._walk(scope, *layout.parts_between(row.upload.upload_id, 1, layout.PART_NUMBER_MAX))
            if len(self._sums) >= SUMS_MAX:
                self._sums.clear()
            size_bytes = self._sums[name] = sum(load_part(entry.value).size_bytes for _, entry in parts)
        return size_bytes

    def _reserved(self, bucket_id: int, user_id: str, uploads: list[Sized], growth: Growth | None = None) -> int:
        """Return the bytes that the result of `_open_uploads` takes from that user's quota. Raises: Conflict."""
        by_key = [(upload.key, size_bytes) for upload, size_bytes in uploads if size_bytes]
        if growth is not None and growth.bucket.id == bucket_id:
            by_key.append((growth.key, growth.size_bytes))
        value = self._value(layout.bucket_scope(bucket_id), layout.BUCKET) if by_key else None
        if value is None or (row := load_bucket(value)).is_deleted:
            return 0
        keys = set() if row.bucket.versioning is Versioning.ENABLED else {key for key, _ in by_key}
        if row.bucket.versioning is Versioning.SUSPENDED:
            keys -= {upload.key for upload, _ in uploads if replica_id_of(upload)}
        return quotas.reserved_bytes(by_key, dict(self._replaceable(row, user_id, keys)))

    def _replaceable(self, row: BucketRow, user_id: str, keys: Iterable[str]) -> Iterator[tuple[str, int]]:
        """Yield each key that has an unlocked null version that counts for the user, with that version's size."""
        scope, by_row_key = layout.bucket_scope(row.bucket.id), {heads(key)[0]: key for key in keys}
        for tx, some in self._in_chunks(((scope, row_key) for row_key in by_row_key), 3):
            tx.read_ahead(*(row_key for each in some for row_key in heads(by_row_key[each])))
            for key in map(by_row_key.__getitem__, some):
                old = History(tx, row, key).named(NULL_VERSION)
                if old and old.lock is None and user_id in (EVERYBODY, quotas.counted(old.writer, old.owner_id)):
                    yield key, old.size_bytes
