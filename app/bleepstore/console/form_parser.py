"""Parses the body of a form in short steps. Werkzeug takes one step, and limits only the size of the whole body."""

from __future__ import annotations

from typing import IO, Any, Final
from urllib.parse import unquote_plus

import flask
from werkzeug.datastructures import MultiDict
from werkzeug.formparser import FormDataParser

from bleepstore.console.errors import Failure
from bleepstore.runtime import paced

FIELDS_MAX: Final = 10_100  # an upload has up to 10,000 parts
# Both sizes are as sent. A key that is percent-encoded twice has up to 5 KiB.
FIELD_MAX_BYTES: Final = 16 << 10
POLICY_MAX_BYTES: Final = 256 << 10

_POLICIES: Final = (b"policy", b"document")


class _Parser(FormDataParser):
    def parse(
        self, stream: IO[bytes], mimetype: str, content_length: int | None, options: dict[str, str] | None = None
    ) -> tuple[IO[bytes], MultiDict[str, str], MultiDict[str, Any]]:
        if mimetype == "multipart/form-data":
            raise Failure("The console's forms are URL-encoded.", 415)
        is_form = mimetype == "application/x-www-form-urlencoded"
        return stream, MultiDict(fields_of(stream.read()) if is_form else []), MultiDict()


class FormRequest(flask.Request):
    form_data_parser_class = _Parser


def fields_of(body: bytes) -> list[tuple[str, str]]:
    """Return the names and values in a URL-encoded form. Raises: Failure."""
    fields = body.split(b"&", FIELDS_MAX)
    if len(fields) > FIELDS_MAX:
        raise Failure(f"The form has more than {FIELDS_MAX:,} fields.", 413)
    return [_decoded(each) for each in paced(fields) if each]


def _decoded(field: bytes) -> tuple[str, str]:
    name, _, value = field.partition(b"=")
    max_bytes = POLICY_MAX_BYTES if name in _POLICIES else FIELD_MAX_BYTES
    if len(field) > max_bytes:
        raise Failure(f"A field of the form is longer than {max_bytes >> 10} KiB.", 413)
    try:
        return unquote_plus(name.decode(), errors="strict"), unquote_plus(value.decode(), errors="strict")
    except UnicodeDecodeError:
        raise Failure("The form is not UTF-8 text.") from None
