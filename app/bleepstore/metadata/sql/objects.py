"""The SQL transactions ("mutations") that add, remove and update object versions.

Each version is a row. A key's current version is its newest row, the one with the highest sequence number.

If a bucket's versioning is off or suspended, a new version replaces the version whose id is "null". The "null" version
is not always the newest, because later versions may have been added while versioning was enabled.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.object_lock import GOVERNANCE
from bleepstore.domain.types import ANY_SEQUENCE, Condition, NewVersion, Removal
from bleepstore.metadata.sql.constraint_errors import BUCKET_READ_ONLY
from bleepstore.metadata.sql.lifecycle import REMIND_OF_CHANGE, REMIND_OF_REMOVAL
from bleepstore.metadata.sql.mutation import BUCKET, Mutation, Step, plan
from bleepstore.metadata.sql.quota_steps import (
    COUNT_PUBLISHED,
    COUNT_REMOVED,
    IS_REMOVAL_COUNTED,
    is_new_version_counted,
)
from bleepstore.metadata.sql.rows import VERSION_COLUMNS, newest_of, replication_in, with_replication
from bleepstore.metadata.sql.schema import HIDDEN, ROOT_ID
from bleepstore.metadata.sql.usage import COUNT_NEW_VERSION, COUNT_OLD_ROWS
from bleepstore.metadata.sql.version_ids import NEWEST_ID, after_newest, same_as_newest

NEWEST: Final = f"LEFT JOIN versions AS newest ON newest.sequence = {newest_of('bucket.id', ':key')}"


def named(version_id: str) -> str:
    """Return an SQL expression for the sequence number of a specific version of an object key.

    The parameter `version_id` is an SQL expression for the version's id. The version need not be the current one.
    """
    return f"""
    CASE WHEN newest.version_id = {version_id} THEN newest.sequence
    ELSE (SELECT sequence FROM versions WHERE bucket_id = bucket.id AND key = :key AND version_id = {version_id}
          AND NOT is_current) END
    """  # noqa: S608 - called with constants


def protected(sequence: str, unless: str = "0", at_ms: str = ":now_ms") -> str:
    """Return an SQL condition that is true if Object Lock protects an object version (see domain/object_lock.py).

    All arguments are SQL expressions. `sequence` identifies the version's row. Retention in governance mode is
    ignored if the expression `unless` evaluates to true.
    """
    return f"""
    EXISTS (SELECT 1 FROM versions WHERE sequence = {sequence} AND lock IS NOT NULL AND (lock ->> 2
        OR (lock ->> 1 >= {at_ms} AND NOT (lock ->> 0 = '{GOVERNANCE}' AND {unless}))))
    """  # noqa: S608 - called with constants


def read_only_check(applies: str = "1") -> str:
    """Return the SQL WHEN clause that rejects a change to a read-only bucket, if the expression `applies` is true."""
    return f"""
    WHEN {applies} AND EXISTS (SELECT 1 FROM bucket_documents WHERE bucket_id = found.bucket_id AND kind = '{READ_ONLY}')
        THEN '{BUCKET_READ_ONLY}'
    """  # noqa: S608 - called with constants


# Checks a write's `Guard`, or that the bucket accepts writes without one. It needs the columns of FOUND.
GUARD: Final = f"""
    {read_only_check(":guard IS NULL")}
    WHEN :guard IS NOT NULL AND :guard NOT IN (json_array(found.bucket_id, found.generation, newest),
        json_array(found.bucket_id, found.generation, {ANY_SEQUENCE})) THEN 'precondition_failed'
"""

# Rejects a publish whose request has assumed an outdated bucket (features/consistency.py).
ASSUMED: Final = "WHEN found.generation <> :assumed THEN 'stale_revision'"

FOUND: Final = f"""
    bucket.id AS bucket_id, bucket.versioning AS versioning, bucket.generation AS generation,
    newest.sequence AS newest, {NEWEST_ID} AS newest_id, newest.modified_ms AS newest_ms,
    newest.etag AS etag, newest.size_bytes AS size_bytes,
    nullif(coalesce(newest.writer, newest.owner_id), '{ROOT_ID}') AS newest_writer,
    newest.sequence IS NOT NULL AND NOT newest.is_marker AS is_object,
    CASE WHEN bucket.versioning = 'Enabled' THEN NULL ELSE {named("'null'")} END AS null_row
"""


def earlier_attempt(version_id: str) -> str:
    """Return an SQL expression that finds the version added by an earlier attempt of the same request.

    The expression yields that version's sequence number, or NULL if no earlier attempt has committed.
    """
    return f"CASE WHEN {same_as_newest(version_id)} THEN newest.sequence ELSE ({named(version_id)}) END"


def precondition_checks(etag: str, size_bytes: str, modified_ms: str, of: str = "") -> str:
    """Return the SQL WHEN clauses that check a request's preconditions, such as If-Match, against one object.

    `etag`, `size_bytes` and `modified_ms` are SQL expressions for the object's values.

    The clauses read the preconditions from SQL parameters such as `:if_match`. To add a prefix to those names, pass
    it as `of`. For example, `of="source_"` gives `:source_if_match`.
    """
    return f"""
    WHEN :{of}if_match IS NOT NULL AND {etag} NOT IN (SELECT value FROM json_each(:{of}if_match)) THEN 'precondition_failed'
    WHEN :{of}if_none_match IS NOT NULL AND {etag} IN (SELECT value FROM json_each(:{of}if_none_match))
        THEN 'precondition_failed'
    WHEN {size_bytes} <> :{of}if_size_bytes THEN 'precondition_failed'
    WHEN {modified_ms} / 1000 <> :{of}if_modified_s THEN 'precondition_failed'
    WHEN {modified_ms} / 1000 <= :{of}modified_since_s THEN 'precondition_failed'
    WHEN {modified_ms} / 1000 > :{of}unmodified_since_s THEN 'precondition_failed'
    """  # noqa: S608 - called with constants


# Checks a request's preconditions against the current object. A delete marker does not count as an object.
CONDITION: Final = f"""
    WHEN :none_match AND is_object THEN 'precondition_failed'
    WHEN :needs_object AND NOT is_object THEN 'no_such_key'
    {precondition_checks("CASE WHEN is_object THEN etag END", "size_bytes", "CASE WHEN is_object THEN newest_ms END")}
"""
# Checks a request's preconditions against the version that it names. A delete marker has no values to compare.
_CONDITION_ON_NAMED: Final = f"""
    WHEN :none_match AND own_etag IS NOT NULL THEN 'precondition_failed'
    WHEN :needs_object AND gone IS NULL THEN 'no_such_version'
    WHEN :needs_object AND own_etag IS NULL THEN 'precondition_failed'
    {precondition_checks("own_etag", "own_size", "own_ms")}
"""

# A key's modification time never decreases, even if the clock goes back.
MODIFIED_MS: Final = "CASE WHEN newest_ms > :now_ms THEN newest_ms ELSE :now_ms END"

# Deletes the row that is replaced or removed. Its content becomes garbage, unless the new row refers to the same bytes.
# Garbage ids are never reused. Otherwise a delayed sweep, still holding an old id, could condemn newer garbage.
DROP_DOOMED: Final = (
    Step(
        """
        INSERT INTO garbage (id, kind, ref, created_ms)
        SELECT plan.sequence * 2, CASE WHEN gone.blob IS NULL THEN 'manifest' ELSE 'blob' END,
            COALESCE(gone.blob, gone.upload_id), :now_ms
        FROM plan JOIN versions AS gone ON gone.sequence = plan.doomed
        WHERE COALESCE(gone.blob, gone.upload_id) IS NOT NULL
            AND COALESCE(gone.blob, gone.upload_id) IS DISTINCT FROM COALESCE(:blob, :upload_id)
        """,
        "doomed",
    ),
    # Inline bytes can be deleted in the same commit as their row, because readers use a snapshot (I4).
    Step("DELETE FROM inline_data WHERE sequence = (SELECT doomed FROM plan)", "doomed"),
    Step("DELETE FROM versions WHERE sequence = (SELECT doomed FROM plan)", "doomed"),
    Step("UPDATE versions SET is_current = 0 WHERE sequence = (SELECT superseded FROM plan)", "superseded"),
)


FOUND_FOR_PUBLISH: Final = f"SELECT {FOUND}, {earlier_attempt(':version_id')} AS same_id FROM {BUCKET} {NEWEST}"  # noqa: S608


def _publish_plan(extra: str) -> str:
    return plan(
        FOUND_FOR_PUBLISH,
        rejection=f"""CASE
            WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
            {ASSUMED}
            {GUARD}
            {extra}
            {CONDITION}
            WHEN null_row IS NOT NULL AND {protected("null_row")} THEN 'object_locked'
            WHEN found.versioning = 'Enabled' AND same_id IS NOT NULL THEN 'repeated'
        END""",
        bucket_id="found.bucket_id",
        versioning="found.versioning",
        version_id=f"CASE found.versioning WHEN 'Enabled' THEN {after_newest(':version_id')} ELSE 'null' END",
        modified_ms=f"COALESCE(:modified_ms, {MODIFIED_MS})",
        doomed="null_row",
        superseded="CASE WHEN newest IS DISTINCT FROM null_row THEN newest END",
        is_counted=is_new_version_counted(),
    )


def insert_version(is_current: str = "1", is_marker: str = "0") -> Step:
    return Step(
        f"""
        INSERT INTO versions (sequence, bucket_id, key, version_id, is_current, is_marker, owner_id, modified_ms,
            size_bytes, etag, is_inline, blob, upload_id, runs, attributes, tags, acl,
            checksum_algorithm, checksum_value, checksum_type, lock, encryption, writer)
        SELECT sequence, bucket_id, :key, version_id, {is_current}, {is_marker}, :owner_id, modified_ms,
            :size_bytes, :etag, :is_inline, :blob, :upload_id, :runs, :attributes, :tags, :acl,
            :checksum_algorithm, :checksum_value, :checksum_type, :lock, :encryption, :writer
        FROM plan
        """  # noqa: S608 - called with constants
    )


INSERT_VERSION: Final = insert_version()
INSERT_BYTES: Final = Step("INSERT INTO inline_data (sequence, bytes) SELECT sequence, :inline FROM plan")

COMPLETE: Final = (
    Step(
        """
        INSERT INTO garbage (id, kind, ref, created_ms)
        SELECT plan.sequence * 2 + 1, 'unlisted', :upload_id, :now_ms FROM plan
        WHERE (SELECT parts_count FROM uploads WHERE upload_id = :upload_id) > :parts_count
        """
    ),
    Step(
        """
        UPDATE uploads SET state = 'completed', runs = :runs, completed = json_array(:etag,
            (SELECT version_id FROM plan), (SELECT versioning FROM plan),
            :checksum_algorithm, :checksum_value, :checksum_type)
        WHERE upload_id = :upload_id
        """
    ),
)

# Returns the result for a repeated request whose first attempt succeeded but whose reply was lost.
PUBLISHED_BEFORE: Final = f"""
SELECT version.version_id, version.sequence, version.modified_ms, bucket.versioning
FROM buckets AS bucket {NEWEST} JOIN versions AS version ON version.sequence = {earlier_attempt(":version_id")}
WHERE bucket.name = :bucket
"""  # noqa: S608 - constants

BLOB_CONDEMNED: Final = "WHEN EXISTS (SELECT 1 FROM condemned WHERE blob = :blob) THEN 'blob_condemned'"
# Once the sweep has started on an upload, its state is not 'completed' any more, so a version that reuses its parts is
# rejected even if some of the parts still exist (I3).
MANIFEST_CONDEMNED: Final = """
    WHEN NOT EXISTS (SELECT 1 FROM uploads WHERE upload_id = :upload_id AND state = 'completed') THEN 'blob_condemned'
"""
UPLOAD_CHANGED: Final = """
    WHEN NOT EXISTS (SELECT 1 FROM uploads WHERE upload_id = :upload_id AND bucket_id = found.bucket_id
        AND key = :key AND state = 'open') THEN 'no_such_upload'
    WHEN :revision <> (SELECT revision FROM uploads WHERE upload_id = :upload_id) THEN 'stale_revision'
"""


def _publish(checks: str, *last_steps: Step) -> Mutation:
    steps = (*COUNT_PUBLISHED, *COUNT_OLD_ROWS, COUNT_NEW_VERSION, *DROP_DOOMED, INSERT_VERSION, *last_steps)
    return Mutation("publish", _publish_plan(checks), steps, recall=PUBLISHED_BEFORE, grows=True)


PUBLISH_INLINE: Final = _publish("", INSERT_BYTES)
PUBLISH_BLOB: Final = _publish(BLOB_CONDEMNED)
# Publishes a version that reuses the parts of a completed upload.
PUBLISH_MANIFEST: Final = _publish(MANIFEST_CONDEMNED)
PUBLISH_UPLOAD: Final = _publish(UPLOAD_CHANGED, *COMPLETE)


def publish_of(new: NewVersion) -> Mutation:
    """Return the SQL statements that add the object version `new` and make it visible.

    The statements depend on where the version's content is:

      * in the database itself (inline)
      * in a single blob
      * in the parts of a multipart upload that this write completes
      * in parts that this version reuses from an already completed multipart upload
    """
    content = new.content
    if new.completes is not None:
        return PUBLISH_UPLOAD
    if content.manifest is not None:
        return PUBLISH_MANIFEST
    return PUBLISH_INLINE if content.is_inline else PUBLISH_BLOB


_GONE: Final = f"""
SELECT *, :version_id IS NULL AND versioning <> '' AS adds,
    CASE WHEN :version_id IS NULL THEN null_row ELSE named END AS gone
FROM (SELECT {FOUND}, {named(":version_id")} AS named, {earlier_attempt(":marker_id")} AS same_id
      FROM {BUCKET} {NEWEST})
"""  # noqa: S608 - constants
_GONE_WITH_VALUES: Final = f"""
SELECT there.*, own.etag AS own_etag, own.size_bytes AS own_size, own.modified_ms AS own_ms
FROM ({_GONE}) AS there LEFT JOIN versions AS own ON own.sequence = there.gone AND NOT own.is_marker
"""  # noqa: S608 - constants


def _remove_plan(gone: str, condition: str) -> str:
    return plan(
        gone,
        rejection=f"""CASE
        WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
        {GUARD}
        {condition}
        WHEN CASE WHEN :version_id IS NULL THEN newest IS DISTINCT FROM :newest
            ELSE COALESCE(newest, 0) < :newest END AND :newest IS NOT NULL THEN 'precondition_failed'
        WHEN gone IS NOT NULL AND {protected("gone", ":bypass", ":locks_at_ms")} THEN 'object_locked'
        WHEN NOT adds AND gone IS NULL THEN 'nothing_to_do'
        WHEN adds AND found.versioning = 'Enabled' AND same_id IS NOT NULL THEN 'repeated'
    END""",
        bucket_id="found.bucket_id",
        versioning="found.versioning",
        version_id=f"""CASE WHEN :version_id IS NOT NULL THEN :version_id
        WHEN found.versioning = 'Enabled' THEN {after_newest(":marker_id")} ELSE 'null' END""",
        modified_ms=MODIFIED_MS,
        doomed="gone",
        superseded="CASE WHEN adds AND newest IS DISTINCT FROM gone THEN newest END",
        promoted="""CASE WHEN newest = gone AND NOT adds THEN
        (SELECT sequence FROM versions WHERE bucket_id = found.bucket_id AND key = :key AND NOT is_current
         AND sequence < newest ORDER BY sequence DESC LIMIT 1) END""",
        is_marker="adds OR (SELECT is_marker FROM versions WHERE sequence = gone)",
        adds_marker="CASE WHEN adds THEN 1 END",
        is_counted=IS_REMOVAL_COUNTED,
    )


_REMOVED_BEFORE: Final = f"""
SELECT bucket.versioning, marker.version_id
FROM buckets AS bucket {NEWEST} LEFT JOIN versions AS marker ON marker.sequence = {earlier_attempt(":marker_id")}
WHERE bucket.name = :bucket
"""  # noqa: S608 - constants

PROMOTE: Final = Step("UPDATE versions SET is_current = 1 WHERE sequence = (SELECT promoted FROM plan)", "promoted")
_PROMOTE_AND_MARK: Final = (
    PROMOTE,
    Step(
        """
        INSERT INTO versions (sequence, bucket_id, key, version_id, is_current, is_marker, owner_id, modified_ms,
            size_bytes, etag, is_inline, attributes)
        SELECT sequence, bucket_id, :key, version_id, 1, 1, :owner_id, modified_ms, 0, '', 0, :attributes
        FROM plan WHERE adds_marker IS NOT NULL
        """,
        "adds_marker",
    ),
    REMIND_OF_REMOVAL,
)
_REMOVE_STEPS: Final = (*COUNT_REMOVED, *COUNT_OLD_ROWS, *DROP_DOOMED, *_PROMOTE_AND_MARK)
REMOVE: Final = Mutation("remove", _remove_plan(_GONE, CONDITION), _REMOVE_STEPS, recall=_REMOVED_BEFORE)
# Removes a version by its id, if that version meets the request's preconditions.
REMOVE_NAMED_IF: Final = Mutation(
    "remove", _remove_plan(_GONE_WITH_VALUES, _CONDITION_ON_NAMED), _REMOVE_STEPS, recall=_REMOVED_BEFORE
)

# The check of a removal's `Premise` (domain/types/objects.py).
# "Hidden" rows are all rows of a key except a current object.
_HIDDEN_ROWS: Final = f"versions WHERE bucket_id = found.bucket_id AND key = :key AND {HIDDEN}"
_PREMISE: Final = f"""
    WHEN :judged IS DISTINCT FROM CASE WHEN :version_id IS NULL THEN newest ELSE named END
        OR :generation <> (SELECT generation FROM buckets WHERE id = found.bucket_id)
        OR EXISTS (SELECT value ->> 0, value ->> 1 FROM json_each(:judged_tags) EXCEPT
            SELECT value ->> 0, value ->> 1 FROM json_each((SELECT tags FROM versions WHERE sequence = :judged)))
        OR (:is_alone AND EXISTS (SELECT 1 FROM {_HIDDEN_ROWS} AND sequence < :judged))
        OR CASE WHEN :newer_min = 0 THEN newest <> :judged
            ELSE NOT EXISTS (SELECT 1 FROM versions WHERE sequence = :newest) OR :newer_min > (is_object AND newest > :judged)
                + (SELECT count(*) FROM (SELECT 1 FROM {_HIDDEN_ROWS} AND sequence > :judged LIMIT :newer_min)) END
    THEN 'precondition_failed'
"""  # noqa: S608 - constants
REMOVE_WITH_PREMISE: Final = Mutation(
    "remove", _remove_plan(_GONE, CONDITION + _PREMISE), _REMOVE_STEPS, recall=_REMOVED_BEFORE
)
REMOVE_NAMED_IF_WITH_PREMISE: Final = Mutation(
    "remove", _remove_plan(_GONE_WITH_VALUES, _CONDITION_ON_NAMED + _PREMISE), _REMOVE_STEPS, recall=_REMOVED_BEFORE
)


def remove_of(removal: Removal, condition: Condition | None) -> Mutation:
    """Return the SQL statements that delete an object or version if the request's conditions hold."""
    # Each additional check has a cost, so choose the cheapest statements that cover this request's conditions.
    is_named = condition is not None and removal.version_id is not None
    if removal.premise is not None:
        return REMOVE_NAMED_IF_WITH_PREMISE if is_named else REMOVE_WITH_PREMISE
    return REMOVE_NAMED_IF if is_named else REMOVE


_CHANGED_ATTRIBUTES: Final = with_replication(
    "COALESCE(:attributes, versions.attributes)", f"COALESCE(:replication, {replication_in('versions.attributes')})"
)
UPDATE_VERSION: Final = Mutation(
    "update_version",
    plan(
        f"""
        SELECT there.bucket_id, there.target, row.is_marker AS is_marker, row.version_id AS version_id, row.lock AS lock,
            row.attributes AS attributes
        FROM (SELECT bucket.id AS bucket_id,
                  CASE WHEN :version_id IS NULL THEN newest.sequence ELSE {named(":version_id")} END AS target
              FROM {BUCKET} {NEWEST}) AS there
        LEFT JOIN versions AS row ON row.sequence = there.target
        """,  # noqa: S608 - constants
        rejection=f"""CASE
            WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
            {read_only_check("NOT (:is_bookkeeping OR :is_written_through)")}
            WHEN :version_id IS NULL AND (found.target IS NULL OR found.is_marker) THEN 'no_such_key'
            WHEN found.target IS NULL OR (found.target <> :sequence AND COALESCE(:version_id, 'null') = 'null')
                THEN 'no_such_version'
            WHEN found.is_marker AND NOT :is_bookkeeping THEN 'is_delete_marker'
            WHEN :changes_lock AND found.lock IS DISTINCT FROM :seen_lock THEN 'stale_revision'
            WHEN :seen_replication IS NOT NULL AND :seen_replication <> {replication_in("found.attributes")}
                THEN 'stale_revision'
        END""",
        bucket_id="found.bucket_id",
        version_id="found.version_id",
        target="found.target",
    ),
    (
        Step(
            f"""
            UPDATE versions SET tags = COALESCE(:tags, tags), acl = COALESCE(:acl, acl),
                attributes = CASE WHEN COALESCE(:attributes, :replication) IS NULL THEN attributes
                    ELSE {_CHANGED_ATTRIBUTES} END,
                lock = CASE WHEN :changes_lock THEN :lock ELSE lock END
            WHERE sequence = (SELECT target FROM plan)
            """  # noqa: S608 - constants
        ),
        REMIND_OF_CHANGE,
    ),
    result=f"SELECT {VERSION_COLUMNS} FROM plan JOIN versions AS version ON version.sequence = plan.target",  # noqa: S608
    grows=True,
)
UPDATE_REPLICATION: Final = replace(UPDATE_VERSION, is_logged=False)
