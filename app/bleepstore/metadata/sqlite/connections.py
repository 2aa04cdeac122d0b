"""Connections to the database file, and a pool of read connections.

Only SQLite may open the database file and its -shm file. If other code opened and closed one of them, POSIX would
release all locks that this process holds on that file, including SQLite's. File sizes therefore come from os.stat.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from itertools import repeat
from typing import Final

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sql.schema import SCHEMA_VERSION
from bleepstore.metadata.sqlite import checksums
from bleepstore.runtime.back_off import retry

PAGE_SIZE_BYTES: Final = 4_096  # of new database files
POINT_CACHE_KIB: Final = 8_192
WRITER_CACHE_KIB: Final = 4_096  # holds the pages that a full group of writes changes, even if its keys are scattered
OTHER_CACHE_KIB: Final = 2_048
IDLE_READERS_MAX: Final = 4
STATEMENTS_MAX: Final = 256  # prepared statements cached per connection: enough for all of ours
OPEN_WAIT_MS: Final = 5_000
BUSY_TRIES_MAX: Final = 200
BUSY_NAP_S: Final = 0.01


class SchemaMismatch(ServiceUnavailable):
    """The file's schema version is not the current one: it was not migrated, or a newer release migrated it."""


class SchemaOutdated(SchemaMismatch):
    """The file has an older schema. Starting the server migrates it."""


def open_writer(path: str, synchronous: str, vfs: str | None = None) -> apsw.Connection:
    """Return a write connection that has no busy timeout and no automatic checkpoints.

    It needs no busy timeout because writers wait for each other in `FairWriteLock`. `synchronous` is "full" or
    "normal". `vfs` selects a VFS other than the default.

    Raises: SchemaMismatch, apsw.Error.
    """
    connection = _open(path, WRITER_CACHE_KIB, vfs)
    connection.execute("PRAGMA wal_autocheckpoint = 0")
    connection.execute("PRAGMA synchronous = NORMAL" if synchronous == "normal" else "PRAGMA synchronous = FULL")
    return connection


def sync_log(connection: apsw.Connection) -> None:
    """Make all earlier commits durable, on a connection with `synchronous = NORMAL`. Call it outside a transaction."""
    connection.execute("PRAGMA synchronous = FULL")
    try:
        # A commit that writes a page also syncs everything before that page in the log. SQLite writes no page if
        # nothing changes, so change a scratch column of `plan`, whose value no later mutation reads.
        connection.execute("BEGIN IMMEDIATE")
        connection.execute("UPDATE plan SET modified_ms = ifnull(modified_ms, 0) + 1")
        connection.execute("COMMIT")
    finally:
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        connection.execute("PRAGMA synchronous = NORMAL")


def open_reader(path: str, cache_kib: int) -> apsw.Connection:
    """Return a connection that only reads and never waits for a lock. Raises: SchemaMismatch, apsw.Error."""
    # It is opened read-write so that it can recover the WAL after a crash. query_only keeps it from writing.
    connection = _open(path, cache_kib)
    connection.execute("PRAGMA wal_autocheckpoint = 0")
    connection.execute("PRAGMA query_only = ON")
    return connection


def _open(path: str, cache_kib: int, vfs: str | None = None) -> apsw.Connection:
    checksums.load()
    connection = apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE, vfs=vfs, statementcachesize=STATEMENTS_MAX)
    connection.pragma("fullfsync", True)  # only macOS needs this, to flush the drive's cache
    # After a crash the first of several workers recovers the WAL, and the others wait for it here.
    connection.set_busy_timeout(OPEN_WAIT_MS)
    # Enable the query planner stability guarantee. Without it, a SQLite build with STAT4 replans a statement for every
    # bound value that might affect the use of a partial index. A point read then takes 22 µs instead of 5, and the plan
    # statement of a publish takes 141 µs instead of 9.
    connection.config(apsw.SQLITE_DBCONFIG_ENABLE_QPSG, 1)
    # Do not use mmap: an unreadable page on a failing disk would cause SIGBUS instead of an error.
    for pragma in ("mmap_size = 0", "temp_store = MEMORY", "foreign_keys = OFF", "trusted_schema = OFF"):
        connection.execute(f"PRAGMA {pragma}")
    connection.execute(f"PRAGMA cache_size = -{cache_kib}")
    check_schema(path, schema_version(connection))
    checksums.require(path, connection)
    connection.set_busy_timeout(0)
    return connection


def schema_version(connection: apsw.Connection) -> int:
    return int(connection.execute("PRAGMA user_version").get)


def has_commit_log(connection: apsw.Connection) -> bool:
    """Return whether this is the database of a tiered store (commit_log.py)."""
    return connection.table_exists("main", "tier_log")


def check_schema(path: str, version: int) -> None:
    """Check that `version` is the current schema version. Raises: SchemaMismatch."""
    if version > SCHEMA_VERSION:
        raise SchemaMismatch(
            f"{path} was written by a newer BleepStore (schema {version}; this one knows {SCHEMA_VERSION}). "
            "Run that version, or restore a backup from before the upgrade."
        )
    if version < SCHEMA_VERSION:
        raise SchemaOutdated(
            f"{path} has schema {version}, this BleepStore works with {SCHEMA_VERSION}. "
            "Start the server once: it converts the file."
        )


def retry_while_busy[T](read: Callable[[], T]) -> T:
    """Call `read`, and retry for up to two seconds while another process recovers the WAL."""
    return retry(read, apsw.BusyError, repeat(BUSY_NAP_S, BUSY_TRIES_MAX - 1))


class Readers:
    """A pool of read connections, each used by one thread at a time.

    A caller must fetch all rows of every query, because an open cursor would keep the connection on an old snapshot of
    the database (see invariant I8 in app/DESIGN.md). Once a query has finished, the connection's next query sees the
    latest commits.
    """

    def __init__(self, path: str, cache_kib: int) -> None:
        self._path = path
        self._cache_kib = cache_kib
        self._idle: list[apsw.Connection] = []
        self._long: dict[apsw.Connection, float] = {}

    def borrow(self) -> apsw.Connection:
        """Return a connection for short reads. The caller must always pass it to `give_back`, even after an error."""
        try:
            return self._idle.pop()  # atomic; the most recently used connection has a warm cache
        except IndexError:
            return open_reader(self._path, self._cache_kib)

    def give_back(self, connection: apsw.Connection) -> None:
        if len(self._idle) < IDLE_READERS_MAX:
            self._idle.append(connection)
        else:
            connection.close()

    @contextmanager
    def long(self) -> Iterator[apsw.Connection]:
        """Yield a connection for a long read, which `interrupt` can abort."""
        connection = self.borrow()
        self._long[connection] = time.monotonic()
        try:
            yield connection
        finally:
            del self._long[connection]
            self.give_back(connection)

    def interrupt(self, older_than_s: float) -> int:
        """Abort the long reads that began more than `older_than_s` ago, and return how many there were. Thread-safe."""
        now, count = time.monotonic(), 0
        for connection, began in list(self._long.items()):
            if now - began > older_than_s:
                connection.interrupt()
                count += 1
        return count

    def close(self, before_checkpoint: Callable[[apsw.Connection], object] = id) -> None:
        """Close the connections. If `before_checkpoint` raises an error, the last one leaves the log as it is."""
        while self._idle:
            with closing(self._idle.pop()) as connection:
                try:
                    if not self._idle:
                        before_checkpoint(connection)
                except apsw.Error, OSError:
                    connection.config(apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
