"""Safely parses XML request bodies into a small tree.

lxml is used only as an event parser. A custom parser target receives the events, builds the tree, and stops as soon as
the document breaks one of these rules:

* Document type declarations are rejected, which rules out entities, external files and expansion attacks.
* The nesting depth and the numbers of elements and attributes are limited.

Only UTF-8 is accepted. A long document is parsed in chunks, and other requests can run between them.
"""

from __future__ import annotations

import re
from codecs import BOM_UTF8
from collections import deque
from typing import Any

from bleepstore.domain.errors import MalformedXML, MaxMessageLengthExceeded
from bleepstore.runtime import Yielder
from bleepstore.s3.xml.limits import CONFIGURATION_MAX_BYTES

DEPTH_MAX = 16
ELEMENTS_MAX = 2_000  # default limit per document; documents with long lists have their own
CHILDREN_MAX = 10_100  # per element; the longest list has 10,000 parts, and there may be a few other elements
ATTRIBUTES_MAX = 16  # per element; only a grantee's xsi:type attribute is ever used
# The maximum length of a namespace URI, which lxml copies into the name of every element and attribute that uses it.
NAMESPACE_MAX = 1_024
TEXT_MAX = 65_536  # default limit on the characters in one element
CHUNK_BYTES = 65_536  # bytes fed to the parser at a time
IDLE_READERS_MAX = 8
# The maximum size of one tag, comment or processing instruction. lxml rescans unfinished markup with every chunk.
MARKUP_MAX_BYTES = 65_536
_ENCODINGS = frozenset({b"utf-8", b"utf8", b"us-ascii", b"ascii"})
_DECLARED_ENCODING = re.compile(rb"""(?:\xef\xbb\xbf)?<\?xml\s[^>]*?encoding\s*=\s*["']([^"']*)["']""")


class Element:
    """An XML element.

    `name` is its local name, and `type` is its xsi:type attribute. `text` is its text, including whitespace, and is
    empty if the element has children.
    """

    __slots__ = ("children", "name", "text", "type")

    def __init__(self, name: str, type_: str) -> None:
        self.name = name
        self.type = type_
        self.text = ""
        # A shared empty tuple until the first child is added, because most elements have no children.
        self.children: list[Element] | tuple[()] = ()

    def add(self, child: Element) -> None:
        if isinstance(self.children, list):
            self.children.append(child)
        else:
            self.children = [child]

    def all(self, name: str) -> list[Element]:
        return [child for child in self.children if child.name == name]

    def child(self, name: str) -> Element | None:
        """Return the only child of that name, or None. Raises: MalformedXML if there are several."""
        found = None
        for child in self.children:
            if child.name == name:
                if found is not None:
                    raise MalformedXML
                found = child
        return found

    def require(self, name: str) -> Element:
        child = self.child(name)
        if child is None:
            raise MalformedXML
        return child

    def word(self, name: str) -> str | None:
        """Return the text of the child element `name`, without surrounding white space, or None if it is missing.

        Raises: MalformedXML if there are several such children.
        """
        child = self.child(name)
        return None if child is None else child.text.strip()


def parse(
    document: bytes,
    root_name: str,
    max_bytes: int = CONFIGURATION_MAX_BYTES,
    max_elements: int = ELEMENTS_MAX,
    max_text: int = TEXT_MAX,
) -> Element:
    """Parse an XML document and return its root element, which must be called `root_name`. The namespace is ignored.

    Raises: MaxMessageLengthExceeded, MalformedXML.
    """
    if len(document) > max_bytes:
        raise MaxMessageLengthExceeded(MaxMessageLengthBytes=str(max_bytes))
    # XML allows nothing before its declaration, but a hand-edited file may begin with blank lines.
    document = document.removeprefix(BOM_UTF8).lstrip(b" \t\r\n")
    declared = _DECLARED_ENCODING.match(document, 0, 2 * CHUNK_BYTES)  # `_feed` rejects a longer declaration
    # UTF-16 text has NUL bytes. A UTF-8 document must not have any.
    if b"\0" in document or (declared and declared[1].lower() not in _ENCODINGS):
        raise MalformedXML("The XML you provided is not in UTF-8. Save it as UTF-8, and declare no other encoding.")
    try:
        reader = _idle.pop()
    except IndexError:
        reader = _Reader()
    root = reader.read(document, max_elements, max_text)  # if this raises, the reader is not returned to the pool
    _idle.append(reader)
    if root is None or root.name != root_name:
        raise MalformedXML
    return root


class _Reader:
    """An lxml parser and its tree builder, kept for reuse.

    Creating a parser takes eight times as long as parsing a small document.
    """

    def __init__(self) -> None:
        from lxml import etree  # imported here because most servers never parse XML

        self._builder = _Builder()
        target: Any = self._builder  # lxml's type stubs require methods that lxml does not need
        self._parser = etree.XMLParser(
            target=target, encoding="utf-8", resolve_entities=False, no_network=True, load_dtd=False
        )
        self._error = etree.XMLSyntaxError

    def read(self, document: bytes, max_elements: int, max_text: int) -> Element | None:
        """Parse a document and return its root element. Raises: MalformedXML."""
        self._builder.begin(max_elements, max_text)
        try:
            self._feed(document)
            self._parser.close()
        except self._error:
            raise MalformedXML from None
        # lxml only logs an undeclared namespace prefix and keeps parsing.
        if self._parser.feed_error_log.filter_from_errors():
            raise MalformedXML
        root = self._builder.root
        self._builder.begin(0)  # an idle reader must not keep the document in memory
        return root

    def _feed(self, document: bytes) -> None:
        pace, silent_bytes = Yielder(), 0
        for at in range(0, len(document), CHUNK_BYTES):
            events = self._builder.events
            self._parser.feed(document[at : at + CHUNK_BYTES])
            silent_bytes = 0 if self._builder.events != events else silent_bytes + CHUNK_BYTES
            if silent_bytes >= MARKUP_MAX_BYTES:
                raise MalformedXML
            pace.pause()


# Idle readers for reuse. The pool grows to the peak number of concurrent parses, up to IDLE_READERS_MAX.
_idle: deque[_Reader] = deque(maxlen=IDLE_READERS_MAX)


class _Builder:
    """Builds the element tree from lxml's parser events. Raising an exception in a method stops the parser."""

    def __init__(self) -> None:
        self.begin(0)

    def begin(self, max_elements: int, max_text: int = 0) -> None:
        self._max_text = max_text
        self._left = max_elements
        self.events = 0  # the number of parser events received
        self.root: Element | None = None
        self._open: list[Element] = []
        # The text since the last tag. lxml reports each character reference separately.
        self._text_chunks: list[str] = []
        self._chars = 0

    def doctype(self, *_: object) -> None:
        raise MalformedXML

    def start_ns(self, _: str, namespace: str) -> None:
        if len(namespace) > NAMESPACE_MAX:
            raise MalformedXML

    def start(self, name: str, attributes: Any) -> None:
        self.events += 1
        self._left -= 1
        if self._left < 0 or len(self._open) >= DEPTH_MAX or len(attributes) > ATTRIBUTES_MAX:
            raise MalformedXML
        element = Element(_local(name), _type(attributes) if attributes else "")
        if self._open:
            parent = self._open[-1]
            if len(parent.children) >= CHILDREN_MAX:
                raise MalformedXML
            parent.add(element)
        else:
            self.root = element
        self._open.append(element)
        self._take_text()  # drop the parent's text, because an element with children has none

    def end(self, name: str) -> None:
        self.events += 1
        element, text = self._open.pop(), self._take_text()
        if not element.children:
            element.text = text

    def data(self, text: str) -> None:
        self.events += 1
        self._text_chunks.append(text)
        self._chars += len(text)
        if self._chars > self._max_text:
            raise MalformedXML

    def _take_text(self) -> str:
        text = "".join(self._text_chunks)
        self._text_chunks.clear()
        self._chars = 0
        return text

    def comment(self, _: str) -> None:
        self.events += 1

    def pi(self, *_: object) -> None:
        self.events += 1

    def close(self) -> None:
        """Do nothing. lxml requires this method, but the parsed tree is read from the attribute `root` instead."""


def _local(name: str) -> str:
    return name.rpartition("}")[2]


def _type(attributes: Any) -> str:
    for name, value in attributes.items():
        if _local(name) == "type":
            return str(value).strip()
    return ""
