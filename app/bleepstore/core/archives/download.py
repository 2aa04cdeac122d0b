"""Writes many objects as one archive, with bounded memory.

Small objects are read several at a time and sent together. An archive that cannot be finished must not look like a
whole one, whatever a proxy makes of a connection that breaks: a tar ends within a file, and a ZIP lacks its directory.
Source: specs/archives.md.
"""

from __future__ import annotations

import base64
import tempfile
import zlib
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import IO, Final, NamedTuple, Protocol

from bleepstore import runtime
from bleepstore.core import bodies
from bleepstore.core.objects import read as content
from bleepstore.core.objects.read import Chunks, Opened
from bleepstore.core.store import Store
from bleepstore.domain import archives
from bleepstore.domain.archives import Member
from bleepstore.domain.digests import FULL_OBJECT
from bleepstore.domain.errors import BlobMissing, InternalError, S3Error, ServiceUnavailable
from bleepstore.domain.types import Body, Version

WHOLE_MAX_BYTES: Final = 1 << 20  # larger objects are sent piece by piece
BATCH_MAX: Final = 128  # objects that are looked up and read together
BATCH_MAX_BYTES: Final = 4 << 20  # the batch ends with the object that reaches this
READS_MAX: Final = 16  # of one archive at the same time
PIECE_BYTES: Final = 1 << 18  # small files are joined until there are so many bytes
DIRECTORY_IN_MEMORY_BYTES: Final = 1 << 20  # the rest of a ZIP's directory is in a file without a name

INCOMPLETE: Final = "ARCHIVE-IS-INCOMPLETE.txt"  # the last file of an archive that broke, which is never whole itself
_INCOMPLETE_BYTES: Final = 1 << 20


class Found(NamedTuple):
    """An object that goes into an archive. `data_key` is that of one that was encrypted with a customer's key."""

    version: Version
    data_key: bytes | None = None


# Returns the current object of a key, with its bytes if they are inline, or None to leave it out.
# Raises: the S3 error for which the archive cannot have it.
Find = Callable[[str], Found | None]


class Writer(Protocol):
    """Makes the bytes of an archive that are not those of its files."""

    needs_crc: bool

    def begin(self, member: Member, crc: int | None) -> bytes: ...

    def end(self, member: Member, crc: int) -> bytes: ...

    def finish(self) -> Iterator[bytes]: ...


def write(store: Store, keys: Iterable[str], find: Find, writer: Writer) -> Chunks:
    """Return an archive of the objects with these keys, in this order.

    The first objects are looked up and read before this returns, so their errors can still be the answer. A later error
    ends the body early. Raises: what `find` raises, and what reading the objects raises.
    """
    archive = _Archive(store, find, writer)
    pieces = archive.pieces(keys)
    return Chunks(Opened(next(pieces, b"")), _rest(archive, pieces))


def _rest(archive: _Archive, pieces: Iterator[bytes]) -> Iterator[Opened]:
    try:
        for piece in pieces:
            yield Opened(piece)
    except S3Error as error:
        if not archive.is_within_file:
            yield Opened(archive.incomplete(error))
        raise


class _Archive:
    def __init__(self, store: Store, find: Find, writer: Writer) -> None:
        self._store = store
        self._find = find
        self._writer = writer
        self.is_within_file = False  # what was sent so far ends within a file

    def pieces(self, keys: Iterable[str]) -> Iterator[bytes]:
        """Yield the archive's bytes. Raises: the first error of an object."""
        waiting: list[bytes] = []
        size_bytes = 0
        for batch in self._batches(keys):
            for found, read in self._read_all(batch):
                if isinstance(read, S3Error):
                    raise read
                if read is None:
                    if waiting:
                        yield b"".join(waiting)
                        waiting, size_bytes = [], 0
                    yield from self._large(found)
                    continue
                waiting += self._small(found.version, read)
                size_bytes += len(read) + archives.BLOCK_BYTES
                if size_bytes >= PIECE_BYTES:
                    yield b"".join(waiting)
                    waiting, size_bytes = [], 0
        yield b"".join(waiting)
        yield from self._writer.finish()

    def incomplete(self, error: S3Error) -> bytes:
        """Return the beginning of a file that says why the archive ends here."""
        text = f"{error.code}: {error.message} {error.fields.get('Key', '')}".rstrip() + "\n"
        member = Member(INCOMPLETE, _INCOMPLETE_BYTES, self._store.now_ms() // 1_000)
        return self._writer.begin(member, 0) + text.encode(errors="replace")

    def _batches(self, keys: Iterable[str]) -> Iterator[list[Found]]:
        batch: list[Found] = []
        size_bytes = 0
        for key in runtime.paced(keys):
            found = self._find(key)
            if found is None:
                continue
            batch.append(found)
            if not _is_large(found):
                size_bytes += found.version.size_bytes
            if len(batch) == BATCH_MAX or size_bytes >= BATCH_MAX_BYTES:
                yield batch
                batch, size_bytes = [], 0
        yield batch

    def _read_all(self, batch: list[Found]) -> Iterator[Read]:
        """Yield each object with its bytes. Those that are not in their rows are read at the same time."""
        elsewhere = [partial(self._read, found) for found in batch if not found.version.content.is_inline]
        read = iter(runtime.gather(elsewhere, READS_MAX))
        for found in batch:
            yield self._read(found) if found.version.content.is_inline else next(read)

    def _read(self, found: Found) -> Read:
        """Read a small object. An error is returned and not raised, because `gather` would abandon the other reads."""
        if _is_large(found):
            return found, None
        try:
            found, body = self._open(found)
            if _is_large(found):
                bodies.close(body)
                return found, None
            data = body if isinstance(body, bytes) else _joined(body)
            _require_size(found.version, len(data))
            return found, data
        except S3Error as error:
            error.fields.setdefault("Key", found.version.key)
            return found, error

    def _open(self, found: Found) -> tuple[Found, Body]:
        """Open an object. If it was replaced and swept since it was looked up, open the one that exists now (I4)."""
        try:
            return found, self._content(found)
        except BlobMissing:
            now = self._find(found.version.key)
            if now is None:
                raise
        return now, self._content(now)

    def _content(self, found: Found) -> Body:
        version, data_key = found
        if data_key is None and version.encryption is not None:
            data_key = self._store.keys.unwrap(version.encryption)
        return content.open_content(self._store, version, 0, version.size_bytes, data_key)

    def _small(self, version: Version, data: bytes) -> tuple[bytes, bytes, bytes]:
        member = _member(version)
        crc = 0
        if self._writer.needs_crc:
            known = _crc_of(version)
            crc = zlib.crc32(data) if known is None else known
        return self._writer.begin(member, crc), data, self._writer.end(member, crc)

    def _large(self, found: Found) -> Iterator[bytes]:
        found, body = self._open(found)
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


Read = tuple[Found, bytes | S3Error | None]  # None: the object is large, and opened when its turn comes


def _is_large(found: Found) -> bool:
    return found.version.size_bytes > WHOLE_MAX_BYTES


def _require_size(stored: Version | Member, size_bytes: int) -> None:
    """Raises: InternalError if the bytes are not as many as the archive says: the next file would begin in the wrong place."""
    if size_bytes != stored.size_bytes:
        raise InternalError("The object's bytes are not as many as its row says.")


def _joined(body: Body) -> bytes:
    chunks = content.chunks(body)
    try:
        return b"".join(chunks)
    finally:
        chunks.close()


def _member(version: Version) -> Member:
    name = archives.member_name(version.key, version.size_bytes)
    return Member(name, version.size_bytes, version.modified_ms // 1_000)


def _crc_of(version: Version) -> int | None:
    """Return the CRC-32 that was stored with an object, or None if it has another checksum."""
    checksum = version.checksum
    if checksum is None or checksum.algorithm != "CRC32" or checksum.type != FULL_OBJECT:
        return None
    return int.from_bytes(base64.b64decode(checksum.value), "big")


class Tar:
    """`Writer` of tar archives."""

    needs_crc = False

    def begin(self, member: Member, _crc: int | None) -> bytes:
        return archives.tar_header(member)

    def end(self, member: Member, _crc: int) -> bytes:
        return archives.tar_padding(member.size_bytes)

    def finish(self) -> Iterator[bytes]:
        yield archives.END_OF_TAR


class Zip:
    """`Writer` of ZIP archives. The directory grows with each file, so most of a long one waits in a file."""

    needs_crc = True

    def __init__(self) -> None:
        self._files = 0
        self._offset = 0  # where the next file begins
        self._has_descriptor = False
        self._header_bytes = 0
        self._directory = _Directory()

    def begin(self, member: Member, crc: int | None) -> bytes:
        header = archives.zip_header(member, crc)
        self._has_descriptor, self._header_bytes = crc is None, len(header)
        return header

    def end(self, member: Member, crc: int) -> bytes:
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
    """Bytes that are added now and read at the end."""

    def __init__(self) -> None:
        self._latest = bytearray()
        self._file: IO[bytes] | None = None
        self.size_bytes = 0

    def add(self, record: bytes) -> None:
        """Raises: ServiceUnavailable (there is no room for temporary files)."""
        self._latest += record
        self.size_bytes += len(record)
        if len(self._latest) >= DIRECTORY_IN_MEMORY_BYTES:
            latest, self._latest = self._latest, bytearray()
            runtime.offload(self._put_away, latest)

    def read(self) -> Iterator[bytes]:
        if self._file is not None:
            self._file.seek(0)
            while piece := runtime.offload(self._file.read, DIRECTORY_IN_MEMORY_BYTES):
                yield piece
            self._file.close()
        yield bytes(self._latest)

    def _put_away(self, records: bytearray) -> None:
        try:
            if self._file is None:
                self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115 - it is closed with the archive
            while records:
                del records[: self._file.write(records)]
        except OSError as error:
            raise ServiceUnavailable(
                f"The ZIP's directory cannot be kept in a temporary file: {error.strerror}"
            ) from error
