"""Building blocks for XML documents: escaping, elements, checksums and owners.

Documents are built by joining strings, so a listing of 1,000 entries takes only a few milliseconds. Every value must go
through `escape`, unless it is URL-encoded, or is a number, a date or a word that needs no escaping.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Protocol

from bleepstore.domain.digests import element_name
from bleepstore.domain.types import Checksum

HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n'
NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"

# Characters to escape: markup, CR (which a parser would turn into LF), and characters that XML 1.0 forbids.
_SPECIAL = re.compile('[&<>"\r\x00-\x08\x0b\x0c\x0e-\x1f\x7f\ud800-\udfff\ufffe\uffff]')
_NAMED = {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;"}


class Directory(Protocol):
    """Looks up the display names of users. Implemented by `bleepstore.core.store.KnownUsers`."""

    def display_name(self, user_id: str) -> str: ...


def escape(text: str) -> str:
    """Escape text for use in an element. Characters that XML 1.0 forbids become numeric references, as at AWS."""
    found = _SPECIAL.findall(text)
    if not found:
        return text
    # Replace "&" first, because the other references contain it. One `replace` per distinct character stays fast even
    # for a name that is full of special characters.
    for char in sorted(set(found), key=lambda char: char != "&"):
        text = text.replace(char, _NAMED.get(char) or f"&#{ord(char)};")
    return text


def document(root: str, *fragments: str) -> bytes:
    """Return an XML document whose root element is in the S3 namespace, for a successful response."""
    return "".join((HEAD, f'<{root} xmlns="{NAMESPACE}">', *fragments, f"</{root}>")).encode()


def element(name: str, text: str) -> str:
    return f"<{name}>{escape(text)}</{name}>"


def optional(name: str, text: str | None) -> str:
    """Render an XML element, or return "" if `text` is empty or None."""
    return f"<{name}>{escape(text)}</{name}>" if text else ""


def given(name: str, value: str | int | None) -> str:
    """Render an element unless the value is None. Unlike `optional`, this keeps an empty string and a zero."""
    return "" if value is None else element(name, str(value))


def nested(name: str, *children: str) -> str:
    """Wrap rendered elements in a parent, which is omitted if they are all empty."""
    return f"<{name}>{''.join(children)}</{name}>" if any(children) else ""


def tag_elements(tags: Iterable[tuple[str, str]], name: str = "Tag") -> str:
    return "".join(f"<{name}>{element('Key', key)}{element('Value', value)}</{name}>" for key, value in tags)


def boolean(name: str, value: bool) -> str:
    return f"<{name}>{'true' if value else 'false'}</{name}>"


def etag_element(etag: str) -> str:
    return f"<ETag>&quot;{escape(etag)}&quot;</ETag>"


def checksum_elements(checksum: Checksum | None, *, with_type: bool = True) -> str:
    """Render a checksum as an XML element such as ChecksumSHA256, followed by ChecksumType if `with_type` is true."""
    if checksum is None:
        return ""
    value = element(element_name(checksum.algorithm), checksum.value)
    return f"{value}<ChecksumType>{checksum.type}</ChecksumType>" if with_type else value


def person(name: str, user_id: str, directory: Directory) -> str:
    """Return an Owner or Initiator element with the user's canonical id, and the display name if there is one."""
    return f"<{name}>{element('ID', user_id)}{optional('DisplayName', directory.display_name(user_id))}</{name}>"
