"""The commit log of a tiered cluster. rqlite has no session extension, so permanent triggers record the changed rows.

Each changed row adds a JSON array to the table `tier_rows`:

    [TABLE, the old row's primary key or null, the new row or null]        binary columns are in hexadecimal

Every transaction ends with an update of its rows in `operations` (sql/remote.py, sql/group_commit.py). That update
*seals* the commit: it moves the changes, as one JSON array, into the next row of `tier_log` (commit_log.py). Raft thus
replicates the log with the data, and the code that writes needs to know nothing of it.

Two more tables describe the hot tier. They are neither logged nor part of a checkpoint.

    tier_hot     the blobs that the pool should have. `used` is the number of the operation at which each was last
                 written or read. A blob with `holds` must not be evicted.
    tier_pool    one row: the total size of those blobs
"""

# ruff: noqa: S608 - the statements are built from constants, and from the names in our own schema
from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from typing import Final, NamedTuple

import apsw

from bleepstore.metadata import properties
from bleepstore.metadata.sql.schema import SCHEMA_VERSION
from bleepstore.metadata.sqlite import commit_log, rqlite_format
from bleepstore.metadata.sqlite.commit_log import LAST_COMMIT, NEXT_POSITION

TABLES: Final = (*commit_log.TABLES, "tier_rows", "tier_hot", "tier_pool")
# After these statements, new blobs are registered, but no commit is logged yet. They can be repeated.
CREATE: Final = (
    *commit_log.CREATE.split(";")[:-1],
    "CREATE TABLE IF NOT EXISTS tier_rows (change TEXT NOT NULL)",
    """
    CREATE TABLE IF NOT EXISTS tier_hot (
        ref TEXT NOT NULL PRIMARY KEY,
        size_bytes INTEGER NOT NULL,
        used INTEGER NOT NULL,
        holds INTEGER NOT NULL DEFAULT 0
    ) WITHOUT ROWID
    """,
    "CREATE INDEX IF NOT EXISTS tier_hot_by_use ON tier_hot (used)",
    "CREATE TABLE IF NOT EXISTS tier_pool (one INTEGER PRIMARY KEY CHECK (one = 1), hot_bytes INTEGER NOT NULL)",
    "INSERT OR IGNORE INTO tier_pool VALUES (1, 0)",
    *(
        f"CREATE TRIGGER IF NOT EXISTS tier_hot_{event.lower()} AFTER {event} ON tier_hot "
        f"BEGIN UPDATE tier_pool SET hot_bytes = hot_bytes {change}.size_bytes; END"
        for event, change in (("INSERT", "+ NEW"), ("DELETE", "- OLD"))
    ),
    *(f"CREATE TRIGGER IF NOT EXISTS {trigger}" for trigger in commit_log.BLOB_TRIGGERS),
)
# A commit without changed rows is recorded only if it has used sequence numbers, which must never be issued again.
_SEAL: Final = f"""
CREATE TRIGGER IF NOT EXISTS tier_seal AFTER UPDATE OF answer, committed_ms ON operations
WHEN EXISTS (SELECT 1 FROM tier_rows)
    OR (SELECT sequence FROM plan) <> (SELECT sequence FROM tier_log ORDER BY position DESC LIMIT 1)
BEGIN
    INSERT OR IGNORE INTO tier_hot (ref, size_bytes, used)
    SELECT ref, size_bytes, NEW.number FROM tier_blobs WHERE position = {NEXT_POSITION};
    INSERT INTO tier_log (position, committed_ms, sequence, total_bytes, changes)
    SELECT last.position + 1, NEW.committed_ms, plan.sequence, last.total_bytes + octet_length(sealed)
        + (SELECT ifnull(sum(size_bytes), 0) FROM tier_blobs WHERE position = last.position + 1), sealed
    FROM plan, {LAST_COMMIT}, (SELECT '[' || ifnull(group_concat(change), '') || ']' AS sealed FROM tier_rows);
    DELETE FROM tier_rows;
END
"""
# A rebuild has no use for these system properties. The first three change all the time, even in an idle cluster.
_UNLOGGED: Final = (properties.TICKS.name, properties.LEASES.name, properties.SURVEY.name, *rqlite_format.PROPERTIES)
# The concatenation makes SQLite forget that a text came from a JSON function, so that it is stored as a string.
_ENCODINGS: Final = {"INTEGER": "{}", "TEXT": "{} || ''", "BLOB": "hex({})"}


class _Column(NamedTuple):
    name: str
    type: str
    is_key: bool


def triggers() -> Iterator[str]:
    """Yield the statements that make rqlite log its commits."""
    with closing(rqlite_format.model(SCHEMA_VERSION, has_commit_log=True)) as model:
        tables = _recorded_tables(model)
    for table, columns in tables.items():
        key, row = _array("OLD", [each for each in columns if each.is_key]), _array("NEW", columns)
        for event, change in (("INSERT", f"NULL, {row}"), ("UPDATE", f"{key}, {row}"), ("DELETE", f"{key}, NULL")):
            name = "NEW.name" if event == "INSERT" else "OLD.name"
            is_logged = " AND ".join(f"{name} NOT GLOB '{each}'" for each in _UNLOGGED)
            yield (
                f"CREATE TRIGGER IF NOT EXISTS tier_log_{table}_{event.lower()} AFTER {event} ON {table} "
                f"{f'WHEN {is_logged}' if table == 'notes' else ''} "
                f"BEGIN INSERT INTO tier_rows VALUES (json_array('{table}', {change})); END"
            )
    yield _SEAL


class Replayer:
    """Applies logged commits, of a cluster or of one machine, to a database whose triggers are disabled."""

    def __init__(self, connection: apsw.Connection) -> None:
        self._connection = connection
        self._tables = _recorded_tables(connection)

    def apply(self, changes: bytes) -> None:
        """Raises: apsw.AbortError or apsw.ConstraintError if the commit does not fit the database."""
        connection = self._connection
        if not changes.startswith(b"["):
            apsw.Changeset.apply(changes, connection)
            return
        for table, key, row in json.loads(changes):
            columns = self._tables[table]
            if key is not None:
                where = " AND ".join(f"{each.name} = ?" for each in columns if each.is_key)
                connection.execute(f"DELETE FROM {table} WHERE {where}", key)
                if not connection.changes():
                    raise apsw.AbortError
            if row is not None:
                values = ", ".join("unhex(?)" if each.type == "BLOB" else "?" for each in columns)
                connection.execute(f"INSERT INTO {table} VALUES ({values})", row)


def _recorded_tables(connection: apsw.Connection) -> dict[str, list[_Column]]:
    columns = "SELECT name, type, pk > 0 FROM pragma_table_info(?) ORDER BY cid"
    return {
        table: [_Column(*each) for each in connection.execute(columns, (table,))]
        for (table,) in connection.execute(commit_log.RECORDED_TABLES)
    }


def _array(row: str, columns: list[_Column]) -> str:
    values = (_ENCODINGS[each.type].format(f'{row}."{each.name}"') for each in columns)
    return f"json_array({', '.join(values)})"
