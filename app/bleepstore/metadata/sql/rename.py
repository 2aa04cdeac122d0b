"""The SQL that renames an object.

A rename runs two mutations (lists of SQL statements) in one savepoint: one for the destination key and one for the
source key.

In a bucket that never had versioning, the object's row is updated with the new key, the time of the rename and a new
sequence number. Lifecycle scans rely on the rows being in the order of their times.

In other buckets, the destination gets a new version, and the source is deleted with the ordinary `REMOVE` mutation.
"""

from __future__ import annotations

import json
from typing import Final

from bleepstore.domain import object_lock
from bleepstore.domain.errors import IdempotencyParameterMismatch
from bleepstore.domain.renames import TOKEN_WINDOW_MS, Rename
from bleepstore.domain.types import Published, Removal, Versioning
from bleepstore.metadata.sql import params
from bleepstore.metadata.sql.execution import Batch, Request
from bleepstore.metadata.sql.lifecycle import REMIND_OF_CHANGE
from bleepstore.metadata.sql.mutation import BUCKET, Mutation, Outcome, Step, plan
from bleepstore.metadata.sql.objects import (
    CONDITION,
    DROP_DOOMED,
    FOUND,
    GUARD,
    MODIFIED_MS,
    NEWEST,
    REMOVE,
    earlier_attempt,
    precondition_checks,
    protected,
)
from bleepstore.metadata.sql.quota_steps import COUNT_REMOVED, COUNT_RENAMED, is_new_version_counted
from bleepstore.metadata.sql.rows import newest_of, with_replication
from bleepstore.metadata.sql.schema import ROOT_ID
from bleepstore.metadata.sql.usage import COUNT_COPIED, COUNT_OLD_ROWS
from bleepstore.metadata.sql.version_ids import after_newest

_FOUND: Final = f"""
SELECT {FOUND}, {earlier_attempt(":version_id")} AS same_id, source.sequence AS source, source.etag AS source_etag,
    source.size_bytes AS source_size, source.modified_ms AS source_ms,
    nullif(coalesce(source.writer, source.owner_id), '{ROOT_ID}') AS source_writer
FROM {BUCKET} {NEWEST} LEFT JOIN versions AS source
    ON source.sequence = {newest_of("bucket.id", ":source")} AND NOT source.is_marker
"""  # noqa: S608 - constants
_REFUSAL: Final = f"""
    WHEN :seen <> COALESCE(source, 0) THEN 'stale_revision'
    WHEN source IS NULL THEN 'no_such_key'
    WHEN :source_none_match THEN 'precondition_failed'
    {precondition_checks("source_etag", "source_size", "source_ms", "source_")}
    {CONDITION}
    WHEN null_row IS NOT NULL AND {protected("null_row")} THEN 'object_locked'
"""

# Clients' idempotency tokens are stored as system properties. A property's name is this prefix, then the hour of the
# rename, the bucket and the token. Expired tokens therefore sort first, and can be found without an extra index.
TOKENS: Final = "rename "
_TOKEN_IS_KNOWN: Final = (
    "WHEN :token IS NOT NULL AND EXISTS (SELECT 1 FROM notes WHERE name IN (:token, :token_before)) THEN 'repeated'"
)
_EXPIRED_TOKENS_MAX: Final = 20  # expired tokens that one rename deletes
_STORE_TOKEN: Final = (
    Step(
        "INSERT INTO notes (name, body) SELECT :token, json_array(:request, version_id, modified_ms, versioning) FROM plan"
    ),
    Step(
        f"""
        DELETE FROM notes WHERE name IN (SELECT name FROM notes
            WHERE name >= '{TOKENS}' AND name < :oldest_token ORDER BY name LIMIT {_EXPIRED_TOKENS_MAX})
        """  # noqa: S608 - constants
    ),
)
_RENAMED_BEFORE: Final = f"""
SELECT (SELECT body FROM notes WHERE name IN (:token, :token_before)),
    version.version_id, version.modified_ms, bucket.versioning
FROM buckets AS bucket {NEWEST} LEFT JOIN versions AS version ON version.sequence = {earlier_attempt(":version_id")}
WHERE bucket.name = :bucket
"""  # noqa: S608 - constants

_IN_PLACE_PLAN: Final = plan(
    _FOUND,
    rejection=f"""CASE
        WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
        {GUARD}
        {_TOKEN_IS_KNOWN}
        WHEN found.versioning <> '' THEN 'nothing_to_do'
        {_REFUSAL}
    END""",
    bucket_id="found.bucket_id",
    versioning="found.versioning",
    version_id="'null'",
    modified_ms=MODIFIED_MS,
    target="source",
    doomed="null_row",
    is_counted="CASE WHEN newest_writer IS NOT NULL THEN 1 END",
)
_IN_PLACE: Final = (
    *COUNT_REMOVED,
    *COUNT_OLD_ROWS,
    *DROP_DOOMED,
    *(
        Step(f"UPDATE {table} SET sequence = (SELECT sequence FROM plan) WHERE sequence = (SELECT target FROM plan)")  # noqa: S608 - constants
        for table in ("inline_data", "annotations")
    ),
    Step(
        """
        UPDATE versions SET key = :key, sequence = (SELECT sequence FROM plan),
            modified_ms = (SELECT modified_ms FROM plan)
        WHERE sequence = (SELECT target FROM plan)
        """
    ),
    REMIND_OF_CHANGE,
)
# The second mutation of an in-place rename. The row has already moved, so this only logs the removal of the source key
# and invalidates its cache entries.
_LOG_SOURCE_REMOVAL: Final = Mutation(
    "remove",
    plan(
        f"SELECT bucket.id AS bucket_id FROM {BUCKET}",  # noqa: S608 - constants
        rejection="NULL",
        bucket_id="found.bucket_id",
        version_id="'null'",
    ),
)

_AS_VERSION_PLAN: Final = plan(
    _FOUND,
    rejection=f"""CASE
        WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
        {GUARD}
        {_TOKEN_IS_KNOWN}
        WHEN found.versioning = 'Enabled' AND same_id IS NOT NULL THEN 'repeated'
        {_REFUSAL}
    END""",
    bucket_id="found.bucket_id",
    versioning="found.versioning",
    version_id=f"CASE found.versioning WHEN 'Enabled' THEN {after_newest(':version_id')} ELSE 'null' END",
    modified_ms=MODIFIED_MS,
    target="source",
    doomed="null_row",
    superseded="CASE WHEN newest IS DISTINCT FROM null_row THEN newest END",
    is_counted=is_new_version_counted("source_writer"),
)
_COPIED_COLUMNS: Final = (
    "owner_id, writer, size_bytes, etag, is_inline, blob, upload_id, runs, tags, acl, "
    "checksum_algorithm, checksum_value, checksum_type, encryption"
)
_ANNOTATION: Final = "name, size_bytes, etag, checksum_algorithm, checksum_value, seal, payload"
COPY_ANNOTATIONS: Final = Step(
    f"""
    INSERT INTO annotations (sequence, modified_ms, {_ANNOTATION})
    SELECT plan.sequence, annotations.modified_ms, {_ANNOTATION} FROM plan JOIN annotations ON annotations.sequence = plan.target
    """  # noqa: S608 - constants
)
# The SQL form of `inherited_lock` in domain/renames.py.
LOCK: Final = """
CASE WHEN :retention IS NULL OR source.lock ->> 0 IS NOT NULL THEN source.lock
ELSE json_set(:retention, '$[2]', json(source.lock -> 2)) END
"""
_AS_VERSION: Final = (
    *COUNT_RENAMED,
    *COUNT_OLD_ROWS,
    COUNT_COPIED,
    *DROP_DOOMED,
    Step(
        f"""
        INSERT INTO versions (sequence, bucket_id, key, version_id, is_current, is_marker, modified_ms, lock,
            attributes, {_COPIED_COLUMNS})
        SELECT plan.sequence, plan.bucket_id, :key, plan.version_id, 1, 0, plan.modified_ms, {LOCK},
            {with_replication("source.attributes", ":replication")}, {_COPIED_COLUMNS}
        FROM plan JOIN versions AS source ON source.sequence = plan.target
        """  # noqa: S608 - constants
    ),
    Step(
        """
        INSERT INTO inline_data (sequence, bytes)
        SELECT plan.sequence, bytes FROM plan JOIN inline_data ON inline_data.sequence = plan.target
        """
    ),
    COPY_ANNOTATIONS,
    REMIND_OF_CHANGE,
)


def _mutations(plan: str, steps: tuple[Step, ...], *, grows: bool) -> tuple[Mutation, Mutation]:
    """Return two variants of the SQL for a rename. The second also stores the request's idempotency token."""
    return (
        Mutation("publish", plan, steps, recall=_RENAMED_BEFORE, grows=grows),
        Mutation("publish", plan, (*steps, *_STORE_TOKEN), recall=_RENAMED_BEFORE, grows=grows),
    )


_RENAME_IN_PLACE: Final = _mutations(_IN_PLACE_PLAN, _IN_PLACE, grows=False)
_RENAME_AS_VERSION: Final = _mutations(_AS_VERSION_PLAN, _AS_VERSION, grows=True)


def in_place(rename: Rename, op_id: str) -> Batch:
    """Return a write request that renames an object by changing the key of its row.

    This works only in a bucket that never had versioning. In any other bucket, the request changes nothing and its
    outcome is "nothing_to_do".
    """
    destination = Request(_RENAME_IN_PLACE[rename.token is not None], _of_rename(rename), op_id)
    return Batch((destination, Request(_LOG_SOURCE_REMOVAL, {"bucket": rename.bucket, "key": rename.source}, op_id)))


def as_version(rename: Rename, op_id: str) -> Batch:
    """Return the write requests that rename an object in a bucket whose versioning is enabled or suspended.

    The first request adds a version at the destination key, and the second deletes the source.
    """
    destination = Request(_RENAME_AS_VERSION[rename.token is not None], _of_rename(rename), op_id)
    removal = Removal(
        bucket=rename.bucket, key=rename.source, version_id=None, marker_id=rename.marker_id, owner_id=rename.owner_id,
        created_ms=rename.created_ms, replication=rename.marker_replication,
    )  # fmt: skip
    return Batch((destination, Request(REMOVE, params.of_removal(removal, None), op_id)))


def renamed_before(rename: Rename, outcome: Outcome) -> Published:
    """Return the result of the earlier, successful rename that the request `rename` repeats.

    Raises: IdempotencyParameterMismatch if the idempotency token was first used for a different request.
    """
    body, version_id, modified_ms, versioning = outcome.rows[0]
    if body is not None:
        request, version_id, modified_ms, versioning = json.loads(body)
        if rename.token is None or request != rename.token.request:
            raise IdempotencyParameterMismatch
    return Published(version_id, 0, modified_ms, Versioning(versioning))


def _of_rename(rename: Rename) -> params.Named:
    token, hour = rename.token, rename.created_ms // TOKEN_WINDOW_MS
    of_source = params.of_condition(rename.source_condition)
    return {
        "bucket": rename.bucket,
        "source": rename.source,
        "key": rename.key,
        "version_id": rename.version_id,
        "now_ms": rename.created_ms,
        "retention": object_lock.dump(rename.retention),
        "seen": rename.seen,
        "guard": params.of_guard(rename.guard),
        "replication": rename.replication,
        "token": None if token is None else token_name(hour, rename.bucket, token.text),
        "token_before": None if token is None else token_name(hour - 1, rename.bucket, token.text),
        "oldest_token": token_name(hour - 1),
        "request": None if token is None else token.request,
        # The replaced object's content always becomes garbage. If the renamed object shares those bytes, the sweep
        # detects the reference and keeps them.
        "blob": None,
        "upload_id": None,
        **params.of_condition(rename.condition),
        **{f"source_{name}": value for name, value in of_source.items()},
    }


def token_name(hour: int, *names: str) -> str:
    return " ".join((f"{TOKENS}{hour:010d}", *names))
