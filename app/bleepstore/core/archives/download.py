"""Streams many objects as one tar or ZIP archive, with bounded memory.

Small objects are read several at a time and sent together. If a download fails midway, the archive must not look
complete, even if a proxy hides the broken connection from the client. A failed tar therefore ends in the middle of a
file, and a failed ZIP has no central directory. Source: specs/archives.md.
"""

from __future__ import annotations

import base64
import tempfile
import zlib
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from functools import partial
from typing import IO, Final, NamedTuple, Protocol

from bleepstore import runtime
from bleepstore.core import bodies
from bleepstore.core.integrity.expected import is_intact
from bleepstore.core.objects import read as content
from bleepstore.core.objects.blobs import OpenBody
from bleepstore.core.objects.read import Chunks
from bleepstore.core.store import Store
from bleepstore.domain import archives
from bleepstore.domain.archives import ArchiveMember
from bleepstore.domain.digests import FULL_OBJECT
from bleepstore.domain.errors import BlobMissing, InternalError, S3Error, ServiceUnavailable
from bleepstore.domain.types import Body, FileSpan, Version
from bleepstore.runtime.transfer_memory import BUDGET, Share

SMALL_MAX_BYTES: Final = 1 << 20  # larger objects are streamed in chunks
BATCH_MAX: Final = 128  # objects that are read together
BATCH_CHUNKS: Final = 4  # a batch ends with the object that reaches the size of this many chunks
READS_MAX: Final = 16  # concurrent reads per archive
CHUNK_BYTES: Final = 1 << 18  # small files are joined into chunks of at least this size
BASE_BYTES: Final = SMALL_MAX_BYTES + (512 << 10)  # memory for the object that ends a batch, and for a page of keys
DIRECTORY_IN_MEMORY_BYTES: Final = 1 << 20  # a larger ZIP central directory spills to a temporary file

INCOMPLETE: Final = "ARCHIVE-IS-INCOMPLETE.txt"  # the last file of a failed archive; it is deliberately truncated
_INCOMPLETE_BYTES: Final = 1 << 20


class Found(NamedTuple):
    """An object to add to an archive. `data_key` is set if the object is encrypted with SSE-C."""

    version: Version
    data_key: bytes | None = None


# Returns the current object at a key, including any inline bytes, or None to omit the key from the archive. Raises an
# S3 error if the object cannot be included.
Find = Callable[[str], Found | None]


class Writer(Protocol):
    """An archive format. Produces the bytes before and after each file, and at the end of the archive."""

    needs_crc: bool

    def begin(self, member: ArchiveMember, crc: int | None) -> bytes: ...

    def end(self, member: ArchiveMember, crc: int) -> bytes: ...

    def finish(self) -> Iterator[bytes]: ...


def write(store: Store, objects: Iterable[Found], find: Find, writer: Writer) -> Chunks:
    """Return an archive of these objects, in the given order. `find` looks up one again if it has been overwritten.

    The first few objects are looked up and read before this function returns, so an error in one of them can still be
    sent as an error response. An error in a later object truncates the response body instead.

    Raises: any error from `objects`, from `find` or from reading an object.
    """
    chunks = _bodies(_Archive(store, find, writer), objects)
    return Chunks(next(chunks), chunks)


def _bodies(archive: _Archive, objects: Iterable[Found]) -> Iterator[OpenBody]:
    with closing(archive.share), closing(archive.chunks(objects)) as chunks:
        yield OpenBody(next(chunks, b""))
        try:
            yield from map(OpenBody, chunks)
        except S3Error as error:
            if not archive.is_within_file:
                yield OpenBody(archive.incomplete(error))
            raise


class _Archive:
    def __init__(self, store: Store, find: Find, writer: Writer) -> None:
        self._store = store
        self._find = find
        self._writer = writer
        self.share = Share()
        self.is_within_file = False  # whether the output so far ends in the middle of a file

    def chunks(self, objects: Iterable[Found]) -> Generator[bytes]:
        """Yield the archive's bytes. Raises: the error of the first object that fails."""
        pending: list[bytes] = []
        size_bytes = 0
        for batch in runtime.paced(self._batches(objects)):
            for found, read in self._read_all(batch):
                if isinstance(read, S3Error):
                    raise read
                if read is None:
                    if pending:
                        yield b"".join(pending)
                        pending, size_bytes = [], 0
                    yield from self._large(found)
                    continue
                pending += self._small(found.version, read)
                size_bytes += len(read) + archives.BLOCK_BYTES
                if size_bytes >= CHUNK_BYTES:
                    yield b"".join(pending)
                    pending, size_bytes = [], 0
        yield b"".join(pending)
        yield from self._writer.finish()

    def incomplete(self, error: S3Error) -> bytes:
        """Return a deliberately truncated archive entry that marks a failed archive as incomplete.

        The entry is a file whose name is the constant INCOMPLETE, and whose text describes the error. Its header
        declares more bytes than follow.
        """
        text = f"{error.code}: {error.message} {error.fields.get('Key', '')}".rstrip() + "\n"
        member = ArchiveMember(INCOMPLETE, _INCOMPLETE_BYTES, self._store.now_ms() // 1_000)
        return self._writer.begin(member, 0) + text.encode(errors="replace")

    def _batches(self, objects: Iterable[Found]) -> Iterator[list[Found]]:
        batch: list[Found] = []
        size_bytes, batch_bytes = 0, self._plan_batch()
        for found in objects:
            batch.append(found)
            if not _is_large(found):
                size_bytes += found.version.size_bytes
            if len(batch) == BATCH_MAX or size_bytes >= batch_bytes:
                yield batch
                batch, size_bytes, batch_bytes = [], 0, self._plan_batch()
        yield batch

    def _plan_batch(self) -> int:
        """Count the next batch against the memory for transfers, and return the size at which it ends."""
        batch_bytes = BATCH_CHUNKS * BUDGET.chunk_bytes()
        self.share.resize(batch_bytes + BASE_BYTES)
        return batch_bytes

    def _read_all(self, batch: list[Found]) -> Iterator[Read]:
        """Read a batch of objects, and yield an (object, result) pair for each.

        The result is the object's bytes, the error that the read raised, or None if the object is too large to buffer.
        Objects whose bytes are in a storage backend, rather than in the metadata, are read concurrently.
        """
        blob_reads = [partial(self._read, found) for found in batch if not found.version.content.is_inline]
        read = iter(runtime.gather(blob_reads, READS_MAX))
        for found in batch:
            yield self._read(found) if found.version.content.is_inline else next(read)

    def _read(self, found: Found) -> Read:
        """Read a small object for the archive.

        An error is returned instead of raised. Several objects are read concurrently with `runtime.gather`, which would
        abandon the other reads if one raised an exception.
        """
        version = found.version
        inline = version.content.inline
        if inline is not None and version.encryption is None and is_intact(inline, version):
            return found, inline
        if _is_large(found):
            return found, None
        try:
            if (opened := self._open(found)) is None:
                return found, None  # `_large` omits it
            found, body = opened
            if _is_large(found):
                bodies.close(body)
                return found, None
            data = _joined(body)
            _require_size(found.version, len(data))
            return found, data
        except S3Error as error:
            error.fields.setdefault("Key", found.version.key)
            return found, error

    def _open(self, found: Found) -> tuple[Found, Body] | None:
        """Open an object for reading, and return the version that was opened together with its body.

        If the object was overwritten after `found` was looked up, garbage collection may already have deleted the old
        content (invariant I4 in app/DESIGN.md). The current version is then opened instead.
        Return None if the object is gone, and `find` omits it.
        """
        try:
            return found, self._content(found)
        except BlobMissing:
            now = self._find(found.version.key)
        return None if now is None else (now, self._content(now))

    def _content(self, found: Found) -> Body:
        version, data_key = found
        if data_key is None and version.encryption is not None:
            data_key = self._store.keys.unwrap(version.encryption)
        gets_crc = self._writer.needs_crc and _crc_of(version) is None
        return content.open_content(self._store, version, 0, version.size_bytes, data_key, is_copy=gets_crc)

    def _small(self, version: Version, data: bytes) -> tuple[bytes, bytes, bytes]:
        member = _member(version)
        crc = 0
        if self._writer.needs_crc:
            known = _crc_of(version)
            crc = zlib.crc32(data) if known is None else known
        return self._writer.begin(member, crc), data, self._writer.end(member, crc)

    def _large(self, found: Found) -> Iterator[bytes]:
        if (opened := self._open(found)) is None:
            return
        found, body = opened
        member, known = _member(found.version), _crc_of(found.version)
        reads_crc = self._writer.needs_crc and known is None
        crc = known or 0
        chunks = content.chunks(body)
        size_bytes = 0
        try:
            self.is_within_file = True
            yield self._writer.begin(member, None if reads_crc else crc)
            for chunk in chunks:
                if reads_crc:
                    crc = runtime.offload(zlib.crc32, chunk, crc)
                size_bytes += len(chunk)
                yield chunk
        finally:
            chunks.close()
        _require_size(member, size_bytes)
        yield self._writer.end(member, crc)
        self.is_within_file = False


Read = tuple[Found, bytes | S3Error | None]  # None: a large object, which is opened when it is sent


def _is_large(found: Found) -> bool:
    return found.version.size_bytes > SMALL_MAX_BYTES


def _require_size(stored: Version | ArchiveMember, size_bytes: int) -> None:
    """Raise InternalError if `size_bytes` is not the size of `stored`.

    A file that differs from its declared size would misalign the rest of the archive.
    """
    if size_bytes != stored.size_bytes:
        raise InternalError("The object's size does not match its metadata.")


def _joined(body: Body) -> bytes:
    if isinstance(body, FileSpan):
        body = content.loaded(body)  # the page cache saves the switch to a thread and back
    if isinstance(body, bytes):
        return body
    with closing(content.chunks(body)) as chunks:
        return b"".join(chunks)


def _member(version: Version) -> ArchiveMember:
    name = archives.member_name(version.key, version.size_bytes)
    return ArchiveMember(name, version.size_bytes, version.modified_ms // 1_000)


def _crc_of(version: Version) -> int | None:
    """Return the CRC-32 stored with an object, or None if it has no full-object CRC-32."""
    checksum = version.checksum
    if checksum is None or checksum.algorithm != "CRC32" or checksum.type != FULL_OBJECT:
        return None
    return int.from_bytes(base64.b64decode(checksum.value), "big")


class Tar:
    """The `Writer` for tar archives."""

    needs_crc = False

    def begin(self, member: ArchiveMember, _crc: int | None) -> bytes:
        return archives.tar_header(member)

    def end(self, member: ArchiveMember, _crc: int) -> bytes:
        return archives.tar_padding(member.size_bytes)

    def finish(self) -> Iterator[bytes]:
        yield archives.END_OF_TAR


class Zip:
    """The `Writer` for ZIP archives. If the ZIP central directory grows large, it is buffered in a temporary file."""

    needs_crc = True

    def __init__(self) -> None:
        self._files = 0
        self._offset = 0  # offset of the next file in the archive
        self._has_descriptor = False
        self._header_bytes = 0
        self._directory = _Directory()

    def begin(self, member: ArchiveMember, crc: int | None) -> bytes:
        header = archives.zip_header(member, crc)
        self._has_descriptor, self._header_bytes = crc is None, len(header)
        return header

    def end(self, member: ArchiveMember, crc: int) -> bytes:
        has_descriptor = self._has_descriptor
        self._directory.add(archives.zip_record(member, crc, self._offset, has_descriptor=has_descriptor))
        descriptor = archives.zip_descriptor(member, crc) if has_descriptor else b""
        self._files += 1
        self._offset += self._header_bytes + member.size_bytes + len(descriptor)
        return descriptor

    def finish(self) -> Iterator[bytes]:
        yield from self._directory.read()
        yield archives.zip_end(self._files, self._offset, self._directory.size_bytes)


class _Directory:
    """Buffers a ZIP's central directory until the end of the archive, spilling to a temporary file when large."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._file: IO[bytes] | None = None
        self.size_bytes = 0

    def add(self, record: bytes) -> None:
        """Append a directory record. Raises: ServiceUnavailable if the temporary file cannot be written."""
        self._buffer += record
        self.size_bytes += len(record)
        if len(self._buffer) >= DIRECTORY_IN_MEMORY_BYTES:
            records, self._buffer = self._buffer, bytearray()
            runtime.offload(self._spill, records)

    def read(self) -> Iterator[bytes]:
        if self._file is not None:
            self._file.seek(0)
            while chunk := runtime.offload(self._file.read, DIRECTORY_IN_MEMORY_BYTES):
                yield chunk
            self._file.close()
        yield bytes(self._buffer)

    def _spill(self, records: bytearray) -> None:
        try:
            if self._file is None:
                self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115 - it is closed with the archive
            while records:
                del records[: self._file.write(records)]
        except OSError as error:
            raise ServiceUnavailable(
                f"The ZIP's directory cannot be kept in a temporary file: {error.strerror}"
            ) from error
