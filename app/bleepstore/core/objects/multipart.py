"""Multipart uploads. Completing an upload moves no data: the object's manifest refers to the uploaded parts."""

from __future__ import annotations

import itertools
import secrets
from collections.abc import Sequence
from dataclasses import dataclass

from bleepstore.core.commits import commits_to
from bleepstore.core.encryption.selection import is_md5
from bleepstore.core.feed.describe import bucket_of, op_id, replication_state
from bleepstore.core.integrity.expected import is_md5_etag
from bleepstore.core.lookup import write_through
from bleepstore.core.objects import ingest
from bleepstore.core.objects.read import part_rows
from bleepstore.core.objects.write import NewObject, Stored, admit_to_origin
from bleepstore.core.store import PART_MAX_BYTES, PART_MIN_BYTES, Store
from bleepstore.domain import digests, multipart
from bleepstore.domain.encryption import SSE_KMS, Encryption
from bleepstore.domain.errors import (
    BadDigest,
    ConditionalRequestConflict,
    EntityTooLarge,
    EntityTooSmall,
    InvalidPart,
    InvalidPartOrder,
    InvalidRequest,
    NoSuchUpload,
)
from bleepstore.domain.names import new_upload_id, new_version_id
from bleepstore.domain.object_lock import Configuration, lock_for_new_object
from bleepstore.domain.payload import Payload
from bleepstore.domain.types import (
    Bucket,
    Checksum,
    Completion,
    Condition,
    Content,
    Manifest,
    NewVersion,
    Part,
    Published,
    Upload,
    UploadState,
)

# A policy can test the name by which the client referred to its master key, but UploadPart requests do not include that
# name. The upload therefore stores the name in this header, because every metadata engine and older release can read a
# header. The header is removed from the completed object.
_KEY_NAME = "x-bleepstore-master-key-name"

# If the parts change during CompleteMultipartUpload, they are validated again, up to this many attempts in total.
COMPLETE_ATTEMPTS_MAX = 5


@dataclass(frozen=True, slots=True)
class ListedPart:
    """A part as the client lists it in CompleteMultipartUpload. `checksums` holds (algorithm, value) pairs."""

    number: int
    etag: str
    checksums: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class ExpectedObject:
    """The size and checksum that a client declares in CompleteMultipartUpload. The assembled object must match them."""

    checksum: Checksum | None = None
    checksum_type: str | None = None
    size_bytes: int | None = None


def create_upload(
    store: Store,
    new: NewObject,
    initiator_id: str,
    checksum_algorithm: str | None,
    checksum_type: str | None,
    key_name: str | None = None,
) -> Upload:
    """Start a multipart upload.

    `key_name` is the name that the client gave for the SSE-KMS master key, such as an alias. It is stored with the
    upload for later policy checks. Pass an empty string to record that the client gave no name, or None to record
    nothing.

    Raises: NoSuchBucket, InvalidRequest (the checksum algorithm does not support the checksum type).
    """
    if checksum_algorithm is not None:
        checksum_type = checksum_type or digests.checksum_type_default(checksum_algorithm)
        if checksum_type not in digests.allowed_types(checksum_algorithm):
            raise InvalidRequest(
                f"The {checksum_type} checksum type cannot be used with the {checksum_algorithm.lower()} "
                "checksum algorithm."
            )
    elif checksum_type is not None:
        raise InvalidRequest(
            "The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header."
        )
    attributes, encryption = new.attributes, None if new.data_key is None else new.data_key.encryption
    if key_name is not None and encryption is not None and encryption.kind == SSE_KMS and encryption.key_id != key_name:
        attributes = attributes._replace(headers=(*attributes.headers, (_KEY_NAME, key_name)))
    created_ms = store.now_ms()
    upload = Upload(
        upload_id=new_upload_id(created_ms),
        bucket=new.bucket,
        key=new.key,
        owner_id=new.owner_id,
        initiator_id=initiator_id,
        created_ms=created_ms,
        attributes=attributes,
        tags=new.tags,
        acl=new.acl,
        checksum_algorithm=checksum_algorithm,
        checksum_type=checksum_type,
        lock=new.lock,
        encryption=encryption,
        writer=new.writer,
    )
    bucket = bucket_of(store, new.bucket)
    operation = op_id(store, bucket, upload_id=upload.upload_id)
    if origin := write_through(store, bucket):
        admit_to_origin(store, origin, new)
        store.metadata.create_upload(upload, operation, is_written_through=True)
    else:
        store.metadata.create_upload(upload, operation)
    return upload


def key_name_of(upload: Upload) -> str | None:
    """Return the alias or other name that the client used for the upload's SSE-KMS master key.

    Return None if no name was stored, for example because the client used the key's id.
    """
    return dict(upload.attributes.headers).get(_KEY_NAME)


def require_open(upload: Upload) -> Upload:
    """Return the upload if it is still open. Raises: NoSuchUpload."""
    if upload.state is not UploadState.OPEN:
        raise NoSuchUpload(UploadId=upload.upload_id)
    return upload


def upload_part(
    store: Store, upload: Upload, number: int, payload: Payload, data_key: bytes | None = None
) -> tuple[Part, Checksum | None]:
    """Receive and store one part. Return the part's metadata record and the checksum that the client declared.

    If the upload is encrypted, the caller must pass its `data_key`.

    Raises: NoSuchUpload, InvalidRequest (the part's checksum algorithm differs from the upload's), and any error of
    `ingest.receive_body`.
    """
    declared = payload.expected.checksum_algorithm
    if declared is not None and upload.checksum_algorithm not in (None, declared):
        raise InvalidRequest(
            f"Checksum Type mismatch occurred, expected checksum Type: {(upload.checksum_algorithm or '').lower()}, "
            f"actual checksum Type: {declared.lower()}"
        )
    received = ingest.receive_body(
        store,
        store.storage_for(upload.bucket, upload.attributes.storage_class),
        payload,
        max_bytes=min(PART_MAX_BYTES, store.limits.max_object_size_bytes),
        inline_max_bytes=0,
        algorithm=upload.checksum_algorithm,
        data_key=data_key,
    )
    part = new_part(received, number, upload.encryption, store.now_ms())
    commit_part(store, upload, part)
    return part, received.declared


def new_part(received: ingest.ReceivedBody, number: int, encryption: Encryption | None, now_ms: int) -> Part:
    assert received.content.blob is not None, "a part is never inline"
    etag = received.md5_hex if is_md5(encryption) else secrets.token_hex(16)
    return Part(
        number=number, size_bytes=received.size_bytes, etag=etag, modified_ms=now_ms, blob=received.content.blob,
        checksum=received.checksum, seal=received.seal,
    )  # fmt: skip


def commit_part(store: Store, upload: Upload, part: Part, *, is_rewritten: bool = False) -> None:
    """Add a newly received part to an upload. If the metadata rejects the part, its blob is deleted.

    No quota rejects a part that `is_rewritten` from one that the client has already stored.
    """
    put_part = store.metadata.put_stored_part if is_rewritten else store.metadata.put_part
    bucket, upload_id = upload.bucket, upload.upload_id
    with ingest.discarding(store, part.blob):
        operation = op_id(
            store, bucket, size_bytes=part.size_bytes, etag=part.etag, upload_id=upload_id, part_number=part.number
        )
        put_part(bucket, upload.key, upload_id, part, operation)


def complete_upload(
    store: Store,
    bucket: str,
    key: str,
    upload_id: str,
    listed: Sequence[ListedPart],
    claimed: ExpectedObject,
    condition: Condition | None,
    lock_configuration: Configuration | None = None,
    seen: Upload | None = None,
) -> Stored:
    """Complete a multipart upload by creating one object from the listed parts.

    This takes a single commit, however many parts there are (invariant I5 in DESIGN.md).

    `lock_configuration` is the bucket's Object Lock configuration. If the upload was already completed with the same
    part list, the original result is returned and `condition` is ignored. Pass the upload as `seen` if it has just been
    read.

    Raises: NoSuchUpload, InvalidPartOrder, InvalidPart, EntityTooSmall, EntityTooLarge, BadDigest, InvalidRequest, and
    any error of `MetadataStore.publish`.
    """
    require_ascending(listed)
    version_id = new_version_id()
    for _ in range(COMPLETE_ATTEMPTS_MAX):
        upload, seen = seen or store.metadata.upload(bucket, key, upload_id), None
        if upload.state is UploadState.COMPLETED:
            return _repeated_result(upload, listed)
        new = assemble(store, upload, listed, claimed, version_id)
        new = new._replace(lock=lock_for_new_object(upload.lock, lock_configuration, new.created_ms))
        found = bucket_of(store, bucket)
        state = new.attributes.replication or replication_state(found, key, new.tags, new.encryption)
        new = new._replace(attributes=new.attributes._replace(replication=state))
        operation = op_id(
            store, found, key, size_bytes=new.size_bytes, etag=new.etag, upload_id=upload_id, attributes=new.attributes
        )
        try:
            published = (write_through(store, found) or commits_to(store, found)).publish(new, condition, operation)
        except ConditionalRequestConflict, NoSuchUpload:
            # After the part rows were read, another request added parts or completed the upload. Read them again.
            continue
        return Stored(published, new.etag, new.size_bytes, new.checksum)
    raise ConditionalRequestConflict


def written_through(store: Store, bucket: Bucket, key: str, listed: Sequence[ListedPart]) -> Stored | None:
    """Return the result of a completion in a writable origin, which keeps no upload, if the key still has that object."""
    etags = [part.etag for part in listed]
    if not all(map(is_md5_etag, etags)):
        return None
    row = store.metadata.look_up(bucket.name, key).version
    if row is None or row.etag != digests.multipart_etag(etags):
        return None
    published = Published(row.version_id, row.sequence, row.modified_ms, bucket.versioning)
    return Stored(published, row.etag, row.size_bytes, row.checksum)


def abort_upload(store: Store, bucket: str, key: str, upload_id: str) -> None:
    """Abort a multipart upload. Raises: NoSuchBucket, NoSuchUpload."""
    store.metadata.abort_upload(bucket, key, upload_id, op_id(store, bucket, upload_id=upload_id), store.now_ms())


def list_parts(store: Store, upload: Upload, after: int, limit: int) -> tuple[Sequence[Part], bool]:
    """Return at most `limit` parts with numbers above `after`, and whether there are more."""
    rows = store.metadata.parts(upload.upload_id, after + 1, multipart.PART_NUMBER_MAX, limit + 1)
    return rows[:limit], limit > 0 and len(rows) > limit


def require_ascending(listed: Sequence[ListedPart]) -> None:
    for earlier, later in itertools.pairwise(listed):
        if later.number <= earlier.number:
            raise InvalidPartOrder


def _repeated_result(upload: Upload, listed: Sequence[ListedPart]) -> Stored:
    done = upload.completed
    etags = [part.etag for part in listed]
    if done is None or not all(map(is_md5_etag, etags)) or digests.multipart_etag(etags) != done.etag:
        raise NoSuchUpload(UploadId=upload.upload_id)
    published = Published(done.version_id, 0, upload.created_ms, done.versioning)
    return Stored(published, done.etag, multipart.total_size_bytes(done.runs), done.checksum)


def _listed_rows(store: Store, upload: Upload, listed: Sequence[ListedPart], part_min_bytes: int) -> list[Part]:
    """Return the stored records of the parts that the client listed in CompleteMultipartUpload.

    Each part must have the ETag and checksum that the client gave for it. Every part but the last must also have the
    minimum part size.

    Raises: InvalidPart, EntityTooSmall, InvalidRequest.
    """
    numbers = [part.number for part in listed]
    rows = {row.number: row for row in part_rows(store, Manifest(upload.upload_id, ()), numbers)}
    parts = []
    for position, wanted in enumerate(listed):
        row = rows.get(wanted.number)
        if row is None or row.etag != wanted.etag:
            raise InvalidPart(UploadId=upload.upload_id, PartNumber=str(wanted.number), ETag=wanted.etag)
        _check_part_checksum(upload, wanted, row)
        if row.size_bytes < part_min_bytes and position < len(listed) - 1:
            raise EntityTooSmall(
                ProposedSize=str(row.size_bytes),
                MinSizeAllowed=str(part_min_bytes),
                PartNumber=str(row.number),
                ETag=row.etag,
            )
        parts.append(row)
    return parts


def _check_part_checksum(upload: Upload, wanted: ListedPart, row: Part) -> None:
    for algorithm, value in wanted.checksums:
        if row.checksum != Checksum(algorithm, value):
            raise InvalidPart(UploadId=upload.upload_id, PartNumber=str(wanted.number), ETag=wanted.etag)
    algorithm_name = upload.checksum_algorithm
    if algorithm_name and upload.checksum_type == "COMPOSITE" and not wanted.checksums:
        raise InvalidRequest(
            f"The upload was created using a {algorithm_name.lower()} checksum. The complete request must include "
            f"the checksum for each part. It was missing for part {wanted.number} in the request."
        )


def assemble(
    store: Store,
    upload: Upload,
    listed: Sequence[ListedPart],
    claimed: ExpectedObject,
    version_id: str,
    part_min_bytes: int | None = None,
) -> NewVersion:
    """Validate the listed parts, and return the version that completes the upload with them."""
    parts = _listed_rows(store, upload, listed, PART_MIN_BYTES if part_min_bytes is None else part_min_bytes)
    size_bytes = sum(part.size_bytes for part in parts)
    if size_bytes > store.limits.max_object_size_bytes:
        raise EntityTooLarge(ProposedSize=str(size_bytes), MaxSizeAllowed=str(store.limits.max_object_size_bytes))
    if claimed.size_bytes is not None and claimed.size_bytes != size_bytes:
        raise InvalidRequest(
            f"The provided 'x-amz-mp-object-size' header value {claimed.size_bytes} does not match what was computed: "
            f"{size_bytes}"
        )
    runs = multipart.runs_of([(part.number, part.size_bytes) for part in parts])
    headers = tuple(header for header in upload.attributes.headers if header[0] != _KEY_NAME)
    return NewVersion(
        bucket=upload.bucket,
        key=upload.key,
        version_id=version_id,
        owner_id=upload.owner_id,
        created_ms=store.now_ms(),
        size_bytes=size_bytes,
        etag=digests.multipart_etag([part.etag for part in parts]),
        content=Content(manifest=Manifest(upload.upload_id, runs)),
        attributes=upload.attributes._replace(headers=headers),
        tags=upload.tags,
        acl=upload.acl,
        checksum=_object_checksum(upload, parts, claimed),
        encryption=upload.encryption,
        writer=upload.writer,
        completes=Completion(upload.upload_id, upload.revision),
    )


def _object_checksum(upload: Upload, parts: Sequence[Part], claimed: ExpectedObject) -> Checksum | None:
    """Compute the object's checksum from its parts' checksums, without reading any data.

    A full-object CRC is combined from the parts' CRCs. A composite checksum is a hash of the parts' hashes. If the
    upload specified no algorithm, the parts' algorithm is used. If the parts use different algorithms, return None.
    """
    algorithms = {part.checksum.algorithm for part in parts if part.checksum is not None}
    algorithm = upload.checksum_algorithm or (algorithms.pop() if len(algorithms) == 1 else None)
    if algorithm is None:
        if claimed.checksum is not None or claimed.checksum_type is not None:
            raise InvalidRequest("The parts were uploaded with different checksum algorithms.")
        return None
    kind = upload.checksum_type or _undeclared_type(algorithm)
    if claimed.checksum_type is not None and claimed.checksum_type != kind:
        raise InvalidRequest(
            f"The upload was created using the {kind} checksum mode. The complete request must use the same "
            "checksum mode."
        )
    values = [(part.checksum.value, part.size_bytes) for part in parts if part.checksum is not None]
    if kind == "COMPOSITE":
        value = digests.composite_checksum(algorithm, [value for value, _ in values])
    else:
        value = digests.combine_crcs(algorithm, values)
    computed = Checksum(algorithm, value, kind)
    if claimed.checksum is not None:
        _compare(claimed.checksum, computed)
    return computed


def _undeclared_type(algorithm: str) -> str:
    """Choose the checksum type when the client named `algorithm` only on the parts, not in CreateMultipartUpload.

    Return FULL_OBJECT if the algorithm supports it, and otherwise the first type that it does support.
    """
    types = digests.allowed_types(algorithm)
    return digests.FULL_OBJECT if digests.FULL_OBJECT in types else types[0]


def _compare(claimed: Checksum, computed: Checksum) -> None:
    if claimed.algorithm != computed.algorithm:
        raise InvalidRequest(
            f"Checksum Type mismatch occurred, expected checksum Type: {computed.algorithm.lower()}, "
            f"actual checksum Type: {claimed.algorithm.lower()}"
        )
    # The client may omit the "-N" suffix of a composite checksum.
    if claimed.value not in (computed.value, computed.value.partition("-")[0]):
        raise BadDigest(
            f"The {claimed.algorithm} you specified did not match the calculated checksum.",
            ExpectedDigest=claimed.value,
            CalculatedDigest=computed.value,
        )
