"""The requests of upload.js. Bodies stream into the pipeline, and replace an object only if the visitor has agreed."""

from __future__ import annotations

from http import HTTPStatus
from typing import Final

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.errors import Failure, attempt, reworded
from bleepstore.console.objects import copying, names
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.properties import to_header
from bleepstore.core.buckets import quotas
from bleepstore.domain.errors import PreconditionFailed, QuotaExceeded
from bleepstore.domain.quotas import counted
from bleepstore.domain.types import NULL_VERSION
from bleepstore.s3.request import S3Request

bp = flask.Blueprint("uploads", __name__)

DISCARD_MAX_BYTES: Final = 16 << 20  # the usual size of a part

_EXISTS: Final = "An object with this name exists. Without versioning, replacing it is final."
_CONFLICT: Final = {PreconditionFailed.code: _EXISTS}


@bp.put("/upload")
def send(bucket: str) -> dict[str, str]:
    """Store a small file, or one part of a large one. Reading `forms` here would consume the body."""
    query = flask.request.args
    address = Address(bucket, query["key"])
    path = address.target(uploadId=query.get("upload"), partNumber=query.get("part"))
    headers = {} if "upload" in query else {**_content_type(), **address.enforceable(_condition())}
    wire = flask.request.environ["bleepstore.body"]
    try:
        if "upload" not in query:
            _check_name(address)
        with reworded(_CONFLICT):
            return {"etag": gateway.s3("PUT", path, wire, headers).headers["etag"]}
    except Failure as failure:
        # A browser or proxy that is still sending would report a lost connection instead of this error.
        while 0 < (wire.length or 0) <= DISCARD_MAX_BYTES and wire.receive(1 << 18):
            pass
        if failure.code == QuotaExceeded.code:
            if "upload" in query:
                attempt(gateway.s3, "DELETE", address.target(uploadId=query["upload"]))
            raise _no_room(failure) from None
        raise


@bp.post("/upload")
def begin_or_complete(bucket: str) -> dict[str, str]:
    address, upload = Address.requested(bucket), forms.text("upload")
    if upload:
        _complete(address, upload)
        return {}
    _check_name(address)
    if _condition() and attempt(address.head):  # ask now, and not after the last part
        raise Failure(_EXISTS, 412)
    _require_room(address, forms.number("size") or 0)
    return {
        "upload": gateway.s3("POST", address.target("uploads"), headers=_content_type()).document.findtext(
            "UploadId", ""
        )
    }


@bp.delete("/upload")
def abort(bucket: str) -> dict[str, str]:
    gateway.s3("DELETE", Address.requested(bucket).target(uploadId=forms.required("upload")))
    return {}


def _check_name(address: Address) -> None:
    """Raise Failure for an unusable name, or to ask before a version is lost that If-None-Match does not protect."""
    names.require_usable_in(address.bucket, address.key)
    is_at_risk = _condition() and flask.request.args.get("suspended") == "true"
    if is_at_risk and attempt(address._replace(version=NULL_VERSION).head):
        raise Failure("Versioning is suspended, so this would replace a version with this name.", 412)


def _require_room(address: Address, size_bytes: int) -> None:
    """Refuse a file that is too large for a quota. S3 would first receive all the parts that fit."""

    def view(request: S3Request) -> None:
        user_id = counted(request.principal.writer_id, request.principal.id)
        quotas.require_room(request.store, request.bucket, address.key, user_id, size_bytes)

    checked = attempt(gateway.run, "ConsoleQuota", "s3:PutObject", address.target(), view)
    if isinstance(checked, Failure) and checked.code == QuotaExceeded.code:  # the upload reports any other refusal
        raise _no_room(checked)


def _complete(address: Address, upload: str) -> None:
    try:
        with reworded(_CONFLICT):
            copying.complete(address, upload, forms.several("etag"), _condition())
    except Failure as failure:
        if failure.code != QuotaExceeded.code:
            raise
        attempt(gateway.s3, "DELETE", address.target(uploadId=upload))
        raise _no_room(failure) from None


def _no_room(failure: Failure) -> Failure:
    """The status tells upload.js that no parts are left."""
    return Failure(f"{failure.message} Delete something, or ask for a larger quota.", HTTPStatus.INSUFFICIENT_STORAGE)


def _content_type() -> gateway.Fields:
    return {"content-type": to_header(flask.request.args.get("type", "")) or None}


def _condition() -> gateway.Fields:
    return {} if flask.request.args.get("replace") == "true" else {"if-none-match": "*"}
