"""Sorts an origin's listing in a temporary file. Directories have no order, and not every service has S3's."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any, Final

import apsw

from bleepstore import runtime
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.origins.sources.base import Entry

PAGE_ROWS: Final = 1_000
CACHE_KIB: Final = 2_048

_CREATE: Final = f"""
PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA locking_mode = EXCLUSIVE; PRAGMA cache_size = -{CACHE_KIB};
CREATE TABLE entries (key TEXT PRIMARY KEY, size_bytes, modified_ms, token, etag, obstacle) WITHOUT ROWID; BEGIN
"""


class SortedListing:
    """Yields its entries in the order of their keys (I6), as often as it is iterated. Raises: ServiceUnavailable."""

    def __init__(self, directory: str | None) -> None:
        self._directory = directory or tempfile.gettempdir()
        self._connection: apsw.Connection | None = None

    def add(self, entries: Sequence[Entry]) -> None:
        runtime.offload(self._execute, "INSERT OR REPLACE INTO entries VALUES (?, ?, ?, ?, ?, ?)", entries)

    def __iter__(self) -> Iterator[Entry]:
        statement, after = "SELECT * FROM entries WHERE key > ? ORDER BY key LIMIT ?", ""
        while page := runtime.offload(self._execute, statement, [(after, PAGE_ROWS)]):
            yield from map(Entry._make, page)
            after = page[-1][0]

    def close(self) -> None:
        if self._connection is not None:
            runtime.offload(self._connection.close, True)

    def _execute(self, statement: str, bindings: Sequence[tuple[Any, ...]]) -> list[Any]:
        try:
            return (self._connection or self._open()).executemany(statement, bindings).fetchall()
        except (OSError, apsw.Error) as error:
            raise ServiceUnavailable(f"The listing cannot be sorted in {self._directory}: {error}") from None

    def _open(self) -> apsw.Connection:
        fd, path = tempfile.mkstemp(prefix=".origin-listing-", dir=self._directory)
        try:
            self._connection = apsw.Connection(path)
        finally:
            os.unlink(path)  # so that a killed process leaves nothing behind
            os.close(fd)
        self._connection.execute(_CREATE).fetchall()
        return self._connection
