"""Parses a browser upload form (multipart/form-data) into its fields and a streaming `Payload` for its file.

The file is identified by the part name "file" alone, because clients send both fields and files with or without a
filename. Anything after the file is ignored.
Source: "POST Object", AWS S3 API reference.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from werkzeug.http import parse_options_header

from bleepstore.domain.errors import (
    EntityTooLarge,
    EntityTooSmall,
    IncompleteBody,
    InvalidArgument,
    MalformedPOSTRequest,
    MaxPostPreDataLengthExceeded,
    PreconditionFailed,
)
from bleepstore.domain.names import shown
from bleepstore.domain.payload import Expected, Payload
from bleepstore.runtime import Yielder
from bleepstore.s3.parsing.form_parts import Parts
from bleepstore.s3.parsing.headers import FORM_TYPE, is_form

FIELDS_MAX_BYTES = 20 * 1024  # for the names and values before the file; AWS has the same limit
BEFORE_FILE_MAX_BYTES = 2 * FIELDS_MAX_BYTES  # with their boundaries and headers
BOUNDARY_MAX_CHARS = 200
SEARCHED_MAX_BYTES = 1 << 18  # in one step, so that they stay in the CPU's cache

_BLANK_LINE = re.compile(rb"\n\r?\n")
_DISPOSITION = re.compile(rb"^content-disposition[ \t]*:(.*(?:\n[ \t].*)*)", re.IGNORECASE | re.MULTILINE)


class Form(NamedTuple):
    """A parsed form. The names in `fields` are in lower case, and `file` has not been read yet."""

    fields: dict[str, str]
    filename: str
    file: FilePayload


def read_form(payload: Payload, content_type: str | None) -> Form:
    """Read the fields of a browser upload form, and stop where the uploaded file begins.

    Raises: PreconditionFailed (wrong content type), MalformedPOSTRequest, MaxPostPreDataLengthExceeded, InvalidArgument
    (no file), and any error from reading `payload`.
    """
    if not is_form(content_type):
        raise PreconditionFailed(
            f"Bucket POST must be of the enclosure-type {FORM_TYPE}", Condition="Bucket POST must be of that type"
        )
    boundary = parse_options_header(content_type)[1].get("boundary", "")
    if not (1 <= len(boundary) <= BOUNDARY_MAX_CHARS and boundary.isascii() and boundary.isprintable()):
        raise MalformedPOSTRequest("The form has no boundary.")
    return _Reader(payload, Parts(boundary.encode())).read()


class _Reader:
    def __init__(self, payload: Payload, parts: Parts) -> None:
        self._payload = payload
        self._parts = parts
        self._part = bytearray()  # what has arrived of the current part
        self._allowed_bytes = BEFORE_FILE_MAX_BYTES

    def read(self) -> Form:
        fields: dict[str, str] = {}
        kept_chars = 0
        self._rest_of_part()  # the preamble
        while self._parts.begin_next():
            self._part = bytearray(self._parts.take())
            options = self._disposition()
            name = options.get("name", "").lower()
            if name == "file":
                file = FilePayload(self._payload, self._parts, bytes(self._part))
                return Form(fields, options.get("filename", ""), file)
            if name in fields:
                raise MalformedPOSTRequest(f"The field {shown(name)} is given twice.")
            try:
                fields[name] = value = self._rest_of_part().decode()
            except UnicodeDecodeError:
                raise MalformedPOSTRequest(f"The field {shown(name)} is not valid UTF-8.") from None
            kept_chars += len(name) + len(value)
            if kept_chars > FIELDS_MAX_BYTES:
                raise MaxPostPreDataLengthExceeded
        raise _no_file()

    def _disposition(self) -> dict[str, str]:
        """Remove the headers from the current part, and return the options of its Content-Disposition."""
        part, searched = self._part, 0
        while not (blank := _BLANK_LINE.search(part, searched)) and not self._parts.has_part_ended:
            searched = max(0, len(part) - 2)
            self._receive()
        end = blank.end() if blank else len(part)  # an empty part needs no blank line
        found = _DISPOSITION.search(part[:end])
        del part[:end]
        if found is None:
            raise MalformedPOSTRequest
        try:
            return parse_options_header(b"".join(found[1].splitlines()).decode())[1]
        except UnicodeDecodeError:
            raise MalformedPOSTRequest from None

    def _rest_of_part(self) -> bytearray:
        while not self._parts.has_part_ended:
            self._receive()
        return self._part

    def _receive(self) -> None:
        if self._allowed_bytes <= 0:
            raise MaxPostPreDataLengthExceeded
        received = self._payload.receive(self._allowed_bytes)
        if not received:
            raise _no_file()
        self._allowed_bytes -= len(received)
        self._part += self._parts.take(self._payload.decode(received))


def _no_file() -> InvalidArgument:
    return InvalidArgument.about("file", "0", "POST requires exactly one file upload per request.")


class FilePayload:
    """The file in a form. Its size is unknown until it has been read completely, so `size_bytes` is None."""

    is_held_back = False  # the client has already sent the fields, so it is not waiting for "100 Continue"
    size_bytes: int | None = None

    def __init__(self, payload: Payload, parts: Parts, first: bytes) -> None:
        self.expected = Expected()
        self.min_bytes = 0
        self.max_bytes: int | None = None
        self._payload = payload
        self._parts = parts
        self._ready = memoryview(first)
        self._decoded_bytes = len(first)

    @property
    def is_ended(self) -> bool:
        return self._payload.is_ended and not self._ready

    @property
    def is_whole(self) -> bool:
        return self._payload.is_whole and not self._ready

    def receive(self, max_bytes: int) -> bytes:
        pace = Yielder()  # let other requests run, because any amount of input may follow the file
        while not self._ready:
            received = self._payload.receive(max_bytes)
            if not received:
                return b""
            self._feed(self._payload.decode(received))
            pace.pause()
        return bytes(self._take(max_bytes))

    def decode(self, received: bytes) -> bytes:
        return received

    def wait(self) -> bool:
        return bool(self._ready) or self._payload.wait()

    def read_into(self, room: memoryview) -> int | None:
        if not self._ready:
            count = self._payload.read_into(room[:SEARCHED_MAX_BYTES])
            if count is None or self._parts.has_part_ended:  # input after the file must not occupy a thread
                return None
            self._feed(room[:count])
        chunk = self._take(len(room))
        room[: len(chunk)] = chunk
        return len(chunk)

    def finish(self) -> Mapping[str, str]:
        """Check that the whole file arrived and that it has at least the minimum size.

        Raises: IncompleteBody (the form is truncated), EntityTooSmall.
        """
        self._payload.finish()
        if not self._parts.has_part_ended:
            raise IncompleteBody
        if self._decoded_bytes < self.min_bytes:
            raise EntityTooSmall(ProposedSize=str(self._decoded_bytes), MinSizeAllowed=str(self.min_bytes))
        return {}

    def limit(self, min_bytes: int, max_bytes: int | None) -> None:
        """Set the file's minimum and maximum size. Raises: EntityTooLarge if it already exceeds the maximum."""
        self.min_bytes, self.max_bytes = min_bytes, max_bytes
        self._check_size()

    def _feed(self, data: bytes | memoryview) -> None:
        if not self._parts.has_part_ended:
            self._ready = self._parts.take(data)
            self._decoded_bytes += len(self._ready)
            self._check_size()

    def _take(self, max_bytes: int) -> memoryview:
        ready = self._ready
        self._ready = ready[max_bytes:] or memoryview(b"")  # an empty slice would keep all the bytes in memory
        return ready[:max_bytes]

    def _check_size(self) -> None:
        if self.max_bytes is not None and self._decoded_bytes > self.max_bytes:
            raise EntityTooLarge(ProposedSize=str(self._decoded_bytes), MaxSizeAllowed=str(self.max_bytes))
