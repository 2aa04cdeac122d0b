"""Sorts an origin's listing in a temporary file. Directories and some services do not list in S3's order."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator, Sequence
from heapq import merge
from typing import Any, Final

import apsw

from bleepstore import runtime
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.origins.sources.entry import Entry

RUN_ROWS: Final = 20_000  # the rows of one sorted run, which fits in SQLite's cache; iteration merges the runs
MERGED_ROWS: Final = 5_000  # the rows in memory during a merge, divided among the runs
PAGE_ROWS_MIN: Final = 20
CACHE_KIB: Final = 2_048

_CREATE: Final = f"""
PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA locking_mode = EXCLUSIVE; PRAGMA cache_size = -{CACHE_KIB};
CREATE TABLE entries (key TEXT, size_bytes, modified_ms, token, etag, obstacle, run, PRIMARY KEY (run, key))
WITHOUT ROWID; BEGIN
"""
_PAGE: Final = f"SELECT {', '.join(Entry._fields)} FROM entries WHERE run = ? AND key > ? ORDER BY key LIMIT ?"  # noqa: S608


class SortedListing:
    """A listing that can be iterated repeatedly, in key order (I6). The methods raise ServiceUnavailable."""

    def __init__(self, directory: str | None) -> None:
        self._directory = directory or tempfile.gettempdir()
        self._connection: apsw.Connection | None = None
        self._count = 0

    def add(self, entries: Sequence[Entry]) -> None:
        rows = [(*each, number // RUN_ROWS) for number, each in enumerate(entries, self._count)]
        runtime.offload(self._execute, "INSERT OR REPLACE INTO entries VALUES (?, ?, ?, ?, ?, ?, ?)", rows)
        self._count += len(rows)

    def __iter__(self) -> Iterator[Entry]:
        runs = self._count // RUN_ROWS + 1
        last_key = ""
        for row in merge(*(self._rows_of(run, max(MERGED_ROWS // runs, PAGE_ROWS_MIN)) for run in range(runs))):
            if row[0] != last_key:  # a changing origin may list a key twice
                last_key = row[0]
                yield Entry._make(row)

    def close(self) -> None:
        if self._connection is not None:
            runtime.offload(self._connection.close, True)

    def _rows_of(self, run: int, page_rows: int) -> Iterator[tuple[Any, ...]]:
        after = ""
        while page := runtime.offload(self._execute, _PAGE, [(run, after, page_rows)]):
            yield from page
            after = page[-1][0]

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
