"""Appends data to existing objects. The new bytes become an additional part, and the existing bytes are not moved.

The first append creates an internal multipart upload whose parts are the object's existing blobs. Later appends add
parts to that upload, so each append is one commit of a few rows. All versions and copies of the object share the
upload. Each version or copy has a manifest that lists which of the upload's parts it contains.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from bleepstore import runtime
from bleepstore.core.buckets import object_lock
from bleepstore.core.commits import commits_to
from bleepstore.core.feed.describe import op_id, replication_state
from bleepstore.core.integrity.expected import is_md5_etag
from bleepstore.core.iterate import parts_of
from bleepstore.core.objects import ingest
from bleepstore.core.objects.append_etags import AppendEtags, listed_parts
from bleepstore.core.objects.copies import SourcePayload
from bleepstore.core.objects.ingest import ReceivedBody
from bleepstore.core.objects.multipart import new_part
from bleepstore.core.objects.write import Stored
from bleepstore.core.store import COPY_MAX_BYTES, SINGLE_PUT_MAX_BYTES, Store
from bleepstore.domain import digests
from bleepstore.domain.appends import RUNS_MAX, Append
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    InvalidRequest,
    InvalidWriteOffset,
    NoSuchUpload,
    S3Error,
    TooManyParts,
)
from bleepstore.domain.multipart import PART_NUMBER_MAX, runs_of
from bleepstore.domain.names import new_op_id, new_upload_id, new_version_id
from bleepstore.domain.object_lock import lock_for_new_object
from bleepstore.domain.payload import Payload
from bleepstore.domain.types import (
    Bucket,
    Checksum,
    Condition,
    Manifest,
    Part,
    PartRun,
    Upload,
    UploadState,
    Version,
)
from bleepstore.metadata.base import OutcomeUnknown

ATTEMPTS_MAX = 5  # attempts to publish a part while its upload is changing concurrently
CONCURRENT_PARTS_MAX = 32  # part rows written at once when an object's parts are added to a new internal upload


class Base(NamedTuple):
    """The state of an object before an append: its parts, and the internal multipart upload that holds them.

    The field `runs` lists the object's parts as ranges of part numbers. The field `is_new` is true if the upload was
    created for this append, in which case no version refers to the upload yet.
    """

    upload_id: str
    runs: tuple[PartRun, ...]
    is_new: bool


def append_object(
    store: Store,
    bucket: Bucket,
    version: Version,
    payload: Payload,
    condition: Condition | None,
    data_key: bytes | None,
    writer: str | None = None,
) -> Stored:
    """Receive a request body, append it to an existing object, and commit the extended object.

    `version` is the version to extend. Load it together with any content that is stored in the metadata database
    (inline). For an encrypted object, pass its `data_key`. `writer` is the user whose quota is charged for the whole
    object after the append.

    The extended object has a full-object checksum if the old checksum can be combined with the checksum of the new
    bytes. Otherwise it has no checksum.

    Raises: InvalidWriteOffset (the object changed concurrently), TooManyParts, InvalidRequest (empty body), and any
    error of `ingest.receive_body` or `Appending.append`.
    """
    manifest = version.content.manifest
    if manifest is not None and manifest.parts_count >= PART_NUMBER_MAX:
        raise TooManyParts
    if manifest is not None and len(manifest.runs) >= RUNS_MAX and version.size_bytes <= COPY_MAX_BYTES:
        raise TooManyParts(
            f"This object has reached the limit of {RUNS_MAX} parts of varying sizes. Copy it with CopyObject, which "
            "joins its parts, and append to the copy."
        )
    if payload.size_bytes == 0:
        raise _empty()
    checksum = version.checksum if _can_grow(version.checksum) else None
    received = ingest.receive_body(
        store,
        store.storage_for(version.bucket, version.storage_class),
        payload,
        max_bytes=min(SINGLE_PUT_MAX_BYTES, store.limits.max_object_size_bytes - version.size_bytes),
        inline_max_bytes=0,
        algorithm=None if checksum is None else checksum.algorithm,
        data_key=data_key,
    )
    with ingest.discarding(store, received.content.blob):
        return _publish(store, bucket, version, received, condition, data_key, writer)


def _publish(
    store: Store,
    bucket: Bucket,
    version: Version,
    received: ReceivedBody,
    condition: Condition | None,
    data_key: bytes | None,
    writer: str | None,
) -> Stored:
    if not received.size_bytes:
        raise _empty()
    for _ in range(ATTEMPTS_MAX):
        base = _base_of(store, version, data_key, writer)
        try:
            append = _next(store, bucket, version, base, received, condition)._replace(writer=writer)
            operation = op_id(store, bucket, version.key, size_bytes=append.size_bytes, etag=append.etag)
            published = commits_to(store, bucket).append(append, operation)
        except OutcomeUnknown:
            raise
        except S3Error as error:
            if base.is_new:
                _abort(store, version, base.upload_id)
            if not isinstance(error, ConditionalRequestConflict):
                raise
            now = store.metadata.look_up(version.bucket, version.key).version
            if now is None or now.sequence != version.sequence:
                raise InvalidWriteOffset("The object has changed since the request began.") from None
        else:
            return Stored(published, append.etag, append.size_bytes, append.checksum)
    raise ConditionalRequestConflict


def _next(
    store: Store, bucket: Bucket, version: Version, base: Base, received: ReceivedBody, condition: Condition | None
) -> Append:
    """Return the metadata change that adds the request body `received` to the object as its next part.

    Raises: TooManyParts.
    """
    now_ms = store.now_ms()
    part = new_part(received, _free_number(store, base), version.encryption, now_ms)
    return Append(
        bucket=version.bucket,
        key=version.key,
        version_id=new_version_id(),
        created_ms=now_ms,
        seen=version.sequence,
        part=part,
        manifest=Manifest(base.upload_id, _extended(base.runs, part)),
        size_bytes=version.size_bytes + part.size_bytes,
        etag=store.features[AppendEtags].after(store.metadata, Manifest(base.upload_id, base.runs), version.etag, part),
        checksum=_grown_checksum(version, received),
        encryption=None if version.encryption is None else version.encryption._replace(seal=None),
        condition=condition,
        retention=lock_for_new_object(None, object_lock.configuration(bucket), now_ms),
        replication=replication_state(bucket, version.key, version.tags, version.encryption),
    )


def _free_number(store: Store, base: Base) -> int:
    """Return an unused part number for the data being appended. Raises: TooManyParts.

    Appended data is stored as a part of an internal multipart upload. Other versions of the object may have added parts
    to the same upload. Their numbers are skipped, so this version's part numbers may have gaps.
    """
    number = base.runs[-1].first_number + base.runs[-1].count if base.runs else 1
    for taken in parts_of(store.metadata, base.upload_id, number):
        number = taken.number + 1
    if number > PART_NUMBER_MAX:
        raise TooManyParts
    return number


def _extended(runs: tuple[PartRun, ...], part: Part) -> tuple[PartRun, ...]:
    last = runs[-1] if runs else None
    if last is None or (last.first_number + last.count, last.size_bytes) != (part.number, part.size_bytes):
        return (*runs, PartRun(part.number, 1, part.size_bytes))
    return (*runs[:-1], PartRun(last.first_number, last.count + 1, last.size_bytes))


def _can_grow(checksum: Checksum | None) -> bool:
    return checksum is not None and checksum.type == digests.FULL_OBJECT and checksum.algorithm.startswith("CRC")


def _grown_checksum(version: Version, received: ReceivedBody) -> Checksum | None:
    old, new = version.checksum, received.checksum
    if not version.size_bytes:
        return new
    if old is None or not _can_grow(old) or old.algorithm != new.algorithm:
        return None
    parts = [(old.value, version.size_bytes), (new.value, received.size_bytes)]
    return Checksum(old.algorithm, digests.combine_crcs(old.algorithm, parts))


# -- the upload that holds an appendable object's parts --------------------------------------------------------------


def _base_of(store: Store, version: Version, data_key: bytes | None, writer: str | None) -> Base:
    manifest = version.content.manifest
    if manifest is not None:
        try:
            upload = store.metadata.upload(version.bucket, version.key, manifest.upload_id)
        except NoSuchUpload:
            pass  # the object was copied or renamed, so the upload belongs to another key
        else:
            # Extend only an internal upload. An upload that a client completed stores its CompleteMultipartUpload
            # response in `completed`, and its parts must not change.
            if upload.state is UploadState.COMPLETED and upload.completed is None:
                return Base(manifest.upload_id, manifest.runs, is_new=False)
    return _own_upload(store, version, data_key, writer)


def _own_upload(store: Store, version: Version, data_key: bytes | None, writer: str | None) -> Base:
    """Create an internal multipart upload whose parts are the object's existing blobs, so that more can be appended.

    If this process dies before the append is committed, the upload expires like any other abandoned upload.
    """
    created_ms = store.now_ms()
    upload = Upload(
        upload_id=new_upload_id(created_ms),
        bucket=version.bucket,
        key=version.key,
        owner_id=version.owner_id,
        initiator_id=version.owner_id,
        created_ms=created_ms,
        attributes=version.attributes,
        encryption=None if version.encryption is None else version.encryption._replace(seal=None),
        writer=writer or version.writer,
    )
    parts = list(_parts_of(store, version, data_key))
    store.metadata.create_upload(upload, new_op_id())

    def put(part: Part) -> None:
        store.metadata.put_stored_part(upload.bucket, upload.key, upload.upload_id, part, new_op_id())

    try:
        runtime.gather([partial(put, part) for part in parts], CONCURRENT_PARTS_MAX)
    except S3Error:
        _abort(store, version, upload.upload_id)
        raise
    return Base(upload.upload_id, runs_of((part.number, part.size_bytes) for part in parts), is_new=True)


def _abort(store: Store, version: Version, upload_id: str) -> None:
    with suppress(S3Error):  # do not mask the original error; a leftover upload expires
        store.metadata.abort_upload(version.bucket, version.key, upload_id, new_op_id(), store.now_ms())


def _parts_of(store: Store, version: Version, data_key: bytes | None) -> Iterator[Part]:
    content, encryption = version.content, version.encryption
    if content.manifest is not None:
        yield from listed_parts(store.metadata, content.manifest)
    elif content.blob is not None and not content.origin_ref and is_md5_etag(version.etag):
        seal = None if encryption is None else encryption.seal
        yield Part(
            number=1, size_bytes=version.size_bytes, etag=version.etag, modified_ms=version.modified_ms,
            blob=content.blob, checksum=version.checksum, seal=seal,
        )  # fmt: skip
    elif version.size_bytes:
        # A part needs a blob in this store (I19), and an ETag without the "-N" that an origin's object may have.
        storage = store.storage_for(version.bucket, version.storage_class)
        with closing(SourcePayload(store, version, 0, version.size_bytes, data_key)) as payload:
            copy = ingest.receive_body(
                store, storage, payload, max_bytes=version.size_bytes, inline_max_bytes=0,
                algorithm=version.checksum_algorithm, data_key=data_key,
            )  # fmt: skip
        part = new_part(copy, 1, encryption, version.modified_ms)
        yield replace(part, etag=version.etag) if is_md5_etag(version.etag) else part


def _empty() -> InvalidRequest:
    return InvalidRequest("There are no bytes to append.")
