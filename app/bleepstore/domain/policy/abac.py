"""Attribute-based access control (ABAC), which lets a bucket's policy test the bucket's tags.

Source: "Using tags with S3 general purpose buckets", AWS S3 user guide; specs/public-access.md.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final

from bleepstore.domain.policy.condition_keys import BUCKET_TAGS
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, sized_cache

DOCUMENT: Final = "abac"  # key in `Bucket.documents`, present only while ABAC is enabled
DISABLED: Final = "Disabled"

_TAGGING: Final = "tagging"  # key of the bucket's tags in `Bucket.documents`; see `bleepstore.core.buckets.crud`


def is_bucket_tag(name: str) -> bool:
    """Return whether a condition key refers to a bucket tag."""
    return name.lower().startswith(BUCKET_TAGS)


def bucket_tag(documents: Mapping[str, str], name: str) -> tuple[str, ...] | None:
    """Return the value of the bucket tag that the condition key `name` refers to, or None if there is no such tag."""
    value = _tags(documents.get(_TAGGING, "[]")).get(name.partition("/")[2])
    return None if value is None else (value,)


@sized_cache(DOCUMENTS_MAX_BYTES)
def _tags(text: str) -> Mapping[str, str]:
    return dict(json.loads(text))
