"""The headers that describe an object, and their values as text."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from bleepstore.console.errors import Failure

META: Final = "x-amz-meta-"
ENCRYPTION: Final = "x-amz-server-side-encryption"


def only(headers: Mapping[str, str], prefixes: tuple[str, ...]) -> dict[str, str]:
    return {name: value for name, value in headers.items() if name.startswith(prefixes)}


def user_metadata(headers: Mapping[str, str]) -> dict[str, str]:
    return {name.removeprefix(META): from_header(value) for name, value in only(headers, (META,)).items()}


def from_header(value: str) -> str:
    """Decode a header's value, which has one character for each byte."""
    try:
        return value.encode("latin-1").decode()
    except UnicodeError:
        return value


def to_header(text: str) -> str:
    if any(character < " " or character == "\x7f" for character in text):
        raise Failure("A value must not contain control characters.")
    return text.strip().encode().decode("latin-1")
