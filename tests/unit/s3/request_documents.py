"""Valid and hostile XML request bodies, with the functions that read them."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from bleepstore.domain.errors import MalformedACLError, MalformedXML, MaxMessageLengthExceeded
from bleepstore.s3 import xml
from bleepstore.s3.xml.read import CompletePart

# Every parser, with its expected root element and a body that it accepts.
READERS: list[tuple[str, Callable[[bytes], object], str]] = [
    ("CreateBucketConfiguration", xml.read.read_create_bucket, "<LocationConstraint>eu</LocationConstraint>"),
    ("Tagging", lambda document: xml.read.read_tagging(document, 10), "<TagSet/>"),
    ("VersioningConfiguration", xml.read.read_versioning, "<Status>Enabled</Status>"),
    (
        "OwnershipControls",
        xml.read.read_ownership_controls,
        "<Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>",
    ),
    ("Delete", xml.read.read_delete, "<Object><Key>k</Key></Object>"),
    (
        "CompleteMultipartUpload",
        xml.read.read_complete_multipart_upload,
        "<Part><PartNumber>1</PartNumber><ETag>e</ETag></Part>",
    ),
    ("AccessControlPolicy", xml.read.read_acl, "<Owner><ID>o</ID></Owner><AccessControlList/>"),
]
HOSTILE = {
    "external entity": '<!DOCTYPE {root} [<!ENTITY x SYSTEM "file:///etc/passwd">]><{root}>&x;{body}</{root}>',
    "external subset": '<!DOCTYPE {root} SYSTEM "http://127.0.0.1:1/x.dtd"><{root}>{body}</{root}>',
    "bare document type": "<!DOCTYPE {root}><{root}>{body}</{root}>",
    "parameter entity": '<!DOCTYPE {root} [<!ENTITY % x SYSTEM "http://127.0.0.1:1/"> %x;]><{root}>{body}</{root}>',
    "billion laughs": '<!DOCTYPE {root} [<!ENTITY a "ha">'
    + "".join(f'<!ENTITY a{number} "{"&a%s;" % (number - 1 or "") * 10}">' for number in range(1, 12))
    + "]><{root}>&a11;{body}</{root}>",
    "undeclared entity": "<{root}>&x;{body}</{root}>",
    "deep nesting": "<{root}>" + "<a>" * 60_000 + "{body}</{root}>",
    "nested roots": "<{root}>" * 30_000,
    "not closed": "<{root}>{body}",
    "twice": "<{root}>{body}</{root}><{root}>{body}</{root}>",
    "many attributes": "<{root} " + " ".join(f"a{number}='1'" for number in range(17)) + ">{body}</{root}>",
    "a tag without end": "<{root}>{body}<a " + " ".join(f"a{number}='1'" for number in range(20_000)) + "/></{root}>",
    "a comment without end": "<{root}>{body}<!--" + "x" * 200_000 + "--></{root}>",
    "attribute twice": "<{root} a='1' a='2'>{body}</{root}>",
    "unbound prefix": "<q:{root}>{body}</q:{root}>",
    "another root": "<Other>{body}</Other>",
    "wrong case": "<x{root}>{body}</x{root}>",
    "text only": "hello {root}",
    "control character": "<{root}>\x01{body}</{root}>",
    "declared utf-7": '<?xml version="1.0" encoding="UTF-7"?><{root}>{body}</{root}>',
    "declared latin-1": '<?xml version="1.0" encoding="ISO-8859-1"?><{root}>{body}</{root}>',
    "declared utf-16": '<?xml version="1.0" encoding="UTF-16"?><{root}>{body}</{root}>',
    "utf-7": "+ADwAIQ-DOCTYPE {root}+AD4-<{root}>{body}</{root}>",
    "json": '{{"{root}": 1}}',
}
TOO_MANY_CHILDREN = "<a/>" * 62_000
LONGEST_PART = (
    f'<Part>\n  <PartNumber>1</PartNumber>\n  <ETag>"{"a" * 32}"</ETag>\n'
    f"  <ChecksumSHA512>{'A' * 86}==</ChecksumSHA512>\n</Part>\n"
)


def hostile(trick: str, root: str, body: str) -> bytes:
    return HOSTILE[trick].replace("{{", "{").replace("{root}", root).replace("{body}", body).encode()


def refuse(read: Callable[..., object], document: str | bytes) -> None:
    with pytest.raises((MalformedXML, MalformedACLError, MaxMessageLengthExceeded)):
        read(document)


def without_end(root: str) -> Iterator[bytes]:
    """Yield documents of up to 4 MB, one at a time, so that they do not distort a measurement of memory."""
    yield b"<a>" * 1_000_000
    yield b"<%b>" % root.encode() + b"<a>" * 1_000_000
    yield b"<%b>" % root.encode() + b"<a/>" * 900_000 + b"</%b>" % root.encode()
    yield b"<%b>%b</%b>" % (root.encode(), b"x" * 4_000_000, root.encode())
    yield b"<%b>" % root.encode() + b"&#65;" * 700_000 + b"</%b>" % root.encode()
    yield b"<%b " % root.encode() + b"a" * 3_000_000
    yield b"<%b " % root.encode() + b"a='' " * 600_000 + b"/>"


def complete(parts: str) -> tuple[CompletePart, ...]:
    return xml.read.read_complete_multipart_upload(
        f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    )
