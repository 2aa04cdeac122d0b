"""Sealed documents: JSON objects that carry a format number and a checksum.

    {"checksum":"1f0c9a3e","format":1,…}

The checksum is the CRC-32 of the object without that member, written in ASCII with sorted keys and no spaces. Every
format must keep this rule, so that a reader can tell a newer format from a damaged format number.
"""

from __future__ import annotations

import json
import zlib
from typing import Any


class NewerFormat(ValueError):
    """The document is intact, but this release cannot read it. The message completes a sentence about the document."""


def dump(fields: dict[str, Any], format_number: int) -> bytes:
    document = fields | {"format": format_number}
    return _canonical(document | {"checksum": _checksum(document)})


def load(text: bytes, format_max: int) -> dict[str, Any]:
    """Return the members of a document. Raises: NewerFormat; ValueError if the document is damaged."""
    try:
        document = json.loads(text)
        if not isinstance(document, dict) or document.pop("checksum", None) != _checksum(document):
            raise ValueError("the checksum does not match")
    except RecursionError as error:
        raise ValueError("the document is nested too deeply") from error
    number = document.get("format")
    if type(number) is not int or number < 1:
        raise ValueError("the format number is missing")
    if number > format_max:
        raise NewerFormat(f"has format {number} and was written by a newer version of BleepStore: run that version")
    return document


def _checksum(document: dict[str, Any]) -> str:
    return f"{zlib.crc32(_canonical(document)):08x}"


def _canonical(document: dict[str, Any]) -> bytes:
    return json.dumps(document, separators=(",", ":"), sort_keys=True).encode()
