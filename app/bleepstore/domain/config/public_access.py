"""The public access block of a bucket: four switches that overrule public ACLs and public policies.

It is stored as a JSON object with the names that AWS gives the switches, and is absent unless somebody sets it.
Source: "Blocking public access to your Amazon S3 storage", AWS S3 user guide; specs/public-access.md.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import lru_cache
from typing import Final, NamedTuple

DOCUMENT: Final = "public_access_block"  # kind of the bucket's document


class PublicAccessBlock(NamedTuple):
    """The first and the third switch concern what is put from now on, the other two what is there already."""

    blocks_public_acls: bool = False
    ignores_public_acls: bool = False
    blocks_public_policy: bool = False
    restricts_public_buckets: bool = False


# AWS's names, in the order of the fields.
SWITCHES: Final = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
_NOTHING: Final = PublicAccessBlock()


def block_of(documents: Mapping[str, str]) -> PublicAccessBlock:
    """Return the block among a bucket's documents. Without one, nothing is blocked."""
    text = documents.get(DOCUMENT)
    return _NOTHING if text is None else load(text)


def dump(block: PublicAccessBlock) -> str:
    return json.dumps(dict(zip(SWITCHES, block, strict=True)), separators=(",", ":"))


@lru_cache(maxsize=16)  # the number of different blocks
def load(text: str) -> PublicAccessBlock:
    stored = json.loads(text)
    return PublicAccessBlock(*(stored[name] for name in SWITCHES))
