"""Iterates over all versions or unfinished multipart uploads of a bucket, one page at a time."""

from __future__ import annotations

from collections.abc import Iterator

from bleepstore.domain.types import Upload, UploadQuery, Version, VersionQuery
from bleepstore.metadata.base import MetadataStore

PAGE_ROWS = 1_000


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


__all__ = ["uploads_of", "versions_of"]
