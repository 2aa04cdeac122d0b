"""The fuzz target for the console's previews and forms. Markdown is left out, because a library parses it."""

from __future__ import annotations

import gzip
from contextlib import suppress
from typing import Final
from urllib.parse import parse_qsl

import flask

from bleepstore.console import forms
from bleepstore.console.errors import Failure
from bleepstore.console.form_parser import FormRequest
from bleepstore.console.objects import csv_dialect, json_text, preview, selection, tables
from bleepstore.console.objects.search import Criteria

SEEDS: Final = (
    b"name=a+*.pdf&value=%C3%A9&size_at_most=5+KiB&changed_until=2030-01-31&item=a%252F&found=7",
    b'{"a,\\"{": [1.10, 1e999],"b":{}}',
    'größe;"a,b"\r\n007;"x\r\ny"\r\n'.encode("utf-16"),
    gzip.compress(b"a\tb\n1\t\xe9\n", mtime=0),
)
WORDS: Final = (b"%", b"%00", b"&", b"0001-01-01", b"\xff\xfe", b"\0\0\xfe\xff", "²".encode())

_APP: Final = flask.Flask(__name__)
_APP.request_class = FormRequest


def read_input(data: bytes) -> bool:
    """Read the bytes as a form and as an object. Return whether they make a table."""
    request = _APP.test_request_context(method="POST", data=data, content_type="application/x-www-form-urlencoded")
    with request, suppress(Failure):
        assert sorted(flask.request.form.items(multi=True)) == sorted(parse_qsl(data.decode(), keep_blank_values=True))
        for read in (Criteria.requested, forms.pairs, selection.requested, lambda: forms.number("found")):
            with suppress(Failure):
                read()
    with suppress(Failure):
        text, is_cut, *_ = preview.decoded(data, False)
        assert b"".join(json_text.indented(text).encode().split()) == b"".join(text.encode().split())
        return bool(tables.from_csv(text, is_cut, csv_dialect.detected(text, is_cut)).columns)
    return False
