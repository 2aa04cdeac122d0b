"""What the readers of all formats share."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

import duckdb

from bleepstore.domain.errors import S3Error
from bleepstore.select.sql.tables import Table
from bleepstore.select.sql.values import literal

FIRST_BATCH_BYTES: Final = 256 << 10  # small, so that a query with LIMIT reads little
BATCH_BYTES: Final = 8 << 20
MEMORY_FILES_SHARE: Final = 0.25  # of a query's memory; the rest is for its heap


@dataclass(slots=True)
class Source:
    """The object. `fetch` takes the fields of `protocol.RANGE`."""

    fetch: Callable[[int, int, int], bytes]
    size_bytes: int
    scanned_bytes: int = 0
    processed_bytes: int = 0  # after decompression


@dataclass(frozen=True, slots=True)
class Session:
    """A connection to DuckDB for one thread, and the anonymous file in memory through which it receives batches."""

    cursor: duckdb.DuckDBPyConnection
    fd: int
    file_name: str

    @property
    def path(self) -> str:
        """The file's path, as an SQL literal."""
        return literal(self.file_name)

    def load(self, data: bytes) -> None:
        os.ftruncate(self.fd, len(data))
        self.write(data, 0)

    def write(self, data: bytes, offset: int) -> None:
        if os.pwrite(self.fd, data, offset) != len(data):
            raise MemoryError


class BadValue(Exception):
    """The statement fails on the record with this index in a batch. The batch's reader knows where that record is."""

    def __init__(self, error: S3Error, index: int) -> None:
        self.error, self.index, self.reason = type(error), index, error.message.rstrip(".!")


# Runs the statement on a relation, which is given as the SQL of a FROM clause. Raises: BadValue.
Scan = Callable[[Session, Table, str], Iterator[Any]]
# A generator that loads records into the session, and yields the results of scanning them. A reader produces at least
# one batch, even for an empty object.
Batch = Callable[[Session, Scan], Iterator[Any]]


def batch_sizes() -> Iterator[int]:
    yield FIRST_BATCH_BYTES
    while True:
        yield BATCH_BYTES
