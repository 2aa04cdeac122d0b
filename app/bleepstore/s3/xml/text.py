"""Building blocks for XML responses: escaping, elements, checksums and owners.

Documents are built by joining strings, so a listing of 1,000 entries takes only a few milliseconds. Every value must go
through `escape` or `key_text`, unless it is a number, a date or a word that needs no escaping.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Protocol
from urllib.parse import quote

from bleepstore.domain.digests import element_name
from bleepstore.domain.types import Checksum
from bleepstore.runtime import paced

HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n'
NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"

# Characters to escape: markup, CR (which a parser would turn into LF), and characters that XML 1.0 forbids.
_SPECIAL = re.compile('[&<>"\r\x00-\x08\x0b\x0c\x0e-\x1f\x7f\ud800-\udfff\ufffe\uffff]')
_NAMED = {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;"}
_URL_SAFE = re.compile(r"[A-Za-z0-9._~/-]*")

# The bytes that need no URL encoding, for checking many names at once.
_URL_SAFE_BYTES = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._~/-"
# The maximum total size of names escaped in one batch. Longer lists are split, so that other requests can run.
TOGETHER_MAX_BYTES = 128 << 10
_PLAIN_BYTES = bytes(byte for byte in range(0x20, 0x7F) if chr(byte) not in _NAMED)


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


def url_encoded(text: str) -> str:
    """Encode a name for encoding-type=url: a space becomes "%20", "+" becomes "%2B", and "/" is unchanged."""
    return text if _URL_SAFE.fullmatch(text) else quote(text, safe="/")


def key_text(text: str, encode: bool) -> str:
    return url_encoded(text) if encode else escape(text)


def key_texts(texts: Sequence[str], encode: bool) -> Sequence[str]:
    """Escape many object keys for XML, or URL-encode them if `encode` is true.

    This is much faster than calling `key_text` for each key, because all the keys are scanned in one pass.
    """
    # Join the names with NUL. If the result has more NULs than separators, one of the names contains a NUL.
    joined = "\0".join(texts).encode()
    odd = joined.translate(None, _URL_SAFE_BYTES if encode else _PLAIN_BYTES)
    ends = len(texts) - 1
    if len(odd) == ends and odd.count(b"\0") == ends:
        return texts
    if len(joined) > TOGETHER_MAX_BYTES and ends:
        step = len(texts) * TOGETHER_MAX_BYTES // len(joined) or 1
        return [text for at in paced(range(0, len(texts), step)) for text in key_texts(texts[at : at + step], encode)]
    if not encode or odd.count(b"\0") != ends:
        return [key_text(text, encode) for text in texts]
    # Replace "%" first, because the other escape sequences contain it.
    for byte in sorted({*odd} - {0}, key=lambda byte: byte != 0x25):
        joined = joined.replace(bytes((byte,)), b"%%%02X" % byte)
    return joined.decode().split("\0")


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
