"""SQL that finds the object versions to which lifecycle rules may apply (see metadata/features/lifecycle.py).

A scan reads a bucket's versions from oldest to newest. The `versions` table is already in that order, because sequence
numbers grow with every commit. All buckets share that table, so the scan has to read and skip other buckets' rows.
An index by bucket would avoid that, but would add another page to the write-ahead log for every write.

The `reminders` table lists object keys that must be checked against the rules again at a given time.
"""

from __future__ import annotations

from typing import Final

from bleepstore.domain.config.lifecycle import DOCUMENT
from bleepstore.domain.types import Bucket
from bleepstore.metadata.features.lifecycle import Reminder, Written
from bleepstore.metadata.sql import rows
from bleepstore.metadata.sql.mutation import Read, Step, unplanned
from bleepstore.metadata.sql.rows import VERSION_COLUMNS
from bleepstore.metadata.sql.schema import HIDDEN

SCANNED_ROWS_MAX: Final = 20_000  # rows that one call reads, counting those of other buckets

CONFIGURED: Final = """
SELECT bucket.name FROM bucket_documents AS document JOIN buckets AS bucket ON bucket.id = document.bucket_id
WHERE document.kind = :kind AND bucket.name > :after ORDER BY bucket.name LIMIT :limit
"""

REMINDED: Final = """
SELECT name FROM buckets WHERE name > :after AND EXISTS (SELECT 1 FROM reminders WHERE bucket_id = buckets.id)
ORDER BY name LIMIT :limit
"""

_LAST_SCANNED: Final = """
SELECT max(sequence) FROM (SELECT sequence FROM versions WHERE sequence > :after ORDER BY sequence LIMIT :limit)
"""
_WRITTEN: Final = f"""
SELECT version.key, {VERSION_COLUMNS} FROM versions AS version
WHERE version.sequence > :after AND version.sequence <= :last AND version.bucket_id = :bucket_id
ORDER BY version.sequence LIMIT :limit
"""  # noqa: S608 - constants


def written_after(read: Read, bucket: Bucket, sequence: int, limit: int) -> Written:
    last = read(_LAST_SCANNED, {"after": sequence, "limit": SCANNED_ROWS_MAX})[0][0]
    if last is None:
        return Written((), sequence)
    found = read(_WRITTEN, {"after": sequence, "last": last, "bucket_id": bucket.id, "limit": limit})
    versions = [rows.version(bucket.name, row[0], row[1:]) for row in found]
    return Written(versions, versions[-1].sequence if len(versions) == limit else last)


READ_REMINDERS: Final = """
SELECT due_ms, key FROM reminders WHERE bucket_id = :bucket_id AND due_ms < :before_ms ORDER BY due_ms, key LIMIT :limit
"""
REMIND: Final = unplanned(
    """
    INSERT INTO reminders (bucket_id, due_ms, key) SELECT :bucket_id, :due_ms, :key
    WHERE EXISTS (SELECT 1 FROM buckets WHERE id = :bucket_id) ON CONFLICT DO NOTHING
    """,
)
FORGET_REMINDER: Final = unplanned(
    "DELETE FROM reminders WHERE bucket_id = :bucket_id AND due_ms = :due_ms AND key = :key"
)
DELETE_BUCKET_REMINDERS: Final = Step("DELETE FROM reminders WHERE bucket_id = (SELECT bucket_id FROM plan)")

_HAS_RULES: Final = f"EXISTS (SELECT 1 FROM bucket_documents WHERE bucket_id = plan.bucket_id AND kind = '{DOCUMENT}')"  # noqa: S608
_NOW: Final = "INSERT INTO reminders (bucket_id, due_ms, key) SELECT plan.bucket_id, 0, :key FROM plan"
REMIND_OF_CHANGE: Final = Step(f"{_NOW} WHERE {_HAS_RULES} ON CONFLICT DO NOTHING")
# The last step of a removal by version id. It schedules a lifecycle recheck of the key in two cases: an older version
# has become current, or the current row is a delete marker, which may now be the key's only row.
REMIND_OF_REMOVAL: Final = Step(
    f"""
    {_NOW} WHERE :version_id IS NOT NULL AND {_HAS_RULES} AND (plan.promoted IS NOT NULL OR (
        SELECT is_current FROM versions WHERE bucket_id = plan.bucket_id AND key = :key AND {HIDDEN}
        ORDER BY sequence DESC LIMIT 1))
    ON CONFLICT DO NOTHING
    """,  # noqa: S608 - constants
    "doomed",
)


def named(bucket: Bucket, reminder: Reminder) -> dict[str, str | int | bytes | None]:
    return {"bucket_id": bucket.id, "due_ms": reminder.due_ms, "key": reminder.key}
