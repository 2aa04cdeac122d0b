"""Iterates over buckets, versions, unfinished uploads, parts and records, one page at a time."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from bleepstore.domain.multipart import PART_NUMBER_MAX
from bleepstore.domain.types import BucketQuery, ListQuery, Page, Part, Upload, UploadQuery, Version, VersionQuery
from bleepstore.metadata.base import MetadataStore

PAGE_ROWS = 1_000


def pages[Query: (BucketQuery, ListQuery, VersionQuery, UploadQuery), Entry](
    list_page: Callable[[Query], Page[Entry]], query: Query
) -> Iterator[Sequence[Entry]]:
    """Yield the entries of each page of a listing, beginning at `query`. A page is read only when it is needed."""
    while True:
        page = list_page(query)
        yield page.entries
        if not page.is_truncated:
            return
        query = replace(query, after=page.last)
        if isinstance(query, VersionQuery):
            query = replace(query, after_version_id=page.last_id)  # type: ignore[call-arg]  # no query has two types
        elif isinstance(query, UploadQuery):
            query = replace(query, after_upload_id=page.last_id)  # type: ignore[call-arg]  # no query has two types


def entries[Query: (BucketQuery, ListQuery, VersionQuery, UploadQuery), Entry](
    list_page: Callable[[Query], Page[Entry]], query: Query
) -> Iterator[Entry]:
    """Yield all entries of a listing, beginning at `query`."""
    for page in pages(list_page, query):
        yield from page


def page_of_key(metadata: MetadataStore, query: VersionQuery) -> Page[Version]:
    """Like `MetadataStore.list_versions`, but only for the key that equals the query's prefix."""
    page = metadata.list_versions(query)
    own = tuple(each for each in page.entries if each.key == query.prefix)
    return page if len(own) == len(page.entries) else Page(own)


def bucket_names(metadata: MetadataStore) -> Iterator[str]:
    """Yield the names of all owners' buckets, in order."""
    return (each.name for each in entries(metadata.list_buckets, BucketQuery(None, limit=PAGE_ROWS)))


def names(read: Callable[[str, int], Sequence[str]], page_rows: int, after: str = "") -> Iterator[str]:
    """Yield the names that `read(after, limit)` lists in ascending order."""
    while page := read(after, page_rows):
        yield from page
        after = page[-1]


def identities_of(metadata: MetadataStore, kind: str, page_rows: int, after: str = "") -> Iterator[tuple[str, str]]:
    """Yield the name and the text of every record of one kind, in name order."""
    while True:
        page = metadata.identities(kind, after, page_rows)
        yield from page
        if len(page) < page_rows:
            return
        after = page[-1][0]


def versions_of(metadata: MetadataStore, bucket: str, prefix: str = "") -> Iterator[Version]:
    """Yield the versions whose keys begin with `prefix`: keys ascending, newest first within a key."""
    return entries(metadata.list_versions, VersionQuery(bucket, prefix, limit=PAGE_ROWS))


def uploads_of(metadata: MetadataStore, bucket: str) -> Iterator[Upload]:
    """Yield a bucket's unfinished multipart uploads."""
    return entries(metadata.list_uploads, UploadQuery(bucket, limit=PAGE_ROWS))


def parts_of(metadata: MetadataStore, upload_id: str, first: int = 1, last: int = PART_NUMBER_MAX) -> Iterator[Part]:
    """Yield an upload's parts with numbers from `first` to `last`, in ascending order."""
    while first <= last and (page := metadata.parts(upload_id, first, last, PAGE_ROWS)):
        yield from page
        first = page[-1].number + 1
