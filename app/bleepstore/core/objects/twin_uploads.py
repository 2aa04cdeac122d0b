"""Keeps a multipart copy of an encrypted object encrypted, although its upload was created without encryption.

Such an upload gets a *twin*: a second upload with the same properties, but with SSE-S3. The twin takes the parts that are
copied from encrypted objects, and becomes the object. Clients see only the upload that they have created. A server of
an earlier release misses these parts, and so cannot complete a damaged object (decision 0003).

The functions here also accept uploads without a twin.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import replace
from typing import Final

from bleepstore.core.encryption.selection import for_copy_of_encrypted
from bleepstore.core.iterate import parts_of
from bleepstore.core.objects import ingest, multipart
from bleepstore.core.objects.copies import SourcePayload
from bleepstore.core.store import Store
from bleepstore.domain.encryption import SSE_S3
from bleepstore.domain.errors import NoSuchUpload
from bleepstore.domain.multipart import runs_of
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Content, Manifest, Page, Part, Upload, UploadQuery, UploadState, Version

# Replaces the end of the upload's id. No other id has a hyphen.
_MARK: Final = "-sse"


def for_part_from(store: Store, upload: Upload, source: Version) -> Upload:
    """Return the upload that takes a part which is copied from `source`. Raises: the errors of `Keys.make`."""
    spec = None if upload.encryption is not None or source.encryption is None else for_copy_of_encrypted(store)
    if spec is None:
        return upload
    twin = _twin_of(store, upload)
    if twin is None:
        twin_id = _twin_id(upload.upload_id)
        new = replace(upload, upload_id=twin_id, revision=0, encryption=store.keys.make(spec).encryption)
        store.metadata.create_upload(new, new_op_id())
        twin = store.metadata.upload(upload.bucket, upload.key, twin_id)  # a concurrent part may have been first
    return multipart.require_open(twin)


def for_completion(store: Store, upload: Upload, listed: Sequence[multipart.ListedPart]) -> Upload:
    """Return the upload to complete. If that is a twin, first encrypt the listed parts that only `upload` has."""
    twin = _twin_of(store, upload)
    if twin is None or twin.state is not UploadState.OPEN:
        return twin or upload
    present = {(each.number, each.etag) for each in parts_of(store.metadata, twin.upload_id)}
    missing = {(each.number, each.etag) for each in listed} - present
    for part in parts_of(store.metadata, upload.upload_id) if missing else ():
        if (part.number, part.etag) in missing:
            _encrypt_part(store, upload, twin, part)
    return twin


def abort_replaced(store: Store, upload: Upload, completed: Upload) -> None:
    """Abort an upload whose twin has been completed in its place."""
    if completed.upload_id != upload.upload_id:
        with suppress(NoSuchUpload):
            store.metadata.abort_upload(upload.bucket, upload.key, upload.upload_id, new_op_id(), store.now_ms())


def find_upload(store: Store, bucket: str, key: str, upload_id: str) -> Upload:
    """Return an upload, or the twin that has been completed in its place. Raises: NoSuchBucket, NoSuchUpload.

    The upload may already be completed, because a client is allowed to repeat CompleteMultipartUpload.
    """
    try:
        return store.metadata.upload(bucket, key, upload_id)
    except NoSuchUpload:
        twin = _find_twin(store, bucket, key, upload_id)
        if twin is None or twin.state is not UploadState.COMPLETED:
            raise
        return twin


def abort_upload(store: Store, upload: Upload) -> None:
    """Raises: NoSuchBucket, NoSuchUpload."""
    if (twin := _twin_of(store, upload)) is not None:  # first, because no listing would show a twin that is left
        with suppress(NoSuchUpload):
            store.metadata.abort_upload(twin.bucket, twin.key, twin.upload_id, new_op_id(), store.now_ms())
    multipart.abort_upload(store, upload.bucket, upload.key, upload.upload_id)


def initiator_of_aborted(store: Store, bucket: str, key: str, upload_id: str) -> str | None:
    """Return who began an aborted upload, or None. One that its twin has replaced counts as completed."""
    twin = _find_twin(store, bucket, key, upload_id)
    is_replaced = twin is not None and twin.state is UploadState.COMPLETED
    return None if is_replaced else store.metadata.initiator_of_aborted(bucket, key, upload_id)


def list_parts(store: Store, upload: Upload, after: int, limit: int) -> tuple[Sequence[Part], bool]:
    """Return at most `limit` parts with numbers above `after`, and whether there are more."""
    own, has_more = multipart.list_parts(store, upload, after, limit)
    twin = _twin_of(store, upload)
    if twin is None:
        return own, has_more
    copied, has_more_copies = multipart.list_parts(store, twin, after, limit)
    newest = {each.number: each for each in sorted([*own, *copied], key=lambda each: (each.number, each.modified_ms))}
    return list(newest.values())[:limit], has_more or has_more_copies or len(newest) > limit


def list_uploads(store: Store, query: UploadQuery) -> Page[Upload]:
    page = store.metadata.list_uploads(query)
    return replace(page, entries=tuple(each for each in page.entries if not each.upload_id.endswith(_MARK)))


def _twin_of(store: Store, upload: Upload) -> Upload | None:
    if upload.encryption is not None or upload.state is not UploadState.OPEN:
        return None
    return _find_twin(store, upload.bucket, upload.key, upload.upload_id)


def _find_twin(store: Store, bucket: str, key: str, upload_id: str) -> Upload | None:
    if store.keys.has(SSE_S3):
        with suppress(NoSuchUpload):
            return store.metadata.upload(bucket, key, _twin_id(upload_id))
    return None


def _twin_id(upload_id: str) -> str:
    return upload_id[: -len(_MARK)] + _MARK


def _encrypt_part(store: Store, upload: Upload, twin: Upload, part: Part) -> None:
    assert twin.encryption is not None
    data_key = store.keys.unwrap(twin.encryption)
    content = Content(manifest=Manifest(upload.upload_id, runs_of([(part.number, part.size_bytes)])))
    source = Version(
        bucket=upload.bucket, key=upload.key, version_id="", sequence=0, is_current=True, is_delete_marker=False,
        owner_id=upload.owner_id, modified_ms=part.modified_ms, size_bytes=part.size_bytes, content=content,
    )  # fmt: skip
    with closing(SourcePayload(store, source, 0, part.size_bytes)) as payload:
        received = ingest.receive_body(
            store,
            store.storage_for(upload.bucket, upload.attributes.storage_class),
            payload,
            max_bytes=part.size_bytes,
            inline_max_bytes=0,
            algorithm=None if part.checksum is None else part.checksum.algorithm,
            data_key=data_key,
        )
    encrypted = multipart.new_part(received, part.number, twin.encryption, part.modified_ms)
    multipart.commit_part(store, twin, encrypted, is_rewritten=True)
