"""Implements CopyObject. A copy is normally just a new metadata row that points to the source's stored bytes.

No data is copied, regardless of the object's size. But if the destination bucket is on another storage backend, the
bytes are read and written again. UploadPartCopy always copies the bytes (see core/objects/multipart.py).
"""

from __future__ import annotations

import secrets
from contextlib import closing

from bleepstore import runtime
from bleepstore.core.encryption.selection import is_md5
from bleepstore.core.feed.describe import bucket_of
from bleepstore.core.integrity.expected import is_md5_etag
from bleepstore.core.lookup import require_writable, write_through
from bleepstore.core.objects import ingest
from bleepstore.core.objects.read import chunks, open_content, verify_inline
from bleepstore.core.objects.write import NewObject, Stored, publish, publish_received, put_through
from bleepstore.core.store import COPY_MAX_BYTES, Store
from bleepstore.domain.appends import RUNS_MAX
from bleepstore.domain.config.names import TRASH_HEADER
from bleepstore.domain.digests import Digests
from bleepstore.domain.encryption import BUCKET_KEY, Encryption, bucket_key_in
from bleepstore.domain.errors import InternalError, InvalidRequest
from bleepstore.domain.multipart import PART_NUMBER_MAX, number_ranges
from bleepstore.domain.payload import Expected
from bleepstore.domain.types import Bucket, Checksum, Condition, Content, Version
from bleepstore.storage.base import CHUNK_MAX_BYTES, BlobSink, ObjectStorage

PARTS_PAGE = 1_000


def copy_object(
    store: Store,
    new: NewObject,
    source: Version,
    condition: Condition | None,
    algorithm: str | None,
    source_key: bytes | None = None,
) -> Stored:
    """Create the object `new` as a copy of `source`.

    Normally no data is copied. The new object points to the source's stored bytes, and has the same ETag, parts and
    checksum. If `algorithm` differs from the source's checksum algorithm, the bytes are read once to compute the new
    checksum.

    In the following cases the bytes are read and written again. The copy then has no parts, and gets the ETag that
    PutObject would give it.

    * The copy goes to another backend or to a writable origin, or only an origin has the source's bytes (I19).
    * The source is encrypted and the copy is not, or the reverse.
    * The copy needs an MD5 as its ETag, and the source's ETag is not an MD5.
    * The source has as many parts as appends may give it.

    The caller must provide the following:

    * If the source's bytes are stored in the metadata database (inline), `source` must include them.
    * If the source is encrypted, `source_key` must be its data key.
    * If the copy is encrypted too, `new.data_key` must hold that same data key.

    Raises: InvalidRequest (over 5 GiB), InternalError (the source's bytes do not match its metadata), and any error of
    `MetadataStore.publish`.
    """
    if source.size_bytes > COPY_MAX_BYTES:
        raise InvalidRequest(
            f"The specified copy source is larger than the maximum allowable size for a copy source: {COPY_MAX_BYTES}"
        )
    bucket = bucket_of(store, new.bucket)
    if origin := write_through(store, bucket):
        require_plain_source(store, bucket, source)
        return put_through(
            store, origin, new, lambda sink: rewrite(store, sink, source, None, None, algorithm), condition
        )
    storage = store.storage_for(new.bucket, new.attributes.storage_class)
    encryption = None if new.data_key is None else new.data_key.encryption
    manifest = source.content.manifest
    if (
        (store.placement is not None and not is_on(store, storage, source.content))
        or source.content.origin_ref
        or (encryption is None) != (source.encryption is None)
        or _must_be_md5(encryption, source)
        # An object that is small enough to copy can reach the maximum number of parts only through appends. Merge the
        # parts into one blob, so that the copy can be appended to again.
        or (manifest is not None and (len(manifest.runs) >= RUNS_MAX or manifest.parts_count >= PART_NUMBER_MAX))
    ):
        data_key = None if new.data_key is None else new.data_key.key
        return publish_received(store, new, rewrite(store, storage, source, source_key, data_key, algorithm), condition)
    verify_inline(store, source)
    checksum = source.checksum
    if algorithm is not None and (checksum is None or checksum.algorithm != algorithm):
        # Begin again with the checksum, because the source's parts may move to another backend while they are read.
        source = source._replace(checksum=_compute(store, source, algorithm, source_key))
        return copy_object(store, new, source, condition, algorithm, source_key)
    etag = source.etag
    if encryption is not None and source.encryption is not None:
        encryption = encryption._replace(seal=source.encryption.seal)
        if source.content.manifest is None and not is_md5(encryption):
            etag = secrets.token_hex(16)
    published = publish(
        store, new, source.size_bytes, etag, source.content, checksum, condition, encryption, is_fresh=False
    )
    return Stored(published, etag, source.size_bytes, checksum)


def require_plain_source(store: Store, destination: Bucket, source: Version) -> None:
    """Raise S3NotImplemented if a copy would put an encrypted object's plaintext into a writable origin."""
    if source.encryption is not None:
        require_writable(store, destination, "copies of encrypted objects")


def _must_be_md5(encryption: Encryption | None, source: Version) -> bool:
    """Return whether the copy needs a newly computed MD5 as its ETag, instead of the source's ETag.

    An unencrypted or SSE-S3 copy must have the MD5 of its bytes as its ETag. The source cannot supply that MD5 if it
    uses another type of encryption, which gives it a random ETag. `encryption` describes the copy.
    """
    return source.content.manifest is None and is_md5(encryption) and not is_md5(source.encryption)


def is_on(store: Store, storage: ObjectStorage, content: Content) -> bool:
    """Return whether all of an object's blobs are on the backend `storage`.

    The result is also true for an object that has no blobs because its bytes are stored in the metadata database. Every
    part is checked, because an object's parts can be on different backends while its bucket is being moved.
    """
    holder = store.storage.holder
    if content.manifest is None:
        return content.blob is None or holder(content.blob) is storage
    for first, last in number_ranges(content.manifest.runs):
        number = first
        while number <= last:
            page = store.metadata.parts(content.manifest.upload_id, number, last, PARTS_PAGE)
            if not page or any(holder(part.blob) is not storage for part in page):
                return False
            number = page[-1].number + 1
    return True


def rewrite(
    store: Store,
    storage: BlobSink,
    source: Version,
    source_key: bytes | None,
    data_key: bytes | None,
    algorithm: str | None = None,
) -> ingest.ReceivedBody:
    """Read a version's bytes, and store them again as one part, encrypted with `data_key`. Nothing is committed.

    Raises: InternalError if the bytes do not match the version's metadata.
    """
    with closing(SourcePayload(store, source, 0, source.size_bytes, source_key)) as payload:
        received = ingest.receive_body(
            store,
            storage,
            payload,
            max_bytes=max(source.size_bytes, COPY_MAX_BYTES),
            inline_max_bytes=store.limits.inline_max_bytes,
            algorithm=algorithm or source.checksum_algorithm,
            data_key=data_key,
        )
    checksum, stored = received.checksum, source.checksum
    is_mismatch = (
        stored is not None
        and (stored.algorithm, stored.type) == (checksum.algorithm, checksum.type)
        and stored != checksum
    )
    is_comparable = source.content.blob is not None and is_md5(source.encryption) and bool(is_md5_etag(source.etag))
    is_mismatch = is_mismatch or (is_comparable and source.etag != received.md5_hex)
    if is_mismatch or received.size_bytes != source.size_bytes:
        ingest.discard_blob(store, received.content.blob)
        raise InternalError("The bytes of the copy source do not match its stored size or checksum.")
    return received


def _compute(store: Store, version: Version, algorithm: str, data_key: bytes | None) -> Checksum:
    digests = Digests((algorithm,), sha256=False)
    with closing(SourcePayload(store, version, 0, version.size_bytes, data_key)) as payload:
        while chunk := payload.receive(CHUNK_MAX_BYTES):
            runtime.offload(digests.update, chunk)
    return Checksum(algorithm, digests.checksum(algorithm))


class SourcePayload:
    """Reads a byte range of a stored object through `Payload`, the interface of request bodies.

    This lets the code that stores uploads store copies too. If the object is encrypted, pass its `data_key`. The caller
    must call `close()`.
    """

    def __init__(self, store: Store, version: Version, start: int, length: int, data_key: bytes | None = None) -> None:
        self.size_bytes: int | None = length
        self.expected = Expected()
        self.is_held_back = self.is_ended = self.is_whole = False
        self._chunks = chunks(open_content(store, version, start, length, data_key, is_copy=True))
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


def apply_copy_directives(new: NewObject, source: Version, *, attributes: bool, tags: bool) -> NewObject:
    """Return `new` (the destination of a CopyObject) with the source's metadata, tags, or both.

    `attributes` is true if the metadata directive is COPY, and `tags` is true if the tagging directive is COPY.

    The S3 Bucket Key header is never taken from the source, because it describes the copy's own encryption.
    """
    if attributes:
        own = new.attributes
        copied = (each for each in source.attributes.headers if each[0] not in (BUCKET_KEY, TRASH_HEADER))
        headers = (*copied, *bucket_key_in(own.headers))
        kept = source.attributes._replace(
            headers=headers, storage_class=own.storage_class, website_redirect=own.website_redirect, restored=None
        )
        new = new._replace(attributes=kept._replace(replication=own.replication))
    return new._replace(tags=source.tags) if tags else new
