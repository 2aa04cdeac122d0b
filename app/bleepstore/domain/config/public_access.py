"""A bucket's public access block: four settings that override public ACLs and public policies.

It is stored as a JSON object under AWS's names for the settings. A bucket has none by default, except with
`bleepstore server`.
Source: "Blocking public access to your Amazon S3 storage", AWS S3 user guide; specs/public-access.md.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import lru_cache
from typing import Final, NamedTuple

DOCUMENT: Final = "public_access_block"  # key in `Bucket.documents`


class PublicAccessBlock(NamedTuple):
    """The four settings of a bucket's public access block.

    The two `blocks_…` settings reject requests that set a public ACL or policy. The other two stop existing public ACLs
    and policies from granting public access.
    """

    blocks_public_acls: bool = False
    ignores_public_acls: bool = False
    blocks_public_policy: bool = False
    restricts_public_buckets: bool = False


# AWS's names for the settings, in field order.
SWITCHES: Final = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
_NOTHING: Final = PublicAccessBlock()
# MinIO accepts ACLs and ignores them, so an application may send `public-read` with objects that must stay private.
AS_IN_MINIO: Final = PublicAccessBlock(ignores_public_acls=True)
BLOCKS_ALL: Final = PublicAccessBlock(True, True, True, True)


def block_of(documents: Mapping[str, str]) -> PublicAccessBlock:
    """Return a bucket's public access block, or one that blocks nothing if the bucket has none."""
    text = documents.get(DOCUMENT)
    return _NOTHING if text is None else load(text)


def dump(block: PublicAccessBlock) -> str:
    return json.dumps(dict(zip(SWITCHES, block, strict=True)), separators=(",", ":"))


@lru_cache(maxsize=16)  # four booleans have 16 combinations
def load(text: str) -> PublicAccessBlock:
    stored = json.loads(text)
    return PublicAccessBlock(*(stored[name] for name in SWITCHES))
