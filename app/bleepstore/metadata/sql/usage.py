"""Per-bucket usage counters. They are updated in the commit that changes the usage, so no query has to count rows.

The table `bucket_usage` has one row per bucket. Its column `objects` counts the current objects, `versions` counts all
versions except delete markers, and `size_bytes` is the total size of those versions.

A write that adds or removes versions runs this module's statements before it changes the `versions` table. The
exceptions are SQLite's simple writes (metadata/sqlite/simple_writes.py). They add up their changes, and update each
bucket's counters once per transaction.

A write's first statement fills in a one-row table named `plan`, which identifies the versions that the write affects.
For example, the column `doomed` holds the sequence number of the version to delete, or NULL if there is none.

verify.py recounts the rows and compares the result with the counters.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from bleepstore.domain import quotas
from bleepstore.domain.types import BucketUsage, Usage
from bleepstore.metadata.sql.mutation import Read, Step
from bleepstore.metadata.sql.schema import LISTED
from bleepstore.metadata.sql.upload_usage import UPLOAD_BYTES

_OF_BUCKET: Final = "WHERE bucket_id = (SELECT bucket_id FROM plan)"


def _if(which: str) -> str:
    """Return a WHERE clause that updates the bucket's counters only if the write affects a certain kind of version.

    The argument names a column of the table `plan` (see the module docstring). The clause matches no row if that column
    is NULL. For example, an UPDATE that ends in `_if("doomed")` takes effect only if the write deletes a version.
    """
    # Embedded SQLite skips steps that do not apply. Remote engines run every step, so the SQL needs the condition too.
    return f"{_OF_BUCKET} AND (SELECT {which} FROM plan) IS NOT NULL"  # noqa: S608 - called with constants


def _row(which: str, what: str) -> str:
    """Return a subquery that reads a value from one of the versions that the current write affects.

    For example, `_row("doomed", "size_bytes")` gives the size of the version that is about to be deleted.

    The first argument selects the version, by naming a column of the table `plan` (see the module docstring). The
    second is the SQL expression to evaluate on that version's row.
    """
    return f"(SELECT {what} FROM versions WHERE sequence = (SELECT {which} FROM plan))"  # noqa: S608 - called with constants


# Counts the rows that are deleted, superseded or promoted, in the order of the steps that change those rows.
COUNT_OLD_ROWS: Final = (
    Step(
        f"""
        UPDATE bucket_usage SET objects = objects - {_row("doomed", LISTED)}, versions = versions - {_row("doomed", "NOT is_marker")},
            size_bytes = size_bytes - {_row("doomed", "size_bytes")} {_if("doomed")}
        """,  # noqa: S608 - constants
        "doomed",
    ),
    Step(f"UPDATE bucket_usage SET objects = objects - {_row('superseded', LISTED)} {_if('superseded')}", "superseded"),  # noqa: S608
    Step(
        f"UPDATE bucket_usage SET objects = objects + {_row('promoted', 'NOT is_marker')} {_if('promoted')}",  # noqa: S608
        "promoted",
    ),
)
COUNT_NEW_VERSION: Final = Step(
    f"UPDATE bucket_usage SET objects = objects + 1, versions = versions + 1, size_bytes = size_bytes + :size_bytes {_OF_BUCKET}"  # noqa: S608
)
# Counts a new version that has the same content as the plan's `target` row.
COUNT_COPIED: Final = Step(
    f"""
    UPDATE bucket_usage SET objects = objects + 1, versions = versions + 1,
        size_bytes = size_bytes + {_row("target", "size_bytes")} {_OF_BUCKET}
    """  # noqa: S608 - constants
)
BEGIN: Final = Step(
    "INSERT INTO bucket_usage (bucket_id, objects, versions, size_bytes) SELECT sequence, 0, 0, 0 FROM plan"
)
END: Final = Step("DELETE FROM bucket_usage WHERE bucket_id = (SELECT bucket_id FROM plan)")

# Counts simple writes. The last parameter is the number of versions that have become noncurrent.
COUNT_SIMPLE: Final = """
UPDATE bucket_usage SET objects = objects + ?2, versions = versions + ?2 + ?4, size_bytes = size_bytes + ?3
WHERE bucket_id = ?1
"""

COUNT_USER: Final = """
INSERT INTO user_usage (user_id, objects, size_bytes) VALUES (?1, ?2, ?3)
ON CONFLICT (user_id) DO UPDATE SET objects = objects + excluded.objects, size_bytes = size_bytes + excluded.size_bytes
"""

# A single statement, so that all counters come from one snapshot. Uploads of deleted buckets are not counted.
_UPLOADS: Final = f"""
count(*) AS uploads, ifnull(sum({UPLOAD_BYTES}), 0) AS upload_bytes
FROM uploads AS upload CROSS JOIN buckets AS home ON home.id = upload.bucket_id WHERE state = 'open'
"""
_READ: Final = f"""
SELECT '', * FROM
    (SELECT count(*), ifnull(sum(objects), 0), ifnull(sum(versions), 0), ifnull(sum(size_bytes), 0), NULL FROM bucket_usage),
    (SELECT {_UPLOADS})
UNION ALL
SELECT * FROM (
    SELECT name, 0, objects, versions, size_bytes,
        (SELECT body FROM bucket_documents WHERE bucket_documents.bucket_id = id AND kind = 'quota'),
        ifnull(uploads, 0), ifnull(upload_bytes, 0)
    FROM bucket_usage JOIN buckets ON id = bucket_id
    LEFT JOIN (SELECT upload.bucket_id AS home_id, {_UPLOADS} GROUP BY upload.bucket_id) ON home_id = id
    ORDER BY size_bytes + ifnull(upload_bytes, 0) DESC, name LIMIT :limit
)
"""  # noqa: S608 - constants


def read_usage(read: Read, largest: int) -> Usage:
    totals, *buckets = read(_READ, {"limit": largest})
    _, count, objects, versions, size_bytes, _, uploads, upload_bytes = totals
    return Usage(
        buckets=count,
        uploads_open=uploads,
        objects=objects,
        versions=versions,
        size_bytes=size_bytes,
        largest=tuple(map(_bucket_usage, buckets)),
        upload_bytes=upload_bytes,
    )


def _bucket_usage(row: Sequence[Any]) -> BucketUsage:
    name, _, objects, versions, size_bytes, quota, uploads, upload_bytes = row
    limits = quotas.load(quota) if quota else quotas.NO_LIMITS
    return BucketUsage(name, objects, versions, size_bytes, *limits, uploads=uploads, upload_bytes=upload_bytes)
