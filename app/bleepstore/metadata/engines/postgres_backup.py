"""Backs up and restores the metadata in PostgreSQL. Each takes one transaction, on a connection of its own.

The backup's transaction reads a snapshot, and blocks no writer. The restore's transaction replaces all rows, so a
restore that is interrupted changes nothing.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from functools import partial
from typing import Final, Protocol

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import EditNotes, MetadataCopy
from bleepstore.metadata.engines import postgres_statements as statements
from bleepstore.metadata.engines.postgres_pool import Connection
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.backup import Scan, from_sqlite, to_sqlite
from bleepstore.metadata.sqlite import snapshot
from bleepstore.metadata.sqlite.wal_check import open_without_log

REPLY_MAX_S: Final = 600  # the commit of a restore may have to wait until a standby has all the rows
BATCH_ROWS_MAX: Final = 5_000
BATCH_MAX_BYTES: Final = 2 << 20

_SNAPSHOT: Final = b"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY"
# This lock excludes readers too. A commit that had passed its checks before the restore could otherwise apply after it.
_LOCK: Final = "LOCK TABLE {schema}.rows IN ACCESS EXCLUSIVE MODE"
_CLEAR: Final = "DELETE FROM {schema}.rows"
_INSERT: Final = """
INSERT INTO {schema}.rows (scope, key, value, token)
SELECT *, (SELECT nextval({tokens})) FROM unnest(%b::bytea[], %b::bytea[], %b::bytea[])
"""
# The size of the table would count dead rows, and count large values as compressed.
_SIZE: Final = "SELECT coalesce(sum(octet_length(key) + octet_length(value)), 0)::bigint FROM {schema}.rows"
_AFTER_ALL_KEYS: Final = b"\xff"


class Database(Protocol):
    """The part of `PostgresKeyspace` that backups use."""

    value_max_bytes: int

    def prepare(self) -> None: ...

    def statement(self, text: str) -> bytes: ...

    def own_connection(self, reply_max_s: int) -> AbstractContextManager[Connection]: ...


def copy(keyspace: Database, path: str, progress: Callable[[float], object]) -> MetadataCopy:
    """Write a snapshot to the new file `path`, as a database of the SQLite engine. Raises: ServiceUnavailable."""
    with _transaction(keyspace) as (connection, scan):
        connection.rows(_SNAPSHOT)
        return to_sqlite.write(scan, path, progress)


def size_bytes(keyspace: Database) -> int:
    """Return the total size of all keys and values. Raises: ServiceUnavailable."""
    with _transaction(keyspace) as (connection, _):
        return int(connection.rows(keyspace.statement(_SIZE))[0][0])


def restore(
    keyspace: Database,
    pieces: Iterable[bytes],
    edit_notes: EditNotes,
    scratch: str | None,
    default_buckets: Collection[str],
) -> None:
    """Replace the rows of an unused store by a snapshot of the SQLite engine, atomically.

    The directory `scratch` needs room for the snapshot. Raises: SchemaMismatch, ServiceUnavailable.
    """
    with tempfile.TemporaryDirectory(prefix="restore-", dir=scratch) as directory:
        path = os.path.join(directory, "snapshot.db")
        snapshot.restore(path, pieces, edit_notes)
        keyspace.prepare()
        try:
            with closing(open_without_log(path)) as source, _transaction(keyspace) as (connection, scan):
                connection.rows(keyspace.statement(_LOCK))
                _require_unused(scan, default_buckets)
                connection.rows(keyspace.statement(_CLEAR))
                for batch in _batches(from_sqlite.Reader(source, keyspace.value_max_bytes).rows()):
                    connection.rows(keyspace.statement(_INSERT), *map(list, zip(*batch, strict=True)))
        except apsw.Error as error:
            raise ServiceUnavailable(f"The metadata in {path} could not be read: {error}") from error


def require_unused(keyspace: Database, default_buckets: Collection[str]) -> None:
    """Raise ServiceUnavailable if the store has anything that its servers do not create by themselves."""
    keyspace.prepare()
    with _transaction(keyspace) as (_, scan):
        _require_unused(scan, default_buckets)


def _require_unused(scan: Scan, default_buckets: Collection[str]) -> None:
    if not from_sqlite.is_unused(scan, default_buckets):
        raise ServiceUnavailable(
            "The metadata in PostgreSQL has buckets or users already. Restore into a new database, or choose another "
            "metadata.postgres.schema, and run its servers without server.state_file, --origin and attach_as until then."
        )


@contextmanager
def _transaction(keyspace: Database) -> Iterator[tuple[Connection, Scan]]:
    with keyspace.own_connection(REPLY_MAX_S) as connection, connection.raw.transaction():
        yield connection, partial(_scan, connection, keyspace.statement(statements.SCAN))


def _scan(
    connection: Connection, query: bytes, scope: bytes, prefix: bytes, page: int
) -> Iterator[tuple[bytes, bytes]]:
    start, end = prefix, layout.prefix_end(prefix) if prefix else _AFTER_ALL_KEYS
    while True:
        found = connection.rows(query, scope, start, end, page)
        yield from ((key[len(prefix) :], value) for key, value, _ in found)
        if len(found) < page:
            return
        start = found[-1][0] + b"\x00"


def _batches(rows: Iterable[from_sqlite.Row]) -> Iterator[list[from_sqlite.Row]]:
    batch: list[from_sqlite.Row] = []
    size_bytes = 0
    for row in rows:
        if len(batch) == BATCH_ROWS_MAX or size_bytes >= BATCH_MAX_BYTES:
            yield batch
            batch, size_bytes = [], 0
        batch.append(row)
        size_bytes += sum(map(len, row))
    yield batch
