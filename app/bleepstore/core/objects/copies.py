"""CopyObject: publishes a new row that refers to the same bytes, whatever their size.

If the destination bucket is on another back end, the bytes are streamed to it. UploadPartCopy always streams
(core/objects/multipart.py).
"""

from __future__ import annotations

import secrets

from bleepstore import runtime
from bleepstore.core.encryption.selection import is_md5
from bleepstore.core.objects import ingest
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.core.objects.write import NewObject, Stored, publish, publish_received
from bleepstore.core.store import COPY_MAX_BYTES, Store
from bleepstore.domain.digests import Digests
from bleepstore.domain.encryption import BUCKET_KEY, Encryption, bucket_key_in
from bleepstore.domain.errors import InternalError, InvalidRequest
from bleepstore.domain.multipart import PART_NUMBER_MAX
from bleepstore.domain.payload import Expected
from bleepstore.domain.types import Checksum, Condition, Content, Version
from bleepstore.storage.base import CHUNK_MAX_BYTES, ObjectStorage

PARTS_PAGE = 1_000


def copy_object(
    store: Store,
    new: NewObject,
    source: Version,
    condition: Condition | None,
    algorithm: str | None,
    source_key: bytes | None = None,
) -> Stored:
    """Publish the source's content under another key: same ETag, same parts, same checksum.

    An encrypted source needs its data key, `source_key`. An encrypted copy gets the same one, which `new.data_key` must
    wrap. Bytes are streamed if only one of the two is encrypted, or if the ETag would have to become an MD5.

    If `algorithm` is not that of the source's checksum, the bytes are read once to compute the new checksum. An inline
    `source` must include its bytes. An object that is streamed to another back end has no parts there, and its ETag is
    the MD5 of its bytes.
    Raises: InvalidRequest (over 5 GiB), InternalError (the source's bytes do not match its row), and what
    `MetadataStore.publish` raises.
    """
    if source.size_bytes > COPY_MAX_BYTES:
        raise InvalidRequest(
            f"The specified copy source is larger than the maximum allowable size for a copy source: {COPY_MAX_BYTES}"
        )
    if store.placement is not None:
        storage = store.storage_for(new.bucket, new.attributes.storage_class)
        if not _is_on(store, storage, source.content):
            return _stream(store, storage, new, source, condition, algorithm, source_key)
    described = None if new.data_key is None else new.data_key.encryption
    manifest = source.content.manifest
    if manifest is not None and manifest.parts_count >= PART_NUMBER_MAX:
        # Only appends make so many parts of so few bytes. The copy is one blob, and can grow again.
        storage = store.storage_for(new.bucket, new.attributes.storage_class)
        return _stream(store, storage, new, source, condition, algorithm, source_key)
    if (described is None) != (source.encryption is None) or _must_be_md5(described, source):
        storage = store.storage_for(new.bucket, new.attributes.storage_class)
        return _stream(store, storage, new, source, condition, algorithm, source_key)
    checksum = source.checksum
    if algorithm is not None and (checksum is None or checksum.algorithm != algorithm):
        checksum = _compute(store, source, algorithm, source_key)
    etag = source.etag
    if described is not None and source.encryption is not None:
        described = described._replace(seal=source.encryption.seal)
        if source.content.manifest is None and not is_md5(described):
            etag = secrets.token_hex(16)
    published = publish(
        store, new, source.size_bytes, etag, source.content, checksum, condition, described, is_fresh=False
    )
    return Stored(published, etag, source.size_bytes, checksum)


def _must_be_md5(described: Encryption | None, source: Version) -> bool:
    """Return whether the copy's ETag is the MD5 of its bytes, and the source's is not."""
    return source.content.manifest is None and is_md5(described) and not is_md5(source.encryption)


def _is_on(store: Store, storage: ObjectStorage, content: Content) -> bool:
    """Return whether all bytes are on this back end or in the row. While a bucket is moved, parts may be on several."""
    holder = store.storage.holder
    if content.manifest is None:
        return content.blob is None or holder(content.blob) is storage
    for run in content.manifest.runs:
        first, end = run.first_number, run.first_number + run.count
        while first < end:
            page = store.metadata.parts(content.manifest.upload_id, first, end - 1, PARTS_PAGE)
            if not page or any(holder(part.blob) is not storage for part in page):
                return False
            first = page[-1].number + 1
    return True


def _stream(
    store: Store,
    storage: ObjectStorage,
    new: NewObject,
    source: Version,
    condition: Condition | None,
    algorithm: str | None,
    source_key: bytes | None,
) -> Stored:
    """Copy the source's bytes to `storage`, and publish them as an object of their own."""
    payload = SourcePayload(store, source, 0, source.size_bytes, source_key)
    try:
        received = ingest.take_in(
            store,
            storage,
            payload,
            max_bytes=COPY_MAX_BYTES,
            inline_max_bytes=store.limits.inline_max_bytes,
            algorithm=algorithm or source.checksum_algorithm,
            data_key=None if new.data_key is None else new.data_key.key,
        )
    finally:
        payload.close()
    checksum, was = received.checksum, source.checksum
    is_other = was is not None and (was.algorithm, was.type) == (checksum.algorithm, checksum.type) and was != checksum
    is_comparable = source.content.blob is not None and is_md5(source.encryption)
    is_other = is_other or (is_comparable and source.etag != received.md5_hex)
    if is_other or received.size_bytes != source.size_bytes:
        ingest.give_up(store, received.content.blob)
        raise InternalError("The bytes of the copy source are not those that were stored.")
    return publish_received(store, new, received, condition)


def _compute(store: Store, version: Version, algorithm: str, data_key: bytes | None) -> Checksum:
    digests = Digests((algorithm,), sha256=False)
    payload = SourcePayload(store, version, 0, version.size_bytes, data_key)
    try:
        while piece := payload.receive(CHUNK_MAX_BYTES):
            runtime.offload(digests.update, piece)
    finally:
        payload.close()
    return Checksum(algorithm, digests.checksum(algorithm))


class SourcePayload:
    """A range of a stored version, as the body of a new part or object. The caller closes it.

    An encrypted version needs its `data_key`.
    """

    def __init__(self, store: Store, version: Version, start: int, length: int, data_key: bytes | None = None) -> None:
        self.size_bytes: int | None = length
        self.expected = Expected()
        self.is_held_back = self.is_ended = self.is_whole = False
        self._chunks = chunks(open_content(store, version, start, length, data_key))
        self._chunk = memoryview(b"")

    def receive(self, max_bytes: int) -> bytes:
        return next(self._chunks, b"")

    def wait(self) -> bool:
        if not self._chunk:
            self._chunk = memoryview(self.receive(CHUNK_MAX_BYTES))
            self.is_ended = not self._chunk
        return not self.is_ended

    def read_into(self, room: memoryview) -> int | None:
        chunk = self._chunk[: len(room)]
        room[: len(chunk)] = chunk
        self._chunk = self._chunk[len(chunk) :]
        return len(chunk) or None

    def decode(self, received: bytes) -> bytes:
        return received

    def finish(self) -> dict[str, str]:
        return {}

    def close(self) -> None:
        self._chunks.close()


def described_as(new: NewObject, source: Version, *, attributes: bool, tags: bool) -> NewObject:
    """Return `new` with the source's attributes or tags, each if its directive is COPY.

    The bucket key belongs to the copy's own encryption, so it is never the source's.
    """
    if attributes:
        own = new.attributes
        headers = (*(each for each in source.attributes.headers if each[0] != BUCKET_KEY), *bucket_key_in(own.headers))
        kept = source.attributes._replace(
            headers=headers, storage_class=own.storage_class, website_redirect=own.website_redirect, restored=None
        )
        new = new._replace(attributes=kept)
    return new._replace(tags=source.tags) if tags else new
