"""Writes a snapshot of a key-value store as a database of the SQLite engine.

A snapshot may catch a change that takes several commits halfway. It then holds what a crash would have left, and the
protocols in layout.py allow for that.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Final

import apsw

from bleepstore.domain import encryption, object_lock
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import Bucket, GarbageKind, Upload, Version
from bleepstore.metadata.kv import layout, rows
from bleepstore.metadata.kv.backup import CURSORS_NOTE, PAGE, Scan
from bleepstore.metadata.kv.usage import COUNTED_NOTE
from bleepstore.metadata.sql import rows as columns
from bleepstore.metadata.sql.mutation import Value
from bleepstore.metadata.sql.rename import token_name
from bleepstore.metadata.sql.schema import COUNTED_WRITER, LISTED
from bleepstore.metadata.sql.verify import problems_of_rows
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.metadata.sqlite.snapshot import STEP_INSTRUCTIONS, SqliteCopy

INLINE_PAGE: Final = 100  # rows of up to 128 KiB
PAYLOAD_PAGE: Final = 8  # rows of up to 1 MiB
CACHE_KIB: Final = 16_384

_BEGIN: Final = f"""
PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -{CACHE_KIB}; BEGIN; DELETE FROM notes
"""  # noqa: S608 - a constant
_FINISH: Final = f"""
DELETE FROM annotations WHERE sequence NOT IN (SELECT sequence FROM versions);
UPDATE uploads SET parts_count = (SELECT count(*) FROM parts WHERE parts.upload_id = uploads.upload_id);
INSERT INTO bucket_usage (bucket_id, objects, versions, size_bytes) SELECT id, 0, 0, 0 FROM buckets;
INSERT OR REPLACE INTO bucket_usage (bucket_id, objects, versions, size_bytes)
    SELECT bucket_id, sum({LISTED}), sum(NOT is_marker), sum(size_bytes) FROM versions GROUP BY bucket_id;
INSERT INTO user_usage (user_id, objects, size_bytes)
    SELECT {COUNTED_WRITER}, sum({LISTED}), sum(size_bytes) FROM versions
    WHERE NOT is_marker AND {COUNTED_WRITER} IS NOT NULL GROUP BY 1
    ON CONFLICT (user_id) DO UPDATE SET objects = excluded.objects, size_bytes = excluded.size_bytes;
UPDATE plan SET sequence = max(
    :sequence, (SELECT ifnull(max(generation), 0) FROM buckets), (SELECT ifnull(max(id), 0) FROM garbage));
COMMIT
"""  # noqa: S608 - constants


def write(scan: Scan, path: str, progress: Callable[[float], object]) -> SqliteCopy:
    """Write the rows that `scan` yields to the new file `path`. All scans must read the same snapshot.

    Raises: ServiceUnavailable, also if the rows contradict each other, because `restore` would reject them.
    """
    try:
        migrate(path)
        os.unlink(f"{path}.state")
        with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
            _Writer(scan, connection, progress).run()
            found = problems_of_rows(lambda sql, named: connection.execute(sql, named).fetchall())
    except (apsw.Error, OSError) as error:
        raise ServiceUnavailable(f"The metadata could not be copied to {path}: {error}") from error
    if found:
        raise ServiceUnavailable(f"The metadata is damaged: {found[0]}. Run `bleepstore fsck` for details.")
    return SqliteCopy(path, progress)


class _Writer:
    def __init__(self, scan: Scan, connection: apsw.Connection, progress: Callable[[float], object]) -> None:
        self._scan = scan
        self._connection = connection
        self._progress = progress
        self._share = 0.0
        self._bucket_id = 0  # the bucket that is being copied
        self._offset = 0  # added to its sequence numbers
        self._last_sequence = 0
        self._last_change = 0

    def run(self) -> None:
        self._connection.set_progress_handler(self._report, STEP_INSTRUCTIONS)
        self._connection.execute(_BEGIN).fetchall()
        catalogue = layout.CATALOGUE
        self._copy_store()
        # A bucket exists only if the catalogue has its name.
        named = {rows.load(value)[0] for _, value in self._rows(catalogue, layout.NAME)}
        ids = [_number(key) for key, _ in self._rows(catalogue, layout.SCOPE)]
        for count, self._bucket_id in enumerate(ids):
            self._share = count / len(ids)
            self._offset = self._last_sequence - (self._bucket_id << layout.SEQUENCE_BITS)
            for _, value in self._in_bucket(layout.BUCKET):
                row = rows.load_bucket(value)
                if self._bucket_id in named and not row.is_deleted:
                    self._copy_bucket(row.bucket)
                    self._copy_versions()
                    self._copy_annotations()
            self._copy_uploads()  # versions in other buckets may use the parts of a deleted bucket
            self._copy_garbage()
            self._copy_outbox()
        # The SQL engines take bucket ids, generations, garbage ids and the numbers of changes from one counter.
        sequence = max(self._last_sequence, self._last_change, self._bucket_id)
        self._connection.execute(_FINISH, {"sequence": sequence}).fetchall()

    def _copy_store(self) -> None:
        catalogue = layout.CATALOGUE
        for key, value in self._rows(catalogue, layout.NOTE):
            if key.decode() not in (COUNTED_NOTE, CURSORS_NOTE):
                self._insert("notes", name=key.decode(), body=value.decode())
        for _, value in self._rows(catalogue, layout.BACKENDS):
            for name in rows.load(value):
                self._insert("backends", name=name)
        for _, value in self._rows(catalogue, layout.FEED):
            feed = rows.load_feed(value)
            self._last_change = feed.head
            self._connection.executemany("INSERT INTO consumers VALUES (?, ?)", feed.consumers.items())
        for key, value in self._rows(catalogue, layout.LOG):
            self._insert_change(_number(key), value)
        for key, value in self._rows(layout.IDENTITIES, b""):
            if key != layout.CHANGES:
                kind, _, name = key.decode().partition(":")
                self._insert("identities", kind=kind, name=name, body=value.decode())
        for key, value in self._rows(layout.QUOTAS, layout.LIMITS):
            max_bytes, max_objects = rows.load(value)
            self._insert("user_usage", user_id=key.decode(), max_bytes=max_bytes, max_objects=max_objects)

    def _copy_bucket(self, bucket: Bucket) -> None:
        self._insert(
            "buckets", id=bucket.id, name=bucket.name, owner_id=bucket.owner_id, region=bucket.region,
            created_ms=bucket.created_ms, versioning=bucket.versioning.value, generation=bucket.generation,
        )  # fmt: skip
        for kind, body in bucket.documents.items():
            self._insert("bucket_documents", bucket_id=bucket.id, kind=kind, body=body)
        for key, value in self._in_bucket(layout.REMINDER):
            self._insert("reminders", bucket_id=bucket.id, due_ms=_number(key), key=value.decode())
        for key, value in self._in_bucket(layout.TOKEN):
            self._insert("notes", name=token_name(_number(key), bucket.name, key[8:].decode()), body=value.decode())

    def _copy_versions(self) -> None:
        previous = None
        for _, value in self._in_bucket(layout.VERSION):  # a key's newest version comes first
            row = rows.load_version(value, "", is_current=False)
            manifest = row.content.manifest
            self._insert(
                "versions", sequence=self._renumber(row.sequence), version_id=row.version_id,
                is_current=row.key != previous, is_marker=row.is_delete_marker, modified_ms=row.modified_ms,
                size_bytes=row.size_bytes, etag=row.etag, is_inline=row.content.is_inline, blob=row.content.blob,
                upload_id=manifest.upload_id if manifest else None,
                runs=columns.dump_runs(manifest.runs) if manifest else None,
                **columns.checksum_params(row.checksum), **self._common_columns(row),
            )  # fmt: skip
            previous = row.key
        for key, value in self._in_bucket(layout.INLINE, INLINE_PAGE):
            self._insert("inline_data", sequence=self._renumber(_number(key)), bytes=value)

    def _copy_annotations(self) -> None:
        for key, value in self._in_bucket(layout.ANNOTATION):
            name, modified_ms, size_bytes, etag, checksum, seal, number, count = rows.load(value)
            chunks = [chunk for _, chunk in self._in_bucket(layout.PAYLOAD + layout.number(number), PAYLOAD_PAGE)]
            if len(chunks) == count:  # otherwise the check of the rows reports the loss
                self._insert("annotation_payloads", id=self._renumber(number), bytes=b"".join(chunks))
            self._insert(
                "annotations", sequence=self._renumber(_number(key)), name=name, modified_ms=modified_ms,
                size_bytes=size_bytes, etag=etag, checksum_algorithm=checksum[0], checksum_value=checksum[1],
                seal=encryption.dump_seal(seal and encryption.Seal(*seal)), payload=self._renumber(number),
            )  # fmt: skip

    def _copy_uploads(self) -> None:
        for _, value in self._in_bucket(layout.UPLOAD):
            row = rows.load_upload(value, "")
            upload, completed, runs = row.upload, None, None
            if done := upload.completed:
                checksum = columns.checksum_params(done.checksum).values()
                completed = json.dumps([done.etag, done.version_id, done.versioning.value, *checksum])
                runs = columns.dump_runs(done.runs)
            self._insert(
                "uploads", upload_id=upload.upload_id, initiator_id=upload.initiator_id, created_ms=upload.created_ms,
                state=rows.ABORTED if row.is_aborted else upload.state.value, revision=upload.revision, parts_count=0,
                checksum_algorithm=upload.checksum_algorithm, checksum_type=upload.checksum_type,
                completed=completed, runs=runs, **self._common_columns(upload),
            )  # fmt: skip
        for key, value in self._in_bucket(layout.PART):
            part = rows.load_part(value)
            self._insert(
                "parts", upload_id=layout.split_text(key)[0], number=part.number, size_bytes=part.size_bytes,
                etag=part.etag, modified_ms=part.modified_ms, blob=part.blob, seal=encryption.dump_seal(part.seal),
                **columns.checksum_params(part.checksum),
            )  # fmt: skip

    def _copy_garbage(self) -> None:
        for _, value in self._in_bucket(layout.GARBAGE):
            kind, ref, created_ms = rows.load(value)
            self._insert("garbage", kind=kind, ref=ref, created_ms=created_ms)
        # The blobs of a slice have lost their part rows, and their grace period is over.
        for key, _ in self._in_bucket(layout.SLICE):
            self._insert("garbage", kind=GarbageKind.BLOB.value, ref=key[8:].decode(), created_ms=0)

    def _copy_outbox(self) -> None:
        cursor = layout.CURSOR + layout.number(self._bucket_id)
        moved = max((rows.load(value) for _, value in self._rows(layout.CATALOGUE, cursor)), default=0)
        for key, value in self._in_bucket(layout.OUTBOX):
            if _number(key) > moved:
                self._last_change += 1
                self._insert_change(self._last_change, value)

    def _common_columns(self, row: Version | Upload) -> dict[str, Value]:
        return {
            "bucket_id": self._bucket_id,
            "key": row.key,
            "owner_id": row.owner_id,
            "attributes": columns.dump_attributes(row.attributes),
            "tags": columns.dump_tags(row.tags),
            "acl": columns.dump_acl(row.acl),
            "lock": object_lock.dump(row.lock),
            "encryption": encryption.dump(row.encryption),
            "writer": row.writer,
        }

    def _renumber(self, sequence: int) -> int:
        """Map a sequence number of the current bucket to one above those of all earlier buckets."""
        self._last_sequence = max(self._last_sequence, sequence + self._offset)
        return sequence + self._offset

    def _insert_change(self, sequence: int, value: bytes) -> None:
        self._connection.execute("INSERT INTO changes VALUES (?, ?, ?, ?, ?, ?, ?)", (sequence, *rows.load(value)))

    def _insert(self, table: str, /, **row: Value) -> None:
        sql = f"INSERT INTO {table} ({','.join(row)}) VALUES ({','.join('?' * len(row))})"  # noqa: S608 - our own names
        self._connection.execute(sql, tuple(row.values()))

    def _in_bucket(self, prefix: bytes, page: int = PAGE) -> Iterator[tuple[bytes, bytes]]:
        return self._rows(layout.bucket_scope(self._bucket_id), prefix, page)

    def _rows(self, scope: bytes, prefix: bytes, page: int = PAGE) -> Iterator[tuple[bytes, bytes]]:
        for count, row in enumerate(self._scan(scope, prefix, page)):
            if count % page == 0:
                self._report()
            yield row

    def _report(self) -> bool:
        self._progress(self._share)
        return False  # True would make SQLite interrupt its statement


def _number(key: bytes) -> int:
    """Return the number at the start of a key."""
    return int.from_bytes(key[:8], "big")
