"""The interface through which `SqlStore` runs read-only statements. Each SQL engine implements it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Protocol

from bleepstore.domain.types import Bucket, Lookup
from bleepstore.metadata.sql.mutation import Params


class Reads(Protocol):
    """Runs read-only statements. Implemented by `Reader` (metadata/sqlite/readers.py) and `remote.RemoteReader`."""

    def bucket(self, name: str) -> Bucket:
        """Return the bucket with this name. Raises: NoSuchBucket."""

    def look_up(self, bucket: str, key: str, version_id: str | None, inline: bool) -> Lookup:
        """Return the bucket and one version of the object. Raises: NoSuchBucket.

        Pass None as `version_id` to get the current version. If there is no such object or version, the result's
        `version` is None.
        """

    def rows(self, sql: str, params: Params) -> list[Any]:
        """Return all rows of a quick statement that reads only a few rows."""

    def scan_rows(self, sql: str, params: Params) -> Sequence[Any]:
        """Run a statement that may be slow because it reads many rows, and return its whole result."""

    def listed_rows(self, sql: str, params: Params) -> Sequence[Any]:
        """Return all rows of a statement that lists buckets, identities or a bucket's contents.

        This is like `scan_rows`, but lets the engine run short listings more cheaply. For example, SQLite runs them in
        the calling thread instead of a thread pool.
        """

    def scan[R](self, function: Callable[..., R], *args: Any) -> R:
        """Call `function(read, *args)` for work that may read many rows, and return its result.

        The function runs its statements through the callback `read(sql, params)`, which returns all rows of a
        statement.
        """
