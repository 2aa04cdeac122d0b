"""SQL for the change log and its consumers, and for leases (locks that expire).

The change log records committed metadata writes.
"""

from __future__ import annotations

from typing import Final

from bleepstore.metadata.sql.mutation import unplanned

TRIM_ROWS_MAX: Final = 1_000  # change log rows deleted per transaction

# A new consumer starts after everything that was committed before its registration.
REGISTER: Final = unplanned(
    """
    INSERT INTO consumers (name, sequence) SELECT :name, sequence FROM plan WHERE TRUE
    ON CONFLICT (name) DO NOTHING
    """,
    result="SELECT sequence FROM consumers WHERE name = :name",
    grows=True,
)
UNREGISTER: Final = unplanned("DELETE FROM consumers WHERE name = :name")
ACKNOWLEDGE: Final = unplanned("UPDATE consumers SET sequence = :sequence WHERE name = :name AND sequence < :sequence")

READ_CHANGES: Final = """
SELECT sequence, op_id, kind, bucket, key, version_id, committed_ms FROM changes
WHERE sequence > :after ORDER BY sequence LIMIT :limit
"""

# One row for each consumer. If every change has been acknowledged and deleted, a consumer's position is the head.
READ_POSITIONS: Final = """
SELECT name, sequence, max(sequence, COALESCE((SELECT max(sequence) FROM changes), 0)) FROM consumers
"""

_ACKNOWLEDGED: Final = "COALESCE((SELECT min(sequence) FROM consumers), 9223372036854775807)"
# Read at the start of every transaction. It returns whether the change log has consumers, whether the log has rows to
# trim, and the last sequence number.
HAS_CONSUMERS: Final = f"""
SELECT EXISTS (SELECT 1 FROM consumers), EXISTS (SELECT 1 FROM changes WHERE sequence <= {_ACKNOWLEDGED}), sequence
FROM plan
"""  # noqa: S608 - constants
TRIM: Final = f"""
DELETE FROM changes WHERE sequence IN
    (SELECT sequence FROM changes WHERE sequence <= {_ACKNOWLEDGED} ORDER BY sequence LIMIT :limit)
"""  # noqa: S608 - constants

# Acquires or renews a lease. Anyone may acquire an expired lease, so renewing with a TTL of 0 releases it. A lease
# with more than twice the TTL remaining must have been written with a wrong clock, and may also be taken over.
LEASE: Final = unplanned(
    """
    INSERT INTO leases (name, holder, expires_ms) VALUES (:name, :holder, :expires_ms)
    ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, expires_ms = excluded.expires_ms
    WHERE leases.holder = excluded.holder OR leases.expires_ms <= :now_ms
        OR (:expires_ms > :now_ms AND leases.expires_ms - :expires_ms > :expires_ms - :now_ms)
    """,
    result="SELECT 1 FROM leases WHERE name = :name AND holder = :holder",
)
