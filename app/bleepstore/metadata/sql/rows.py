"""Converts between database rows and domain objects. Conversions of values that occur in many rows are cached."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from sys import getsizeof
from typing import Any

from bleepstore.domain import acl as acls, encryption as encryptions, object_lock
from bleepstore.domain.acl import Acl
from bleepstore.domain.multipart import load_runs
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import (
    Attributes,
    BlobRef,
    Bucket,
    Checksum,
    CompletedUpload,
    Content,
    Manifest,
    Part,
    PartRun,
    Restored,
    Tags,
    Upload,
    UploadState,
    Version,
    Versioning,
)
from bleepstore.metadata.sql.mutation import Value
from bleepstore.metadata.sql.schema import HIDDEN, LISTED
from bleepstore.util.frozen import new_tuple
from bleepstore.util.sized_cache import ENTRY_BYTES, sized_cache

DECODED_MAX_BYTES = 2 << 20  # for each cache of encoded or decoded values
PAIR_BYTES = 180  # a tuple of two strings, without their characters
BUCKETS_MAX_BYTES = 16 << 20  # for each cache of buckets
REPLICATION_HEADER = "x-bleepstore-replication"

BUCKET_COLUMNS = (
    "bucket.id, bucket.name, bucket.owner_id, bucket.region, bucket.created_ms, bucket.versioning, bucket.generation"
)
VERSION_COLUMNS = (
    "version.sequence, version.version_id, version.is_current, version.is_marker, version.owner_id, "
    "version.modified_ms, version.size_bytes, version.etag, version.is_inline, version.blob, version.upload_id, "
    "version.runs, version.attributes, version.tags, version.acl, "
    "version.checksum_algorithm, version.checksum_value, version.checksum_type, version.lock, "
    "version.encryption, version.writer"
)
VERSION_WIDTH = VERSION_COLUMNS.count(",") + 1
UPLOAD_COLUMNS = (
    "upload.upload_id, upload.key, upload.owner_id, upload.initiator_id, upload.created_ms, upload.state, "
    "upload.revision, upload.attributes, upload.tags, upload.acl, upload.checksum_algorithm, upload.checksum_type, "
    "upload.completed, upload.runs, upload.lock, upload.encryption, upload.writer"
)
PART_COLUMNS = (
    "part.number, part.size_bytes, part.etag, part.modified_ms, part.blob, "
    "part.checksum_algorithm, part.checksum_value, part.checksum_type, part.seal"
)

Row = Sequence[Any]


def newest_of(bucket_id: str, key: str) -> str:
    """Return an SQL expression for the sequence number of an object key's newest version or delete marker."""
    # If the key has a current object (LISTED), that is its newest version. Otherwise the newest is among its delete
    # markers and noncurrent versions (HIDDEN).
    return f"""
    COALESCE(
        (SELECT sequence FROM versions WHERE bucket_id = {bucket_id} AND key = {key} AND {LISTED}),
        (SELECT sequence FROM versions WHERE bucket_id = {bucket_id} AND key = {key} AND {HIDDEN}
         ORDER BY sequence DESC LIMIT 1))
    """  # noqa: S608 - called with constants


def bucket(row: Row, documents: Mapping[str, str] | None = None) -> Bucket:
    """Build a Bucket from a row of BUCKET_COLUMNS."""
    id_, name, owner_id, region, created_ms, versioning, generation = row
    return Bucket(id_, name, owner_id, region, created_ms, Versioning(versioning), generation, documents or {})


def bucket_bytes(found: Bucket) -> int:
    """Estimate the memory of a bucket."""
    return sum(map(getsizeof, found.documents.values()), 2 * ENTRY_BYTES)


def version(bucket_name: str, key: str, row: Row, inline: bytes | None = None) -> Version:
    """Build a Version from a row of VERSION_COLUMNS."""
    (
        sequence, version_id, is_current, is_marker, owner_id, modified_ms, size_bytes, etag, is_inline, blob,
        upload_id, runs, attributes, tags, acl, algorithm, value, type_, lock, encryption, writer,
    ) = row  # fmt: skip
    if blob is not None:
        content = new_tuple(Content, (blob, None, False, None))
    elif is_inline:
        content = new_tuple(Content, (None, None, True, inline))
    elif upload_id is not None:
        content = Content(None, Manifest(upload_id, _load_runs(runs)))
    else:
        content = _NO_CONTENT
    return new_tuple(Version, (
        bucket_name, key, version_id, sequence, is_current == 1, is_marker == 1, owner_id, modified_ms, size_bytes,
        etag, content,
        _DEFAULT_ATTRIBUTES if attributes is None else _load_attributes(attributes),
        () if tags is None else _load_pairs(tags),
        None if acl is None else _load_acl(acl),
        None if algorithm is None else new_tuple(Checksum, (algorithm, value, type_)),
        None if lock is None else _load_lock(lock),
        None if encryption is None else encryptions.load(encryption),
        writer,
    ))  # fmt: skip


def upload(bucket_name: str, row: Row) -> Upload:
    """Build an Upload from a row of UPLOAD_COLUMNS."""
    (
        upload_id, key, owner_id, initiator_id, created_ms, state, revision, attributes, tags, acl,
        checksum_algorithm, checksum_type, completed, runs, lock, encryption, writer,
    ) = row  # fmt: skip
    return Upload(
        upload_id, bucket_name, key, owner_id, initiator_id, created_ms,
        _DEFAULT_ATTRIBUTES if attributes is None else _load_attributes(attributes),
        () if tags is None else _load_pairs(tags),
        None if acl is None else _load_acl(acl),
        checksum_algorithm, checksum_type, UploadState(state), revision,
        None if completed is None else _load_completed(completed, runs),
        None if lock is None else _load_lock(lock),
        None if encryption is None else encryptions.load(encryption),
        writer,
    )  # fmt: skip


def part(row: Row) -> Part:
    """Build a Part from a row of PART_COLUMNS."""
    number, size_bytes, etag, modified_ms, blob, algorithm, value, type_, seal = row
    checksum = None if algorithm is None else Checksum(algorithm, value, type_)
    return Part(number, size_bytes, etag, modified_ms, BlobRef(blob), checksum, encryptions.load_seal(seal))


def attributes_bytes(attributes: Attributes) -> int:
    """Estimate the memory of attributes, and of one serialised copy of them."""
    size_bytes = 2 * (len(attributes.website_redirect or "") + len(attributes.replication))
    for name, value in attributes.headers + attributes.user_metadata:
        size_bytes += PAIR_BYTES + 2 * (len(name) + len(value))
    return size_bytes


@sized_cache(DECODED_MAX_BYTES, lambda attributes: ENTRY_BYTES + attributes_bytes(attributes))
def dump_attributes(attributes: Attributes) -> str | None:
    """Return [headers, user metadata, storage class, website redirect] as JSON, or None if all have their defaults.

    For a restored object, the array has a fifth element with the restore state. The replication state is stored as the
    last header, because earlier releases cannot read a sixth element unless the fifth is set.
    """
    if attributes == _DEFAULT_ATTRIBUTES:
        return None
    if attributes.replication:
        attributes = attributes._replace(headers=(*attributes.headers, (REPLICATION_HEADER, attributes.replication)))
    return _dump(attributes[:4] if attributes.restored is None else attributes[:5])


def dump_marker_attributes(replication: str) -> str | None:
    return dump_attributes(Attributes(replication=replication)) if replication else None


def replication_in(attributes: str) -> str:
    """Return an SQL expression for the replication state in the stored `attributes`, which is "" if there is none."""
    return f"""
    COALESCE((SELECT value ->> 1 FROM json_each({attributes}, '$[0]') WHERE value ->> 0 = '{REPLICATION_HEADER}'), '')
    """  # noqa: S608 - called with constants


def with_replication(attributes: str, state: str) -> str:
    """Return an SQL expression for the stored `attributes` with their replication state replaced by `state`."""
    return f"""
    CASE WHEN {state} = '' AND NOT instr(COALESCE({attributes}, ''), '{REPLICATION_HEADER}') THEN {attributes}
    ELSE json_set(COALESCE({attributes}, '{NO_ATTRIBUTES}'), '$[0]', json((
        SELECT json_group_array(json(header)) FROM (
            SELECT value AS header FROM json_each({attributes}, '$[0]') WHERE value ->> 0 <> '{REPLICATION_HEADER}'
            UNION ALL SELECT json_array('{REPLICATION_HEADER}', {state}) WHERE {state} <> '')))) END
    """  # noqa: S608 - called with constants


def dump_tags(tags: Tags) -> str | None:
    return _dump(tags) if tags else None


def dump_acl(acl: Acl | None) -> str | None:
    return None if acl is None else acls.dump(acl)


def dump_runs(runs: Sequence[PartRun]) -> str:
    return _dump([(run.first_number, run.count, run.size_bytes) for run in runs])


def checksum_params(checksum: Checksum | None) -> dict[str, Value]:
    if checksum is None:
        return {"checksum_algorithm": None, "checksum_value": None, "checksum_type": None}
    return {
        "checksum_algorithm": checksum.algorithm,
        "checksum_value": checksum.value,
        "checksum_type": checksum.type,
    }


NO_ATTRIBUTES = '[[],[],"STANDARD",null]'
NO_TAGS = "[]"  # stored by an update that removes all tags, because NULL would keep the old ones

_DEFAULT_ATTRIBUTES = Attributes()
_NO_CONTENT = Content()


_dump = json.JSONEncoder(separators=(",", ":")).encode


@sized_cache(DECODED_MAX_BYTES)
def _load_attributes(text: str) -> Attributes:
    headers, user_metadata, storage_class, website_redirect, *more = json.loads(text)
    restored = Restored(*more[0]) if more else None
    own = tuple((name, value) for name, value in headers if name != REPLICATION_HEADER)
    replication = "" if len(own) == len(headers) else dict(headers)[REPLICATION_HEADER]
    return Attributes(own, _pairs(user_metadata), storage_class, website_redirect, restored, replication)


@sized_cache(DECODED_MAX_BYTES)
def _load_pairs(text: str) -> Tags:
    return _pairs(json.loads(text))


@sized_cache(DECODED_MAX_BYTES)
def _load_acl(text: str) -> Acl:
    return acls.load(text)


@sized_cache(DECODED_MAX_BYTES)
def _load_lock(text: str) -> Lock | None:
    return object_lock.load(text)


@sized_cache(DECODED_MAX_BYTES)
def _load_runs(text: str) -> tuple[PartRun, ...]:
    return load_runs(json.loads(text))


def _load_completed(text: str, runs: str) -> CompletedUpload:
    etag, version_id, versioning, algorithm, value, type_ = json.loads(text)
    checksum = None if algorithm is None else Checksum(algorithm, value, type_)
    return CompletedUpload(etag, version_id, Versioning(versioning), _load_runs(runs), checksum)


def _pairs(items: Sequence[Sequence[str]]) -> Tags:
    return tuple((name, value) for name, value in items)
