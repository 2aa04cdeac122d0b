"""Data types for listings: the queries, the entries and the pages that hold them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

from bleepstore.util.frozen import frozen_dataclass


@frozen_dataclass
class BucketQuery:
    """A query for up to `limit` buckets whose names start with `prefix` and sort after `after`, in name order.

    If `owner_id` is None, the buckets of all owners are listed.
    """

    owner_id: str | None
    prefix: str = ""
    after: str = ""
    limit: int = 10_000
    region: str | None = None


@frozen_dataclass
class ListQuery:
    """A query for a bucket's current objects, ordered by the UTF-8 bytes of their keys. Delete markers are not listed.

    A page has at most `limit` entries and common prefixes in total. A limit of 0 returns an empty page that is not
    truncated.

    Keys that contain `delimiter` after the prefix are rolled up into common prefixes, which end with the delimiter.
    Only keys greater than `after` are listed. If `after` is itself a common prefix of this query, all keys under it are
    skipped.

    If `with_owners` is false, an engine may omit `owner_id` from `Listed` entries, which can save one read per entry.
    Full `Version` rows always include `owner_id`.

    A request that has just read the bucket may give its id, which saves an engine from reading it again. If the bucket
    has been deleted since, the page may then show it as it was at its deletion.
    """

    bucket: str
    prefix: str = ""
    delimiter: str = ""
    after: str = ""
    limit: int = 1000
    with_owners: bool = True
    bucket_id: int | None = None


@frozen_dataclass
class VersionQuery:
    """A query for all versions in a bucket. The fields are as in `ListQuery`.

    If `after_version_id` is set, the listing resumes after that version of the key `after`.
    """

    bucket: str
    prefix: str = ""
    delimiter: str = ""
    after: str = ""
    after_version_id: str | None = None
    limit: int = 1000
    bucket_id: int | None = None


@frozen_dataclass
class UploadQuery:
    """A query for a bucket's open multipart uploads. The fields are as in `ListQuery`.

    The uploads of one key are ordered by creation time and id. If `after_upload_id` is set, the listing resumes after
    that upload of the key `after`.
    """

    bucket: str
    prefix: str = ""
    delimiter: str = ""
    after: str = ""
    after_upload_id: str | None = None
    limit: int = 1000
    bucket_id: int | None = None


class Listed(Protocol):
    """The properties that every entry of an object listing has.

    A `Version` satisfies this protocol. An engine may instead return its own row type that has only these properties.
    """

    @property
    def key(self) -> str: ...
    @property
    def modified_ms(self) -> int: ...
    @property
    def size_bytes(self) -> int: ...
    @property
    def etag(self) -> str: ...
    @property
    def checksum_algorithm(self) -> str | None: ...
    @property
    def checksum_type(self) -> str | None: ...
    @property
    def storage_class(self) -> str: ...
    @property
    def owner_id(self) -> str: ...


class ListedVersion(Listed, Protocol):
    """An entry in a version listing."""

    @property
    def version_id(self) -> str: ...
    @property
    def is_current(self) -> bool: ...
    @property
    def is_delete_marker(self) -> bool: ...


@dataclass(frozen=True, slots=True)
class Page[T]:
    """One page of a listing. Entries and common prefixes are each sorted, and together do not exceed the query's limit.

    `is_truncated` is true only if more results exist. `last` is the page's last key or common prefix: pass it as
    `after` to get the next page. `last_id` is the version id or upload id of the last entry, if the listing has such
    ids and the page does not end with a common prefix.
    """

    entries: tuple[T, ...]
    common_prefixes: tuple[str, ...] = ()
    is_truncated: bool = False
    last: str = ""
    last_id: str | None = None
