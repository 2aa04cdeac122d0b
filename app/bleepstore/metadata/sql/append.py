"""The SQL that appends to an object.

The object's content is stored as the parts of a multipart upload. An append adds one part to that upload, and then
writes a version of the object that includes the new part.
"""

from __future__ import annotations

from typing import Final

from bleepstore.domain import encryption, object_lock
from bleepstore.domain.appends import Append
from bleepstore.metadata.sql import params, rows
from bleepstore.metadata.sql.mutation import Mutation, Step, plan
from bleepstore.metadata.sql.objects import (
    CONDITION,
    DROP_DOOMED,
    FOUND_FOR_PUBLISH,
    GUARD,
    MODIFIED_MS,
    PUBLISHED_BEFORE,
    protected,
)
from bleepstore.metadata.sql.quota_steps import COUNT_APPENDED, is_new_version_counted
from bleepstore.metadata.sql.rename import COPY_ANNOTATIONS, LOCK
from bleepstore.metadata.sql.schema import ROOT_ID
from bleepstore.metadata.sql.usage import COUNT_NEW_VERSION, COUNT_OLD_ROWS
from bleepstore.metadata.sql.version_ids import after_newest

_COPIED_COLUMNS: Final = "owner_id, tags, acl"
_ATTRIBUTES: Final = rows.with_replication("source.attributes", ":replication")

APPEND: Final = Mutation(
    "publish",
    plan(
        FOUND_FOR_PUBLISH,
        rejection=f"""CASE
            WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
            {GUARD}
            WHEN found.versioning = 'Enabled' AND same_id IS NOT NULL THEN 'repeated'
            {CONDITION}
            WHEN newest IS DISTINCT FROM :seen OR NOT is_object THEN 'stale_revision'
            WHEN EXISTS (SELECT 1 FROM condemned WHERE blob = :part_blob) THEN 'blob_condemned'
            WHEN NOT EXISTS (SELECT 1 FROM uploads WHERE upload_id = :upload_id AND bucket_id = found.bucket_id
                AND (state = 'open' OR state = 'completed' AND completed IS NULL)) THEN 'stale_revision'
            WHEN EXISTS (SELECT 1 FROM parts WHERE upload_id = :upload_id AND number >= :number) THEN 'stale_revision'
            WHEN null_row IS NOT NULL AND {protected("null_row")} THEN 'object_locked'
        END""",  # noqa: S608 - constants
        bucket_id="found.bucket_id",
        versioning="found.versioning",
        version_id=f"CASE found.versioning WHEN 'Enabled' THEN {after_newest(':version_id')} ELSE 'null' END",
        modified_ms=MODIFIED_MS,
        target="newest",
        doomed="null_row",
        superseded="CASE WHEN newest IS DISTINCT FROM null_row THEN newest END",
        is_counted=is_new_version_counted(f"nullif(:writer, '{ROOT_ID}')"),
    ),
    (
        *COUNT_APPENDED,
        *COUNT_OLD_ROWS,
        COUNT_NEW_VERSION,
        Step(
            """
            INSERT INTO parts (upload_id, number, size_bytes, etag, modified_ms, blob,
                checksum_algorithm, checksum_value, checksum_type, seal)
            VALUES (:upload_id, :number, :part_size_bytes, :part_etag, :now_ms, :part_blob,
                :part_checksum_algorithm, :part_checksum_value, :part_checksum_type, :part_seal)
            """
        ),
        # Clients never send CompleteMultipartUpload for an upload that appends use, so its `completed` column, which
        # normally stores the response, stays NULL. The plan recognises such uploads by that NULL.
        Step("UPDATE uploads SET state = 'completed', parts_count = parts_count + 1 WHERE upload_id = :upload_id"),
        Step(
            f"""
            INSERT INTO versions (sequence, bucket_id, key, version_id, is_current, is_marker, modified_ms, is_inline,
                size_bytes, etag, upload_id, runs, checksum_algorithm, checksum_value, checksum_type, encryption,
                lock, writer, attributes, {_COPIED_COLUMNS})
            SELECT plan.sequence, plan.bucket_id, :key, plan.version_id, 1, 0, plan.modified_ms, 0,
                :size_bytes, :etag, :upload_id, :runs, :checksum_algorithm, :checksum_value, :checksum_type, :encryption,
                {LOCK}, COALESCE(:writer, writer), {_ATTRIBUTES}, {_COPIED_COLUMNS}
            FROM plan JOIN versions AS source ON source.sequence = plan.target
            """  # noqa: S608 - constants
        ),
        COPY_ANNOTATIONS,
        *DROP_DOOMED,  # last, because the steps above copy from the replaced row
    ),
    recall=PUBLISHED_BEFORE,
    grows=True,
)


def named(append: Append) -> params.Named:
    """Return the named parameters for APPEND, the SQL statements that append a part to an object."""
    part = append.part
    return {
        "bucket": append.bucket,
        "key": append.key,
        "version_id": append.version_id,
        "now_ms": append.created_ms,
        "seen": append.seen,
        "guard": params.of_guard(append.guard),
        "blob": None,
        "upload_id": append.manifest.upload_id,
        "runs": rows.dump_runs(append.manifest.runs),
        "size_bytes": append.size_bytes,
        "etag": append.etag,
        **rows.checksum_params(append.checksum),
        "encryption": encryption.dump(append.encryption),
        "writer": append.writer,
        "replication": append.replication,
        "retention": object_lock.dump(append.retention),
        "number": part.number,
        "part_size_bytes": part.size_bytes,
        "part_etag": part.etag,
        "part_blob": part.blob,
        "part_seal": encryption.dump_seal(part.seal),
        **{f"part_{name}": value for name, value in rows.checksum_params(part.checksum).items()},
        **params.of_condition(append.condition),
    }
