"""Shares an object with a temporary link, or a folder with everyone."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

import flask
import segno

from bleepstore import runtime
from bleepstore.auth.presigned_parser import EXPIRES_MAX_S
from bleepstore.auth.signing import presign
from bleepstore.config.sections.storage import endpoint
from bleepstore.console import forms
from bleepstore.console.access import anonymous
from bleepstore.console.buckets import public
from bleepstore.console.context import region, store, visitor
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import paths, preview
from bleepstore.console.objects.address import Address
from bleepstore.console.pages import render
from bleepstore.core.identities import stamps
from bleepstore.domain.names import as_folder
from bleepstore.select.query import UTF_8

bp = flask.Blueprint("share", __name__)

QR_MAX_CHARS: Final = 1_500  # a camera cannot read a denser code from a screen


@bp.post("/share/link")
def link(bucket: str) -> str:
    """Create a presigned link. It uses a session token, so that revoking the user's sessions revokes the link."""
    address, who, now_s = Address.requested(bucket), visitor(), int(time.time())
    head = address.head()  # otherwise the link would not work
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
        query=[("X-Amz-Security-Token", token), *_overrides(address, head)],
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
    """Make a folder public. It gets no link, because S3 answers a folder's address with XML or an error."""
    prefix, is_listed = as_folder(forms.exact("prefix")), bool(forms.text("listed"))
    clients = public.publish(bucket, prefix, is_listed=is_listed)
    return render(
        "objects/published",
        bucket=bucket,
        prefix=prefix,
        directory=_file_name(prefix or bucket),
        exposure=clients.below(prefix),
        is_listed=is_listed,
        shows_names=clients.may("s3:ListBucket", prefix) if is_listed else clients.lists(prefix),
    )


def _overrides(address: Address, head: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the parameter that declares a text as UTF-8, if it is. A browser would assume Windows-1252."""
    stored = head.get("content-type", "")
    if not re.fullmatch("text/[a-z0-9.+-]+", stored, re.IGNORECASE):
        return []
    found = attempt(preview.beginning, address, int(head["content-length"]))
    is_utf_8 = not isinstance(found, Failure) and found.encoding == UTF_8 and "\ufffd" not in found.text[:-1]
    return [("response-content-type", f"{stored}; charset=utf-8")] if is_utf_8 else []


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
    """Return the file for a command. Quotes do not stop pasted control characters, nor backslashes in fish."""
    return "./" + "".join(each if each.isprintable() and each != "\\" else "_" for each in paths.basename(key))


def _qr_code(url: str) -> str | None:
    if len(url) > QR_MAX_CHARS:
        return None
    return runtime.offload_scan(lambda: segno.make_qr(url, error="L").svg_inline(omitsize=True, light="#fff"))
