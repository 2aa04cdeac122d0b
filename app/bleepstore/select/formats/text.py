"""Reads a CSV or JSON object sequentially: decompression, lines, scan ranges, and the positions of errors."""

from __future__ import annotations

import bz2
import codecs
import gzip
import re
import sys
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from bleepstore.domain.errors import InvalidTextEncoding, OverMaxRecordSize, S3Error, TruncatedInput
from bleepstore.select.formats.base import BATCH_BYTES, Source
from bleepstore.select.query import RECORD_MAX_BYTES, UTF_8, CsvInput, Query

READ_BYTES: Final = 64 << 10
NEWLINES: Final = ("\n", "\r\n")  # as a record delimiter, either stands for LF, CRLF and CR

_DECOMPRESSORS: Final[dict[str, Any]] = {"GZIP": gzip.open, "BZIP2": bz2.open}
_OTHER_FORMATS: Final = {
    rb"\x1f\x8b|BZh[1-9]1AY&SY": "The object is compressed. Set CompressionType to GZIP or BZIP2.",
    rb"PAR1\x15": "The object is a Parquet file. Choose Parquet in InputSerialization.",
    rb"PK\x03\x04": "The object is a ZIP archive or a spreadsheet. Upload its data as CSV, JSON or Parquet.",
}


class BadRecord(Exception):
    """A mistake at an offset of the uncompressed text. `locating_errors` turns it into an error of the given class."""

    def __init__(self, error: type[S3Error], offset: int, reason: str) -> None:
        self.error, self.offset, self.reason = error, offset, reason

    @classmethod
    def too_long(cls, offset: int) -> BadRecord:
        return cls(OverMaxRecordSize, offset, "the record is longer than 1 MiB")

    @classmethod
    def not_utf8(cls, offset: int) -> BadRecord:
        return cls(InvalidTextEncoding, offset, "the text is not UTF-8. Save the file as UTF-8")


def line_end(delimiter: str) -> bytes:
    """Return the regular expression for a record delimiter."""
    return rb"\r\n|\n|\r" if delimiter in NEWLINES else re.escape(delimiter.encode())


class Text:
    """An object's uncompressed text in UTF-8, without a byte order mark. `offset` is the position of the next byte."""

    def __init__(self, source: Source, query: Query) -> None:
        self._source, self._query = source, query
        self._delimiter = query.input.dialect.record if isinstance(query.input, CsvInput) else "\n"
        self._delimiter_bytes = 1 if self._delimiter in NEWLINES else len(self._delimiter.encode())
        self._line_end = re.compile(line_end(self._delimiter))
        self._stop = sys.maxsize
        self._open(0)
        self._buffer += self._more(READ_BYTES)
        for signature, message in _OTHER_FORMATS.items():
            if re.match(signature, self._buffer):
                raise InvalidTextEncoding(message)
        if 0 in self._buffer[:2]:  # UTF-16 or UTF-32 without a byte order mark
            raise InvalidTextEncoding
        if self._buffer.startswith(codecs.BOM_UTF8):
            self.read(len(codecs.BOM_UTF8))

    def enter_scan_range(self) -> None:
        """From now on, `lines` returns only lines that start in the query's scan range."""
        if self._query.scan_range is not None:
            offsets = self._query.scan_range.offsets(self._source.size_bytes)
            if offsets.start > self.offset:
                self._open(max(0, offsets.start - self._delimiter_bytes))
                self._rest_of_line()
            self._stop = offsets.stop

    def read(self, count: int) -> bytes:
        return b"".join(self._take(count))

    def lines(self, count: int = 1) -> bytes:
        """Return the whole lines that start in the next `count` bytes."""
        count = min(count, self._stop - self.offset)
        if count <= 0:
            return b""
        return b"".join([*self._take(max(0, count - self._delimiter_bytes)), self._rest_of_line()])

    def line_number(self, offset: int) -> int:
        """Read up to an offset, and return the number of its line."""
        number, previous = 1, b""
        while self.offset < offset and (block := self.read(min(BATCH_BYTES, offset - self.offset))):
            # A delimiter may straddle two blocks.
            number += self._count_lines(previous + block) - self._count_lines(previous)
            previous = block[-self._delimiter_bytes :]
        return number

    def _count_lines(self, block: bytes) -> int:
        if self._delimiter in NEWLINES:
            return block.count(b"\n") + block.count(b"\r") - block.count(b"\r\n")
        return block.count(self._delimiter.encode())

    def _open(self, offset: int) -> None:
        self.offset, self._buffer = offset, bytearray()
        self._stored = _Stored(self._source, offset)
        decompressor = _DECOMPRESSORS.get(self._query.compression)
        self._file = decompressor(self._stored) if decompressor else self._stored
        if isinstance(csv := self._query.input, CsvInput) and csv.encoding != UTF_8:
            self._file = _Recoded(self._file, csv.encoding)

    def _rest_of_line(self) -> bytes:
        # A carriage return at the end of the buffer may be the first half of CRLF.
        while not (found := self._line_end.search(self._buffer)) or found.end() == len(self._buffer):
            if len(self._buffer) > RECORD_MAX_BYTES:
                raise BadRecord.too_long(self.offset)
            if not (more := self._more(READ_BYTES)):
                return self.read(len(self._buffer))
            self._buffer += more
        return self.read(found.end())

    def _take(self, count: int) -> tuple[bytearray, bytes]:
        buffered = self._buffer[:count]
        del self._buffer[:count]
        fresh = self._more(count - len(buffered))
        taken, source = len(buffered) + len(fresh), self._source
        self.offset += taken
        source.processed_bytes += taken
        source.scanned_bytes = source.processed_bytes if self._file is self._stored else self._stored.offset
        return buffered, fresh

    def _more(self, count: int) -> bytes:
        try:
            data: bytes = self._file.read(count)
        except (OSError, EOFError, zlib.error) as error:
            raise TruncatedInput(f"The object cannot be decompressed as {self._query.compression}: {error}") from None
        return data


class _Stored:
    """The object's bytes as a file. Small reads, which decompressors make, are served from a buffer."""

    def __init__(self, source: Source, offset: int) -> None:
        self._source, self.offset, self._buffer = source, offset, b""

    def read(self, count: int) -> bytes:
        start, size_bytes = self.offset + len(self._buffer), self._source.size_bytes
        if count > len(self._buffer) and start < size_bytes:
            length = min(max(count - len(self._buffer), READ_BYTES), size_bytes - start)
            self._buffer += self._source.fetch(start, length, size_bytes)
        data, self._buffer = self._buffer[:count], self._buffer[count:]
        self.offset += len(data)
        return data


class _Recoded:
    """A file in another encoding, read as UTF-8."""

    def __init__(self, file: Any, encoding: str) -> None:
        self._text, self._encoding, self._buffer = codecs.getreader(encoding)(file), encoding, bytearray()

    def read(self, count: int) -> bytes:
        if count > len(self._buffer):
            try:
                self._buffer += self._text.read(count - len(self._buffer)).encode()
            except UnicodeError:
                raise InvalidTextEncoding(f"The text is not {self._encoding}. Save the file as UTF-8.") from None
        data = bytes(self._buffer[:count])
        del self._buffer[:count]
        return data


@contextmanager
def locating_errors(source: Source, query: Query) -> Iterator[None]:
    """Raise a BadRecord as an S3Error that names the line.

    This reads the object again up to the mistake, because counting lines in advance would slow down every query.
    """
    try:
        yield
    except BadRecord as bad:
        if query.scan_range is not None:
            raise bad.error(f"Byte {bad.offset}: {bad.reason}.") from None
        line = Text(Source(source.fetch, source.size_bytes), query).line_number(bad.offset)
        raise bad.error(f"Line {line}: {bad.reason}.") from None
