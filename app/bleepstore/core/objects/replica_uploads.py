"""Multipart uploads whose result is a replica. The upload holds the replica's version id until it is completed."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from contextlib import suppress

from bleepstore.core.objects import multipart, replicas
from bleepstore.core.objects.multipart import ExpectedObject, ListedPart
from bleepstore.core.objects.replicas import Ciphertext, Origin
from bleepstore.core.objects.write import NewObject, Stored
from bleepstore.core.store import Store
from bleepstore.domain.errors import ConditionalRequestConflict, InvalidRequest, NoSuchUpload
from bleepstore.domain.multipart import REPLICA_ID_HEADER, replica_id_of
from bleepstore.domain.payload import Payload
from bleepstore.domain.replicas import check_origin
from bleepstore.domain.types import Bucket, Condition, Part, Upload


def create_upload(
    store: Store,
    bucket: Bucket,
    new: NewObject,
    version_id: str,
    initiator_id: str,
    checksum_algorithm: str | None,
    checksum_type: str | None,
) -> Upload:
    """Start a replica's upload. Raises: the errors of `require_destination` and `multipart.create_upload`."""
    replicas.require_destination(bucket, version_id)
    check_origin(version_id, 0, store.now_ms())
    attributes = new.attributes._replace(headers=(*new.attributes.headers, (REPLICA_ID_HEADER, version_id)))
    new = new._replace(attributes=attributes)
    return multipart.create_upload(store, new, initiator_id, checksum_algorithm, checksum_type)


def find_upload(store: Store, bucket: str, key: str, upload_id: str) -> Upload:
    """Return a replica's upload, which may be completed. Raises: NoSuchUpload, also for an ordinary upload."""
    upload = store.metadata.upload(bucket, key, upload_id)
    if not replica_id_of(upload):
        raise NoSuchUpload(UploadId=upload_id)
    return upload


def upload_ciphertext(store: Store, upload: Upload, number: int, payload: Payload, ciphertext: Ciphertext) -> Part:
    """Store a part that is encrypted with a customer's key. Raises: InvalidRequest, and the errors of `receive`."""
    checksum = ciphertext.checksum
    if upload.checksum_algorithm not in (None, checksum and checksum.algorithm):
        raise InvalidRequest(f"Each part needs the {upload.checksum_algorithm} checksum of its plaintext.")
    new = NewObject(upload.bucket, upload.key, upload.owner_id, upload.attributes)
    received = replicas.receive(store, new, payload, 0, None, ciphertext)
    blob, size_bytes = received.content.blob, received.size_bytes
    assert blob is not None, "a part is never inline"
    part = Part(
        number=number, size_bytes=size_bytes, etag=secrets.token_hex(16), modified_ms=store.now_ms(), blob=blob,
        checksum=checksum, seal=ciphertext.seal,
    )  # fmt: skip
    multipart.commit_part(store, upload, part)
    return part


def complete_upload(
    store: Store,
    bucket: Bucket,
    upload: Upload,
    origin: Origin,
    listed: Sequence[ListedPart],
    claimed: ExpectedObject,
    condition: Condition | None = None,
) -> Stored:
    """Publish the listed parts as a replica. If the replica exists already, the upload is aborted instead.

    Raises: the errors of `multipart.assemble` and `replicas.publish`.
    """
    multipart.require_ascending(listed)
    for _ in range(multipart.COMPLETE_ATTEMPTS_MAX):
        if upload.completed is not None:
            stored = replicas.stored_before(store, bucket, upload.key, origin)
            if stored is None:
                raise NoSuchUpload(UploadId=upload.upload_id)
            return stored
        new = multipart.assemble(store, upload, listed, claimed, origin.version_id, part_min_bytes=0)
        headers = tuple(header for header in new.attributes.headers if header[0] != REPLICA_ID_HEADER)
        new = new._replace(
            created_ms=origin.modified_ms,
            etag=origin.etag,
            attributes=new.attributes._replace(headers=headers),
            checksum=new.checksum if upload.checksum_algorithm else None,
            lock=upload.lock,
        )
        try:
            published = replicas.publish(store, bucket, new, condition, is_migrated=origin.is_migrated)
        except ConditionalRequestConflict, NoSuchUpload:  # another request has added parts, or completed the upload
            upload = find_upload(store, upload.bucket, upload.key, upload.upload_id)
            continue
        with suppress(NoSuchUpload):  # the upload is still open only if another one has stored the same replica
            multipart.abort_upload(store, upload.bucket, upload.key, upload.upload_id)
        return Stored(published, new.etag, new.size_bytes, new.checksum)
    raise ConditionalRequestConflict
