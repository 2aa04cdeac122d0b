"""PutObject, DeleteObject, and the shared code with which write operations commit a new version to the metadata."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from bleepstore.core.buckets.object_lock import locked_error
from bleepstore.core.buckets.quotas import PRECHECK_MIN_BYTES, require_room
from bleepstore.core.commits import commits_to
from bleepstore.core.encryption.selection import is_md5
from bleepstore.core.feed.describe import bucket_of, marker_state, op_id, removal_op_id, replication_state
from bleepstore.core.hooks import WriteThrough
from bleepstore.core.lookup import require_writable, write_through
from bleepstore.core.objects import ingest
from bleepstore.core.objects.ingest import ReceivedBody
from bleepstore.core.store import SINGLE_PUT_MAX_BYTES, Store
from bleepstore.domain.acl import Acl
from bleepstore.domain.config.names import ORIGIN
from bleepstore.domain.encryption import DataKey, Encryption
from bleepstore.domain.errors import ObjectLocked, S3Error
from bleepstore.domain.names import new_version_id
from bleepstore.domain.object_lock import Configuration, Lock, lock_for_new_object
from bleepstore.domain.payload import Payload
from bleepstore.domain.quotas import counted
from bleepstore.domain.types import (
    NULL_VERSION,
    Attributes,
    Bucket,
    Checksum,
    Condition,
    Content,
    NewVersion,
    Published,
    Removal,
    Removed,
    Tags,
    Version,
)
from bleepstore.metadata.base import OutcomeUnknown
from bleepstore.runtime import paced
from bleepstore.storage.base import BlobSink


class NewObject(NamedTuple):
    """Describes an object to be written: everything except its bytes."""

    bucket: str
    key: str
    owner_id: str
    attributes: Attributes = Attributes()
    tags: Tags = ()
    acl: Acl | None = None
    lock: Lock | None = None
    object_lock: Configuration | None = None  # the bucket's configuration, which supplies the default retention
    data_key: DataKey | None = None  # None if the object is not encrypted
    writer: str | None = None  # whose quota the object counts towards; None means the owner's
    annotated: Version | None = None  # the version to copy annotations from (`MetadataStore.publish_annotated`)


class Stored(NamedTuple):
    published: Published
    etag: str
    size_bytes: int
    checksum: Checksum | None


def put_object(
    store: Store, new: NewObject, payload: Payload, condition: Condition | None, bucket: Bucket | None = None
) -> Stored:
    """Store an object: receive its body, make the body durable, and then make the object visible.

    The object becomes visible in a single metadata commit (invariants I2 and I3 in app/DESIGN.md). A caller that has
    just read the `bucket` passes it, which saves a round trip to a remote database.

    Raises: any error of `ingest.receive_body` or `MetadataStore.publish`.
    """
    bucket, size_bytes = bucket or bucket_of(store, new.bucket), payload.size_bytes
    if ORIGIN in bucket.documents and (origin := write_through(store, bucket)):
        return put_through(store, origin, new, partial(_receive, store, new, payload), condition)
    if size_bytes is not None and size_bytes >= PRECHECK_MIN_BYTES:
        require_room(store, bucket, new.key, counted(new.writer, new.owner_id), size_bytes)
    received = _receive(store, new, payload, store.storage_for(new.bucket, new.attributes.storage_class))
    return publish_received(store, new, received, condition)


def put_through(
    store: Store,
    origin: WriteThrough,
    new: NewObject,
    receive: Callable[[BlobSink], ReceivedBody],
    condition: Condition | None,
) -> Stored:
    """Store an object in a writable origin. `receive` gets its bytes, of which no copy stays here."""
    admit_to_origin(store, origin, new)
    with origin.receiving(new.key) as sink:
        received = receive(sink)
        size_bytes, etag = received.size_bytes, received.md5_hex
        try:
            version = NewVersion(
                bucket=new.bucket, key=new.key, version_id=NULL_VERSION, owner_id=new.owner_id,
                created_ms=store.now_ms(), size_bytes=size_bytes, etag=etag, content=received.content,
                attributes=new.attributes, tags=new.tags, acl=new.acl, checksum=received.checksum,
            )  # fmt: skip
            operation = op_id(store, new.bucket, new.key, size_bytes=size_bytes, etag=etag, attributes=new.attributes)
            return Stored(origin.publish(version, condition, operation), etag, size_bytes, received.checksum)
        finally:
            with suppress(S3Error):  # the sweep finds it
                ingest.discard_blob(store, received.content.blob)


def admit_to_origin(store: Store, origin: WriteThrough, new: NewObject) -> None:
    if new.data_key is not None or new.annotated is not None:
        require_writable(store, bucket_of(store, new.bucket), "annotations" if new.data_key is None else "encryption")
    origin.admit(new.key, new.owner_id, new.writer)


def _receive(store: Store, new: NewObject, payload: Payload, storage: BlobSink) -> ReceivedBody:
    limits = store.limits
    return ingest.receive_body(
        store,
        storage,
        payload,
        max_bytes=min(SINGLE_PUT_MAX_BYTES, limits.max_object_size_bytes),
        inline_max_bytes=limits.inline_max_bytes,
        algorithm=None,
        data_key=None if new.data_key is None else new.data_key.key,
    )


def publish_received(store: Store, new: NewObject, received: ReceivedBody, condition: Condition | None) -> Stored:
    """Make a fully received body visible as a new version of the object. Raises: any error of `publish()`."""
    encryption = None if new.data_key is None else Encryption(*new.data_key.encryption[:4], received.seal)
    etag = received.md5_hex if is_md5(encryption) else secrets.token_hex(16)
    published = publish(
        store, new, received.size_bytes, etag, received.content, received.checksum, condition, encryption
    )
    return Stored(published, etag, received.size_bytes, received.checksum)


def publish(
    store: Store,
    new: NewObject,
    size_bytes: int,
    etag: str,
    content: Content,
    checksum: Checksum | None,
    condition: Condition | None,
    encryption: Encryption | None,
    *,
    is_fresh: bool = True,
) -> Published:
    """Commit a new version of an object to the metadata, which makes `content` visible to readers.

    `encryption` describes how the content is encrypted.

    `is_fresh` means that the content's blob was written for this version and that nothing else refers to it. A fresh
    blob is deleted immediately if the commit is rejected.
    """
    now_ms = store.now_ms()
    lock = lock_for_new_object(new.lock, new.object_lock, now_ms)
    version = NewVersion(
        new.bucket, new.key, store.new_object_id(), new.owner_id, now_ms, size_bytes, etag, content, new.attributes,
        new.tags, new.acl, checksum, lock=lock, encryption=encryption, writer=new.writer,
    )  # fmt: skip
    try:
        bucket = bucket_of(store, new.bucket)
        state = replication_state(bucket, new.key, new.tags, encryption)
        if state != new.attributes.replication:
            version = version._replace(attributes=new.attributes._replace(replication=state))
        operation = op_id(store, bucket, new.key, size_bytes=size_bytes, etag=etag, attributes=new.attributes)
        if new.annotated is not None:
            return commits_to(store, bucket).publish_annotated(version, condition, operation, new.annotated)
        return commits_to(store, bucket).publish(version, condition, operation)
    except OutcomeUnknown:
        raise
    except S3Error:
        if is_fresh:
            ingest.discard_blob(store, content.blob)
        raise


def delete_object(
    store: Store,
    bucket: str,
    key: str,
    version_id: str | None,
    owner_id: str,
    condition: Condition | None,
    *,
    bypasses_governance: bool = False,
) -> Removed:
    """Delete an object, or one version of it. Raises: any error of `MetadataStore.remove`."""
    now_ms, date_ms, found = store.now_ms(), store.date_ms(), bucket_of(store, bucket)
    target = DeleteTarget(key, version_id, condition, bypasses_governance)
    if origin := write_through(store, found):
        (outcome,) = origin.remove_all([_removal(store, found, owner_id, target, now_ms, date_ms)])
        if isinstance(outcome, S3Error):
            raise outcome
        return outcome
    try:
        return commits_to(store, found).remove(*_removal(store, found, owner_id, target, now_ms, date_ms))
    except ObjectLocked:
        raise locked_error(now_ms, date_ms) from None


class DeleteTarget(NamedTuple):
    """An object or version to delete."""

    key: str
    version_id: str | None
    condition: Condition | None = None
    bypasses_governance: bool = False


def delete_objects(
    store: Store, bucket: str, owner_id: str, targets: Sequence[DeleteTarget]
) -> Sequence[Removed | S3Error]:
    """Delete many objects. Return a result or an error for each target, in the same order."""
    now_ms, date_ms, found = store.now_ms(), store.date_ms(), bucket_of(store, bucket)
    outcomes = (write_through(store, found) or commits_to(store, found)).remove_all(
        [_removal(store, found, owner_id, each, now_ms, date_ms) for each in paced(targets)]
    )
    return [locked_error(now_ms, date_ms) if isinstance(each, ObjectLocked) else each for each in outcomes]


def _removal(
    store: Store, bucket: Bucket, owner_id: str, target: DeleteTarget, now_ms: int, date_ms: int
) -> tuple[Removal, Condition | None, str]:
    """Return the arguments for `MetadataStore.remove`."""
    removal = Removal(
        bucket.name,
        target.key,
        target.version_id,
        new_version_id(),
        owner_id,
        now_ms,
        bypasses_governance=target.bypasses_governance,
        date_ms=date_ms,
        replication=marker_state(bucket, target.key),
    )
    return removal, target.condition, removal_op_id(store, bucket, target.key, target.version_id)
