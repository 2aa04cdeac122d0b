"""Iterates over all buckets, or over a bucket's versions or unfinished multipart uploads, one page at a time."""

from __future__ import annotations

import sys
from collections.abc import Iterator

from bleepstore.domain.types import BucketQuery, Upload, UploadQuery, Version, VersionQuery
from bleepstore.metadata.base import MetadataStore

PAGE_ROWS = 1_000


def bucket_names(metadata: MetadataStore) -> Iterator[str]:
    """Yield the names of all owners' buckets, in order."""
    page = metadata.list_buckets(BucketQuery(None, limit=PAGE_ROWS))
    if not page.entries:  # older plug-ins list buckets only by owner
        yield from sorted(each.bucket for each in metadata.usage(sys.maxsize).largest)
    yield from (each.name for each in page.entries)
    while page.is_truncated:
        page = metadata.list_buckets(BucketQuery(None, after=page.last, limit=PAGE_ROWS))
        yield from (each.name for each in page.entries)


def versions_of(metadata: MetadataStore, bucket: str, prefix: str = "") -> Iterator[Version]:
    """Yield the versions whose keys begin with `prefix`: keys ascending, newest first within a key."""
    after, after_id = "", None
    while True:
        page = metadata.list_versions(
            VersionQuery(bucket, prefix, after=after, after_version_id=after_id, limit=PAGE_ROWS)
        )
        yield from page.entries
        if not page.is_truncated:
            return
        after, after_id = page.last, page.last_id


def uploads_of(metadata: MetadataStore, bucket: str) -> Iterator[Upload]:
    """Yield a bucket's unfinished multipart uploads."""
    after, after_id = "", None
    while True:
        page = metadata.list_uploads(UploadQuery(bucket, after=after, after_upload_id=after_id, limit=PAGE_ROWS))
        yield from page.entries
        if not page.is_truncated:
            return
        after, after_id = page.last, page.last_id
