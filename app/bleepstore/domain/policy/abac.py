"""Attribute-based access control: whether a bucket's policy can test the tags of the bucket.

Source: "Using tags with S3 general purpose buckets", AWS S3 user guide; specs/public-access.md.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from bleepstore.domain.policy.condition_keys import BUCKET_TAGS

DOCUMENT: Final = "abac"  # kind of the bucket's document, which is there while the control is enabled
DISABLED: Final = "Disabled"

_TAGGING: Final = "tagging"  # kind of the document with the bucket's tags, see `bleepstore.core.buckets.crud`


def is_bucket_tag(name: str) -> bool:
    """Return whether a condition key stands for one of the bucket's tags."""
    return name.lower().startswith(BUCKET_TAGS)


def bucket_tag(documents: Mapping[str, str], name: str) -> tuple[str, ...] | None:
    """Return the value of the tag that a condition key names, or None if the bucket does not have it."""
    value = _tags(documents.get(_TAGGING, "[]")).get(name.partition("/")[2])
    return None if value is None else (value,)


@lru_cache(maxsize=256)
def _tags(text: str) -> Mapping[str, str]:
    return dict(json.loads(text))
