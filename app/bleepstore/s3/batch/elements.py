"""Reads the elements of S3 Control's documents. An unknown element is an error, so that no option is ever ignored."""

from __future__ import annotations

import re
from collections.abc import Collection

from bleepstore.domain.batch import BadJobRequest
from bleepstore.domain.dates import parse_date
from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.names import shown
from bleepstore.domain.types import Tags
from bleepstore.domain.xml_text import escape
from bleepstore.s3.xml.tree import Element

_BUCKET_ARN = re.compile(r"arn:[^:]+:s3:::([a-z0-9.-]{3,63})")
_NUMBER = re.compile(r"[0-9]{1,18}")


def only(parent: Element, *names: str) -> Element:
    """Return `parent`. Raises: S3NotImplemented if it has a child with another name."""
    for child in parent.children:
        if child.name not in names:
            raise S3NotImplemented(f"{shown(child.name)} in {parent.name} is not implemented.")
    return parent


def need(parent: Element, name: str) -> Element:
    child = parent.child(name)
    if child is None:
        raise BadJobRequest(f"{parent.name} needs {name}.")
    return child


def optional(parent: Element, name: str) -> Element:
    """Return a child, or an empty element if it is absent."""
    return parent.child(name) or Element(name, "")


def text(parent: Element, name: str, max_chars: int) -> str:
    """Return a child's text, which is empty if the child is absent."""
    value = optional(parent, name).text
    if len(value) > max_chars:
        raise BadJobRequest(f"{name} has more than {max_chars} characters.")
    return value


def choice(element: Element, choices: Collection[str]) -> str:
    value = element.text.strip()
    if value not in choices:
        raise BadJobRequest(f'{element.name} must be {" or ".join(choices)}, not "{shown(value)}".')
    return value


def flag(parent: Element, name: str) -> bool:
    child = parent.child(name)
    return child is not None and choice(child, ("true", "false")) == "true"


def number(name: str, value: str, most: int = 10**18) -> int:
    if not _NUMBER.fullmatch(value) or int(value) > most:
        raise BadJobRequest(f"{name} must be a whole number from 0 to {most}.")
    return int(value)


def date_s(parent: Element, name: str) -> int | None:
    value = parent.word(name)
    moment_s = None if value is None else parse_date(value)
    if value is not None and moment_s is None:
        raise BadJobRequest(f"{name} must be a date in ISO 8601 format.")
    return moment_s


def bucket_of(element: Element) -> str:
    arn = _BUCKET_ARN.fullmatch(element.text.strip())
    if arn is None:
        raise BadJobRequest(f"{element.name} must be the ARN of a bucket, which is arn:aws:s3:::BUCKET.")
    return arn[1]


def members(parent: Element, name: str) -> list[Element]:
    """Return the items of the list `name`, which may be absent."""
    return only(optional(parent, name), "member").all("member")


def tags(parent: Element, name: str) -> Tags:
    pairs = (only(each, "Key", "Value") for each in members(parent, name))
    return tuple((need(each, "Key").text, need(each, "Value").text) for each in pairs)


def rendered(element: Element) -> str:
    """Return the element as XML again, without attributes or indentation."""
    content = "".join(map(rendered, element.children)) or escape(element.text)
    return f"<{element.name}>{content}</{element.name}>"
