"""Parses Range headers and resolves them against the size of an object.

Source: RFC 9110, section 14; GetObject and UploadPartCopy, AWS S3 API reference.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from bleepstore.domain.errors import InvalidArgument, InvalidRange

_HEADER_MAX = 128  # characters; no useful single range needs a longer header
_SINGLE_RANGE = re.compile(r"bytes=([0-9]*+)-([0-9]*+)", re.ASCII | re.IGNORECASE).fullmatch


class ByteRange(NamedTuple):
    """A range of `length` bytes that begins at the offset `start`. It contains at least one byte."""

    start: int
    length: int

    def content_range(self, size_bytes: int) -> str:
        return f"bytes {self.start}-{self.start + self.length - 1}/{size_bytes}"


def parse_range(header: str | None, size_bytes: int) -> ByteRange | None:
    """Return the byte range that a Range header selects, or None if the whole object should be sent.

    The result is None if the header is absent, is malformed or has several ranges. It is also None if the header asks
    for the last N bytes of an empty object.

    Raises: InvalidRange, with a Content-Range header, for any other range that selects no bytes.
    """
    bounds = _bounds(header)
    if bounds is None:
        return None
    first, last = bounds
    if first is None:
        assert last is not None
        if last == 0:
            raise _unsatisfiable(header, size_bytes)
        length = min(last, size_bytes)
        return ByteRange(size_bytes - length, length) if length else None
    if last is not None and last < first:
        return None
    if first >= size_bytes:
        raise _unsatisfiable(header, size_bytes)
    end = size_bytes if last is None else min(last + 1, size_bytes)
    return ByteRange(first, end - first)


def parse_copy_source_range(header: str, size_bytes: int) -> ByteRange:
    """Parse an x-amz-copy-source-range header, which must have the form bytes=first-last.

    Raises: InvalidArgument for any other form, InvalidRange if the range extends past the end of the source object.
    """
    first, last = _bounds(header) or (None, None)
    if first is None or last is None or last < first:
        raise InvalidArgument.about(
            "x-amz-copy-source-range",
            header,
            "The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the "
            "zero-based offsets of the first and last bytes to copy",
        )
    if last >= size_bytes:
        raise _unsatisfiable(header, size_bytes)
    return ByteRange(first, last + 1 - first)


def _bounds(header: str | None) -> tuple[int | None, int | None] | None:
    """Parse a Range header into (first, last). Return None unless the header contains exactly one well-formed range.

    A bound that the header omits is None, so "bytes=5-" becomes (5, None).
    """
    found = None if header is None or len(header) > _HEADER_MAX else _SINGLE_RANGE(header)
    first, last = ("", "") if found is None else found.groups()
    return (int(first) if first else None, int(last) if last else None) if first or last else None


def _unsatisfiable(header: str | None, size_bytes: int) -> InvalidRange:
    return InvalidRange(
        headers=(("Content-Range", f"bytes */{size_bytes}"),),
        RangeRequested=header or "",
        ActualObjectSize=str(size_bytes),
    )
