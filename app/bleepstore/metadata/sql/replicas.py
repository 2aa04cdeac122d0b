"""The SQL that adds a replica: a version or delete marker that keeps the id and time that another server gave it.

A key's versions are ordered by sequence number, and a new row gets the highest number. If the key has versions that are
newer than the replica, the same commit therefore renumbers them to follow it. `plan.target` is the oldest of these
versions, or NULL if there is none. See specs/decisions/0059-replicas-are-ordered-by-time.md.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from bleepstore.domain.names import SEED_ID_PREFIX
from bleepstore.domain.replicas import NEWER_MAX
from bleepstore.domain.types import NewVersion
from bleepstore.metadata.sql import objects
from bleepstore.metadata.sql.lifecycle import REMIND_OF_CHANGE
from bleepstore.metadata.sql.mutation import BUCKET, Mutation, Step, plan
from bleepstore.metadata.sql.quota_steps import COUNT_REPLICA, is_new_version_counted
from bleepstore.metadata.sql.schema import HIDDEN, LISTED
from bleepstore.metadata.sql.usage import COUNT_OLD_ROWS
from bleepstore.metadata.sql.version_ids import has_time


def _is_newer(row: str) -> str:
    """Return an SQL condition that is true if `row` ranks above the replica. See `rank` in domain/replicas.py."""
    return f"{_rank(f'{row}.modified_ms', f'{row}.version_id')} > {_rank(':modified_ms', ':version_id')}"


def _rank(modified_ms: str, version_id: str) -> str:
    is_real = f"substr({version_id}, 1, {len(SEED_ID_PREFIX)}) <> '{SEED_ID_PREFIX}'"
    return f"({is_real}, {modified_ms}, CASE WHEN {has_time(version_id)} THEN {version_id} ELSE '' END)"


def _oldest_newer(top: str) -> str:
    """Return an SQL expression for `plan.target`. The row `top` is the newest of those that stay."""

    def below_top(above: str) -> str:
        return f"""
        SELECT sequence, modified_ms, version_id FROM versions WHERE bucket_id = bucket.id AND key = :key AND {HIDDEN}
            AND sequence < {top}.sequence AND sequence > {above} AND version_id <> :version_id
        ORDER BY sequence DESC LIMIT {NEWER_MAX - 1}
        """  # noqa: S608 - called with constants

    first_older = f"SELECT sequence FROM ({below_top('0')}) AS other WHERE NOT ({_is_newer('other')}) LIMIT 1"  # noqa: S608
    return f"""
    CASE WHEN {_is_newer(top)} THEN COALESCE(
        (SELECT min(sequence) FROM ({below_top(f"COALESCE(({first_older}), 0)")})), {top}.sequence) END
    """  # noqa: S608 - called with constants


_SAME: Final = f"versions AS same ON same.sequence = {objects.named(':version_id')}"
_IS_REPEAT: Final = "is_equal AND same_ms = :modified_ms"


def _plan(top: str, joined: str, checks: str, **columns: str) -> str:
    return plan(
        f"""
        SELECT {objects.FOUND}, {top}.sequence AS top, {_oldest_newer(top)} AS oldest_newer, same.sequence AS same_id,
            same.etag AS same_etag, same.size_bytes AS same_size, same.modified_ms AS same_ms,
            (same.etag, same.size_bytes, same.is_marker) = (:etag, :size_bytes, :is_marker) AS is_equal
        FROM {BUCKET} {objects.NEWEST} LEFT JOIN {_SAME} {joined}
        """,  # noqa: S608 - called with constants
        rejection=f"""CASE
            WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
            {objects.GUARD}
            WHEN found.versioning = '' AND (:version_id <> 'null' OR :is_marker) THEN 'precondition_failed'
            {checks}
            {objects.BLOB_CONDEMNED}
            WHEN :upload_id IS NULL THEN NULL
            WHEN :revision IS NULL THEN CASE {objects.MANIFEST_CONDEMNED} END
            {objects.UPLOAD_CHANGED}
        END""",
        bucket_id="found.bucket_id",
        versioning="found.versioning",
        version_id=":version_id",
        modified_ms=":modified_ms",
        target="oldest_newer",
        superseded="CASE WHEN oldest_newer IS NULL AND top = newest THEN top END",
        **columns,
    )


_ADD_PLAN: Final = _plan(
    top="newest",
    joined="",
    checks=f"""
    WHEN {_IS_REPEAT} THEN 'repeated'
    {objects.CONDITION}
    WHEN same_id IS NOT NULL THEN CASE WHEN is_equal THEN 'repeated' ELSE 'precondition_failed' END
    """,
    is_counted=is_new_version_counted(),
)
_REPLACE_PLAN: Final = _plan(
    top="kept",
    joined=f"""
    LEFT JOIN versions AS kept ON kept.sequence = CASE WHEN newest.sequence <> same.sequence THEN newest.sequence
        ELSE (SELECT max(sequence) FROM versions WHERE bucket_id = bucket.id AND key = :key AND {HIDDEN}
              AND sequence < newest.sequence) END
    """,  # noqa: S608 - constants
    checks=f"""
    WHEN same_id IS NULL THEN 'no_such_version'
    WHEN :none_match OR CASE {objects.precondition_checks("same_etag", "same_size", "same_ms")} END IS NOT NULL
        THEN CASE WHEN {_IS_REPEAT} THEN 'repeated' ELSE 'precondition_failed' END
    WHEN {objects.protected("same_id", at_ms=":locks_at_ms")} THEN 'object_locked'
    """,
    doomed="same_id",
    promoted="CASE WHEN oldest_newer IS NOT NULL AND top <> newest THEN top END",
    is_counted="1",
)

_COUNT: Final = Step(
    """
    UPDATE bucket_usage SET objects = objects + (SELECT target IS NULL AND NOT :is_marker FROM plan),
        versions = versions + NOT :is_marker, size_bytes = size_bytes + :size_bytes
    WHERE bucket_id = (SELECT bucket_id FROM plan)
    """
)

# The old and the new number of each row that must follow the replica. The new numbers come after the replica's own.
_RENUMBERED: Final = f"""
SELECT sequence AS before, (SELECT sequence FROM plan) + row_number() OVER (ORDER BY sequence) AS after FROM (
    SELECT sequence FROM versions WHERE bucket_id = (SELECT bucket_id FROM plan) AND key = :key AND {LISTED}
        AND sequence >= (SELECT target FROM plan)
    UNION ALL
    SELECT sequence FROM versions WHERE bucket_id = (SELECT bucket_id FROM plan) AND key = :key AND {HIDDEN}
        AND sequence >= (SELECT target FROM plan))
"""  # noqa: S608 - constants
_RENUMBER: Final = tuple(
    Step(f"UPDATE {table} SET sequence = moved.after FROM ({_RENUMBERED}) AS moved WHERE sequence = moved.before", "target")  # noqa: S608
    for table in ("inline_data", "annotations", "versions")
)  # fmt: skip
# This step is the last, because the others read the replica's number from the plan.
_TAKE_NUMBERS: Final = Step(
    "UPDATE plan SET sequence = (SELECT max(sequence) FROM versions) WHERE target IS NOT NULL", "target"
)

_CHANGE_OLD_ROWS: Final = (*COUNT_OLD_ROWS, *objects.DROP_DOOMED, objects.PROMOTE)
_INSERT: Final = (
    _COUNT,
    *_RENUMBER,
    objects.insert_version(is_current="target IS NULL", is_marker=":is_marker"),
    Step(f"{objects.INSERT_BYTES.sql} WHERE :is_inline"),
    REMIND_OF_CHANGE,  # the lifecycle scan expects old versions to have low sequence numbers
)
_ADDED_BEFORE: Final = f"""
SELECT same.version_id, same.sequence, same.modified_ms, bucket.versioning
FROM buckets AS bucket {objects.NEWEST} JOIN {_SAME} WHERE bucket.name = :bucket
"""  # noqa: S608 - constants


class _Mutations(NamedTuple):
    object: Mutation
    upload: Mutation
    marker: Mutation


def _mutations(planned: str, old_rows: Iterable[Step]) -> _Mutations:
    steps = (*COUNT_REPLICA, *old_rows, *_INSERT)
    return _Mutations(
        Mutation("publish", planned, (*steps, _TAKE_NUMBERS), recall=_ADDED_BEFORE, grows=True),
        Mutation("publish", planned, (*steps, *objects.COMPLETE, _TAKE_NUMBERS), recall=_ADDED_BEFORE, grows=True),
        Mutation("remove", planned, (*steps, _TAKE_NUMBERS), recall=_ADDED_BEFORE),
    )


_ADD: Final = _mutations(_ADD_PLAN, (step for step in _CHANGE_OLD_ROWS if step.needs == "superseded"))
_REPLACE: Final = _mutations(_REPLACE_PLAN, _CHANGE_OLD_ROWS)
ADD_OBJECT: Final = _ADD.object


def mutation_of(new: NewVersion) -> Mutation:
    mutations = _ADD if new.replaces is None else _REPLACE
    if new.is_delete_marker:
        return mutations.marker
    return mutations.object if new.completes is None else mutations.upload
