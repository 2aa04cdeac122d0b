"""Copies the metadata between a database file of the SQLite engine and the `raft` engine's database in rqlite.

Both have the tables that `MIGRATIONS` creates. They differ as follows:

                         SQLite engine          rqlite
    schema version       PRAGMA user_version    the system property `schema_version`
    page checksums       usually                never, because rqlite would not maintain them
    additional objects   none                   those of sql/remote.py, and the engine's views and triggers

Backups of both engines have the first form, so either engine can restore them.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Iterable
from contextlib import closing
from typing import TYPE_CHECKING, Final

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import EditNotes, MetadataStore
from bleepstore.metadata.features.identities import BLOCKS_KIND
from bleepstore.metadata.rqlite.admin import LOAD_MAX_BYTES, SMALL_MAX_BYTES, RqliteAdmin
from bleepstore.metadata.sql.operations import OLDEST_NOTE
from bleepstore.metadata.sql.remote import SCHEMA, RemoteSqlStore
from bleepstore.metadata.sql.schema import MIGRATIONS, SCHEMA_VERSION
from bleepstore.metadata.sqlite import commit_log, snapshot
from bleepstore.util import file_modes

if TYPE_CHECKING:
    from bleepstore.config import Config
    from bleepstore.config.sections.metadata import Raft

SINGLE_NODE_ADVICE: Final = (
    f"rqlite takes more than {LOAD_MAX_BYTES >> 30} GiB of metadata only while it has a single node. Start one new "
    "rqlite node, and restore into it. Then start the other nodes with -join, and the servers when those have caught up."
)

_VERSION: Final = "schema_version"
PROPERTIES: Final = (_VERSION, OLDEST_NOTE, "identities", properties.LOADING.name)
_ANY_ROW: Final = """
SELECT 1 FROM versions UNION ALL SELECT 1 FROM uploads UNION ALL SELECT 1 FROM identities WHERE kind <> :derived LIMIT 1
"""
_OBJECTS: Final = "SELECT type, name, sql FROM {}.sqlite_master WHERE name NOT LIKE 'sqlite%' ORDER BY rowid"


def download(
    settings: Raft, path: str, progress: Callable[[float], object], *, keeps_commit_log: bool = False
) -> snapshot.SqliteCopy:
    """Copy the leader's database to the new file `path`, as a snapshot of the SQLite engine.

    Raises: ServiceUnavailable.
    """
    try:
        with open(file_modes.open_file(path, os.O_WRONLY | os.O_EXCL), "wb") as file:
            RqliteAdmin.of_leader(settings).download(file, lambda: progress(0.0))
        with closing(_open_scratch(path)) as connection:
            if keeps_commit_log and connection.execute("SELECT 1 FROM tier_rows LIMIT 1").get:
                raise ServiceUnavailable("The database has changes that the next commit will add to the log.")
            _remove_additions(connection, keeps_commit_log=keeps_commit_log)
        copy = snapshot.SqliteCopy(path, progress)
        copy.check()
    except (apsw.Error, OSError) as error:
        raise ServiceUnavailable(f"rqlite's database could not be copied to {path}: {error}") from error
    return copy


def upload(
    metadata: MetadataStore, config: Config, pieces: Iterable[bytes], edit_notes: EditNotes, scratch: str = ""
) -> None:
    """Replace an unused store's database by a snapshot of the SQLite engine, atomically. Raises: as `from_snapshot`."""
    with tempfile.TemporaryDirectory(prefix="restore-", dir=scratch or config.data_dir) as directory:
        path = from_snapshot(pieces, edit_notes, directory)
        require_unused(metadata, config)
        loader(config.metadata.raft, os.path.getsize(path))(path)


def require_unused(metadata: MetadataStore, config: Config) -> None:
    """Raise ServiceUnavailable if a store in rqlite has anything that its servers do not create by themselves."""
    assert isinstance(metadata, RemoteSqlStore)
    metadata.migrate()
    if properties.LOADING.text(metadata) is not None:
        return  # the rows are those of an interrupted restore, and no server has used them
    buckets = {name for (name,) in metadata.query("SELECT name FROM buckets", {})}
    has_rows = metadata.query(_ANY_ROW, {"derived": BLOCKS_KIND})
    if has_rows or buckets - {each.name for each in config.server.default_buckets}:
        raise ServiceUnavailable(
            "The metadata in rqlite has buckets or users already. Restore into a new cluster, and run it without "
            "server.state_file, --origin and attach_as until then."
        )


def loader(settings: Raft, size_bytes: int) -> Callable[[str], None]:
    """Return the call that replaces the database by a file of this size. Raises: ServiceUnavailable if none does."""
    leader = RqliteAdmin.of_leader(settings)
    if size_bytes > SMALL_MAX_BYTES and len((stats := leader.stats()).voters + stats.non_voters) == 1:
        return leader.boot
    if size_bytes > LOAD_MAX_BYTES:
        raise ServiceUnavailable(f"The metadata has {size_bytes >> 20} MiB. {SINGLE_NODE_ADVICE}")
    return leader.load


def from_snapshot(pieces: Iterable[bytes], edit_notes: EditNotes, directory: str) -> str:
    """Write a snapshot of the SQLite engine as a database that rqlite can load, and return the path of that file.

    The snapshot is migrated and verified first. `directory` needs room for two copies of the snapshot, and the
    caller removes it. Raises: SchemaMismatch, ServiceUnavailable.
    """
    source, target = os.path.join(directory, "snapshot.db"), os.path.join(directory, "rqlite.db")
    snapshot.restore(source, pieces, edit_notes)
    try:
        os.close(file_modes.open_file(target, os.O_WRONLY | os.O_EXCL))
        with closing(_open_scratch(target)) as connection:
            connection.execute("ATTACH ? AS source", (source,))
            with connection:
                _copy_rows(connection)
                _add_rqlite_objects(connection)
        os.unlink(source)
    except (apsw.Error, OSError) as error:
        raise ServiceUnavailable(f"The metadata could not be converted in {directory}: {error}") from error
    return target


def model(version: int, *, has_commit_log: bool) -> apsw.Connection:
    """Return an empty database of the SQLite engine in memory. The caller closes it."""
    connection = apsw.Connection(":memory:")
    for statement in (each for migration in MIGRATIONS[:version] for each in migration):
        connection.execute(statement)
    if has_commit_log:
        connection.execute(commit_log.CREATE)
    return connection


def _open_scratch(path: str) -> apsw.Connection:
    """Open a temporary database, which need not survive a crash."""
    connection = apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)
    connection.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF").fetchall()
    return connection


def _remove_additions(connection: apsw.Connection, *, keeps_commit_log: bool) -> None:
    version = int(connection.execute("SELECT body FROM notes WHERE name = ?", (_VERSION,)).get)
    if version > SCHEMA_VERSION:
        raise ServiceUnavailable(
            f"The metadata has schema {version}, but this release can copy only up to {SCHEMA_VERSION}. "
            "Use a newer release."
        )
    with closing(model(version, has_commit_log=keeps_commit_log)) as empty:
        common = {name for _, name, _ in empty.execute(_OBJECTS.format("main"))}
    for kind, name, _ in connection.execute(_OBJECTS.format("main")).fetchall():
        if name not in common:
            connection.execute(f'DROP {kind} IF EXISTS "{name}"')  # a table takes its indexes and triggers with it
    connection.executemany("DELETE FROM notes WHERE name = ?", [(name,) for name in PROPERTIES])
    connection.execute(f"PRAGMA user_version = {version}")


def _copy_rows(connection: apsw.Connection) -> None:
    """Copy the attached database row by row. A copy of its pages, even by VACUUM, would keep the checksum format."""
    objects = [tuple(map(str, row)) for row in connection.execute(_OBJECTS.format("source"))]
    for kind, name, sql in objects:
        if kind == "table":
            connection.execute(sql)
            connection.execute(f'INSERT INTO main."{name}" SELECT * FROM source."{name}"')  # noqa: S608 - our own names
    for kind, _, sql in objects:
        if kind != "table":  # a trigger must not run for the copied rows
            connection.execute(sql)


def _add_rqlite_objects(connection: apsw.Connection) -> None:
    for statement in SCHEMA:
        connection.execute(statement)
    connection.execute("INSERT INTO main.notes (name, body) VALUES (?, ?)", (_VERSION, str(SCHEMA_VERSION)))
