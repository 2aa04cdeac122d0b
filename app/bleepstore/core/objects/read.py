"""Reads the bytes of an object version, whether they are in the metadata row, in one blob, or in one blob per part."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from bleepstore import runtime
from bleepstore.core.bodies import close, close_iterator
from bleepstore.core.objects.verifying_reader import read_whole
from bleepstore.core.store import Store
from bleepstore.domain import multipart
from bleepstore.domain.encryption import Seal
from bleepstore.domain.errors import BlobMissing, InternalError
from bleepstore.domain.types import BlobRef, Body, Checksum, FileSpan, Manifest, Part, Version
from bleepstore.storage.base import CHUNK_MAX_BYTES

PARTS_PAGE = 100  # part rows read ahead while a large object is sent


def open_content(store: Store, version: Version, start: int, length: int, data_key: bytes | None = None) -> Body:
    """Open the byte range [start, start + length) of a version, and return it as a response body.

    If the body is an iterator, its chunks are at most CHUNK_MAX_BYTES long. An encrypted version needs its `data_key`.
    The first blob is opened before this function returns, so a missing blob raises an error before any header is sent.

    Raises: BlobMissing.
    """
    content = version.content
    if content.is_inline:
        if content.inline is None:
            raise InternalError
        return _plain_inline(version, content.inline, data_key)[start : start + length]
    if length == 0:
        return b""
    if content.blob is not None:
        seal = None if version.encryption is None else version.encryption.seal
        stored = StoredBlob(content.blob, version.size_bytes, version.etag, version.checksum, seal)
        opened = _open_blob(store, stored, start, length, data_key)
        return opened.body if isinstance(opened.body, bytes | FileSpan) else Chunks(opened, iter(()))
    if content.manifest is None:
        raise InternalError
    bodies = _part_bodies(store, content.manifest, start, length, data_key)
    return Chunks(next(bodies), bodies)


def open_at_once(store: Store, version: Version) -> Body | None:
    """Open the whole of an unencrypted version with one blob. Return None if that would block, or the blob is missing."""
    ref = version.content.blob
    assert ref is not None
    storage = store.storage.holder(ref)
    body = None if storage.verifies_reads else storage.read_at_once(ref, 0, version.size_bytes)
    if body is None or isinstance(body, (FileSpan, bytes)):
        return body
    return Chunks(OpenBody(body, storage.threads, storage.reads_ahead), iter(()))


def chunks(body: Body) -> Chunks:
    """Return an iterator over the chunks of a body.

    A `bytes` body is a single chunk of any length. Other bodies yield chunks of at most CHUNK_MAX_BYTES.
    """
    return body if isinstance(body, Chunks) else Chunks(OpenBody(body), iter(()))


class OpenBody(NamedTuple):
    """A response body that is ready to be read, together with the thread pool in which its blocking reads run.

    If `is_slow` is true, each chunk is prefetched in the background while the previous chunk is being sent.
    """

    body: Body
    threads: runtime.Threads = runtime.DISK
    is_slow: bool = False


class Chunks:
    """An iterator over the chunks of several response bodies, one body after another.

    Reads that may block run in a thread pool, so that they do not stall gevent's event loop (invariant I8 in
    DESIGN.md).
    """

    def __init__(self, first: OpenBody, rest: Iterator[OpenBody]) -> None:
        self._body, self._threads, self._is_slow = first
        self._ahead: Callable[[], bytes] | None = None  # waits for the prefetched chunk of a slow body
        self._rest = rest
        self._offset = 0

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        while True:
            chunk = self._chunk()
            if chunk:
                return chunk
            self._close_body()
            self._body, self._threads, self._is_slow = next(self._rest)
            self._offset = 0

    def _chunk(self) -> bytes:
        body = self._body
        if isinstance(body, FileSpan):
            count = min(CHUNK_MAX_BYTES, body.length - self._offset)
            chunk: bytes = self._threads.offload(os.pread, body.fd, count, body.offset + self._offset) if count else b""
            if count and not chunk:
                raise InternalError("A blob is shorter than its row says.")
            self._offset += len(chunk)
            return chunk
        if isinstance(body, bytes):
            self._body = b""
            return body
        wait, self._ahead = self._ahead, None
        next_chunk: bytes = self._threads.offload(next, body, b"") if wait is None else wait()
        if next_chunk and self._is_slow:
            self._ahead = self._threads.begin(next, body, b"")
        return next_chunk

    def _close_body(self) -> None:
        body, self._body = self._body, b""
        wait, self._ahead = self._ahead, None
        try:
            if wait is not None:
                wait()  # a thread may still be reading the body
        except Exception:  # the prefetched chunk is not needed, so its error is irrelevant
            pass
        finally:
            close(body)

    def close(self) -> None:
        self._close_body()
        close_iterator(self._rest)


def _plain_inline(version: Version, inline: bytes, data_key: bytes | None) -> bytes:
    if version.encryption is None:
        return inline
    if data_key is None or version.encryption.seal is None:
        raise InternalError
    from bleepstore.core.encryption.cipher import open_inline  # imported lazily: most servers encrypt nothing

    return open_inline(data_key, version.encryption.seal, inline)


class StoredBlob(NamedTuple):
    """A blob, with the size and digests that its metadata row records.

    For an encrypted blob, `seal` holds the salt and the checksum of the ciphertext. Otherwise it is None.
    """

    ref: BlobRef
    size_bytes: int
    etag: str
    checksum: Checksum | None
    seal: Seal | None


def _open_blob(store: Store, blob: StoredBlob, start: int, length: int, data_key: bytes | None) -> OpenBody:
    """Open a range of a blob. Raises: BlobMissing.

    If the range is the whole blob and the backend sets `verifies_reads`, the bytes are verified against the row's
    digest. Encrypted blobs are always verified.
    """
    storage = store.storage.holder(blob.ref)
    if blob.seal is not None:
        if data_key is None:
            raise InternalError
        from bleepstore.core.encryption.cipher import opened

        threads = storage.threads_for(blob.ref)
        body: Body = threads.offload(opened, storage, blob.ref, data_key, blob.seal, blob.size_bytes, start, length)
        return OpenBody(body, threads, is_slow=True)
    found = None if storage.verifies_reads else storage.read_at_once(blob.ref, start, length)
    threads = storage.threads_for(blob.ref) if found is None else storage.threads
    if found is None and length == blob.size_bytes:
        found = threads.offload(read_whole, storage, blob.ref, length, blob.etag, blob.checksum)
    elif found is None:
        found = threads.offload(storage.read, blob.ref, start, length)
    return OpenBody(found, threads, storage.reads_ahead)


def _part_bodies(
    store: Store, manifest: Manifest, start: int, length: int, data_key: bytes | None
) -> Iterator[OpenBody]:
    """Yield one body for each part of a multipart object that overlaps the byte range. Parts are opened lazily.

    `manifest` lists the parts that make up the object. Any other parts of the upload are ignored: a client may upload a
    part and then omit it from CompleteMultipartUpload.
    """
    for stretch in multipart.locate(manifest.runs, start, length):
        skip_bytes, left_bytes = stretch.skip_bytes, stretch.length_bytes
        for part in _rows(store, manifest.upload_id, stretch.first_number, stretch.last_number):
            count = min(part.size_bytes - skip_bytes, left_bytes)
            yield _open_part(store, manifest.upload_id, part, skip_bytes, count, data_key)
            skip_bytes, left_bytes = 0, left_bytes - count


def _open_part(store: Store, upload_id: str, part: Part, start: int, length: int, data_key: bytes | None) -> OpenBody:
    """Open a byte range within one part of a multipart upload. Raises: BlobMissing."""
    stored = StoredBlob(part.blob, part.size_bytes, part.etag, part.checksum, part.seal)
    try:
        return _open_blob(store, stored, start, length, data_key)
    except BlobMissing:
        # The part may have been moved to another backend since its row was read. Read the row again to find it.
        now = store.metadata.parts(upload_id, part.number, part.number, 1)
        if not now or now[0].blob == part.blob:
            raise
        return _open_blob(store, stored._replace(ref=now[0].blob), start, length, data_key)


def _rows(store: Store, upload_id: str, first: int, last: int) -> Iterator[Part]:
    """Yield the rows of parts `first` to `last`, reading a page at a time. Raises: BlobMissing if a row is missing."""
    while first <= last:
        page = store.metadata.parts(upload_id, first, last, PARTS_PAGE)
        if not page:
            raise BlobMissing
        for part in page:
            if part.number != first:
                raise BlobMissing
            yield part
            first += 1


def part_rows(store: Store, manifest: Manifest, numbers: Sequence[int]) -> list[Part]:
    """Return the metadata rows of the parts with these `numbers`, from the upload that `manifest` refers to.

    The numbers must be ascending. A number that has no row is skipped.
    """
    if not numbers:
        return []
    wanted = set(numbers)
    rows: list[Part] = []
    first, last = numbers[0], numbers[-1]
    while first <= last:
        page = store.metadata.parts(manifest.upload_id, first, last, 1000)
        rows.extend(row for row in page if row.number in wanted)
        if len(page) < 1000:
            break
        first = page[-1].number + 1
    return rows
