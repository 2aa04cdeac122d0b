"""Reads the bytes of an object version, whether they are in the metadata row, in one blob, or in one blob per part."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from bleepstore import runtime
from bleepstore.core.bodies import close, close_iterator
from bleepstore.core.downloads import Hold
from bleepstore.core.hooks import OriginAccess
from bleepstore.core.integrity import damage
from bleepstore.core.integrity.expected import is_intact
from bleepstore.core.iterate import parts_of
from bleepstore.core.objects.blobs import OpenBody, Reader, StoredBlob
from bleepstore.core.store import Store
from bleepstore.domain import multipart
from bleepstore.domain.errors import BlobMissing, DamagedData, InternalError
from bleepstore.domain.types import Body, Content, FileSpan, Lookup, Manifest, Part, Version
from bleepstore.runtime.transfer_memory import BUDGET, SMALL_BYTES, Share
from bleepstore.util import page_cache
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.encryption import cipher
else:
    cipher = LazyModule("bleepstore.core.encryption.cipher")  # most servers encrypt nothing

YIELD_AFTER_BYTES = 4 << 20  # the hub decrypts this much in about 2 ms, and then lets other requests run (I8)
PARTS_PAGE = 25  # part rows read ahead, which each running download keeps in memory
READER_BYTES = 128 << 10  # the memory of a reader besides its chunks, such as a frame or a connection to a service
LOADED_MAX_BYTES = 16 << 10  # copying so much of a file costs less than sending it apart from the headers

_OpenPart = Callable[[Part, int, int], OpenBody]  # takes the start and the length of a range


def open_content(
    store: Store, version: Version, start: int, length: int, data_key: bytes | None = None, *, is_copy: bool = False
) -> Body:
    """Open the byte range [start, start + length) of a version, and return it as a response body.

    If the body is an iterator, its chunks are at most CHUNK_MAX_BYTES long. An encrypted version needs its `data_key`.
    The first blob is opened before this function returns, so a missing blob raises an error before any header is sent.

    Set `is_copy` if the bytes will be stored again or get a new checksum. They are then verified whatever
    `storage.verify_reads` says. The caller must read the body to its end before it commits anything.

    Raises: BlobMissing, DamagedData. An iterator may also raise them, at the latest in place of its last chunk.
    """
    content = version.content
    if content.is_inline:
        if is_copy or store.verified.is_enabled:
            verify_inline(store, version)
        if content.inline is None:
            raise InternalError
        return _plain_inline(version, content.inline, data_key)[start : start + length]
    if length == 0:
        return b""
    if ref := content.origin_ref:
        return store.features[OriginAccess].open(store, version, ref, start, length, is_copy)
    if content.blob is not None:
        opened = StoredBlob(store, version, content.blob, version).open(start, length, data_key, is_copy)
        return _held(store, content, _body_of(opened))
    if content.manifest is None:
        raise InternalError

    hold = hold_of(store, content)

    def open_part(part: Part, skip_bytes: int, count: int) -> OpenBody:
        hold.blob = part.blob  # it becomes garbage by itself if the part moves to another backend
        return StoredBlob(store, version, part.blob, part).open(skip_bytes, count, data_key, is_copy)

    bodies = _part_bodies(store, content.manifest, start, length, open_part)
    first = next(bodies)
    if isinstance(first.body, FileSpan) and first.body.length == length:  # an open file outlives its deletion
        return first.body
    return Chunks(first, bodies)


def open_found(store: Store, found: Lookup, start: int, length: int, data_key: bytes | None) -> Body:
    """Do what `open_content` does for a download. Inline bytes are verified once while they stay in memory."""
    version = found.version
    assert version is not None
    inline = version.content.inline
    if inline is None:
        body = open_content(store, version, start, length, data_key)
        return loaded(body) if length <= LOADED_MAX_BYTES and isinstance(body, FileSpan) else body
    if version.encryption is not None:
        try:
            return _plain_inline(version, inline, data_key)[start : start + length]  # decryption verifies the bytes
        except InternalError:
            verify_inline(store, version)  # to report damage
            raise
    if not found.is_verified and store.verified.is_enabled:
        verify_inline(store, version)
        found.is_verified = True
    return inline[start : start + length]


def hold_of(store: Store, content: Content) -> Hold:
    """Keep the content's blobs from the sweep for as long as the caller keeps the result (gc/holds.py)."""
    return store.downloads.hold(
        store.monotonic(), content.blob, None if content.manifest is None else content.manifest.upload_id
    )


def needed_bytes(body: Body) -> int | None:
    """Return what must fit into the memory for transfers before a body is sent, or None if the body needs none."""
    if isinstance(body, Chunks):
        return 0 if body.share.size_bytes else None  # it is already counted
    return len(body) if isinstance(body, bytes) and len(body) > SMALL_BYTES else None


def verify_inline(store: Store, version: Version) -> None:
    """Verify a version's inline data, if it has any. The data must have been loaded. Raises: DamagedData."""
    if version.content.is_inline and not is_intact(version.content.inline, version):
        damage.report(store.metadata, damage.Finding.of(version, None, DamagedData.default))
        raise DamagedData


def chunks(body: Body) -> Chunks:
    """Return an iterator over the chunks of a body.

    A `bytes` body is a single chunk of any length. Other bodies yield chunks of at most CHUNK_MAX_BYTES.
    """
    return body if isinstance(body, Chunks) else Chunks(OpenBody(body), iter(()))


class Chunks:
    """An iterator over the chunks of several response bodies, one body after another.

    Reads that may block run in a thread pool, so that they do not stall gevent's event loop (invariant I8 in
    DESIGN.md). `share` counts the chunks against the memory for transfers.
    """

    def __init__(self, first: OpenBody, rest: Iterator[OpenBody]) -> None:
        self.share = Share()
        self._ahead: Callable[[], bytes] | None = None  # waits for the prefetched chunk of a slow body
        self._rest = rest
        self._unyielded_bytes = 0
        self.hold: Hold | None = None
        self._begin(first)

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        return self._next(self._chunk)

    @property
    def reads_file(self) -> bool:
        return self._span is not None

    def next_piece(self) -> bytes | FileSpan:
        """Like `next`, but return what is in a file as a span, for sendfile. Use this or iterate, not both.

        The span is verified as a chunk would be. The caller does not close it, and may use it until the next call.
        """
        return self._next(self._piece)

    def _next[T](self, read: Callable[[], T]) -> T:
        while True:
            try:
                piece = read()
            except DamagedData as error:
                self._on_damage(error)
                raise
            if piece:
                return piece
            self._close_body()
            self._begin(next(self._rest))

    def _begin(self, opened: OpenBody) -> None:
        self._body, self._threads, self._is_slow, self._on_damage, self._next_at_once, self._extra_bytes = opened
        body, self._offset = opened.body, 0
        self._span = body if isinstance(body, FileSpan) else body.span if isinstance(body, Reader) else None
        if isinstance(body, bytes):
            self.share.resize(len(body) if len(body) > SMALL_BYTES else 0)
        elif self._span is None:
            self._hold(BUDGET.chunk_bytes())

    def _hold(self, chunk_bytes: int) -> None:
        """Count two chunks: the one that is being sent, and the next one or the bytes that it was made from."""
        self.share.resize(READER_BYTES + self._extra_bytes + 2 * chunk_bytes)

    def _piece(self) -> bytes | FileSpan:
        body, span, start = self._body, self._span, self._offset
        if span is None:
            return self._chunk()
        self._offset, is_cached = span.length, span.is_cached
        if isinstance(body, Reader) and not body.is_verified:
            is_cached = True  # the step has just read the bytes, or found them there
            self._offset = body.read_bytes if body.advance_at_once() else self._threads.offload(body.advance)
        return FileSpan(span.fd, span.offset + start, self._offset - start, is_cached) if self._offset > start else b""

    def _chunk(self) -> bytes:
        body = self._body
        if isinstance(body, bytes):
            self._body = b""
            return body
        wanted_bytes = BUDGET.chunk_bytes()
        self._hold(wanted_bytes)  # before the read, or many readers could all decide on a large chunk
        chunk = self._read_file(body, wanted_bytes) if isinstance(body, FileSpan) else self._read(body, wanted_bytes)
        self._hold(len(chunk))
        return chunk

    def _read_file(self, span: FileSpan, wanted_bytes: int) -> bytes:
        count = min(wanted_bytes, span.length - self._offset)
        chunk: bytes = self._threads.offload(os.pread, span.fd, count, span.offset + self._offset) if count else b""
        if count and not chunk:
            raise DamagedData("A blob is shorter than its row says.")
        self._offset += len(chunk)
        return chunk

    def _read(self, body: Iterator[bytes], wanted_bytes: int) -> bytes:
        if self._unyielded_bytes >= YIELD_AFTER_BYTES:
            self._unyielded_bytes = 0
            runtime.yield_now()
        if self._ahead is None and (ready := self._next_at_once()) is not None:
            self._unyielded_bytes += len(ready)
            return ready
        wait, self._ahead = self._ahead, None
        next_chunk: bytes = self._threads.offload(next, body, b"") if wait is None else wait()
        if next_chunk and self._is_slow and wanted_bytes > SMALL_BYTES:
            self._ahead = self._threads.begin(next, body, b"")
        return next_chunk

    def _close_body(self) -> None:
        body, self._body, self._span = self._body, b"", None
        wait, self._ahead = self._ahead, None
        try:
            if wait is not None:
                wait()  # a thread may still be reading the body
        except Exception:  # the prefetched chunk is not needed, so its error is irrelevant
            pass
        finally:
            self.share.close()
            close(body)

    def close(self) -> None:
        try:
            self._close_body()
        finally:
            close_iterator(self._rest)


def loaded(span: FileSpan) -> Body:
    """Return the span's bytes and close it, if the page cache has them all. Otherwise return the span."""
    buffer = bytearray(span.length)
    try:
        if page_cache.read_cached(span.fd, (buffer,), span.offset) < span.length:
            return span
    except OSError:
        return span
    close(span)
    return bytes(buffer)


def _held(store: Store, content: Content, body: Body) -> Body:
    if isinstance(body, Chunks) and not body.reads_file:  # an open file outlives its deletion
        body.hold = hold_of(store, content)
    return body


def _body_of(opened: OpenBody) -> Body:
    if isinstance(opened.body, bytes | FileSpan):
        return opened.body
    return Chunks(opened, iter(()))


def _plain_inline(version: Version, inline: bytes, data_key: bytes | None) -> bytes:
    if version.encryption is None:
        return inline
    if data_key is None or version.encryption.seal is None:
        raise InternalError
    return cipher.open_inline(data_key, version.encryption.seal, inline)


def _part_bodies(store: Store, manifest: Manifest, start: int, length: int, open_part: _OpenPart) -> Iterator[OpenBody]:
    """Yield one body for each part of a multipart object that overlaps the byte range. Parts are opened lazily.

    `manifest` lists the parts that make up the object. Any other parts of the upload are ignored: a client may upload a
    part and then omit it from CompleteMultipartUpload.
    """
    for stretch in multipart.locate(manifest.runs, start, length):
        skip_bytes, left_bytes = stretch.skip_bytes, stretch.length_bytes
        for part in runtime.paced(_rows(store, manifest.upload_id, stretch.first_number, stretch.last_number)):
            count = min(part.size_bytes - skip_bytes, left_bytes)
            yield _open_part(store, manifest.upload_id, part, skip_bytes, count, open_part)
            skip_bytes, left_bytes = 0, left_bytes - count


def _open_part(store: Store, upload_id: str, part: Part, start: int, length: int, open_part: _OpenPart) -> OpenBody:
    """Open a byte range within one part of a multipart upload. Raises: BlobMissing."""
    try:
        return open_part(part, start, length)
    except BlobMissing:
        # The part may have been moved to another backend since its row was read. Read the row again to find it.
        now = store.metadata.parts(upload_id, part.number, part.number, 1)
        if not now or now[0].blob == part.blob:
            raise
        return open_part(now[0], start, length)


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
    rows = parts_of(store.metadata, manifest.upload_id, numbers[0], numbers[-1])
    return [row for row in rows if row.number in wanted]
