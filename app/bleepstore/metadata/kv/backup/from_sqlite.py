"""Reads a database of the SQLite engine as the rows of a key-value store."""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Collection, Iterator
from itertools import groupby
from operator import itemgetter
from typing import Any, Final

import apsw

from bleepstore.domain.encryption import load_seal
from bleepstore.domain.types import Bucket, Checksum, GarbageKind, UploadState, Version, Versioning
from bleepstore.metadata.kv import layout, rows
from bleepstore.metadata.kv.backup import CURSORS_NOTE, PAGE, Scan
from bleepstore.metadata.kv.quotas import limits_key
from bleepstore.metadata.kv.rows import Age, BucketRow, ContentRow, FeedRow, RefCount, UploadRow, dump
from bleepstore.metadata.kv.usage import COUNTED_NOTE, counter_key
from bleepstore.metadata.kv.usage_delta import EVERYBODY, NOTHING, Tally, Used, total
from bleepstore.metadata.sql import rows as columns
from bleepstore.metadata.sql.rename import TOKENS
from bleepstore.metadata.sql.rows import BUCKET_COLUMNS, PART_COLUMNS, UPLOAD_COLUMNS, VERSION_COLUMNS

Row = tuple[bytes, bytes, bytes]  # scope, key and value

# The SQL engines do not record which bucket a blob in the garbage came from. It goes to a deleted bucket of its own.
_NO_BUCKET: Final = 0

_BUCKETS: Final = f"SELECT {BUCKET_COLUMNS} FROM buckets AS bucket"  # noqa: S608 - constants
_UPLOADS: Final = f"SELECT bucket_id, state, {UPLOAD_COLUMNS} FROM uploads AS upload"  # noqa: S608 - constants
_VERSIONS: Final = f"""
SELECT bucket_id, key, bytes, {VERSION_COLUMNS} FROM versions AS version LEFT JOIN inline_data USING (sequence)
ORDER BY version.sequence
"""  # noqa: S608 - constants
_ANNOTATIONS: Final = """
SELECT name, modified_ms, size_bytes, etag, checksum_algorithm, checksum_value, seal, bytes
FROM annotations JOIN annotation_payloads ON id = payload WHERE sequence = ?
"""
# The sweep may have deleted a condemned blob already, so its part is left out, and the blob is garbage.
_IS_KEPT: Final = "part.blob NOT IN (SELECT blob FROM condemned)"
_PARTS: Final = f"SELECT {PART_COLUMNS} FROM parts AS part WHERE upload_id = ? AND {_IS_KEPT}"  # noqa: S608 - constants
# A row for each reference to a blob, with its bucket, and one for each time that the blob became garbage.
_BLOBS: Final = f"""
SELECT blob, bucket_id, NULL FROM versions WHERE blob IS NOT NULL
UNION ALL SELECT blob, bucket_id, NULL FROM parts AS part CROSS JOIN uploads USING (upload_id) WHERE {_IS_KEPT}
UNION ALL SELECT blob, NULL, condemned_ms FROM condemned WHERE blob IN (SELECT blob FROM parts)
UNION ALL SELECT ref, NULL, created_ms FROM garbage WHERE kind = 'blob'
ORDER BY 1
"""  # noqa: S608 - constants
_GARBAGE_SINCE: Final = "SELECT max(created_ms) FROM garbage WHERE ref = ? AND kind = ?"


def is_unused(scan: Scan, default_buckets: Collection[str]) -> bool:
    """Return whether a key-value store has only what its servers create by themselves."""
    if any(name.decode() not in default_buckets for name, _ in scan(layout.CATALOGUE, layout.NAME, PAGE)):
        return False
    if any(key != layout.CHANGES for key, _ in scan(layout.IDENTITIES, b"", PAGE)):
        return False
    scopes = (layout.bucket_scope(int.from_bytes(key, "big")) for key, _ in scan(layout.CATALOGUE, layout.SCOPE, PAGE))
    return not any(any(scan(scope, tag, 1)) for scope in scopes for tag in (layout.VERSION, layout.UPLOAD))


class Reader:
    """Converts a database that has the current schema and has been verified.

    Memory grows with the number of buckets and of their writers, but not with the number of objects.
    """

    def __init__(self, connection: apsw.Connection, value_max_bytes: int) -> None:
        self._connection = connection
        self._value_max_bytes = value_max_bytes
        self._ids: dict[int, int] = {}  # the new id of each bucket, by its id in the database
        self._taken = Counter[int]()  # how many sequence numbers each bucket has used, by new id

    def rows(self) -> Iterator[Row]:
        """Yield every row of the store once, in any order. Raises: apsw.Error."""
        buckets = {row[0]: self._bucket(row) for row in self._read(_BUCKETS)}
        yield from self._store({bucket.name: bucket.id for bucket in buckets.values()})
        yield from self._versions()
        yield from self._uploads()
        yield from self._blobs()
        feeds = bool(self._connection.execute("SELECT count(*) FROM consumers").get)
        for old_id, id_ in self._ids.items():
            scope = layout.bucket_scope(id_)
            if bucket := buckets.get(old_id):
                entry = dump([id_, bucket.owner_id, bucket.region, bucket.created_ms])
                yield layout.CATALOGUE, layout.NAME + bucket.name.encode(), entry
                row = BucketRow(bucket, feeds=feeds)
            else:
                row = BucketRow(
                    Bucket(
                        id=id_, name="", owner_id="", region="", created_ms=0, versioning=Versioning.UNVERSIONED,
                        generation=1, documents={},
                    ),
                    is_deleted=True,
                    feeds=feeds,
                )  # fmt: skip
                if (since_ms := self._garbage_since(GarbageKind.BUCKET, str(old_id))) is not None:
                    yield from self._garbage(GarbageKind.BUCKET, str(id_), (since_ms, self._sequence(id_)))
            yield scope, layout.BUCKET, rows.dump_bucket(row)
            yield scope, layout.NEXT_SEQUENCE, dump(self._sequence(id_))
            yield layout.CATALOGUE, layout.SCOPE + layout.number(id_), b""
        yield layout.CATALOGUE, layout.NEXT_ID, dump(len(self._ids) + 1)

    def _bucket(self, row: Any) -> Bucket:
        documents = dict(self._read("SELECT kind, body FROM bucket_documents WHERE bucket_id = ?", row[0]))
        return dataclasses.replace(columns.bucket(row, documents), id=self._id(row[0]))

    def _store(self, ids_by_name: dict[str, int]) -> Iterator[Row]:
        catalogue = layout.CATALOGUE
        for name, body in self._read("SELECT name, body FROM notes"):
            if name.startswith(TOKENS):
                hour, bucket, token = name.removeprefix(TOKENS).split(" ", 2)
                if bucket in ids_by_name:
                    key = layout.TOKEN + layout.number(int(hour)) + token.encode()
                    yield layout.bucket_scope(ids_by_name[bucket]), key, body.encode()
            elif name not in (COUNTED_NOTE, CURSORS_NOTE):
                yield catalogue, layout.NOTE + name.encode(), body.encode()
        yield catalogue, layout.BACKENDS, dump([name for (name,) in self._read("SELECT name FROM backends ORDER BY 1")])
        for kind, name, body in self._read("SELECT kind, name, body FROM identities"):
            yield layout.IDENTITIES, f"{kind}:{name}".encode(), body.encode()
        for user_id, *limits in self._read("SELECT user_id, max_bytes, max_objects FROM user_usage"):
            yield layout.QUOTAS, limits_key(user_id), dump(limits)
        for old_id, due_ms, key in self._read("SELECT bucket_id, due_ms, key FROM reminders"):
            yield layout.bucket_scope(self._id(old_id)), layout.reminder(due_ms, key), key.encode()
        if consumers := dict(self._read("SELECT name, sequence FROM consumers")):
            head, first = self._connection.execute("SELECT sequence, (SELECT min(sequence) FROM changes) FROM plan").get
            yield catalogue, layout.FEED, rows.dump_feed(FeedRow(consumers, head, first or head + 1))
            for sequence, *change in self._read("SELECT * FROM changes"):
                yield catalogue, layout.LOG + layout.number(sequence), dump(change)

    def _versions(self) -> Iterator[Row]:
        counters: dict[tuple[int, str, int], Used] = {}  # by bucket, user and shard
        for old_id, key, inline, *row in self._read(_VERSIONS):
            id_, old = self._id(old_id), columns.version("", key, row)
            version = old._replace(sequence=self._sequence(id_))
            yield from _version_rows(layout.bucket_scope(id_), version, inline)
            yield from self._annotations(id_, old.sequence, layout.number(version.sequence))
            tally = Tally(key)
            tally.count_version(version, 1)
            tally.count_current(version, int(version.is_current))
            for user_id, change in tally.changes.items():
                counter = id_, user_id, tally.shard
                counters[counter] = total(counters.get(counter, NOTHING), change)
        for (id_, user_id, shard), used in counters.items():
            yield layout.bucket_scope(id_), counter_key(user_id, shard), dump(used)
        for id_, user_id in {counter[:2] for counter in counters if counter[1] != EVERYBODY}:
            yield layout.QUOTAS, layout.WRITES + layout.ended(user_id) + layout.number(id_), b""

    def _annotations(self, id_: int, old_sequence: int, sequence: bytes) -> Iterator[Row]:
        scope, count = layout.bucket_scope(id_), 0
        for name, *facts, algorithm, checksum, seal, payload in self._read(_ANNOTATIONS, old_sequence):
            number, starts = self._sequence(id_), range(0, len(payload), self._value_max_bytes)
            for chunk, start in enumerate(starts):
                key = layout.PAYLOAD + layout.number(number) + layout.number(chunk)
                yield scope, key, payload[start : start + self._value_max_bytes]
            value = dump([name, *facts, Checksum(algorithm, checksum), load_seal(seal), number, len(starts)])
            yield scope, layout.ANNOTATION + sequence + name.encode(), value
            count += 1
        if count:
            yield scope, layout.ANNOTATED + sequence, dump([count, 0])

    def _uploads(self) -> Iterator[Row]:
        for old_id, state, *row in self._read(_UPLOADS):
            is_aborted = state not in (UploadState.OPEN.value, UploadState.COMPLETED.value)
            upload = columns.upload("", [*row[:5], UploadState.OPEN.value, *row[6:]] if is_aborted else row)
            home, upload_id = self._id(old_id), upload.upload_id
            scope = layout.bucket_scope(home)
            parts = [columns.part(each) for each in self._read(_PARTS, upload_id)]
            size_bytes = sum(part.size_bytes for part in parts) if state == UploadState.OPEN.value else None
            yield scope, layout.UPLOAD + upload_id.encode(), rows.dump_upload(UploadRow(upload, is_aborted, size_bytes))
            for part in parts:
                yield scope, layout.part(upload_id, part.number), rows.dump_part(part)
            users = self._read("SELECT bucket_id FROM versions WHERE upload_id = ?", upload_id)
            counts = {id_: RefCount(count) for id_, count in Counter(self._id(each) for (each,) in users).items()}
            if state == UploadState.OPEN.value:
                for key in layout.open_upload(upload.key, upload.created_ms, upload_id):
                    yield scope, key, upload_id.encode()
            elif not counts:
                age = self._garbage_since(GarbageKind.MANIFEST, upload_id) or 0, self._sequence(home)
                counts[home] = RefCount(garbage=age)
                yield from self._garbage(GarbageKind.MANIFEST, upload_id, age)
            elif (since_ms := self._garbage_since(GarbageKind.UNLISTED, upload_id)) is not None:
                yield from self._garbage(GarbageKind.UNLISTED, upload_id, (since_ms, self._sequence(home)))
            yield from _content_rows(layout.upload_content(upload_id), counts, home)

    def _blobs(self) -> Iterator[Row]:
        for ref, group in groupby(self._read(_BLOBS), itemgetter(0)):
            references, since_ms = Counter[int](), 0
            for _, old_id, created_ms in group:
                if old_id is None:
                    since_ms = max(since_ms, created_ms)
                else:
                    references[self._id(old_id)] += 1
            counts = {id_: RefCount(count) for id_, count in references.items()}
            if not counts:  # a blob that is in use becomes garbage when it loses its last reference
                id_ = self._id(_NO_BUCKET)
                age = since_ms, self._sequence(id_)
                counts[id_] = RefCount(garbage=age)
                yield from self._garbage(GarbageKind.BLOB, ref, age)
            yield from _content_rows(layout.blob_content(ref), counts, None)

    def _garbage(self, kind: GarbageKind, ref: str, age: Age) -> Iterator[Row]:
        created_ms, id_ = age
        scope = layout.bucket_scope(layout.bucket_of(id_))
        yield scope, layout.GARBAGE + layout.number(id_), dump([kind.value, ref, created_ms])
        yield scope, layout.GARBAGE_BY_AGE + layout.number(created_ms) + layout.number(id_), b""

    def _garbage_since(self, kind: GarbageKind, ref: str) -> int | None:
        since_ms: int | None = self._connection.execute(_GARBAGE_SINCE, (ref, kind.value)).get
        return since_ms

    def _id(self, old_id: int) -> int:
        """Return a bucket's new id. The ids of the SQL engines may be too large for a sequence number to hold them."""
        return self._ids.setdefault(old_id, len(self._ids) + 1)

    def _sequence(self, id_: int) -> int:
        self._taken[id_] += 1
        return (id_ << layout.SEQUENCE_BITS) + self._taken[id_]

    def _read(self, sql: str, *values: str | int) -> Iterator[Any]:
        return self._connection.execute(sql, values)


def _version_rows(scope: bytes, version: Version, inline: bytes | None) -> Iterator[Row]:
    key, sequence, value = layout.ended(version.key), layout.number(version.sequence), rows.dump_version(version)
    yield scope, layout.VERSION + key + layout.newest_first(version.sequence), value
    yield scope, layout.BY_ID + key + version.version_id.encode(), dump(version.sequence)
    yield scope, layout.BY_SEQUENCE + sequence, version.key.encode()
    if version.is_current:
        yield scope, (layout.MARKER if version.is_delete_marker else layout.CURRENT) + key, value
    if inline is not None:
        yield scope, layout.INLINE + sequence, inline


def _content_rows(content: bytes, counts: dict[int, RefCount], home: int | None) -> Iterator[Row]:
    holders = tuple(counts if home is None else {home, *counts})
    yield layout.content_scope(content), content, rows.dump_content(ContentRow(holders, home))
    for id_, count in counts.items():
        yield layout.bucket_scope(id_), layout.REF_COUNT + content, rows.dump_ref_count(count)
