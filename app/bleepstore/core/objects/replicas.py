"""Stores replicas: versions and delete markers that keep the id, time and ETag that another server gave them.

Every function is safe to repeat, and marks its change in the feed as a replica's, unless it adds a migrated version.
See specs/replicas.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, fields, replace
from typing import Final, NamedTuple

from bleepstore.core.buckets import object_lock
from bleepstore.core.commits import commits_to
from bleepstore.core.encryption.selection import is_md5
from bleepstore.core.feed.describe import REQUEST, op_id, update_op_id
from bleepstore.core.objects import ingest
from bleepstore.core.objects.ingest import ReceivedBody
from bleepstore.core.objects.write import NewObject, Stored
from bleepstore.core.store import SINGLE_PUT_MAX_BYTES, Store
from bleepstore.domain.acl import Acl
from bleepstore.domain.encryption import CRC, Seal, plain_bytes, sealed_bytes
from bleepstore.domain.errors import (
    BadDigest,
    ConditionalRequestConflict,
    InvalidBucketState,
    InvalidRequest,
    NoSuchVersion,
    PreconditionFailed,
)
from bleepstore.domain.object_lock import Lock, LockChange, lock_for_new_object
from bleepstore.domain.payload import Payload
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.domain.replicas import check_origin, is_replacement, stronger_retention
from bleepstore.domain.replication_state import State
from bleepstore.domain.types import (
    NULL_VERSION,
    REPLICA,
    Bucket,
    Checksum,
    Condition,
    Content,
    Lookup,
    NewVersion,
    Published,
    Tags,
    Version,
    VersionChange,
    Versioning,
)
from bleepstore.domain.types.objects import Replacement
from bleepstore.metadata.base import attempts_at

SKIPPED_CHUNK_BYTES: Final = 1 << 18


class Origin(NamedTuple):
    """What a replica keeps from its original."""

    version_id: str
    modified_ms: int
    etag: str
    is_migrated: bool = False


class Ciphertext(NamedTuple):
    """Describes a body that is still encrypted with a customer's key. `checksum` is that of the plaintext."""

    seal: Seal
    checksum: Checksum | None


def require_destination(bucket: Bucket, version_id: str) -> None:
    """Check that a bucket can hold a replica with this id. Raises: InvalidBucketState."""
    if bucket.versioning is Versioning.UNVERSIONED and version_id != NULL_VERSION:
        raise _unversioned()


def put_object(
    store: Store,
    bucket: Bucket,
    new: NewObject,
    origin: Origin,
    payload: Payload,
    ciphertext: Ciphertext | None = None,
    condition: Condition | None = None,
) -> Stored:
    """Receive a replica's body, and publish it. With `ciphertext`, only the wrapped form of `new.data_key` is used.

    Raises: BadDigest, and the errors of `receive` and `publish`.
    """
    require_destination(bucket, origin.version_id)
    check_origin(origin.version_id, origin.modified_ms, store.now_ms())
    inline_max_bytes = store.limits.inline_max_bytes
    if condition is None and payload.size_bytes is not None and payload.size_bytes > inline_max_bytes:
        # Storing the body of a repeat would leave an orphan.
        size_bytes = payload.size_bytes if ciphertext is None else plain_bytes(payload.size_bytes)
        stored = stored_before(store, bucket, new.key, origin)
        if stored is not None and stored.size_bytes == size_bytes:
            while payload.receive(SKIPPED_CHUNK_BYTES):  # the sender reads no response until it has sent the body
                pass
            return stored
    data_key = None if new.data_key is None else new.data_key.key
    received = receive(store, new, payload, inline_max_bytes, data_key, ciphertext)
    encryption = None if new.data_key is None else new.data_key.encryption
    checksum = received.checksum if ciphertext is None else ciphertext.checksum
    with ingest.discarding(store, received.content.blob):
        etag = _etag(origin.etag, received, payload) if is_md5(encryption) else origin.etag
        version = NewVersion(
            bucket=new.bucket, key=new.key, version_id=origin.version_id, owner_id=new.owner_id,
            created_ms=origin.modified_ms, size_bytes=received.size_bytes, etag=etag, content=received.content,
            attributes=new.attributes, tags=new.tags, acl=new.acl, checksum=checksum, completes=None, lock=new.lock,
            encryption=encryption and encryption._replace(seal=received.seal), writer=new.writer,
        )  # fmt: skip
        published = publish(store, bucket, version, condition, is_migrated=origin.is_migrated)
        return Stored(published, etag, version.size_bytes, checksum)


def stored_before(store: Store, bucket: Bucket, key: str, origin: Origin) -> Stored | None:
    """Return the result of an earlier request for the same replica, or None if the key has no such version."""
    version = store.metadata.look_up(bucket.name, key, origin.version_id).version
    if version is None or version.etag != origin.etag:
        return None
    published = Published(version.version_id, version.sequence, version.modified_ms, bucket.versioning)
    return Stored(published, version.etag, version.size_bytes, version.checksum)


def receive(
    store: Store,
    new: NewObject,
    payload: Payload,
    inline_max_bytes: int,
    data_key: bytes | None,
    ciphertext: Ciphertext | None,
) -> ReceivedBody:
    """Receive a body. Ciphertext is stored as it is, and the result has the size of its plaintext.

    Raises: BadDigest if the ciphertext does not match its seal, and the errors of `ingest.receive_body`.
    """
    max_bytes = min(SINGLE_PUT_MAX_BYTES, store.limits.max_object_size_bytes)
    received = ingest.receive_body(
        store,
        store.storage_for(new.bucket, new.attributes.storage_class),
        payload,
        max_bytes=max_bytes if ciphertext is None else sealed_bytes(max_bytes),
        inline_max_bytes=inline_max_bytes,
        algorithm=None if ciphertext is None else CRC,
        data_key=data_key if ciphertext is None else None,
    )
    if ciphertext is None:
        return received
    size_bytes = plain_bytes(received.size_bytes)
    if (
        received.checksum.value != ciphertext.seal.crc
        or size_bytes < 0
        or sealed_bytes(size_bytes) != received.size_bytes
    ):
        ingest.discard_blob(store, received.content.blob)
        raise BadDigest("The body is not the ciphertext that the seal describes.")
    return received._replace(size_bytes=size_bytes, seal=ciphertext.seal)


def _etag(given: str, received: ReceivedBody, payload: Payload) -> str:
    """Return the ETag of a replica whose ETag must be its MD5, because fsck and copies compare the two."""
    if given != received.md5_hex and received.declared is None and payload.expected.content_md5 is None:
        raise BadDigest(
            "The source's ETag is not the MD5 of the body. If the original is encrypted, send a checksum or ask for "
            "the same encryption.",
            ExpectedDigest=given,
            CalculatedDigest=received.md5_hex,
        )
    return received.md5_hex


def add_marker(
    store: Store,
    bucket: Bucket,
    key: str,
    version_id: str,
    modified_ms: int,
    owner_id: str,
    condition: Condition | None = None,
    *,
    is_migrated: bool = False,
) -> Published:
    """Add the replica of a delete marker. Raises: the errors of `publish`."""
    if bucket.versioning is Versioning.UNVERSIONED:
        raise _unversioned()
    marker = NewVersion(
        bucket=bucket.name, key=key, version_id=version_id, owner_id=owner_id, created_ms=modified_ms, size_bytes=0,
        etag="", content=Content(),
    )  # fmt: skip
    return publish(store, bucket, marker, condition, is_migrated=is_migrated)


def check_removal(store: Store, bucket: Bucket, key: str, version_id: str) -> None:
    """Check that another server's deletion means the version that has this id here. Raises: InvalidRequest.

    Unrelated versions can share only the id "null".
    """
    version = store.metadata.look_up(bucket.name, key, version_id).version if version_id == NULL_VERSION else None
    if version is not None and version.attributes.replication_status != REPLICA:
        raise InvalidRequest("The key's version null is not a replica, so replication does not delete it.")


def publish(
    store: Store, bucket: Bucket, new: NewVersion, condition: Condition | None = None, *, is_migrated: bool = False
) -> Published:
    """Commit `new` as a replica with the id `new.version_id` and the modification time `new.created_ms`.

    Its content may be shared with other versions. An object without retention gets the bucket's default retention.
    With If-Match in `condition`, a replica with the id "null" replaces that version. If it `is_migrated`, replication
    treats it as an existing object of this bucket.

    Raises: InvalidRequest (the id is taken by other content, or the bucket has no Object Lock), and the errors of
    `require_destination`, `check_origin` and `MetadataStore.publish`.
    """
    require_destination(bucket, new.version_id)
    now_ms = store.now_ms()
    check_origin(new.version_id, new.created_ms, now_ms)
    if is_replacement(new.version_id, condition):
        new = new._replace(replaces=Replacement(now_ms, store.date_ms()))
    if new.lock is not None:
        object_lock.require(bucket)
    with _as_replica(is_migrated=is_migrated):
        if new.is_delete_marker:
            lock, operation = None, op_id(store, bucket, new.key, subject="marker")
        else:
            lock = lock_for_new_object(new.lock, object_lock.configuration(bucket), now_ms)
            upload_id = "" if new.completes is None else new.completes.upload_id
            operation = op_id(store, bucket, new.key, size_bytes=new.size_bytes, etag=new.etag, upload_id=upload_id)
    state = State({}, is_replica=True, arrived_ms=now_ms, is_migrated=is_migrated)
    attributes = new.attributes._replace(restored=None, replication=state.dump())
    new = new._replace(attributes=attributes, lock=lock, is_replica=True)
    try:
        return commits_to(store, bucket, "replica").publish(new, condition, operation)
    except PreconditionFailed:
        if condition is not None:
            raise
        raise InvalidRequest(
            f"The key already has a version {new.version_id} with other content. "
            "A replica replaces only the version null, and only with If-Match."
        ) from None


def update(
    store: Store, version: Version, *, tags: Tags | None = None, acl: Acl | None = None, lock: Lock | None = None
) -> None:
    """Apply the changes that another server made to a version. Whatever is None, also within `lock`, stays as it is.

    A retention that would weaken the version's own is ignored. Raises: NoSuchVersion, NoSuchBucket, SlowDown.
    """
    if tags not in (None, version.tags):
        version = _change(store, version, "tags", VersionChange(tags=tags))
    if acl not in (None, version.acl):
        version = _change(store, version, "acl", VersionChange(acl=acl))
    if lock is not None and lock.mode is not None:
        version = _change_lock(store, version, "retention", lambda old: stronger_retention(old, lock, store.date_ms()))
    if lock is not None and lock.legal_hold is not None:
        _change_lock(store, version, "legal_hold", lambda old: old._replace(legal_hold=lock.legal_hold))


def _change_lock(store: Store, version: Version, subject: str, changed: Callable[[Lock], Lock]) -> Version:
    for _ in attempts_at("the lock"):
        new = changed(version.lock or Lock())
        if new == version.lock:
            break
        try:
            return _change(store, version, subject, VersionChange(lock=LockChange(version.lock, new)))
        except ConditionalRequestConflict:
            now = store.metadata.look_up(version.bucket, version.key, version.version_id).version
            if now is None or (now.etag, now.modified_ms) != (version.etag, version.modified_ms):
                raise NoSuchVersion(Key=version.key, VersionId=version.version_id) from None
            version = now
    return version


def _change(store: Store, version: Version, subject: str, change: VersionChange) -> Version:
    with _as_replica():
        operation = update_op_id(store, version, subject)
    change = replace(change, sequence=version.sequence)  # the id "null" may have passed to another version
    return store.metadata.update_version(version.bucket, version.key, version.version_id, change, operation)


@dataclass(slots=True)
class _OwnRequest:
    """Stands in for the request when a replica comes from this server itself."""

    request_id: str = ""
    remote_address: str = ""
    looked_up: Lookup | None = None
    is_replica: bool = True
    is_internal: bool = True
    operation_name: str = "Replication"
    requester: str = ""
    user_agent: str = ""
    principal: Principal = ANONYMOUS
    via: str = "replication"


@contextmanager
def _as_replica(*, is_migrated: bool = False) -> Iterator[None]:
    request = REQUEST.get()
    if request is None or not request.is_replica:
        request = _OwnRequest()
    if is_migrated:  # replication skips the changes of replicas, but must hear of this one
        request = _OwnRequest(*(getattr(request, each.name) for each in fields(_OwnRequest)))
        request.is_replica = False
    token = REQUEST.set(request)
    try:
        yield
    finally:
        REQUEST.reset(token)


def _unversioned() -> InvalidBucketState:
    return InvalidBucketState("Enable versioning on the bucket before you replicate to it.")
