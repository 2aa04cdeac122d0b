"""Read and render PublicAccessBlockConfiguration."""

from __future__ import annotations

from bleepstore.domain.config.public_access import SWITCHES, PublicAccessBlock
from bleepstore.domain.errors import InvalidRequest
from bleepstore.domain.xml_text import boolean, document
from bleepstore.s3.xml.read import read_boolean
from bleepstore.s3.xml.tree import parse


def read_public_access_block(body: bytes) -> PublicAccessBlock:
    """Read the four Block Public Access settings. A missing setting is false, as at AWS.

    Raises: MalformedXML, InvalidRequest (all four are missing).
    """
    root = parse(body, "PublicAccessBlockConfiguration")
    words = [root.word(name) for name in SWITCHES]
    if not any(word is not None for word in words):
        raise InvalidRequest("Must specify at least one configuration.")
    return PublicAccessBlock(*map(read_boolean, words))


def public_access_block(block: PublicAccessBlock) -> bytes:
    switches = (boolean(name, is_on) for name, is_on in zip(SWITCHES, block, strict=True))
    return document("PublicAccessBlockConfiguration", *switches)
