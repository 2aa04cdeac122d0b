"""The requests of upload.js. Bodies stream into the pipeline, and replace an object only if the visitor has agreed."""

from __future__ import annotations

from typing import Final

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import copying
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.properties import to_header

bp = flask.Blueprint("uploads", __name__)

DISCARD_MAX_BYTES: Final = 16 << 20  # the usual size of a part


@bp.put("/upload")
def send(bucket: str) -> dict[str, str]:
    """Store a small file, or one part of a large one. Reading `forms` here would consume the body."""
    query = flask.request.args
    path = Address(bucket, query["key"]).target(uploadId=query.get("upload"), partNumber=query.get("part"))
    headers = {} if "upload" in query else {**_content_type(), **_condition()}
    wire = flask.request.environ["bleepstore.body"]
    try:
        return {"etag": gateway.s3("PUT", path, wire, headers).headers["etag"]}
    except Failure:
        # A browser or proxy that is still sending would report a lost connection instead of this error.
        while 0 < (wire.length or 0) <= DISCARD_MAX_BYTES and wire.receive(1 << 18):
            pass
        raise


@bp.post("/upload")
def begin_or_complete(bucket: str) -> dict[str, str]:
    address, upload = Address.requested(bucket), forms.text("upload")
    if upload:
        copying.complete(address, upload, forms.several("etag"), _condition())
        return {}
    if _condition() and attempt(address.head):  # ask now, and not after the last part
        raise Failure("This object already exists.", 412)
    return {
        "upload": gateway.s3("POST", address.target("uploads"), headers=_content_type()).document.findtext(
            "UploadId", ""
        )
    }


@bp.delete("/upload")
def abort(bucket: str) -> dict[str, str]:
    gateway.s3("DELETE", Address.requested(bucket).target(uploadId=forms.required("upload")))
    return {}


def _content_type() -> gateway.Fields:
    return {"content-type": to_header(flask.request.args.get("type", "")) or None}


def _condition() -> gateway.Fields:
    return {} if flask.request.args.get("replace") == "true" else {"if-none-match": "*"}
