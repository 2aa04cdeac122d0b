"""Lists objects and versions for the visitor. The listings are authorised as S3's are, but never become XML."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from bleepstore.console import gateway
from bleepstore.core.objects import versions
from bleepstore.domain.types import Listed, ListedVersion, ListQuery, Page, VersionQuery

PAGE_ROWS: Final = 100  # in a table
SCAN_ROWS: Final = 1_000


def current(query: ListQuery) -> Page[Listed]:
    return gateway.run(
        "ListObjectsV2", "s3:ListBucket", target(query), lambda request: versions.list_current(request.store, query)
    )


def history(query: VersionQuery) -> Page[ListedVersion]:
    return gateway.run(
        "ListObjectVersions",
        "s3:ListBucketVersions",
        target(query),
        lambda request: versions.list_versions(request.store, query),
    )


def below(bucket: str, prefix: str, after: str = "") -> Iterator[Listed]:
    """Yield all objects whose keys begin with `prefix`."""
    while True:
        page = current(ListQuery(bucket, prefix, after=after, limit=SCAN_ROWS, with_owners=False))
        yield from page.entries
        if not page.is_truncated:
            return
        after = page.last


def versions_below(bucket: str, prefix: str, after: str = "") -> Iterator[ListedVersion]:
    after_id = None
    while True:
        page = history(VersionQuery(bucket, prefix, "", after, after_id, SCAN_ROWS))
        yield from page.entries
        if not page.is_truncated:
            return
        after, after_id = page.last, page.last_id


def target(query: ListQuery | VersionQuery) -> str:
    """Return a request with the parameters that a policy can test."""
    tested = {"prefix": query.prefix, "delimiter": query.delimiter or None, "max-keys": str(query.limit)}
    return gateway.target(query.bucket, None, tested)
