"""Creates the database file and migrates its schema.

The caller must hold an exclusive lock on the data directory (`<data>/.lock`). It is safe to kill the process at any
point, because the next start repeats the work.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable, Sequence
from contextlib import closing, suppress

import apsw

from bleepstore.metadata.base import STORE_ID_BYTES, STORE_NOTE
from bleepstore.metadata.sql.properties import KEEP_NOTE
from bleepstore.metadata.sql.schema import MIGRATIONS, SCHEMA_VERSION
from bleepstore.metadata.sqlite import checksums, rewrite_checksums, wal_check
from bleepstore.metadata.sqlite.connections import PAGE_SIZE_BYTES, check_schema, schema_version
from bleepstore.metadata.sqlite.failures import record_damage
from bleepstore.metadata.sqlite.first_open import require_sound_log
from bleepstore.metadata.sqlite.open_files import OWN_SUFFIXES, SQLITE_SUFFIXES
from bleepstore.metadata.sqlite.state import StateFile, StateRecord
from bleepstore.util import file_modes, sqlite_files
from bleepstore.util.durable_files import sync_directory

Prepare = Callable[[apsw.Connection], object]


def migrate(
    path: str,
    migrations: Sequence[Sequence[str]] = MIGRATIONS,
    prepare: Prepare | None = None,
    *,
    is_synced: bool = False,
) -> None:
    """Create the database file if there is none, and migrate it to the newest schema.

    Each migration is one transaction, except that a new database gets them all in one. `prepare` runs after them, and
    may create or drop further tables. Set `is_synced` if every commit was synced (first_open.py).

    Raises: SchemaMismatch if a newer release wrote the file, ForeignLog if the write-ahead log belongs to a different
    database file, apsw.Error.
    """
    directory = os.path.dirname(path) or "."
    file_modes.make_directories(directory)
    for suffix in (*SQLITE_SUFFIXES, *OWN_SUFFIXES, ".ballast"):
        file_modes.restrict(path + suffix)
    with closing(StateFile(path)) as state:
        require_sound_log(path, state, is_synced=is_synced)
        rewrite_checksums.renew_if_written_elsewhere(path, state)
        _request_check_if_needed(path, state)
        # SQLite gives -wal and -shm the permissions of the database file, so that file is created first. SQLite treats
        # an empty file as a new database.
        if not os.path.exists(path):
            sqlite_files.unmark_damaged(path)
            os.close(file_modes.open_file(path, os.O_RDWR))
        try:
            _migrate(path, migrations, state, prepare)
        except apsw.Error as error:
            record_damage(path, error)
            raise
    for each in (directory, os.path.dirname(os.path.abspath(directory))):
        sync_directory(each)  # SQLite syncs only the files


def _migrate(path: str, migrations: Sequence[Sequence[str]], state: StateFile, prepare: Prepare | None) -> None:
    can_check = checksums.load()
    with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE)) as connection:
        connection.set_busy_timeout(5_000)
        connection.pragma("fullfsync", True)
        if schema_version(connection) == 0:
            # These settings take effect only before the first page is written, and the space for checksums must be
            # requested first.
            if can_check:
                connection.reserve_bytes(reserve=checksums.RESERVED_BYTES)
            connection.execute(f"PRAGMA page_size = {PAGE_SIZE_BYTES}")
            connection.execute("PRAGMA auto_vacuum = INCREMENTAL")
        if schema_version(connection) > len(migrations):
            check_schema(path, schema_version(connection))
        connection.execute("PRAGMA journal_mode = WAL").fetchall()
        connection.execute("PRAGMA synchronous = FULL")
        checksums.require(path, connection)
        # The migration changes the file, so clear the state file's record of its content. `_begin_epoch` writes the new
        # record after its checkpoint.
        state.write(StateRecord.CONTENT, None)
        state.sync()
        _apply(connection, migrations)
        if len(migrations) >= SCHEMA_VERSION:
            connection.execute(KEEP_NOTE, {"name": STORE_NOTE, "body": secrets.token_hex(STORE_ID_BYTES)})
            if prepare is not None:
                prepare(connection)
            _begin_epoch(connection, state)


def _begin_epoch(connection: apsw.Connection, state: StateFile) -> None:
    """Give the database a new random id (its epoch), which lets wal_check.py detect a replaced database file.

    The id is saved in `<database>.state`, along with the schema version and the number of the database's latest change.
    If the disk is full or another program is reading the database, the state file is not updated, and the server runs
    without this protection.
    """
    with suppress(apsw.FullError, apsw.BusyError):
        wal_check.begin_epoch(connection)
        connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
        wal_check.record_content(state, connection)
        state.sync()


def _request_check_if_needed(path: str, state: StateFile) -> None:
    """Schedule an integrity check of the database, unless the server last shut down cleanly.

    This only records in the file `<database>.state` that a check is due. `MetadataStore.recheck()` runs the check
    later, before the next search for orphans (blobs that no metadata refers to).
    """
    is_new = not os.path.exists(path)
    was_clean_shutdown = state.read(StateRecord.CONTENT) is not None and not sqlite_files.has_log(path)
    if is_new:
        state.write(StateRecord.CHECK, None)
    elif not was_clean_shutdown or wal_check.difference(path, state) is not None:
        state.write(StateRecord.CHECK, {"check": "due"})


def end_leases(path: str) -> None:
    """Delete all leases (locks with an expiry time) from the database at start-up.

    No other process can be using the database at that point, so any remaining lease belongs to a process that has
    exited.
    """
    with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
        connection.set_busy_timeout(5_000)
        connection.pragma("fullfsync", True)
        with suppress(apsw.Error):  # a full disk must not keep a server from starting
            connection.execute("DELETE FROM leases")


def _apply(connection: apsw.Connection, migrations: Sequence[Sequence[str]]) -> None:
    version = schema_version(connection)
    steps = list(enumerate(migrations, start=1))[version:]
    if version == 0:
        steps = [(len(migrations), [statement for each in migrations for statement in each])]
    for number, statements in steps:
        connection.execute("BEGIN IMMEDIATE")
        try:
            for statement in statements:
                connection.execute(statement)
            connection.execute(f"PRAGMA user_version = {number}")
            connection.execute("COMMIT")
        except BaseException:
            if connection.in_transaction:
                connection.execute("ROLLBACK")
            raise
