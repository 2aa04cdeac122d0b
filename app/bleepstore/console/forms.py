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
from bleepstore.domain.errors import InvalidTag
from bleepstore.domain.names import KEY_MAX_BYTES, broken_bucket_rule, shown
from bleepstore.domain.tags import TAG_KEY_MAX, TAG_VALUE_MAX, validate_tags

CHANGED: Final = "Someone has changed this since the page was loaded. Reload the page."
_SIZE: Final = Size(0, 1 << 62)
_LABELS: Final = {"document": "JSON"}
_TAG_RULES: Final = (
    f"Its name has up to {TAG_KEY_MAX} characters and does not begin with aws:, and its value has up to "
    f"{TAG_VALUE_MAX}. Use letters, digits, spaces and _ . : / = + - @"
)


def exact(name: str) -> str:
    """Return a field as it was sent. White space is significant in keys and prefixes."""
    return flask.request.values.get(name, "")


def text(name: str) -> str:
    return exact(name).strip()


def optional(name: str) -> str:
    """Like `text`, for a field in which spaces must not count as nothing, because nothing means "all"."""
    if exact(name).isspace():
        raise Failure(f"{label(name)} has only spaces.")
    return text(name)


def required(name: str) -> str:
    if not optional(name):
        raise Failure(f"{label(name)} is required.")
    return text(name)


def bucket_name(name: str) -> str:
    """Return the name for a new bucket."""
    if rule := broken_bucket_rule(required(name)):
        raise Failure(f"{label(name)} is not valid. A bucket's name {rule}.")
    return text(name)


def key_part(name: str) -> str:
    """Return the prefix or the suffix of the keys that a rule applies to."""
    if "*" in optional(name):
        raise Failure(f"{label(name)} takes no wildcards. Leave out the *.")
    if text(name).startswith("s3://"):
        raise Failure(f"{label(name)} must be a part of a key, without s3:// and the bucket.")
    if len(exact(name).encode()) > KEY_MAX_BYTES:
        raise Failure(f"{label(name)} is longer than any key, which has up to {KEY_MAX_BYTES:,} bytes.")
    return exact(name)


def several(name: str) -> list[str]:
    return flask.request.values.getlist(name)


def words(name: str) -> list[str]:
    return exact(name).replace(",", " ").split()


def number(name: str, allowed: range | None = None) -> int | None:
    if not (value := text(name)):
        return None
    if not (value.isascii() and value.isdigit() and len(value) <= 18 and (allowed is None or int(value) in allowed)):
        bounds = "" if allowed is None else f" from {allowed[0]} to {allowed[-1]}"
        raise Failure(f"{label(name)} must be a whole number{bounds}, written in digits only.")
    return int(value)


def size_bytes(name: str) -> int | None:
    try:
        return _SIZE.parse(text(name)) if text(name) else None
    except ValueError:
        raise Failure(
            f"{label(name)} must be a whole number or a decimal with a unit up to TB, such as 1.5 GB."
        ) from None


def day_ms(name: str) -> int | None:
    """Return the start of a day in UTC."""
    if not text(name):
        return None
    with suppress(ValueError):
        return int(datetime.strptime(text(name), "%Y-%m-%d").replace(tzinfo=UTC).timestamp() * 1000)
    raise Failure(f"{label(name)} must be a date, such as 2030-01-31.")


def moment_ms(name: str, now_ms: int) -> int:
    """Return a time that has a zone or is an age. An empty field means now."""
    try:
        return past_times.moment_ms(text(name), now_ms) if text(name) else now_ms
    except ValueError as error:
        raise Failure(f"{label(name)}: {error}.") from None


def pairs() -> dict[str, str]:
    """Return the rows of a table of names and values, except the empty ones."""
    rows = [row for row in zip(several("name"), several("value"), strict=False) if "".join(row).strip()]
    if not all(name.strip() for name, _ in rows):
        raise Failure("Each value needs a name.")
    if len(dict(rows)) < len(rows):
        raise Failure("Two rows have the same name.")
    return dict(rows)


def tags(count_max: int) -> xml.Element:
    """Return the Tagging document for a table of names and values."""
    rows = pairs()
    if len(rows) > count_max:
        raise Failure(f"There can be up to {count_max} tags. Remove {len(rows) - count_max}.")
    for name, value in rows.items():
        try:
            validate_tags(((name, value),))
        except InvalidTag:
            raise Failure(f'The tag "{shown(name)}" is not valid. {_TAG_RULES}') from None
    return xml.build("Tagging", TagSet={"Tag": [{"Key": name, "Value": value} for name, value in rows.items()]})


def folder(name: str) -> str:
    """Return a typed folder as a prefix: empty, or with a slash at its end."""
    value = exact(name).strip("/")
    if value.isspace():
        raise Failure(f"{label(name)} has only spaces.")
    if value.startswith("s3://"):
        raise Failure(f"{label(name)} must be a path inside the bucket, such as photos/2026.")
    return f"{value}/" if value else ""


def fingerprint(value: object) -> str:
    """Identify what a page shows: an XML element, or anything that JSON can express."""
    data = etree.tostring(value) if isinstance(value, xml.Element) else json.dumps(value, sort_keys=True).encode()
    return sha256(data).hexdigest()[:16]


def require_unchanged(current: object) -> None:
    """Reject a form that would undo a change that its page did not show. The field `seen` has the fingerprint."""
    if fingerprint(current) != text("seen"):
        raise Failure(CHANGED, 409)


def label(name: str) -> str:
    """Return how forms label a field. Give a new field the name of its label."""
    return _LABELS.get(name) or name.replace("_", " ").capitalize()
