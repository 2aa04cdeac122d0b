"""Makes the copied rows consistent, and names what is lost. The tables `lost_*` come from copy_rows.py."""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from typing import Final

import apsw

from bleepstore.domain import object_lock
from bleepstore.domain.config.names import RECOVERED
from bleepstore.domain.policy.private import root_only
from bleepstore.metadata.features.identities import BLOCKS_KIND
from bleepstore.metadata.sql.schema import COUNTED_WRITER, LISTED, ROOT_ID
from bleepstore.metadata.sql.verify import IS_NEWEST
from bleepstore.metadata.sqlite.salvage.btrees import Tree
from bleepstore.metadata.sqlite.salvage.contents import IsIntact, damaged_annotations, damaged_versions
from bleepstore.util import file_modes

# Only a page that was free or outdated can bring a second row for a version.
DROP_REPLACED: Final = """
DELETE FROM versions WHERE sequence IN (SELECT sequence FROM (
    SELECT sequence, row_number() OVER (PARTITION BY bucket_id, key, version_id ORDER BY sequence DESC) AS place
    FROM versions) WHERE place > 1)
"""

_LOST_BUCKETS: Final = f"""
WITH wanted (id) AS (
    SELECT bucket_id FROM versions UNION SELECT bucket_id FROM bucket_documents
    UNION SELECT id FROM lost_names UNION SELECT id FROM lost_owners EXCEPT SELECT id FROM buckets)
SELECT id, coalesce(lost_names.name, lost_owners.name), owner_id,
    id IN (SELECT bucket_id FROM versions WHERE version_id <> 'null' OR is_marker
           UNION SELECT bucket_id FROM bucket_documents WHERE kind = '{object_lock.DOCUMENT}')
FROM wanted LEFT JOIN lost_names USING (id) LEFT JOIN lost_owners USING (id) GROUP BY id
"""
_REBUILD_BUCKET: Final = f"""
INSERT INTO buckets (id, name, owner_id, region, created_ms, versioning, generation)
SELECT :id, iif(:name IS NULL OR :name IN (SELECT name FROM buckets), 'salvaged-' || :id, :name),
    ifnull(:owner_id, '{ROOT_ID}'), :region, :now_ms, iif(:is_versioned, 'Enabled', ''), :id
RETURNING name
"""
_POLICY: Final = "SELECT body FROM bucket_documents WHERE bucket_id = ? AND kind = 'policy'"
_PROTECT: Final = f"""
INSERT OR REPLACE INTO bucket_documents (bucket_id, kind, body)
VALUES (:id, 'policy', :policy), (:id, '{RECOVERED}', 'salvage')
"""
_KEEP_OBJECT_LOCK: Final = f"""
INSERT OR IGNORE INTO bucket_documents (bucket_id, kind, body)
SELECT DISTINCT bucket_id, '{object_lock.DOCUMENT}', :body FROM versions WHERE lock IS NOT NULL
RETURNING (SELECT name FROM buckets WHERE id = bucket_id)
"""

_COLLECT: Final = """
CREATE TEMP TABLE lost (sequence INTEGER PRIMARY KEY, bucket_id, key, what, blob, upload_id);
INSERT OR IGNORE INTO lost SELECT id, bucket_id, key, 'the current version', NULL, NULL FROM lost_listed;
INSERT OR IGNORE INTO lost
SELECT id, bucket_id, key, 'the noncurrent version or delete marker ' || version_id, NULL, NULL FROM lost_noncurrent;
INSERT OR IGNORE INTO lost SELECT id, bucket_id, key, :hidden, NULL, NULL FROM lost_hidden;
INSERT INTO lost (sequence, blob) SELECT id, blob FROM lost_blobs WHERE TRUE
ON CONFLICT DO UPDATE SET blob = excluded.blob;
INSERT INTO lost (sequence, upload_id) SELECT id, upload_id FROM lost_manifests WHERE TRUE
ON CONFLICT DO UPDATE SET upload_id = excluded.upload_id;
INSERT OR IGNORE INTO lost (sequence)
SELECT sequence FROM inline_data EXCEPT SELECT sequence FROM versions EXCEPT SELECT payload FROM annotations
"""
_LOSE: Final = """
INSERT OR REPLACE INTO lost SELECT sequence, bucket_id, key,
    iif(is_current, 'the current', 'the noncurrent') || iif(lock IS NULL, '', ', locked') || ' version ' || version_id,
    blob, upload_id
FROM versions WHERE
"""
_LACKS_BLOB: Final = """
blob IN (SELECT blob FROM condemned) OR upload_id IS NOT NULL AND EXISTS (
    SELECT 1 FROM json_each(runs) AS run WHERE run.value ->> 1 <> (
        SELECT count(*) FROM parts WHERE parts.upload_id = versions.upload_id
            AND number >= run.value ->> 0 AND number < (run.value ->> 0) + (run.value ->> 1)))
"""
_LOST: Final = f"""
CREATE INDEX temp.lost_parts_by_upload ON lost_parts (upload_id);
SELECT sequence, buckets.name || '/' || key, what, bytes,
    EXISTS (SELECT 1 FROM bucket_documents WHERE bucket_id = lost.bucket_id AND kind = '{object_lock.DOCUMENT}'),
    coalesce(blob, (SELECT group_concat(blob, ' ' ORDER BY number) FROM (
        SELECT number, blob FROM parts WHERE upload_id = lost.upload_id
        UNION ALL SELECT id, blob FROM lost_parts WHERE upload_id = lost.upload_id)))
FROM lost LEFT JOIN buckets ON buckets.id = bucket_id LEFT JOIN inline_data USING (sequence) ORDER BY sequence
"""
_PROMOTE: Final = f"""
DELETE FROM versions WHERE sequence IN (SELECT sequence FROM lost);
DELETE FROM inline_data WHERE sequence NOT IN (SELECT sequence FROM versions WHERE is_inline);
UPDATE versions AS version SET is_current = NOT is_current WHERE is_current <> {IS_NEWEST}
RETURNING (SELECT name FROM buckets WHERE id = bucket_id) || '/' || key, version_id, is_current AND NOT is_marker
"""

_NAME: Final = "(SELECT name FROM buckets WHERE id = bucket_id) || '/' || key"
_PARTS: Final = "(SELECT count(*) FROM parts WHERE parts.upload_id = uploads.upload_id)"
_USED: Final = "SELECT upload_id FROM versions WHERE upload_id IS NOT NULL"
_REPAIR_UPLOADS: Final = f"""
SELECT {_NAME}, 'the unfinished upload ' || upload_id || ' is lost' FROM lost_uploads;
INSERT INTO uploads (upload_id, bucket_id, key, owner_id, initiator_id, created_ms, state, revision, parts_count, runs)
SELECT upload_id, bucket_id, key, owner_id, owner_id, modified_ms, 'completed', 0,
    (SELECT count(*) FROM parts WHERE parts.upload_id = versions.upload_id), runs
FROM versions WHERE upload_id IS NOT NULL ORDER BY sequence DESC
ON CONFLICT (upload_id) DO UPDATE SET state = 'completed' WHERE state <> 'completed';
UPDATE uploads SET parts_count = {_PARTS}, revision = revision + 1 WHERE state = 'open' AND parts_count <> {_PARTS}
RETURNING {_NAME}, 'the unfinished upload ' || upload_id || ' has lost parts'
"""
# A garbage entry proves nothing if a lost row may have shared its blob. So all unused blobs become orphans, which
# `fsck --adopt` can recover, and which are deleted only after the operator has decided.
_RELEASE_BLOBS: Final = f"""
DELETE FROM garbage WHERE kind <> 'bucket';
DELETE FROM uploads WHERE state <> 'open' AND upload_id NOT IN ({_USED})
"""
_RECOUNT: Final = f"""
DELETE FROM parts WHERE upload_id NOT IN (SELECT upload_id FROM uploads);
DELETE FROM annotation_payloads WHERE id NOT IN (SELECT payload FROM annotations);
INSERT INTO bucket_usage (bucket_id, objects, versions, size_bytes)
SELECT id, ifnull(objects, 0), ifnull(versions, 0), ifnull(size_bytes, 0) FROM buckets LEFT JOIN (
    SELECT bucket_id, sum({LISTED}) AS objects, sum(NOT is_marker) AS versions, sum(size_bytes) AS size_bytes
    FROM versions NOT INDEXED GROUP BY bucket_id) ON bucket_id = id;
UPDATE user_usage SET objects = 0, size_bytes = 0;
INSERT INTO user_usage (user_id, objects, size_bytes)
SELECT {COUNTED_WRITER}, sum({LISTED}), sum(size_bytes) FROM versions
WHERE NOT is_marker AND {COUNTED_WRITER} IS NOT NULL GROUP BY 1
ON CONFLICT DO UPDATE SET objects = excluded.objects, size_bytes = excluded.size_bytes
"""
_DROP_ANNOTATION: Final = f"""
DELETE FROM annotations WHERE sequence = ? AND name = ?
RETURNING (SELECT {_NAME} FROM versions WHERE versions.sequence = annotations.sequence), name
"""


def repair_buckets(new: apsw.Connection, region: str, now_ms: int) -> Iterator[str]:
    """Create the buckets that other rows belong to, and yield a line for the report about each."""
    for id_, name, owner_id, is_versioned in new.execute(_LOST_BUCKETS).fetchall():
        named = {"id": id_, "name": name, "owner_id": owner_id, "is_versioned": is_versioned}
        given = new.execute(_REBUILD_BUCKET, named | {"region": region, "now_ms": now_ms}).get
        lost = "name, " * (given != name) + "owner, " * (owner_id is None)
        state = "enabled" if is_versioned else "off"
        yield f"bucket {given}: its {lost}region, creation date and versioning state are lost; versioning is now {state}"
        if lost:  # root's users would gain a tenant's objects, or escape a Deny that names the bucket
            new.execute(_PROTECT, {"id": id_, "policy": root_only(given, new.execute(_POLICY, (id_,)).get)})
            yield f"bucket {given}: only root can use it, until you remove the statement OnlyRoot from its policy"
    body = object_lock.dump_configuration(object_lock.Configuration())
    for (name,) in new.execute(_KEEP_OBJECT_LOCK, {"body": body}):
        yield f"bucket {name}: its default retention is lost, if it had one; Object Lock stays enabled"


def repair_objects(new: apsw.Connection, trees: Mapping[str, Tree], is_intact: IsIntact, folder: str) -> Iterator[str]:
    """Drop what has lost its data, recompute what is derived, and yield a line for the report about each loss.

    The inline bytes of lost versions are written to files in `folder`.
    """
    is_marker = not trees["versions_noncurrent"].gaps
    new.execute(_COLLECT, {"hidden": "the delete marker" if is_marker else "a delete marker or a noncurrent version"})
    new.execute(f"{_LOSE} {_LACKS_BLOB}")
    new.executemany(f"{_LOSE} sequence = ?", damaged_versions(new, is_intact))
    for sequence, name, what, data, may_be_locked, blobs in new.execute(_LOST):
        line = f"{name or f'row {sequence} of versions'}: {what or 'a version'} is lost"
        line += ", with any lock on it" * may_be_locked + f"; its data is in the blobs {blobs}" * bool(blobs)
        line += " (the parts of an upload, of which it may have used only some)" * (" " in (blobs or ""))
        if data:
            file_modes.make_directories(folder)
            with open(file_modes.open_file(os.path.join(folder, str(sequence)), os.O_WRONLY), "wb") as file:
                file.write(data)
            line += f"; what is left of its data is in {os.path.basename(folder)}/{sequence}"
        yield line
    for name, version_id, is_served in new.execute(_PROMOTE):
        if is_served:
            yield f"{name}: the older version {version_id} is current again"
    for name, text in new.execute(_REPAIR_UPLOADS):
        if name is not None:  # otherwise its bucket was deleted
            yield f"{name}: {text}"
    for name, annotation in new.executemany(_DROP_ANNOTATION, list(damaged_annotations(new, is_intact))):
        if name is not None:
            yield f"{name}: the annotation {annotation} is lost"
    for kind, name in new.execute("SELECT kind, name FROM lost_identities WHERE kind <> ?", (BLOCKS_KIND,)):
        yield f"{kind} {name}: it is lost"
    has_lost_rows = any(trees[name].gaps for name in ("versions", "uploads", "parts", "garbage"))
    if has_lost_rows or new.execute("SELECT 1 FROM lost LIMIT 1").get:
        new.execute(_RELEASE_BLOBS)
    new.execute(_RECOUNT)
