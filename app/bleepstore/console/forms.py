"""Reads the fields of a form or a query. Each function raises a Failure that names an invalid field."""

from __future__ import annotations

import json
from contextlib import suppress
from datetime import UTC, datetime
from hashlib import sha256
from typing import Final

import flask
from lxml import etree

from bleepstore.config.kinds import Size
from bleepstore.console import xml
from bleepstore.console.errors import Failure
from bleepstore.domain import past_times

CHANGED: Final = "Someone has changed this since the page was loaded. Reload the page."
_SIZE: Final = Size(0, 1 << 62)


def exact(name: str) -> str:
    """Return a field as it was sent. White space is significant in keys and prefixes."""
    return flask.request.values.get(name, "")


def text(name: str) -> str:
    return exact(name).strip()


def required(name: str) -> str:
    if not text(name):
        raise Failure(f"{_label(name)} is required.")
    return text(name)


def several(name: str) -> list[str]:
    return flask.request.values.getlist(name)


def words(name: str) -> list[str]:
    return exact(name).replace(",", " ").split()


def number(name: str) -> int | None:
    value = text(name)
    if value and not (value.isascii() and value.isdigit() and len(value) <= 18):
        raise Failure(f"{_label(name)} must be a whole number.")
    return int(value) if value else None


def size_bytes(name: str) -> int | None:
    try:
        return _SIZE.parse(text(name)) if text(name) else None
    except ValueError:
        raise Failure(f"{_label(name)} must be a whole number with a unit, such as 500 KiB or 10 GB.") from None


def day_ms(name: str) -> int | None:
    """Return the start of a day in UTC."""
    if not text(name):
        return None
    with suppress(ValueError):
        return int(datetime.strptime(text(name), "%Y-%m-%d").replace(tzinfo=UTC).timestamp() * 1000)
    raise Failure(f"{_label(name)} must be a date, such as 2030-01-31.")


def moment_ms(name: str, now_ms: int) -> int:
    """Return a time that has a zone or is an age. An empty field means now."""
    try:
        return past_times.moment_ms(text(name), now_ms) if text(name) else now_ms
    except ValueError as error:
        raise Failure(f"{_label(name)}: {error}.") from None


def pairs() -> dict[str, str]:
    """Return the rows of a table of names and values, except the empty ones."""
    rows = [row for row in zip(several("name"), several("value"), strict=False) if "".join(row).strip()]
    if not all(name.strip() for name, _ in rows):
        raise Failure("Each value needs a name.")
    if len(dict(rows)) < len(rows):
        raise Failure("Two rows have the same name.")
    return dict(rows)


def folder(name: str) -> str:
    """Return a typed folder as a prefix: empty, or with a slash at its end."""
    value = exact(name).strip("/")
    if value.startswith("s3://"):
        raise Failure(f"{_label(name)} must be a path inside the bucket, such as photos/2026.")
    return f"{value}/" if value.strip() else ""


def fingerprint(shown: object) -> str:
    """Identify what a page shows: an XML element, or anything that JSON can express."""
    data = etree.tostring(shown) if isinstance(shown, xml.Element) else json.dumps(shown, sort_keys=True).encode()
    return sha256(data).hexdigest()[:16]


def require_unchanged(current: object) -> None:
    """Reject a form that would undo a change that its page did not show. The field `seen` has the fingerprint."""
    if fingerprint(current) != text("seen"):
        raise Failure(CHANGED, 409)


def _label(name: str) -> str:
    return name.replace("_", " ").capitalize()
