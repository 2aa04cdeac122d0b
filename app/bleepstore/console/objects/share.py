"""Shares an object with a temporary link, or a folder with everyone."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

import flask
import segno

from bleepstore import runtime
from bleepstore.auth.presigned_parser import EXPIRES_MAX_S
from bleepstore.auth.signing import presign
from bleepstore.config.sections.storage import endpoint
from bleepstore.console import forms, gateway
from bleepstore.console.access import anonymous
from bleepstore.console.buckets import public
from bleepstore.console.context import region, store, visitor
from bleepstore.console.errors import Failure
from bleepstore.console.objects import paths
from bleepstore.console.objects.address import Address
from bleepstore.console.pages import render
from bleepstore.core.identities import stamps
from bleepstore.domain.names import as_folder

bp = flask.Blueprint("share", __name__)

QR_MAX_CHARS: Final = 1_500  # a camera cannot read a denser code from a screen


@bp.post("/share/link")
def link(bucket: str) -> str:
    """Create a presigned link. It uses a session token, so that revoking the user's sessions revokes the link."""
    address, who, now_s = Address.requested(bucket), visitor(), int(time.time())
    address.head()  # otherwise the link would not work
    expires_ms = who.until_s * 1000 if who.token else who.principal.origin.expires_ms
    valid_s = min(forms.number("valid_for") or 3_600, EXPIRES_MAX_S)
    if expires_ms is not None:
        valid_s = max(1, min(valid_s, expires_ms // 1000 - now_s))
    credential, token = who.credential, who.token
    if token is None:
        issued = stamps.delegate(store().identities(), credential, who.stamp, now_s, now_s + valid_s)
        credential, token = replace(credential, secret_key=issued.secret_key), issued.token
    url = presign(
        "GET",
        _server() + address.target(),
        credential,
        expires_s=valid_s,
        region=region(),
        now_s=now_s,
        query=[("X-Amz-Security-Token", token)],
    )
    return render(
        "objects/shared",
        url=url,
        qr_code=_qr_code(url),
        file=_file_name(address.key),
        exposure=anonymous.of_object(address),
        until_ms=(now_s + valid_s) * 1000,
    )


@bp.post("/share/folder")
def folder(bucket: str) -> str:
    server, prefix, is_listed = _server(), as_folder(forms.exact("prefix")), bool(forms.text("listed"))
    clients = public.publish(bucket, prefix, is_listed=is_listed)
    has_list = is_listed and clients.may("s3:ListBucket", prefix)
    base = server + gateway.target(bucket, prefix or None).removesuffix("/") + "/"
    url = server + gateway.target(bucket, None, {"list-type": "2", "prefix": prefix}) if has_list else base
    return render(
        "objects/shared",
        url=url,
        qr_code=_qr_code(url),
        base=base,
        exposure=clients.below(prefix),
        is_listed=is_listed,
        shows_names=has_list if is_listed else clients.lists(prefix),
    )


def _server() -> str:
    """Return the S3 address in the form, as a browser would send it in the Host header that the link signs."""
    url = forms.required("server").rstrip("/").lower()
    try:
        is_valid = url.isascii() and endpoint(url) is None and not urlsplit(url).path
    except ValueError:
        is_valid = False
    if not is_valid:
        raise Failure("The server's address must be a URL without a path, such as https://s3.example.com.")
    return url.removesuffix(":443" if url.startswith("https:") else ":80")


def _file_name(key: str) -> str:
    """Return the file for the curl command. Quotes do not stop pasted control characters, nor backslashes in fish."""
    return "./" + "".join(each if each.isprintable() and each != "\\" else "_" for each in paths.basename(key))


def _qr_code(url: str) -> str | None:
    if len(url) > QR_MAX_CHARS:
        return None
    return runtime.offload_scan(lambda: segno.make_qr(url, error="L").svg_inline(omitsize=True, light="#fff"))
