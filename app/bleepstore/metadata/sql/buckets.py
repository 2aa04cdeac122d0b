"""SQL for buckets and their configuration documents.

Each bucket has an id and a generation, a number that increases with every change to the bucket or its configuration.
Both come from the database's sequence counter, so no value is ever reused.
"""

from __future__ import annotations

from typing import Final

from bleepstore.domain.types import Bucket, BucketQuery, Page
from bleepstore.metadata.sql import rows, usage
from bleepstore.metadata.sql.lifecycle import DELETE_BUCKET_REMINDERS
from bleepstore.metadata.sql.listing import AFTER_ALL_KEYS, successor
from bleepstore.metadata.sql.mutation import BUCKET, Mutation, Read, Step, plan
from bleepstore.metadata.sql.rows import BUCKET_COLUMNS
from bleepstore.metadata.sql.schema import HIDDEN, LISTED

_ID: Final = f"SELECT bucket.id AS bucket_id, bucket.owner_id AS owner_id FROM {BUCKET}"  # noqa: S608 - constants
_NO_SUCH_BUCKET: Final = "CASE WHEN found.bucket_id IS NULL THEN 'no_such_bucket' END"
_WITH_GENERATION: Final = f"SELECT bucket.id AS bucket_id, bucket.generation AS generation FROM {BUCKET}"  # noqa: S608 - constants
_NO_SUCH_GENERATION: Final = (
    "WHEN found.bucket_id IS NULL THEN 'no_such_bucket' WHEN found.generation <> :generation THEN 'stale_revision'"
)

_NEW_GENERATION: Final = Step(
    "UPDATE buckets SET generation = (SELECT sequence FROM plan) WHERE id = (SELECT bucket_id FROM plan)"
)

CREATE_BUCKET: Final = Mutation(
    "create_bucket",
    plan(
        _ID,
        rejection="CASE WHEN found.owner_id = :owner_id THEN 'bucket_owned' "
        "WHEN found.bucket_id IS NOT NULL THEN 'bucket_exists' END",
        bucket_id="plan.sequence + 1",
    ),
    (
        Step(
            """
            INSERT INTO buckets (id, name, owner_id, region, created_ms, versioning, generation)
            SELECT sequence, :bucket, :owner_id, :region, :now_ms, :versioning, sequence FROM plan
            """
        ),
        Step(
            """
            INSERT INTO bucket_documents (bucket_id, kind, body)
            SELECT plan.sequence, document.key, document.value FROM plan, json_each(:documents) AS document
            """
        ),
        usage.BEGIN,
    ),
    grows=True,
)

# The bucket's completed uploads stay, because versions in other buckets may use their parts.
DELETE_BUCKET: Final = Mutation(
    "delete_bucket",
    plan(
        _ID,
        rejection=f"""CASE
            WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
            WHEN EXISTS (SELECT 1 FROM versions WHERE bucket_id = found.bucket_id AND {LISTED})
                OR EXISTS (SELECT 1 FROM versions WHERE bucket_id = found.bucket_id AND {HIDDEN}) THEN 'bucket_not_empty'
        END""",  # noqa: S608 - constants
        bucket_id="found.bucket_id",
    ),
    (
        Step(
            """
            INSERT INTO garbage (id, kind, ref, created_ms)
            SELECT sequence * 2, 'bucket', CAST(bucket_id AS TEXT), :now_ms FROM plan
            WHERE EXISTS (SELECT 1 FROM uploads WHERE bucket_id = plan.bucket_id AND state = 'open')
            """
        ),
        Step("DELETE FROM bucket_documents WHERE bucket_id = (SELECT bucket_id FROM plan)"),
        usage.END,
        DELETE_BUCKET_REMINDERS,
        Step("DELETE FROM buckets WHERE id = (SELECT bucket_id FROM plan)"),
    ),
)

SET_VERSIONING: Final = Mutation(
    "set_versioning",
    plan(_ID, rejection=_NO_SUCH_BUCKET, bucket_id="found.bucket_id"),
    (
        Step("UPDATE buckets SET versioning = :versioning WHERE id = (SELECT bucket_id FROM plan)"),
        _NEW_GENERATION,
    ),
    grows=True,
)

PUT_DOCUMENT: Final = Mutation(
    "put_document",
    plan(_WITH_GENERATION, rejection=f"CASE {_NO_SUCH_GENERATION} END", bucket_id="found.bucket_id"),
    (
        Step(
            """
            INSERT INTO bucket_documents (bucket_id, kind, body) SELECT bucket_id, :document, :body FROM plan WHERE TRUE
            ON CONFLICT (bucket_id, kind) DO UPDATE SET body = excluded.body
            """
        ),
        _NEW_GENERATION,
    ),
    grows=True,
)

DELETE_DOCUMENT: Final = Mutation(
    "put_document",
    plan(
        _WITH_GENERATION,
        rejection=f"""CASE
            {_NO_SUCH_GENERATION}
            WHEN NOT EXISTS (SELECT 1 FROM bucket_documents WHERE bucket_id = found.bucket_id AND kind = :document)
            THEN 'nothing_to_do'
        END""",  # noqa: S608 - constants
        bucket_id="found.bucket_id",
    ),
    (
        Step(
            "DELETE FROM bucket_documents WHERE bucket_id = (SELECT bucket_id FROM plan) AND kind = :document",
        ),
        _NEW_GENERATION,
    ),
)

# Reads a bucket and its configuration documents in one statement, so that both are from the same generation. It returns
# one row per document, or a single row with NULL document columns if there are none.
READ_BUCKET: Final = f"""
SELECT document.kind, document.body, {BUCKET_COLUMNS}
FROM buckets AS bucket LEFT JOIN bucket_documents AS document ON document.bucket_id = bucket.id
WHERE bucket.name = :bucket
"""  # noqa: S608 - constants

_LISTED_BUCKETS: Final = (
    "name >= :start AND name < :end AND (:region IS NULL OR region = :region) ORDER BY name LIMIT :limit"
)
LIST_BUCKETS: Final = f"""
SELECT {BUCKET_COLUMNS} FROM buckets AS bucket WHERE owner_id = :owner_id AND {_LISTED_BUCKETS}
"""  # noqa: S608 - constants
LIST_ALL_BUCKETS: Final = f"SELECT {BUCKET_COLUMNS} FROM buckets AS bucket WHERE {_LISTED_BUCKETS}"  # noqa: S608 - constants


def list_buckets(read: Read, query: BucketQuery) -> Page[Bucket]:
    if query.limit < 1:
        return Page(())
    of_owner = {} if query.owner_id is None else {"owner_id": query.owner_id}
    found = read(
        LIST_BUCKETS if of_owner else LIST_ALL_BUCKETS,
        {
            **of_owner,
            "start": query.prefix if query.after < query.prefix else query.after + "\0" if query.after else "",
            "end": successor(query.prefix) or AFTER_ALL_KEYS,
            "region": query.region,
            "limit": query.limit + 1,
        },
    )
    entries = tuple(rows.bucket(row) for row in found[: query.limit])
    return Page(entries, is_truncated=len(found) > query.limit, last=entries[-1].name if entries else "")
