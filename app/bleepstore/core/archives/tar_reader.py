"""A streaming reader for plain or compressed tar archives, with bounded memory and bounded work per call.

Its calls block, so run them in a thread.

The standard library's `TarFile` is not used, because it treats a damaged header as the end of the archive, and reads
headers of any length into memory. Only the parser for single header blocks is taken from `tarfile`.

Source: "pax Interchange Format", POSIX.1-2017.
"""

from __future__ import annotations

import bz2
import gzip
import io
import os
import tarfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import islice
from typing import IO, Any, Final, NamedTuple

from bleepstore.core.objects import read as content
from bleepstore.core.objects.read import Chunks
from bleepstore.domain.errors import EntityTooLarge, InternalError, InvalidRequest, S3NotImplemented
from bleepstore.domain.names import shown
from bleepstore.domain.types import Body, FileSpan

BUFFER_BYTES: Final = 1 << 18
EXTENDED_MAX_BYTES: Final = 1 << 20  # size of one extended header, which holds a long name
EXTENDED_HEADERS_MAX: Final = 8  # per entry; a long name, a long link and both kinds of pax header make four
RECORDS_MAX: Final = 4_096  # pax records per entry; each extended attribute needs one or two
# The most compressed input that one read may consume. A bzip2 block is at most 900 KB, so only padding and empty
# streams can exceed this limit.
COMPRESSED_MAX_BYTES: Final = 4 << 20
_BLOCK: Final = tarfile.BLOCKSIZE

_REGULAR: Final = (tarfile.REGTYPE, tarfile.AREGTYPE, tarfile.CONTTYPE)
_PAX: Final = (tarfile.XHDTYPE, tarfile.SOLARIS_XHDTYPE)
_LONG_NAMES: Final = {tarfile.GNUTYPE_LONGNAME: b"path", tarfile.GNUTYPE_LONGLINK: b"linkpath"}  # to pax keywords
_IGNORED: Final = (tarfile.XGLTYPE, b"V")  # a pax global header and a GNU volume label; both are ignored
_MINIO_RECORDS: Final = (b"minio.versionId", b"minio.metadata.")  # pax keywords for an object's id and headers
_GNU_DUMPDIR: Final = b"D"  # in GNU incremental archives, a directory whose data lists its files

_COMPRESSED: Final[tuple[tuple[bytes, Callable[[IO[bytes]], Any]], ...]] = (
    (b"\x1f\x8b", lambda file: gzip.GzipFile(fileobj=file)),
    (b"BZh", bz2.BZ2File),
)
_UNSUPPORTED: Final = (
    (b"\x28\xb5\x2f\xfd", "Zstandard"),
    (b"\xfd7zXZ", "xz"),
    (b"\xff\x06\x00\x00", "Snappy or S2"),
    (b"PK\3\4", "ZIP"),
)


class TarEntry(NamedTuple):
    """One entry of a tar archive.

    The field `is_regular` is false for links, devices and sparse files. A directory entry has no data. For a hard link,
    the field `same_as` is the name of the earlier entry that holds the data.
    """

    name: str
    size_bytes: int
    is_directory: bool
    is_regular: bool
    same_as: str | None = None


class TarReader:
    """Reads the entries of a tar archive in order. An entry's data can be read until the next call to `next_file`.

    Every method raises InvalidRequest if the archive is damaged or truncated.

    A compressed archive ends with a checksum, which comes after the last entry. To verify it, and so be sure that the
    archive is complete, read all the entries and then call `skip` until it returns True.
    """

    def __init__(self, body: Body, max_bytes: int) -> None:
        """Open the archive in `body`. Closing the reader also closes `body`.

        The archive may be at most `max_bytes` long when decompressed.

        Raises: S3NotImplemented for an unsupported archive or compression format.
        """
        self._max_bytes = max_bytes
        self._raw = _Span(body) if isinstance(body, FileSpan) else _Stream(content.chunks(body))
        buffered = io.BufferedReader(self._raw, BUFFER_BYTES)
        start = buffered.peek(_BLOCK)[:_BLOCK]
        with suppress(tarfile.HeaderError):
            _header(start)
            start = b""  # a plain tar begins with a file name, which could look like any magic number
        for magic, name in _UNSUPPORTED:
            if start.startswith(magic):
                raise S3NotImplemented(
                    f"The archive must be a tar, plain or compressed by gzip or bzip2. This one is {name}."
                )
        opener = next((opener for magic, opener in _COMPRESSED if start.startswith(magic)), None)
        self._file: IO[bytes] = buffered if opener is None else opener(buffered)
        self._can_skip = opener is None and isinstance(self._raw, _Span)
        self._left_bytes = 0  # unread data of the current file
        self._padding_bytes = 0  # padding after the current file
        self._is_ended = False
        self.read_bytes = 0  # counted after decompression

    @property
    def work_bytes(self) -> int:
        """A measure of the work done so far: the compressed bytes read plus the decompressed bytes produced.

        Both are counted because either can be far larger than the other.
        """
        return self._raw.read_bytes + self.read_bytes

    def next_file(self) -> TarEntry | None:
        """Return the next entry, or None at the end of the archive.

        Any unread data of the current file is skipped in one go. To limit the work per call for a large file, call
        `skip` first.
        """
        if self._is_ended:
            return None
        self.skip(self._max_bytes)
        info, records = self._next_header()
        if info is None:
            self._is_ended = True
            return None
        name = _text(records.get(b"path")) or info.name
        if info.type == tarfile.GNUTYPE_SPARSE:
            raise InvalidRequest(f"{shown(name)} in the archive is a sparse file. Pack it without --sparse.")
        if keyword := next((key for key in records if key.startswith(_MINIO_RECORDS)), None):
            raise S3NotImplemented(
                f"{shown(name)} in the archive has the record {shown(keyword.decode('latin-1'))}, "
                "which is not implemented. Upload this file with a request of its own."
            )
        is_directory = info.isdir() or info.type == _GNU_DUMPDIR
        is_regular = info.type in _REGULAR and not any(key.startswith(b"GNU.sparse.") for key in records)
        if info.isreg() or info.type not in tarfile.SUPPORTED_TYPES:
            size_bytes = _number(records.get(b"size"), info.size)
            self._require_room(size_bytes)
            self._left_bytes = 0 if is_directory else size_bytes
            self._padding_bytes = size_bytes - self._left_bytes + -size_bytes % _BLOCK
        same_as = (_text(records.get(b"linkpath")) or info.linkname) if info.islnk() else None
        return TarEntry(name, self._left_bytes, is_directory, is_regular, same_as)

    def _next_header(self) -> tuple[tarfile.TarInfo | None, dict[bytes, bytes]]:
        """Return the next entry's header (None at the end of the archive) and the records of its extended headers."""
        records: dict[bytes, bytes] = {}
        records_left = RECORDS_MAX
        for _ in range(EXTENDED_HEADERS_MAX + 1):
            block = self._read(_BLOCK)
            if block.count(0) == _BLOCK:
                return None, records
            try:
                info = _header(block)
            except tarfile.HeaderError as error:
                raise _damaged(str(error)) from None
            if info.size < 0:
                raise _damaged("negative size")
            if info.type in _PAX:
                listed = list(islice(_records(self._extended(info.size)), records_left + 1))
                records_left -= len(listed)
                if records_left < 0:
                    raise InvalidRequest(f"A file in the archive has more than {RECORDS_MAX} extended header records.")
                records.update(listed)
            elif info.type in _LONG_NAMES:
                records[_LONG_NAMES[info.type]] = self._extended(info.size).partition(b"\0")[0]
            elif info.type in _IGNORED:
                self._extended(info.size)
            else:
                return info, records
        raise InvalidRequest(f"A file in the archive has more than {EXTENDED_HEADERS_MAX} extended headers.")

    def read_file(self) -> bytes:
        """Return the remaining data of the current file."""
        count, self._left_bytes = self._left_bytes, 0
        return self._read(count)

    def read_into(self, buffer: memoryview) -> int:
        """Read the current file's next bytes into `buffer` and return the count, which is 0 at the end of the file."""
        count = min(len(buffer), self._left_bytes)
        if count:
            buffer[:count] = self._read(count)
            self._left_bytes -= count
        return count

    def skip(self, max_bytes: int) -> bool:
        """Skip the unread data of the current file. Return True when done, or False if another call is needed.

        Each call processes only about `max_bytes`, counting both compressed and decompressed bytes.

        When called after the last entry, this method skips to the end of the archive instead. That verifies the
        checksum of a compressed archive.
        """
        until_bytes = self.work_bytes + max_bytes
        if self._is_ended:
            while not self._can_skip and self._read_some(BUFFER_BYTES):
                if self.work_bytes >= until_bytes:
                    return False
            return True
        left_bytes = self._left_bytes + self._padding_bytes
        if left_bytes > BUFFER_BYTES and self._can_skip:
            self._file.seek(left_bytes - 1, os.SEEK_CUR)
            left_bytes = 1  # read the last byte to detect a truncated archive
        while left_bytes and self.work_bytes < until_bytes:
            count = min(left_bytes, BUFFER_BYTES)
            self._read(count)
            left_bytes -= count
        self._left_bytes, self._padding_bytes = left_bytes, 0
        return not left_bytes

    def close(self) -> None:
        self._raw.close()

    def _extended(self, size_bytes: int) -> bytes:
        if size_bytes > EXTENDED_MAX_BYTES:
            raise _damaged("a header is too long")
        return self._read(size_bytes + -size_bytes % _BLOCK)[:size_bytes]

    def _read(self, count: int) -> bytes:
        chunks = []
        while count:
            chunk = self._read_some(count)
            if not chunk:
                raise _damaged("it ends too early")
            chunks.append(chunk)
            count -= len(chunk)
        return chunks[0] if len(chunks) == 1 else b"".join(chunks)

    def _read_some(self, count: int) -> bytes:
        self._raw.until_bytes = self._raw.read_bytes + count + COMPRESSED_MAX_BYTES
        try:
            chunk = self._file.read(count)
        except (OSError, EOFError, zlib.error) as error:  # from the decompressor; raw streams raise S3 errors
            raise _damaged(str(error)) from None
        self.read_bytes += len(chunk)
        self._require_room(0)
        return chunk

    def _require_room(self, more_bytes: int) -> None:
        if self.read_bytes + more_bytes > self._max_bytes:
            raise EntityTooLarge("The archive is too large when decompressed.", MaxSizeAllowed=str(self._max_bytes))


class _Raw(io.RawIOBase):
    """The base class for streams of an archive's raw bytes, before decompression.

    A decompressor keeps reading until it can produce output, so a crafted archive could keep it busy for a long time.
    This class raises an error if the decompressor reads more than COMPRESSED_MAX_BYTES without producing output.
    """

    read_bytes = 0
    until_bytes = COMPRESSED_MAX_BYTES

    def readable(self) -> bool:
        return True

    def _counted(self, count: int) -> int:
        self.read_bytes += count
        if self.read_bytes > self.until_bytes:
            raise _damaged(f"more than {COMPRESSED_MAX_BYTES} compressed bytes in a row hold no data")
        return count


class _Span(_Raw):
    """A stream that reads an archive from a byte range of an open file. Closing the stream closes the file."""

    def __init__(self, span: FileSpan) -> None:
        self._span = span
        self._at = 0

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._at = offset + {os.SEEK_SET: 0, os.SEEK_CUR: self._at, os.SEEK_END: self._span.length}[whence]
        return self._at

    def readinto(self, buffer: Any) -> int:
        span = self._span
        with memoryview(buffer) as view:
            count = max(0, min(len(view), span.length - self._at))
            try:
                read = os.preadv(span.fd, [view[:count]], span.offset + self._at) if count else 0
            except OSError as error:
                raise InternalError(f"The archive cannot be read: {error.strerror}") from error
        self._at += read
        return self._counted(read)

    def close(self) -> None:
        if not self.closed:
            os.close(self._span.fd)
        super().close()


class _Stream(_Raw):
    def __init__(self, chunks: Chunks) -> None:
        self._chunks = chunks
        self._rest = memoryview(b"")

    def readinto(self, buffer: Any) -> int:
        if not self._rest:
            self._rest = memoryview(next(self._chunks, b""))
        with memoryview(buffer) as view:
            count = min(len(view), len(self._rest))
            view[:count] = self._rest[:count]
        self._rest = self._rest[count:]
        return self._counted(count)

    def close(self) -> None:
        if not self.closed:
            self._chunks.close()
        super().close()


def _header(block: bytes) -> tarfile.TarInfo:
    """Parse a header block. Raises: tarfile.HeaderError."""
    info = tarfile.TarInfo.frombuf(block, "utf-8", "surrogateescape")
    if block[257:265] == tarfile.GNU_MAGIC:  # GNU stores timestamps in the field that POSIX uses for the name prefix
        info.name = block[:100].partition(b"\0")[0].decode("utf-8", "surrogateescape")
    return info


def _records(text: bytes) -> Iterator[tuple[bytes, bytes]]:
    r"""Yield the records of a pax header. Each is "length key=value\n", where length covers the whole record."""
    at = 0
    while at < len(text) and text[at]:
        length, blank, _ = text[at : at + 20].partition(b" ")
        end = at + (int(length) if blank and length.isdigit() else 0)
        key, equals, value = text[at + len(length) + 1 : end].partition(b"=")
        if not equals or not value.endswith(b"\n") or end > len(text):
            raise _damaged("an extended header is wrong")
        yield key, value[:-1]
        at = end


def _text(value: bytes | None) -> str | None:
    return None if value is None else value.decode("utf-8", "surrogateescape")


def _number(value: bytes | None, default: int) -> int:
    if value is None:
        return default
    if not value.isdigit() or len(value) > 18:
        raise _damaged("a size is wrong")
    return int(value)


def _damaged(reason: str) -> InvalidRequest:
    return InvalidRequest(f"The body is not a complete tar archive: {reason}.")
