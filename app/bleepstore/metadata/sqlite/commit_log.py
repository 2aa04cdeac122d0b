"""The commit log of a tiered store: every transaction's changed rows, recorded in that same transaction.

These tables exist only while `storage.backend` is `tiered`. The package `tiering` ships the log to the cold tier.

    tier_log           one row per commit, from the high-water mark on. `changes` is a patchset of SQLite's session
                       extension or, in a cluster, JSON (row_log.py). It is NULL in a *barrier*, which stands for
                       changes that were not recorded.
                       `total_bytes` adds up the patchsets and the new blobs of all commits so far.
    tier_blobs         the blobs of the main backend: the position that first published each, and the one at which the
                       sweep condemned it (`dropped`). `is_lost` marks a blob of which no tier has a good copy.
    tier_state         one row, described by `tiering.log.State`
    tier_checkpoints   the checkpoints that this database has uploaded
"""

from __future__ import annotations

from typing import Final

import apsw

from bleepstore.domain.encryption import CRC, FRAME_BYTES, TAG_BYTES
from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sqlite.failures import TransactionLost

TABLES: Final = ("tier_log", "tier_blobs", "tier_state", "tier_checkpoints")
CREATE: Final = """
CREATE TABLE IF NOT EXISTS tier_log (
    position INTEGER PRIMARY KEY,
    committed_ms INTEGER NOT NULL,
    sequence INTEGER NOT NULL,
    total_bytes INTEGER NOT NULL,
    changes BLOB
);
CREATE TABLE IF NOT EXISTS tier_blobs (
    ref TEXT NOT NULL PRIMARY KEY,
    size_bytes INTEGER NOT NULL,
    digest TEXT NOT NULL,
    position INTEGER NOT NULL,
    dropped INTEGER,
    is_lost INTEGER NOT NULL DEFAULT 0
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS tier_blobs_by_position ON tier_blobs (position);
CREATE INDEX IF NOT EXISTS tier_blobs_dropped ON tier_blobs (dropped) WHERE dropped IS NOT NULL;
CREATE INDEX IF NOT EXISTS tier_blobs_lost ON tier_blobs (dropped) WHERE is_lost;
CREATE TABLE IF NOT EXISTS tier_state (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    schema_version INTEGER NOT NULL DEFAULT 0,
    lag_max_bytes INTEGER NOT NULL DEFAULT 0,
    hwm INTEGER NOT NULL DEFAULT 0,
    timeline TEXT NOT NULL DEFAULT '',
    next_timeline TEXT NOT NULL DEFAULT '',
    is_owner INTEGER NOT NULL DEFAULT 0,
    fence TEXT NOT NULL DEFAULT '',
    token TEXT NOT NULL DEFAULT '',
    approved_token TEXT NOT NULL DEFAULT '',
    shipping_error TEXT NOT NULL DEFAULT '',
    compaction_error TEXT NOT NULL DEFAULT ''
);
INSERT OR IGNORE INTO tier_state (one) VALUES (1);
CREATE TABLE IF NOT EXISTS tier_checkpoints (
    position INTEGER PRIMARY KEY,
    name TEXT NOT NULL,
    steady_ms INTEGER NOT NULL
);
"""

NEXT_POSITION: Final = "(SELECT ifnull(max(position), 0) + 1 FROM tier_log)"
LAST_COMMIT: Final = "(SELECT * FROM tier_log WHERE position = (SELECT max(position) FROM tier_log)) AS last"
LAG_BYTES: Final = "last.total_bytes - (SELECT total_bytes FROM tier_log ORDER BY position LIMIT 1)"
READ_LIMITS: Final = f"SELECT fence <> '', {LAG_BYTES} >= lag_max_bytes FROM tier_state, {LAST_COMMIT}"  # noqa: S608

# A commit without changed rows is recorded only if it has used sequence numbers, which must never be issued again.
_APPEND: Final = f"""
INSERT INTO tier_log (position, committed_ms, sequence, total_bytes, changes)
SELECT last.position + 1, :now_ms, plan.sequence, last.total_bytes + length(:changes)
    + (SELECT ifnull(sum(size_bytes), 0) FROM tier_blobs WHERE position = last.position + 1), :changes
FROM plan, {LAST_COMMIT} WHERE length(:changes) OR plan.sequence <> last.sequence
"""  # noqa: S608 - constants
RECORDED_TABLES: Final = """
SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'
    AND name NOT IN ('plan', 'leases', 'tier_log', 'tier_state', 'tier_checkpoints')
"""
# For each table that refers to blobs: where a row has the checksum of its ciphertext, if it is encrypted.
_SEALS: Final = {"versions": "{0}.encryption ->> '$[4][1]'", "parts": "{0}.seal ->> 1"}


def register_blobs(table: str, row: str, source: str = "") -> str:
    """Return a statement that adds the blob of `row` to `tier_blobs`, with a digest in the form of `CopiedBlob`."""
    seal = f"({_SEALS[table].format(row)})"
    return f"""
    INSERT INTO tier_blobs (ref, size_bytes, digest, position)
    SELECT {row}.blob,
        {row}.size_bytes + ({seal} IS NOT NULL) * {TAG_BYTES} * (({row}.size_bytes + {FRAME_BYTES - 1}) / {FRAME_BYTES}),
        CASE WHEN {seal} IS NOT NULL THEN '{CRC}:' || {seal}
            WHEN {row}.checksum_type = 'FULL_OBJECT' AND ({row}.checksum_algorithm LIKE 'CRC%' OR {row}.etag LIKE '%-%')
                THEN {row}.checksum_algorithm || ':' || {row}.checksum_value
            WHEN length(unhex({row}.etag)) = 16 THEN lower({row}.etag) ELSE '' END,
        {NEXT_POSITION}
    {source} WHERE instr({row}.blob, ':') = 0 AND {row}.blob NOT IN (SELECT blob FROM condemned)
    ON CONFLICT (ref) DO UPDATE SET digest = excluded.digest, position = excluded.position, dropped = NULL
    WHERE dropped IS NOT NULL;"""  # noqa: S608 - constants


REGISTER_ALL_BLOBS: Final = "".join(register_blobs(table, table, f"FROM {table}") for table in _SEALS)

BLOB_TRIGGERS: Final = (
    *(
        f"tier_{table}_{name} AFTER {event} ON main.{table} WHEN NEW.blob IS NOT NULL "
        f"BEGIN {register_blobs(table, 'NEW')} END"
        for table in _SEALS
        for name, event in (("inserted", "INSERT"), ("updated", "UPDATE OF blob"))
    ),
    f"""
    tier_condemned AFTER INSERT ON main.condemned
    BEGIN UPDATE tier_blobs SET dropped = {NEXT_POSITION} WHERE ref = NEW.blob; END
    """,  # noqa: S608 - constants
)


def drop(connection: apsw.Connection) -> None:
    with connection:
        for table in TABLES:
            connection.execute(f"DROP TABLE {table}")


class Fenced(ServiceUnavailable):
    default = "This server is read-only, because it does not own its cold tier. See `bleepstore tier status`."


class Lagging(SlowDown):
    default = "Too much data is waiting to be copied to the cold tier. Please reduce your request rate."


def rejection(request: Request, is_fenced: bool, is_lagging: bool) -> S3Error | None:
    """Return the error for a write that the cold tier could not follow. The backend rejects new blobs itself."""
    if is_fenced and request.mutation.plan is not None:
        return Fenced()
    return Lagging() if is_lagging and request.size_bytes else None


class CommitRecorder:
    """Records the transactions of one write connection in the commit log."""

    def __init__(self, connection: apsw.Connection) -> None:
        self._connection = connection
        self._tables = [name for (name,) in connection.execute(RECORDED_TABLES)]
        self._session: apsw.Session | None = None
        self._is_fenced = self._is_lagging = False
        for trigger in BLOB_TRIGGERS:  # temporary, so that they do not stand in the way of migrations
            connection.execute(f"CREATE TEMP TRIGGER {trigger}")

    def begin(self) -> None:
        """Start recording. Call this directly after BEGIN."""
        if self._session is not None:
            self._session.close()
        self._session = apsw.Session(self._connection, "main")
        for table in self._tables:
            self._session.attach(table)
        self._is_fenced, self._is_lagging = self._connection.execute(READ_LIMITS).get

    def rejection(self, request: Request) -> S3Error | None:
        return rejection(request, self._is_fenced, self._is_lagging)

    def finish(self, now_ms: int) -> None:
        """Add the transaction's changes to the log. Call this directly before COMMIT. Raises: TransactionLost."""
        assert self._session is not None
        try:
            self._connection.execute(_APPEND, {"now_ms": now_ms, "changes": self._session.patchset()})
        except apsw.Error as error:
            raise TransactionLost(error) from error
