"""Read and render PublicAccessBlockConfiguration."""

from __future__ import annotations

from bleepstore.domain.config.public_access import SWITCHES, PublicAccessBlock
from bleepstore.domain.errors import InvalidRequest, MalformedXML
from bleepstore.s3.xml.limits import CONFIGURATION_MAX_BYTES
from bleepstore.s3.xml.text import boolean, document
from bleepstore.s3.xml.tree import parse

_VALUES = {"true": True, "false": False}


def read_public_access_block(body: bytes) -> PublicAccessBlock:
    """Read the four Block Public Access settings. A missing setting is false, as at AWS.

    Raises: MalformedXML, InvalidRequest (all four are missing).
    """
    root = parse(body, "PublicAccessBlockConfiguration", CONFIGURATION_MAX_BYTES)
    words = [root.word(name) for name in SWITCHES]
    if not any(word is not None for word in words):
        raise InvalidRequest("Must specify at least one configuration.")
    values = [False if word is None else _VALUES.get(word.lower()) for word in words]
    known = [value for value in values if value is not None]
    if len(known) != len(values):
        raise MalformedXML
    return PublicAccessBlock(*known)


def public_access_block(block: PublicAccessBlock) -> bytes:
    switches = (boolean(name, is_on) for name, is_on in zip(SWITCHES, block, strict=True))
    return document("PublicAccessBlockConfiguration", *switches)
