"""Turns a mutation into a view whose trigger runs the mutation for each row that is inserted into the view.

Every statement of a commit has a cost on every node, and a stock rqlite even compiles it anew. One INSERT into such a
view runs a mutation for a whole group of writes (group_commit.py).

For each row, the trigger does the following:

 1. It runs the plan and the quota checks. It prefixes a reason for rejection with "!", so that no CHECK constraint
    aborts the group.
 2. It records the plan row and that reason in the table `operations`. If the write has been committed before, this
    aborts the group, whether or not its conditions still hold. The write then gets its first result.
 3. If the write is rejected, it gives back the sequence number and skips to the next row.
 4. It runs the remaining steps, appends to the change log, and records the mutation's result.

A view is named after a hash of its SQL. Servers of different releases therefore never run each other's triggers, and
the views are not part of the schema's version.
"""

from __future__ import annotations

import re
from hashlib import sha256
from itertools import takewhile
from typing import Final

from bleepstore.metadata.sql import buckets, objects, replicas, uploads
from bleepstore.metadata.sql.mutation import BUCKET, COLUMNS, LOG_CHANGE, Mutation, Step, plan
from bleepstore.metadata.sql.quota_steps import COUNT_UNLIMITED, IS_LIMITED
from bleepstore.metadata.sql.schema import HIDDEN, ROOT_ID
from bleepstore.metadata.sql.usage import COUNT_NEW_VERSION, COUNT_OLD_ROWS
from bleepstore.metadata.sql.version_ids import after_newest

PREFIX: Final = "group_"  # of the name of every view
REJECTED: Final = "!"
# The reasons for which SIMPLE_PUBLISH and VERSIONED_PUBLISH leave a write to PUBLISH.
BUCKET_NOT_SIMPLE: Final = "bucket_not_simple"
NOT_SIMPLE: Final = "not_simple"

_PARAMETER: Final = re.compile(r":([a-z_]+)")
_CHECK: Final = re.compile(r"\s*UPDATE plan SET refusal = '(\w+)' WHERE ")
_PREFIXED_CHECK: Final = rf"UPDATE plan SET refusal = '{REJECTED}\1' WHERE refusal IS NULL AND "  # noqa: S608
_RECORD: Final = f"""
INSERT INTO operations (op_id, committed_ms, found, answer)
SELECT iif(refusal IS NULL OR EXISTS (SELECT 1 FROM operations WHERE op_id = :op_id), :op_id, :group_id || :op_id),
    :committed_ms, json_array(json_array({", ".join(COLUMNS)})), refusal FROM plan
"""  # noqa: S608 - constants
_SKIP_IF_REJECTED: Final = (
    "UPDATE plan SET sequence = sequence - 1 WHERE refusal IS NOT NULL",
    "SELECT RAISE(IGNORE) FROM plan WHERE refusal IS NOT NULL",
)
_LOG: Final = f"{LOG_CHANGE} WHERE EXISTS (SELECT 1 FROM consumers)"  # noqa: S608 - constants
_RECORD_RESULT: Final = """
UPDATE operations SET answer = (SELECT json_group_array(json_array({columns})) FROM {source}) WHERE op_id = :op_id
"""
_OF_GROUP: Final = ("group_id", "committed_ms")


class View:
    """The view and the trigger for one mutation, which must have a plan. Its `result` may only select columns.

    The statement `insert` takes these parameters:

    rows                      A JSON array with an array for each write. That holds the values of `parameters`, followed
                              by the position and the length of the write's inline bytes in `packed`, if it has any.
    packed                    The inline bytes of all the writes. Positions start at 1.
    group_id, committed_ms    The same for all the writes.
    """

    def __init__(self, mutation: Mutation) -> None:
        body = " ".join("; ".join(_statements(mutation)).split())
        names = set(_PARAMETER.findall(body))
        self.parameters = sorted(names - {*_OF_GROUP, "inline"})
        values = {name: f"value->>{at}" for at, name in enumerate(self.parameters)}
        if "inline" in names:
            values["inline"] = f"substr(:packed, value->>{len(values)}, value->>{len(values) + 1})"
        values |= {name: f":{name}" for name in _OF_GROUP}
        columns = ", ".join(f'NULL AS "{name}"' for name in values)
        body = _PARAMETER.sub(r'NEW."\1"', body)
        name = self.name = PREFIX + sha256(f"{columns} {body}".encode()).hexdigest()[:16]
        self.create = (
            f"DROP VIEW IF EXISTS {name}",
            f"CREATE VIEW {name} AS SELECT {columns}",
            f"CREATE TRIGGER {name}_insert INSTEAD OF INSERT ON {name} BEGIN {body}; END",
        )
        # rqlite compresses the whole commit if a statement has 1,024 characters or more, which is slow.
        # Without the OFFSET, SQLite would flatten the subquery, and render a row's JSON again for each of its values.
        rows = "(SELECT value FROM json_each(:rows) LIMIT -1 OFFSET 0)"
        self.insert = f"INSERT INTO {name} SELECT {','.join(values.values())} FROM {rows}"  # noqa: S608


def _statements(mutation: Mutation) -> list[str]:
    assert mutation.plan is not None
    steps = [step.sql for step in mutation.steps]
    checks = list(takewhile(_CHECK.match, steps))
    changes = steps[len(checks) :]
    assert not any("refusal" in sql for sql in changes), "a write can be skipped only before it changes a row"
    if mutation.is_logged:
        changes.append(_LOG.replace(":kind", f"'{mutation.kind}'"))
    if mutation.result is not None:
        columns, _, source = mutation.result.removeprefix("SELECT ").partition(" FROM ")
        changes.append(_RECORD_RESULT.format(columns=columns, source=source))
    return [
        mutation.plan.rpartition(" RETURNING ")[0].replace("refusal = ", f"refusal = '{REJECTED}' || ", 1),
        *(_CHECK.sub(_PREFIXED_CHECK, sql) for sql in checks),
        _RECORD,
        *_SKIP_IF_REJECTED,
        *changes,
    ]


_INSERT_ANY_BYTES: Final = Step(f"{objects.INSERT_BYTES.sql} WHERE :is_inline")

# Publishes inline bytes or a blob.
PUBLISH: Final = View(Mutation("publish", objects.PUBLISH_BLOB.plan, (*objects.PUBLISH_BLOB.steps, _INSERT_ANY_BYTES)))

# Has the effect of PUBLISH at a third of the cost, but only for an unconditional write by root, to a bucket without
# versioning and without a quota. The key may have no row other than root's current object, without Object Lock.
SIMPLE_PUBLISH: Final = View(
    Mutation(
        "publish",
        plan(
            f"""
            SELECT bucket.id AS bucket_id, bucket.versioning AS versioning, bucket.generation AS generation,
                replaced.sequence AS replaced, replaced.modified_ms AS newest_ms,
                replaced.version_id <> 'null' OR replaced.lock IS NOT NULL
                    OR coalesce(replaced.writer, replaced.owner_id) <> '{ROOT_ID}' AS is_special
            FROM {BUCKET} LEFT JOIN versions AS replaced
                ON replaced.bucket_id = bucket.id AND key = :key AND is_current AND NOT is_marker
            """,  # noqa: S608 - constants
            rejection=f"""CASE
                WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
                {objects.ASSUMED}
                {objects.read_only_check()}
                WHEN found.versioning <> ''
                    OR EXISTS (SELECT 1 FROM bucket_documents WHERE bucket_id = found.bucket_id AND kind = 'quota')
                    THEN '{BUCKET_NOT_SIMPLE}'
                WHEN is_special OR EXISTS (SELECT 1 FROM condemned WHERE blob = :blob)
                    OR EXISTS (SELECT 1 FROM versions WHERE bucket_id = found.bucket_id AND key = :key AND {HIDDEN})
                    THEN '{NOT_SIMPLE}'
            END""",  # noqa: S608 - constants
            bucket_id="found.bucket_id",
            versioning="found.versioning",
            version_id="'null'",
            modified_ms=objects.MODIFIED_MS,
            doomed="replaced",
        ),
        (
            *(step for step in (*COUNT_OLD_ROWS, *objects.DROP_DOOMED) if step.needs == "doomed"),
            COUNT_NEW_VERSION,
            objects.INSERT_VERSION,
            _INSERT_ANY_BYTES,
        ),
    )
)

# Has the effect of PUBLISH at half the cost, but only for an unconditional write to a bucket with versioning enabled.
# Neither the bucket nor the writer may have a quota.
VERSIONED_PUBLISH: Final = View(
    Mutation(
        "publish",
        plan(
            objects.FOUND_FOR_PUBLISH,
            rejection=f"""CASE
                WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
                {objects.ASSUMED}
                {objects.read_only_check()}
                WHEN found.versioning <> 'Enabled' OR {IS_LIMITED} THEN '{BUCKET_NOT_SIMPLE}'
                {objects.BLOB_CONDEMNED}
                WHEN same_id IS NOT NULL THEN 'repeated'
            END""",
            bucket_id="found.bucket_id",
            versioning="found.versioning",
            version_id=after_newest(":version_id"),
            modified_ms=f"COALESCE(:modified_ms, {objects.MODIFIED_MS})",
            superseded="newest",
        ),
        (
            *COUNT_UNLIMITED,
            *(step for step in (*COUNT_OLD_ROWS, *objects.DROP_DOOMED) if step.needs == "superseded"),
            COUNT_NEW_VERSION,
            objects.INSERT_VERSION,
            _INSERT_ANY_BYTES,
        ),
    )
)
SHORT_VIEWS: Final = (SIMPLE_PUBLISH, VERSIONED_PUBLISH)

_OTHERS: Final = (
    buckets.CREATE_BUCKET, buckets.DELETE_BUCKET, buckets.DELETE_DOCUMENT, buckets.PUT_DOCUMENT, buckets.SET_VERSIONING,
    objects.PUBLISH_MANIFEST, objects.PUBLISH_UPLOAD, objects.REMOVE,
    objects.UPDATE_REPLICATION, objects.UPDATE_VERSION, replicas.ADD_OBJECT,
    uploads.ABORT_UPLOAD, uploads.CREATE_UPLOAD, uploads.PUT_PART,
)  # fmt: skip
# The view of each mutation that can join a group, by the `id` of the mutation. Hashing a mutation would be slow.
VIEWS: Final = {
    id(objects.PUBLISH_INLINE): PUBLISH,
    id(objects.PUBLISH_BLOB): PUBLISH,
    **{id(mutation): View(mutation) for mutation in _OTHERS},
}
ALL_VIEWS: Final = tuple(dict.fromkeys((*SHORT_VIEWS, *VIEWS.values())))
