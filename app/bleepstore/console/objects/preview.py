"""Renders the beginning of an object as text, Markdown or a table, in a sandboxed frame."""

from __future__ import annotations

import io
import zlib
from typing import Any, Final, NamedTuple

import flask

from bleepstore import runtime
from bleepstore.console import forms, gateway
from bleepstore.console.errors import Failure
from bleepstore.console.guards import SANDBOX_POLICY
from bleepstore.console.objects import csv_dialect, json_text, kinds, markdown, tables
from bleepstore.console.objects.address import Address
from bleepstore.console.pages import render
from bleepstore.domain.errors import SlowDown
from bleepstore.select.query import UTF_8, UTF_16, WINDOWS_1252
from bleepstore.util.text_files import text_stream

bp = flask.Blueprint("preview", __name__)

PREVIEW_MAX_BYTES: Final = 128 << 10


class Beginning(NamedTuple):
    text: str
    is_cut: bool
    is_gzip: bool
    encoding: str  # as S3 Select names it


@bp.get("/preview")
def frame(bucket: str) -> flask.Response:
    try:
        shown = _content(Address.requested(bucket), forms.text("sql"))
    except (Failure, SlowDown) as failure:
        shown = {"problem": failure.message}
    page = render("objects/preview", max_bytes=PREVIEW_MAX_BYTES, **shown)
    return flask.Response(page, headers={"Content-Security-Policy": SANDBOX_POLICY})


def _content(address: Address, sql: str) -> dict[str, Any]:
    head = address.head()
    kind, size_bytes = kinds.classify(address.key, head.get("content-type", ""))[0], int(head["content-length"])
    if kind == "parquet":
        return {"table": tables.select(address, sql or tables.FIRST_ROWS, {"Parquet": {}})}
    text, is_cut, is_gzip, encoding = beginning(address, size_bytes)
    source: dict[str, object] = {"JSON": {"Type": "DOCUMENT"}}
    if kind == "csv":
        dialect = csv_dialect.requested() or runtime.offload_scan(csv_dialect.detected, text, is_cut)
        if not sql:
            return {"table": runtime.offload_scan(tables.from_csv, text, is_cut, dialect)}
        source = {"CSV": {**tables.csv_options(dialect), "Encoding": encoding}}
    if sql:
        return {"table": tables.select(address, sql, {"CompressionType": "GZIP" if is_gzip else "NONE", **source})}
    if kind == "markdown":
        html = markdown.to_html(text)
        return {"html": html, "text": text, "is_too_complex": html is None, "is_cut": is_cut}
    return {"text": json_text.indented(text) if kind == "json" else text, "is_cut": is_cut}


def dialect_of(address: Address, size_bytes: int) -> csv_dialect.Dialect:
    """Detect the dialect of a CSV object. If it cannot be read, its frame says why."""
    try:
        text, is_cut, *_ = beginning(address, size_bytes)
        return runtime.offload_scan(csv_dialect.detected, text, is_cut)
    except Failure, SlowDown:
        return csv_dialect.Dialect()


def beginning(address: Address, size_bytes: int) -> Beginning:
    data = (
        gateway.s3("GET", address.target(), headers={"range": f"bytes=0-{PREVIEW_MAX_BYTES - 1}"}).content
        if size_bytes
        else b""
    )
    return decoded(data, size_bytes > PREVIEW_MAX_BYTES)


def decoded(data: bytes, is_cut: bool) -> Beginning:
    """Decompress and decode an object's first bytes. Raises: Failure."""
    if is_gzip := data.startswith(b"\x1f\x8b"):
        inflater = zlib.decompressobj(zlib.MAX_WBITS | 16)
        try:
            data = inflater.decompress(data, PREVIEW_MAX_BYTES)
        except zlib.error:
            raise Failure("This object begins like a gzip file, but cannot be decompressed.") from None
        is_cut = is_cut or not inflater.eof or bool(inflater.unused_data)
    with text_stream(io.BytesIO(data)) as stream:
        stream.reconfigure(errors="replace")
        text = stream.read()
    if "\ufffd" in text[:-1] and text.replace("\ufffd", "").isascii() and stream.encoding == "utf-8":
        return Beginning(data.decode(WINDOWS_1252, "replace"), is_cut, is_gzip, WINDOWS_1252)  # as Excel saves it
    return Beginning(text, is_cut, is_gzip, UTF_16 if stream.encoding == "utf-16" else UTF_8)
