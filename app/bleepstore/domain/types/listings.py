"""Data types for listings: the queries, the entries and the pages that hold them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Generic, Protocol, TypeVar

T_co = TypeVar("T_co", covariant=True)


@dataclass(frozen=True, slots=True)
class BucketQuery:
    """Buckets by name: at most `limit` that begin with `prefix` and sort after `after`. `owner_id` None: of all owners."""

    owner_id: str | None
    prefix: str = ""
    after: str = ""
    limit: int = 10_000
    region: str | None = None


@dataclass(frozen=True, slots=True)
class ListQuery:
    """The current objects of a bucket in key order (I6), without delete markers: at most `limit` entries and prefixes.

    With a delimiter, all keys that contain it after the prefix are combined into common prefixes, which end with the
    delimiter. Only keys > `after` are listed. If `after` is itself a common prefix of this query, all keys under it are
    skipped. A limit of 0 gives an empty page that is not truncated.

    `with_owners` says whether the entries of a brief page need their `owner_id`, which may cost one read for each.
    Whole rows always have it.
    """

    bucket: str
    prefix: str = ""
    delimiter: str = ""
    after: str = ""
    limit: int = 1000
    with_owners: bool = True


@dataclass(frozen=True, slots=True)
class VersionQuery:
    """Like `ListQuery`, for all versions.

    With `after_version_id`, the page continues in key `after`, behind that version.
    """

    bucket: str
    prefix: str = ""
    delimiter: str = ""
    after: str = ""
    after_version_id: str | None = None
    limit: int = 1000


@dataclass(frozen=True, slots=True)
class UploadQuery:
    """Like `ListQuery`, for open uploads. Those of one key are ordered by creation time and id.

    With `after_upload_id`, the page continues in key `after`, behind that upload.
    """

    bucket: str
    prefix: str = ""
    delimiter: str = ""
    after: str = ""
    after_upload_id: str | None = None
    limit: int = 1000


class Listed(Protocol):
    """What a listing shows of a current object. Either a `Version` or an engine's own row with fewer fields."""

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
    """What a listing of versions shows of each version."""

    @property
    def version_id(self) -> str: ...
    @property
    def is_current(self) -> bool: ...
    @property
    def is_delete_marker(self) -> bool: ...


@dataclass(frozen=True, slots=True)
class Page(Generic[T_co]):
    """Entries and common prefixes of one page, each in order; together at most as many as the query's limit.

    `is_truncated` is exact. `last` is the last key or common prefix of the page, and `after` for the next page.
    `last_id` is the version or upload id that belongs to `last`, if the page ended with an entry and the listing has
    ids.
    """

    entries: tuple[T_co, ...]
    common_prefixes: tuple[str, ...] = ()
    is_truncated: bool = False
    last: str = ""
    last_id: str | None = None
