"""Reads the form of a CORS rule. S3 stores any text as an origin or a header, even one that no browser sends."""

from __future__ import annotations

import re
from typing import Final

from bleepstore.console import forms, xml
from bleepstore.console.errors import Failure
from bleepstore.domain.names import shown

ELEMENTS: Final = ("AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader")  # all that the form shows

_SCHEME: Final = re.compile(r"[a-z*][a-z0-9+.*-]*")
_HOST: Final = re.compile(r"([a-z0-9_.*-]+|\[[0-9a-f:.]+\])(:[0-9*]+)?")
_HEADER: Final = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")  # RFC 9110, section 5.6.2
_DEFAULT_PORTS: Final = {"http": ":80", "https": ":443"}


def rule() -> xml.Element:
    """Return the CORSRule that the form describes. Raises: Failure."""
    if not (origins := [_origin(each) for each in forms.words("origins")]):
        raise Failure("Origins is required. Name a site, such as https://app.example.com.")
    if not forms.several("method"):
        raise Failure("Tick at least one of the Methods.")
    if "*" in forms.text("exposed_headers"):
        raise Failure("Exposed headers takes no wildcards. Name each header, such as ETag.")
    return xml.build(
        "CORSRule",
        AllowedOrigin=origins,
        AllowedMethod=forms.several("method"),
        AllowedHeader=_headers("allowed_headers"),
        ExposeHeader=_headers("exposed_headers"),
    )


def _origin(typed: str) -> str:
    """Return an origin as browsers spell it: in lower case, without a final slash or a default port."""
    origin, subject = typed.lower().rstrip("/"), f"Origins: {shown(typed)}"
    scheme, has_scheme, rest = origin.partition("://")
    host, has_path, _ = (rest if has_scheme else origin).partition("/")
    if origin.count("*") > 1:
        raise Failure(f"{subject} has more than one *.")
    if not (has_scheme or origin.startswith("*") or origin == "null"):  # a leading * also stands for the scheme
        raise Failure(f"{subject} has no scheme. Begin it with https:// or http://.")
    if has_path:
        raise Failure(f"{subject} has a path, which browsers do not send. End it after {shown(host)}.")
    if not _HOST.fullmatch(host) or (has_scheme and not _SCHEME.fullmatch(scheme)):
        raise Failure(f"{subject} is not a site's address in ASCII, such as https://app.example.com:8443.")
    return origin if "*" in origin else origin.removesuffix(_DEFAULT_PORTS.get(scheme, ""))


def _headers(field: str) -> list[str]:
    for name in forms.words(field):
        if not _HEADER.fullmatch(name) or name.count("*") > 1:
            raise Failure(f"{forms.label(field)}: {shown(name)} is not the name of a header, such as Content-Type.")
    return forms.words(field)
