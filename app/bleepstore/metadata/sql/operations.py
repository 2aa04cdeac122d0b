"""The table `operations`, in which an SQL server remembers recent commits so that none is applied twice.

    number         The position in the order of commits. It is the same on every node that has applied them all.
    op_id          The id of a write, or of a group of writes. A second attempt violates its UNIQUE constraint.
    found          The write's plan rows, as a JSON array of arrays.
    answer         The rows of the write's `result` as JSON, or the number of rows that it changed.
    committed_ms   The time on the clock of the server that sent the commit.

The row of a group has no `found` and no `answer`. One row for each of its writes follows it without a gap. If a write
was rejected, its `answer` is "!" and the reason, and its `op_id` starts with the group's id, so that it can be repeated.
"""

from __future__ import annotations

import json
from typing import Final, NamedTuple

from bleepstore.domain.errors import InternalError
from bleepstore.metadata.sql.changes import TRIM
from bleepstore.metadata.sql.mutation import Params, PlanRow
from bleepstore.metadata.sql.schema import SCHEMA_VERSION

# An operation is remembered for a day. The two counts take precedence: they bound the table on a busy store, and they
# keep a server with a wrong clock from deleting the operations that other servers are about to send again.
OPERATIONS_KEPT_MS: Final = 24 * 3_600_000
OPERATIONS_KEPT_MIN: Final = 10_000
OPERATIONS_KEPT_MAX: Final = 500_000

CREATE: Final = (
    """
    CREATE TABLE operations (
        number INTEGER PRIMARY KEY AUTOINCREMENT,
        op_id TEXT NOT NULL UNIQUE,
        found TEXT,
        answer TEXT,
        committed_ms INTEGER NOT NULL
    )
    """,
)
# A later release that changes the schema sets this system property to the oldest schema whose code may still use the
# database. Servers can then be upgraded one at a time. Code that is too old violates the constraint TOO_OLD.
OLDEST_NOTE: Final = "schema_oldest"
TOO_OLD: Final = "NOT NULL constraint failed: operations.committed_ms"
MARK: Final = f"""
INSERT INTO operations (op_id, committed_ms) VALUES (:op_id, iif(
    (SELECT CAST(body AS INTEGER) FROM notes WHERE name = '{OLDEST_NOTE}') > {SCHEMA_VERSION}, NULL, :committed_ms))
"""  # noqa: S608 - constants
NEWEST: Final = "SELECT max(number) FROM operations"
_FORGET: Final = f"""
DELETE FROM operations WHERE number IN (SELECT number FROM operations ORDER BY number LIMIT :limit)
    AND number <= ({NEWEST}) - iif(committed_ms < :before_ms, :kept_min, :kept_max)
"""  # noqa: S608 - constants


class Statement(NamedTuple):
    sql: str
    named: Params


class Refused(Exception):
    """Raised when a write's precondition fails. The transaction is rejected, and nothing changes.

    Each precondition is enforced by a named CHECK constraint (see mutation.py). The attribute `name` is the name of the
    violated constraint.
    """

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name


class Done(Exception):
    """Raised when a write request is a retry, and an earlier attempt with the same operation id has committed."""


class Invalid(InternalError):
    """Raised when a statement fails for another reason than a precondition. Nothing changes."""


def housekeeping(now_ms: int, limit: int) -> list[Statement]:
    """Return statements that delete up to `limit` expired operations, and as many acknowledged change log rows."""
    kept = {"before_ms": now_ms - OPERATIONS_KEPT_MS, "kept_min": OPERATIONS_KEPT_MIN, "kept_max": OPERATIONS_KEPT_MAX}
    return [Statement(_FORGET, {"limit": limit, **kept}), Statement(TRIM, {"limit": limit})]


def plan_rows(found: str | None) -> list[PlanRow]:
    return [PlanRow._make(row) for row in json.loads(found or "[]")]
