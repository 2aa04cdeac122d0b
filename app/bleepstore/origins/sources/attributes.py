"""Turns a service's headers, metadata and tags into values that a row can hold and a response can send."""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Mapping
from typing import Final
from urllib.parse import quote

from bleepstore.domain.dates import parse_date
from bleepstore.domain.types import Attributes, Tags
from bleepstore.origins.sources.base import Unreadable
from bleepstore.util.xml_reader import parse

METADATA: Final = "x-amz-meta-"
TEXT_MAX_CHARS: Final = 16_384  # the limit for an object's headers, and separately for its tags

_STORED: Final = ("Content-Encoding", "Cache-Control", "Content-Disposition", "Content-Language", "Expires")
_CONTROL: Final = re.compile("[\x00-\x08\x0a-\x1f\x7f]")
_FRAMING: Final = re.compile(r"\s*,\s*aws-chunked|aws-chunked\s*,?\s*", re.IGNORECASE)
_NAME_PUNCTUATION: Final = "!#$%&'*+^`|"  # what a header's name may contain besides what `quote` always keeps


def attributes_in(headers: Mapping[str, str], metadata_prefix: str) -> Attributes:
    """Return the attributes in a response's headers, which must be decoded as Latin-1. Raises: Unreadable."""
    found: dict[str, str] = {}
    for given, value in sorted(headers.items()):
        name = quote(given, _NAME_PUNCTUATION, "latin-1").lower()
        found[name] = f"{found[name]},{_sendable(value)}" if name in found else _sendable(value)
    found["content-encoding"] = _FRAMING.sub("", found.get("content-encoding", ""))
    stored = [("Content-Type", found.get("content-type") or "binary/octet-stream")]
    stored += [(name, found[name.lower()]) for name in _STORED if found.get(name.lower())]
    metadata = [
        (name.removeprefix(metadata_prefix), value)
        for name, value in sorted(found.items())
        if name.startswith(metadata_prefix) and name != metadata_prefix
    ]
    redirect = found.get("x-amz-website-redirect-location", "")
    _require_small([*stored, *metadata, ("", redirect)], "headers")
    return Attributes(tuple(stored), tuple(metadata), website_redirect=redirect or None)


def headers_of(attributes: Attributes) -> list[tuple[str, str]]:
    """Return the stored headers and the user metadata as S3's headers, with names in lower case."""
    metadata = [(METADATA + name, value) for name, value in attributes.user_metadata]
    return [(name.lower(), value) for name, value in attributes.headers] + metadata


def is_read_back(header: str, value: str) -> bool:
    """Return whether `attributes_in` leaves one of S3's headers as it is."""
    try:
        return (header, value) in headers_of(attributes_in({header: value}, METADATA))
    except Unreadable, UnicodeError:
        return False


def tags_in(document: bytes) -> Tags:
    """Read the tag set of S3 or Azure. Raises: ValueError, Unreadable."""
    top = parse(document)
    if top.tag not in ("Tagging", "Tags"):
        raise ValueError("it is not a tag set")
    tags = sorted({each.findtext("Key", ""): each.findtext("Value", "") for each in top.iter("Tag")}.items())
    _require_small(tags, "tags")
    return tuple(tags)


def milliseconds(date: str) -> int:
    """Convert an HTTP date to milliseconds since the epoch. Raises: ValueError."""
    if (seconds := parse_date(date)) is None:
        raise ValueError("an object has no valid date")
    return seconds * 1_000


def _sendable(value: str) -> str:
    """Return a value that is valid in a header. One with control characters is encoded by RFC 2047."""
    if _CONTROL.search(value):
        return f"=?UTF-8?b?{b64encode(value.encode('latin-1')).decode()}?="
    return value.strip(" \t")


def _require_small(pairs: list[tuple[str, str]], what: str) -> None:
    if sum(len(name) + len(value) for name, value in pairs) > TEXT_MAX_CHARS:
        raise Unreadable(f"its {what} have more than {TEXT_MAX_CHARS:,} characters")
