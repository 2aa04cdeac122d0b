"""Reads the XML of S3 responses, from this server or another. Requests have a stricter parser in `s3.xml`."""

from __future__ import annotations

from html import unescape
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from lxml import etree

_S3_NAMESPACE: Final = b' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'


def parse(document: bytes, *, is_lenient: bool = False) -> etree._Element:
    """Return the root element, without namespaces and comments. Raises: ValueError.

    S3 may quote keys with characters that XML forbids. With `is_lenient`, those are not an error.
    """
    from lxml import etree

    # Removing the root's declaration is much faster than renaming all elements of a listing.
    document = document[:200].replace(_S3_NAMESPACE, b"", 1) + document[200:]
    parser = etree.XMLParser(recover=is_lenient, resolve_entities=False, remove_comments=True)
    try:
        top = etree.fromstring(document, parser)
    except etree.XMLSyntaxError as error:
        raise ValueError(f"the response is not valid XML: {error}") from None
    if b"xmlns" in document:
        for each in top.iter("*"):
            each.tag = each.tag.rpartition("}")[2]
        etree.cleanup_namespaces(top)
    return top


def texts(document: bytes, name: str) -> list[str]:
    """Return the text of each element with this name. S3 writes such elements without attributes.

    This accepts any bytes, such as a proxy's error page. It also spares an idle server the memory that lxml needs.
    """
    _, *pieces = document.decode(errors="replace").replace(f"<{name}/>", f"<{name}></").split(f"<{name}>")
    return [unescape(piece.partition("</")[0]) for piece in pieces]


def text(document: bytes, name: str) -> str:
    return next(iter(texts(document, name)), "")
