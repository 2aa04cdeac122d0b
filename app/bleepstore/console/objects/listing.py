"""Lists objects and versions for the visitor. The listings are authorised as S3's are, but never become XML."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from bleepstore.console import gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.core import iterate, lookup
from bleepstore.core.objects import versions
from bleepstore.core.store import Store
from bleepstore.domain.types import Bucket, Listed, ListedVersion, ListQuery, Page, VersionQuery
from bleepstore.s3.request import S3Request

PAGE_ROWS: Final = 100  # in a table
SCAN_ROWS: Final = 1_000

Query = ListQuery | VersionQuery


class Row(NamedTuple):
    key: str
    entry: Listed | None = None  # None for a folder
    is_deleted: bool = False  # a folder in which every object is deleted


class Rows(NamedTuple):
    rows: list[Row]
    following: str | None  # the next page begins after this position


def run[Q: Query, T](query: Q, read: Callable[[Store, Bucket, Q], T]) -> T:
    """Return the result of `read`, if the visitor may make this query. Raises: Failure."""
    operation, action = (
        ("ListObjectsV2", "s3:ListBucket")
        if isinstance(query, ListQuery)
        else ("ListObjectVersions", "s3:ListBucketVersions")
    )

    def view(request: S3Request) -> T:
        lookup.require_indexed(request.bucket)
        return read(request.store, request.bucket, query)

    return gateway.run(operation, action, target(query), view)


def current(query: ListQuery) -> Page[Listed]:
    return run(query, versions.list_current)


def history(query: VersionQuery) -> Page[ListedVersion]:
    return run(query, versions.list_versions)


def folder_rows(store: Store, bucket: Bucket, query: Query) -> Rows:
    """Read one page of a folder, with its subfolders first. Call this through `run`.

    A VersionQuery adds deleted objects and folders. Its next page skips the last key's other versions.
    """
    page: Page[Listed]
    entries: Sequence[Listed]
    live: Page[Listed]
    if isinstance(query, ListQuery):
        page = live = versions.list_current(store, bucket, query)
        entries = page.entries
    else:
        page = listed = versions.list_versions(store, bucket, query)
        entries = [each for each in listed.entries if each.is_current]
        # Current names are among those with versions, so a page of them reaches at least as far.
        same = ListQuery(query.bucket, query.prefix, query.delimiter, query.after, query.limit, with_owners=False)
        live = versions.list_current(store, bucket, same) if page.common_prefixes else page
    deleted = {*page.common_prefixes} - {*live.common_prefixes}
    folders = [Row(each, is_deleted=each in deleted) for each in page.common_prefixes]
    objects = [Row(each.key, each) for each in entries if each.key != query.prefix]
    return Rows([*folders, *objects], page.last if page.is_truncated else None)


def has_objects(bucket: str, folder: str) -> bool:
    """Return whether the visitor can see that a folder exists."""
    page = attempt(current, ListQuery(bucket, folder, "/", limit=1, with_owners=False))
    return not isinstance(page, Failure) and bool(page.entries or page.common_prefixes)


def below(bucket: str, prefix: str, after: str = "") -> Iterator[Listed]:
    """Yield all objects whose keys begin with `prefix`."""
    return iterate.entries(current, ListQuery(bucket, prefix, after=after, limit=SCAN_ROWS, with_owners=False))


def versions_below(bucket: str, prefix: str, after: str = "") -> Iterator[ListedVersion]:
    return iterate.entries(history, VersionQuery(bucket, prefix, after=after, limit=SCAN_ROWS))


def target(query: Query) -> str:
    """Return a request with the parameters that a policy can test."""
    tested = {"prefix": query.prefix, "delimiter": query.delimiter or None, "max-keys": str(query.limit)}
    return gateway.target(query.bucket, None, tested)
