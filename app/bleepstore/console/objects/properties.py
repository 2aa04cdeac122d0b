"""The headers that describe an object, and their values as text."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from bleepstore.console.errors import Failure
from bleepstore.domain.header_text import from_ascii, text_of

META: Final = "x-amz-meta-"
ENCRYPTION: Final = "x-amz-server-side-encryption"

_CONTROL: Final = re.compile("[\x00-\x08\x0a-\x1f\x7f]")


def only(headers: Mapping[str, str], prefixes: tuple[str, ...]) -> dict[str, str]:
    return {name: value for name, value in headers.items() if name.startswith(prefixes)}


def user_metadata(headers: Mapping[str, str]) -> dict[str, str]:
    return {name.removeprefix(META): text_of(value) for name, value in only(headers, (META,)).items()}


def as_stored(headers: Mapping[str, str]) -> dict[str, str]:
    """Return a response's headers with the raw values of the user metadata, which a write can store again."""
    decoded = {name: from_ascii(value) for name, value in only(headers, (META,)).items()}
    # An origin encodes the values that no header can carry. Those must stay encoded.
    return {**headers, **{name: raw for name, raw in decoded.items() if not _CONTROL.search(raw)}}


def to_header(text: str, stored: str = "") -> str:
    """Return the raw value for a form's text. If the visitor has not edited it, that is exactly the stored one."""
    if text == text_of(stored):
        return stored
    if _CONTROL.search(text):
        raise Failure("A value must not contain control characters.")
    return text.strip(" \t").encode().decode("latin-1")
