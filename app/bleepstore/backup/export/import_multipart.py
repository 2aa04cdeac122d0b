"""Recreates multipart objects and unfinished uploads during an import. Every step is safe to repeat."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from bleepstore import runtime
from bleepstore.domain.errors import NoSuchUpload
from bleepstore.domain.multipart import PART_NUMBER_MAX, runs_of
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import (
    Completion,
    Content,
    Manifest,
    NewVersion,
    Part,
    Removal,
    Upload,
    UploadState,
)
from bleepstore.metadata.base import BlobCondemned, MetadataStore

PLACEHOLDER: Final = "import"  # the id of a version that exists only to complete an upload


def publish_version(
    metadata: MetadataStore,
    new: NewVersion,
    manifest: Manifest,
    parts: Sequence[Part],
    shared: Mapping[int, Part] | None,
    salt: str,
) -> None:
    """Import an object version that consists of uploaded parts. Create and complete its upload first, if necessary.

    Several versions can use the same upload, for example after a copy or an append. `shared` holds the parts of this
    upload that are needed by versions still to be imported, keyed by part number. Those parts are kept. Pass None if
    there are no such versions.

    If `salt` is not empty, the upload gets a new id derived from the salt, to avoid a collision with an existing
    upload.
    """
    if salt:
        upload_id = hashlib.sha256(f"{salt}{manifest.upload_id}".encode()).hexdigest()[:32]
        manifest = replace(manifest, upload_id=upload_id)
        new = new._replace(content=Content(manifest=manifest))
    upload_id = manifest.upload_id
    # An earlier run may have left the upload open. Check for that first, because some engines would publish the
    # version without completing the upload.
    if _open_upload(metadata, new.bucket, new.key, upload_id) is not None or not _try_publish(metadata, new):
        if shared is None:
            _complete(metadata, new, upload_id, parts)
            return
        # Completing an upload discards every part that the resulting version does not use. To keep the shared parts,
        # complete it with a placeholder version that uses all the parts, and then publish the real version.
        needed = {**shared, **{each.number: each for each in parts}}
        whole = Manifest(upload_id, runs_of((number, needed[number].size_bytes) for number in sorted(needed)))
        placeholder = new._replace(version_id=PLACEHOLDER, etag="", content=Content(manifest=whole), lock=None)
        _complete(metadata, placeholder, upload_id, list(needed.values()))
        metadata.publish(new, None, new_op_id())
    if shared is not None:  # an earlier run may have left the placeholder
        metadata.remove(
            Removal(
                bucket=new.bucket, key=new.key, version_id=PLACEHOLDER, marker_id="", owner_id="",
                created_ms=new.created_ms,
            ),
            None,
            new_op_id(),
        )  # fmt: skip


def fill_upload(metadata: MetadataStore, upload: Upload, parts: Sequence[Part]) -> None:
    """Create an upload and add its parts, skipping any work that an earlier run did. Raises: NoSuchUpload."""
    if _open_upload(metadata, upload.bucket, upload.key, upload.upload_id) is None:
        if metadata.parts(upload.upload_id, 1, PART_NUMBER_MAX, 1):
            # The upload has ended in this store; its parts await the sweep.
            raise NoSuchUpload(UploadId=upload.upload_id)
        metadata.create_upload(upload, new_op_id())
        metadata.upload(upload.bucket, upload.key, upload.upload_id)
    last = max((each.number for each in parts), default=0)
    there = {each.number for each in metadata.parts(upload.upload_id, 1, last, last)} if last else set()
    for part in parts:
        if part.number not in there:
            metadata.put_stored_part(upload.bucket, upload.key, upload.upload_id, part, new_op_id())


def _try_publish(metadata: MetadataStore, new: NewVersion) -> bool:
    """Commit a multipart version. Return False if its upload has not been imported yet."""
    try:
        metadata.publish(new, None, new_op_id())
    except BlobCondemned:
        return False
    return True


def _complete(metadata: MetadataStore, new: NewVersion, upload_id: str, parts: Sequence[Part]) -> None:
    checksum = new.checksum
    upload = Upload(
        upload_id=upload_id, bucket=new.bucket, key=new.key, owner_id=new.owner_id, initiator_id=new.owner_id,
        created_ms=runtime.now_ms(), attributes=new.attributes, tags=new.tags, acl=new.acl,
        checksum_algorithm=None if checksum is None else checksum.algorithm,
        checksum_type=None if checksum is None else checksum.type, encryption=new.encryption, writer=new.writer,
    )  # fmt: skip
    fill_upload(metadata, upload, parts)
    revision = metadata.upload(new.bucket, new.key, upload_id).revision
    metadata.publish(new._replace(completes=Completion(upload_id, revision)), None, new_op_id())


def _open_upload(metadata: MetadataStore, bucket: str, key: str, upload_id: str) -> Upload | None:
    try:
        found = metadata.upload(bucket, key, upload_id)
    except NoSuchUpload:
        return None
    return found if found.state is UploadState.OPEN else None
