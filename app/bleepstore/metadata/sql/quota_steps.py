"""SQL statements that update users' usage counters and reject writes that would exceed a quota.

They are steps of a *mutation*, the list of SQL statements that performs one write atomically (mutation.py). They run
before the steps that change rows.

Most writes do not need these steps. The typical case is the root user, who has no quota, writing to a bucket that has
none either. A mutation's first statement sets the column `plan.is_counted` to 1 if the steps are needed, and to NULL if
they can be skipped.

SQLite's simple writes (metadata/sqlite/simple_writes.py) call domain/quotas.py instead of using these steps.
"""

from __future__ import annotations

from typing import Final

from bleepstore.metadata.sql.mutation import Step
from bleepstore.metadata.sql.schema import COUNTED_WRITER, LISTED, ROOT_ID
from bleepstore.metadata.sql.upload_usage import reserved

# The changes in usage from rows that are deleted, superseded or promoted, as (objects, size_bytes, user_id). Their sum
# over all users is the change in the bucket's usage.
_OLD_ROWS: Final = f"""
SELECT -({LISTED}) AS objects, -size_bytes AS size_bytes, {COUNTED_WRITER} AS user_id
FROM versions WHERE sequence = (SELECT doomed FROM plan)
UNION ALL SELECT -({LISTED}), 0, {COUNTED_WRITER} FROM versions WHERE sequence = (SELECT superseded FROM plan)
UNION ALL SELECT NOT is_marker, 0, {COUNTED_WRITER} FROM versions WHERE sequence = (SELECT promoted FROM plan)
"""  # noqa: S608 - constants


def _new_version(size_bytes: str, user_id: str) -> str:
    return f"""
    UNION ALL SELECT 1, {size_bytes}, {user_id} FROM plan LEFT JOIN versions AS source ON source.sequence = plan.target
    """  # noqa: S608 - called with constants


_WRITER: Final = f"nullif(coalesce(:writer, :owner_id), '{ROOT_ID}')"
_APPENDER: Final = f"nullif(coalesce(:writer, source.writer, source.owner_id), '{ROOT_ID}')"
_SOURCE_WRITER: Final = f"nullif(coalesce(source.writer, source.owner_id), '{ROOT_ID}')"
# The second mutation of a rename deletes the source, which may make room for the new version.
_SOURCE_REMOVED: Final = f"""
UNION ALL SELECT -1, CASE WHEN version_id = 'null' AND (SELECT versioning FROM plan) <> 'Enabled' THEN -size_bytes ELSE 0 END,
    {COUNTED_WRITER} FROM versions WHERE sequence = (SELECT target FROM plan)
"""  # noqa: S608 - constants


def exceeds(used: str, max_bytes: str, max_objects: str) -> str:
    """Return an SQL condition that is true if a change in usage would exceed `max_bytes` or `max_objects`.

    The enclosing statement must provide two rows: the current usage, under the alias passed as `used`, and the change
    in usage, under the fixed alias `more`.

    The condition is the negation of `admits()` in domain/quotas.py. An SQL version is needed because no Python code can
    run inside an rqlite transaction. tests/unit/metadata/sql/test_quota_steps.py checks that the two agree.
    """
    return f"""
    (more.size_bytes > 0 AND {used}.size_bytes + more.size_bytes > {max_bytes}
        OR more.objects > 0 AND {used}.objects + more.objects > {max_objects})
    """


def _quota_steps(added: str = "", anticipated: str = "", completes: str = "0") -> tuple[Step, ...]:
    """Return the SQL steps that check quotas and update the users' usage counters for one write.

    The parameters are SQL fragments:

    * `added` selects the usage of the new version.
    * `anticipated` selects changes in usage that a follow-up write will make. For example, a rename first writes the
      new key and then deletes the old one. The quota check includes these changes, but the counters do not include them
      yet.
    * `completes` is true if the write completes an upload. That only turns reserved bytes into a version, so the
      unfinished uploads are not counted.
    """
    changes = _OLD_ROWS + added
    count = Step(
        f"""
        INSERT INTO user_usage (user_id, objects, size_bytes)
        SELECT user_id, sum(objects), sum(size_bytes) FROM ({changes}) WHERE user_id IS NOT NULL GROUP BY user_id
        HAVING sum(objects) <> 0 OR sum(size_bytes) <> 0
        ON CONFLICT (user_id) DO UPDATE SET objects = user_usage.objects + excluded.objects,
            size_bytes = user_usage.size_bytes + excluded.size_bytes
        """,  # noqa: S608 - constants
        "is_counted",
    )
    if not added:
        return (count,)  # a mutation that only deletes is never rejected
    checked = changes + anticipated

    def bytes_left(max_bytes: str, **whose: str) -> str:
        uploads = reserved(**whose, growth=None, but=":upload_id")  # an append has an open upload of its own
        return f"CASE WHEN {max_bytes} IS NULL OR {completes} THEN {max_bytes} ELSE {max_bytes} - {uploads} END"

    return (
        Step(
            f"""
            UPDATE plan SET refusal = 'bucket_quota' WHERE EXISTS (
                SELECT 1 FROM bucket_documents AS quota JOIN bucket_usage AS used ON used.bucket_id = quota.bucket_id
                JOIN (SELECT sum(objects) AS objects, sum(size_bytes) AS size_bytes FROM ({checked})) AS more
                WHERE quota.bucket_id = plan.bucket_id AND quota.kind = 'quota'
                    AND {exceeds("used", bytes_left("(quota.body ->> 0)", bucket_id="quota.bucket_id"), "(quota.body ->> 1)")})
            """,  # noqa: S608 - constants
            "is_counted",
        ),
        Step(
            f"""
            UPDATE plan SET refusal = 'user_quota' WHERE EXISTS (
                SELECT 1 FROM (
                    SELECT user_id, sum(objects) AS objects, sum(size_bytes) AS size_bytes FROM ({checked})
                    WHERE user_id IS NOT NULL GROUP BY user_id
                ) AS more JOIN user_usage AS used ON used.user_id = more.user_id
                WHERE {exceeds("used", bytes_left("used.max_bytes", user_id="used.user_id"), "used.max_objects")})
            """,  # noqa: S608 - constants
            "is_counted",
        ),
        count,
    )


_COMPLETES: Final = ":revision IS NOT NULL"
COUNT_REMOVED: Final = _quota_steps()
COUNT_PUBLISHED: Final = _quota_steps(_new_version(":size_bytes", _WRITER), completes=_COMPLETES)
# A replica is a current object unless it is a delete marker, or goes below newer versions (`plan.target`).
COUNT_REPLICA: Final = _quota_steps(
    f" UNION ALL SELECT target IS NULL AND NOT :is_marker, :size_bytes, {_WRITER} FROM plan",  # noqa: S608 - constants
    completes=_COMPLETES,
)
# Has the effect of COUNT_PUBLISHED if no quota applies and no row is deleted.
COUNT_UNLIMITED: Final = tuple(
    Step(
        f"""
        INSERT INTO user_usage (user_id, objects, size_bytes) {change} IS NOT NULL
        ON CONFLICT (user_id) DO UPDATE SET objects = objects + excluded.objects,
            size_bytes = size_bytes + excluded.size_bytes
        """
    )
    for change in (
        f"""
        SELECT {COUNTED_WRITER}, -1, 0 FROM versions WHERE sequence = (SELECT superseded FROM plan) AND {LISTED}
            AND {COUNTED_WRITER}
        """,  # noqa: S608 - constants
        f"SELECT {_WRITER}, 1, :size_bytes WHERE {_WRITER}",
    )
)
COUNT_APPENDED: Final = _quota_steps(_new_version(":size_bytes", _APPENDER))
COUNT_RENAMED: Final = _quota_steps(_new_version("source.size_bytes", _SOURCE_WRITER), _SOURCE_REMOVED)

# The bytes that a part adds to its upload. They are negative if it replaces a larger part.
PART_GROWTH: Final = (
    "(:size_bytes - ifnull((SELECT size_bytes FROM parts WHERE upload_id = :upload_id AND number = :number), 0))"
)
_GROWTH: Final = ("plan.bucket_id", PART_GROWTH)
# The SQL form of `admits_parts` in domain/quotas.py: the reserved bytes must be 0, or fit into the room that is left.
CHECK_PART: Final = (
    Step(
        f"""
        UPDATE plan SET refusal = 'bucket_quota' WHERE EXISTS (
            SELECT 1 FROM bucket_documents AS quota JOIN bucket_usage AS used ON used.bucket_id = quota.bucket_id
            WHERE quota.bucket_id = plan.bucket_id AND quota.kind = 'quota'
                AND CASE WHEN :is_checked AND quota.body ->> 0 IS NOT NULL AND {PART_GROWTH} > 0 THEN
                    {reserved(bucket_id="quota.bucket_id", growth=_GROWTH)} > max(0, (quota.body ->> 0) - used.size_bytes) END)
        """  # noqa: S608 - constants
    ),
    Step(
        f"""
        UPDATE plan SET refusal = 'user_quota' WHERE EXISTS (
            SELECT 1 FROM user_usage AS used
            WHERE used.user_id = (SELECT {COUNTED_WRITER} FROM uploads WHERE upload_id = :upload_id)
                AND CASE WHEN :is_checked AND used.max_bytes IS NOT NULL AND {PART_GROWTH} > 0 THEN
                    {reserved(user_id="used.user_id", growth=_GROWTH)} > max(0, used.max_bytes - used.size_bytes) END)
        """  # noqa: S608 - constants
    ),
)

# The rest of this module builds expressions for a plan. `newest_writer` is a column of objects.FOUND.
_HAS_QUOTA: Final = "EXISTS (SELECT 1 FROM bucket_documents WHERE bucket_id = found.bucket_id AND kind = 'quota')"
# Whether the bucket or the writer of a new version has a quota.
IS_LIMITED: Final = f"""
{_HAS_QUOTA} OR EXISTS (SELECT 1 FROM user_usage WHERE user_id = {_WRITER} AND coalesce(max_bytes, max_objects) NOT NULL)
"""  # noqa: S608 - constants


def is_new_version_counted(user_id: str = _WRITER) -> str:
    """Return the SQL expression that sets `plan.is_counted` when a new version is written.

    The expression is 1 if the write must check quotas and update the usage counters. Otherwise it is NULL.

    `user_id` is an SQL expression for the user who writes the new version.
    """
    # The write may replace existing versions that count towards a user's quota. `newest_writer` and `null_row` cover
    # those cases.
    return (
        f"CASE WHEN {user_id} IS NOT NULL OR newest_writer IS NOT NULL OR null_row <> newest OR {_HAS_QUOTA} THEN 1 END"
    )


# A version that is deleted by id may count towards any user's quota, and so may the version that becomes current.
IS_REMOVAL_COUNTED: Final = (
    "CASE WHEN newest_writer IS NOT NULL OR :version_id IS NOT NULL OR gone <> newest THEN 1 END"
)
