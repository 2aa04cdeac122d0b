"""The usage of a store as its users know it. The engines count a trash as a bucket, so this sets the trashes apart."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Final

from bleepstore.core import iterate
from bleepstore.core.lookup import find_bucket
from bleepstore.domain.config.names import TRASH_OF, TRASH_SUFFIX
from bleepstore.domain.types import Usage
from bleepstore.metadata.base import MetadataStore
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.trash import settings
    from bleepstore.domain import trash as records
else:
    records = LazyModule("bleepstore.domain.trash")
    settings = LazyModule("bleepstore.core.trash.settings")

LIMITS_MAX: Final = 1_000  # a scrape reads the limits of this many of the largest trashes


def read_usage(metadata: MetadataStore, largest: int) -> Usage:
    """Do what `MetadataStore.usage` does, but count the trashes only in `trash_bytes`. This blocks."""
    names = set(iterate.names(partial(metadata.configured, TRASH_OF), iterate.PAGE_ROWS))
    if not names:
        return metadata.usage(largest)
    found = metadata.usage(sys.maxsize)
    buckets = [each for each in found.largest if each.bucket not in names]
    trashes = [each for each in found.largest if each.bucket in names]
    return replace(
        found,
        buckets=found.buckets - len(trashes),
        objects=found.objects - sum(each.objects for each in trashes),
        versions=found.versions - sum(each.versions for each in trashes),
        size_bytes=found.size_bytes - sum(each.size_bytes for each in trashes),
        largest=tuple(buckets[:largest]),
        trash_bytes={_bucket_of(metadata, each.bucket): each.size_bytes for each in trashes},
    )


def trash_limits(metadata: MetadataStore, usage: Usage) -> Iterator[tuple[str, int]]:
    """Yield each bucket that refuses uploads above some size of its trash, with that size. This blocks."""
    for name in islice(usage.trash_bytes, LIMITS_MAX):
        bucket = find_bucket(metadata, name)
        if bucket is not None and (max_bytes := settings.max_bytes_of(bucket)) is not None:
            yield name, max_bytes


def _bucket_of(metadata: MetadataStore, trash: str) -> str:
    """Return the name of the bucket that a trash belongs to. Only a shortened name has to be looked up."""
    name = trash.removesuffix(TRASH_SUFFIX)
    found = None if records.trash_name(name) == trash else find_bucket(metadata, trash)
    record = found and records.trash_in(found)
    return record.bucket if record else name
