"""Sends the bytes of objects to the browser. An object's stored headers never decide how the browser treats them."""

from __future__ import annotations

import json
from itertools import islice
from typing import Final
from urllib.parse import quote

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.guards import SANDBOX_POLICY
from bleepstore.console.objects import kinds, paths, selection
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.properties import only
from bleepstore.s3.internal_client import Stream
from bleepstore.s3.routing.subresources import ARCHIVE
from bleepstore.s3.views.objects.downloads import KEYS_MAX

bp = flask.Blueprint("downloads", __name__)

_PASSED_ON: Final = ("accept-ranges", "content-length", "content-range", "etag", "last-modified")


@bp.get("/content")
def content(bucket: str) -> flask.Response:
    """Send an object as a download. With `inline`, the browser may show images, audio, video and PDF."""
    address = Address.requested(bucket)
    ranged = {name: flask.request.headers.get(name) for name in ("range", "if-range", "if-match")}
    found = gateway.stream("GET", address.target(), headers=ranged)
    kind, content_type = kinds.classify(address.key, found.headers.get("content-type", ""))
    if forms.text("inline") and kind in kinds.MEDIA:
        return _response(found, {"content-type": content_type, **only(found.headers, ("content-encoding",))})
    return _attachment(found, paths.basename(address.key))


@bp.post("/archive")
def archive(bucket: str) -> flask.Response:
    """Send the selected objects and folders as one ZIP file. A list of keys is checked before the download begins."""
    items = selection.requested()
    keys = [each.key for each in islice(selection.objects(bucket, items), KEYS_MAX + 1)]
    if not keys:
        raise Failure("This selection has no objects.", 404)
    if len(keys) <= KEYS_MAX:
        found = attempt(
            gateway.stream,
            "POST",
            gateway.target(bucket, None, {ARCHIVE: "zip"}),
            json.dumps(keys, ensure_ascii=False).encode(),
        )
    elif len(items) == 1:
        found = attempt(gateway.stream, "GET", gateway.target(bucket, None, {ARCHIVE: "zip", "prefix": items[0]}))
    else:
        raise Failure(f"This selection has more than {KEYS_MAX:,} objects. A single folder can have any number.")
    if isinstance(found, Failure):
        raise Failure(f"{found.key} cannot be read. {found.message}", found.status) if found.key else found
    return _attachment(found, f"{paths.basename(items[0] or bucket) if len(items) == 1 else bucket}.zip")


def _attachment(found: Stream, name: str) -> flask.Response:
    disposition = f"attachment; filename*=UTF-8''{quote(name, safe='')}"
    return _response(found, {"content-type": "application/octet-stream", "content-disposition": disposition})


def _response(found: Stream, headers: dict[str, str]) -> flask.Response:
    headers |= {**only(found.headers, _PASSED_ON), "content-security-policy": SANDBOX_POLICY}
    return flask.Response(found.body, found.status, headers, direct_passthrough=True)  # the server can use sendfile
