"""SQL for the sweep, the garbage collection that deletes blobs (stored object data) that are no longer referenced.

A version row refers either to a blob or to an upload, whose part rows refer to blobs. When a reference is dropped, an
entry is added to the `garbage` table. After a grace period, the sweep processes the entry in three steps. It can resume
after a crash at any point.

 1. In one commit, it checks that nothing else refers to the blob and marks the blob as *condemned*. No new version can
    refer to a condemned blob (invariant I3 in app/DESIGN.md).
 2. It deletes the blob's bytes.
 3. It deletes the garbage entry or part row through which it found the blob (the FORGET statements).

Two garbage entries can cover the same blob: its own entry (of kind "blob"), and the entry of an upload whose part row
refers to it. The blob's own entry takes precedence, so the blob is kept until that entry's grace period has ended.
"""

from __future__ import annotations

from typing import Final

from bleepstore.metadata.sql.mutation import unplanned

READ_GARBAGE: Final = """
SELECT id, kind, ref, created_ms FROM garbage WHERE created_ms < :before_ms ORDER BY created_ms, id LIMIT :limit
"""
COUNT_GARBAGE: Final = "SELECT count(*) FROM (SELECT 1 FROM garbage WHERE created_ms < :before_ms LIMIT :limit)"
READ_GARBAGE_ENTRY: Final = "SELECT kind, ref FROM garbage WHERE id = :id"

_CONDEMN: Final = "ON CONFLICT (blob) DO UPDATE SET condemned_ms = excluded.condemned_ms"

# The grace period begins when the last reference is dropped, so a newer garbage entry for the same blob or upload
# supersedes this entry. Every deleted copy of an object leaves an entry, so there can be thousands. The search starts
# at the last one, which is nearly always the newest (I5). EXISTS would ignore that order.
_YOUNGER: Final = """
    (SELECT 1 FROM garbage AS younger WHERE younger.ref = garbage.ref AND younger.kind = garbage.kind
        AND (younger.created_ms, younger.id) > (garbage.created_ms, garbage.id)
        ORDER BY younger.id DESC LIMIT 1) IS NOT NULL
"""

CONDEMN_BLOB: Final = unplanned(
    f"""
    DELETE FROM garbage WHERE id = :id AND (
        EXISTS (SELECT 1 FROM versions WHERE versions.blob = garbage.ref)
        OR EXISTS (SELECT 1 FROM parts WHERE parts.blob = garbage.ref)
        OR {_YOUNGER})
    """,  # noqa: S608 - constants
    f"INSERT INTO condemned (blob, condemned_ms) SELECT ref, :now_ms FROM garbage WHERE id = :id {_CONDEMN}",  # noqa: S608
    result="SELECT ref FROM garbage WHERE id = :id",
    frees=True,
)

# Selects the parts whose numbers the caller read before this commit. The numbers cannot be outdated, because no parts
# are added to an upload that is being swept.
_NUMBERS: Final = "number IN (SELECT value FROM json_each(:numbers))"
_STILL_GARBAGE: Final = "EXISTS (SELECT 1 FROM garbage WHERE id = :id)"
_CONDEMN_PARTS: Final = (
    # If another row refers to a part's blob, delete the part row without condemning the blob. If several parts in this
    # batch share a blob, keep only the last part row, through which the next step condemns the blob.
    f"""
    DELETE FROM parts WHERE upload_id = :upload_id AND {_NUMBERS} AND {_STILL_GARBAGE} AND (
        EXISTS (SELECT 1 FROM versions WHERE versions.blob = parts.blob)
        OR EXISTS (SELECT 1 FROM garbage WHERE ref = parts.blob AND kind = 'blob')
        OR EXISTS (SELECT 1 FROM parts AS other WHERE other.blob = parts.blob AND (
            other.upload_id <> parts.upload_id OR other.number > parts.number
            OR other.number NOT IN (SELECT value FROM json_each(:numbers)))))
    """,  # noqa: S608 - constants
    f"""
    INSERT INTO condemned (blob, condemned_ms) SELECT DISTINCT blob, :now_ms FROM parts
    WHERE upload_id = :upload_id AND {_NUMBERS} AND {_STILL_GARBAGE} {_CONDEMN}
    """,  # noqa: S608 - constants
)
_CONDEMNED_PARTS: Final = f"""
SELECT DISTINCT blob FROM parts WHERE upload_id = :upload_id AND {_NUMBERS} AND {_STILL_GARBAGE} ORDER BY number
"""  # noqa: S608 - constants

CONDEMN_MANIFEST: Final = unplanned(
    f"""
    DELETE FROM garbage WHERE id = :id AND (
        EXISTS (SELECT 1 FROM versions WHERE versions.upload_id = garbage.ref) OR {_YOUNGER})
    """,  # noqa: S608 - constants
    # Once the upload is condemned, no publish accepts its manifest.
    f"UPDATE uploads SET state = 'condemned' WHERE upload_id = :upload_id AND {_STILL_GARBAGE}",  # noqa: S608
    *_CONDEMN_PARTS,
    """
    DELETE FROM uploads WHERE upload_id = :upload_id AND state = 'condemned'
    AND NOT EXISTS (SELECT 1 FROM parts WHERE parts.upload_id = :upload_id)
    """,
    """
    DELETE FROM garbage WHERE id = :id
    AND NOT EXISTS (SELECT 1 FROM uploads WHERE upload_id = :upload_id)
    """,
    result=_CONDEMNED_PARTS,
    frees=True,
)

CONDEMN_UNLISTED: Final = unplanned(
    *_CONDEMN_PARTS,
    "DELETE FROM garbage WHERE id = :id AND json_array_length(:numbers) = 0",
    result=_CONDEMNED_PARTS,
    frees=True,
)

# Sweeps the open uploads of a deleted bucket. `upload_id` is one of them, or NULL if none is left.
CONDEMN_PENDING: Final = unplanned(
    *_CONDEMN_PARTS,
    """
    DELETE FROM uploads WHERE bucket_id = :bucket_id AND state = 'open' AND upload_id IN
        (SELECT upload_id FROM uploads WHERE bucket_id = :bucket_id AND state = 'open'
         AND NOT EXISTS (SELECT 1 FROM parts WHERE parts.upload_id = uploads.upload_id) LIMIT :limit)
    """,
    """
    DELETE FROM garbage WHERE id = :id
    AND NOT EXISTS (SELECT 1 FROM uploads WHERE bucket_id = :bucket_id AND state = 'open')
    """,
    result=_CONDEMNED_PARTS,
    frees=True,
)

PENDING_UPLOAD: Final = """
SELECT upload_id FROM uploads WHERE bucket_id = :bucket_id AND state = 'open'
ORDER BY key, created_ms, upload_id LIMIT 1
"""
PART_NUMBERS: Final = "SELECT number FROM parts WHERE upload_id = :upload_id ORDER BY number LIMIT :limit"
UPLOAD_RUNS: Final = "SELECT runs FROM uploads WHERE upload_id = :upload_id"
VERSION_RUNS: Final = "SELECT runs FROM versions WHERE upload_id = :upload_id ORDER BY sequence DESC LIMIT :limit"
DROP_UNLISTED_ENTRY: Final = unplanned(result="DELETE FROM garbage WHERE id = :id AND kind = 'unlisted' RETURNING 1")

FORGET: Final = unplanned(
    f"""
    DELETE FROM parts WHERE blob IN (SELECT value FROM json_each(:blobs)) AND {_STILL_GARBAGE}
    AND EXISTS (SELECT 1 FROM condemned WHERE condemned.blob = parts.blob)
    """,  # noqa: S608 - constants
    """
    DELETE FROM garbage WHERE id = :id AND kind = 'blob' AND ref IN (SELECT value FROM json_each(:blobs))
    """,
)

# The statements for a batch of entries. `ids` lists them, and `latest_ms` is the time of the newest, so an entry that
# has been postponed since the caller read it is left alone. The unary + keeps SQLite from searching by time instead.
_IN_BATCH: Final = "garbage.id IN (SELECT value FROM json_each(:ids)) AND +garbage.created_ms <= :latest_ms"
_BLOB_ENTRIES: Final = f"SELECT id, ref AS blob FROM garbage WHERE {_IN_BATCH} AND kind = 'blob'"  # noqa: S608 - constants
_UPLOAD_IDS: Final = f"SELECT ref FROM garbage WHERE {_IN_BATCH} AND kind = 'manifest'"  # noqa: S608 - constants
# Parts whose blobs something else refers to are left to CONDEMN_MANIFEST.
_UNSHARED_PARTS: Final = f"""
    SELECT id, blob FROM (
        SELECT garbage.id, upload_id, number, blob FROM garbage CROSS JOIN parts ON parts.upload_id = garbage.ref
        WHERE {_IN_BATCH} AND kind = 'manifest' ORDER BY garbage.id, number LIMIT :limit) AS slice
    WHERE NOT EXISTS (SELECT 1 FROM versions WHERE versions.blob = slice.blob)
        AND NOT EXISTS (SELECT 1 FROM garbage WHERE ref = slice.blob AND kind = 'blob')
        AND NOT EXISTS (SELECT 1 FROM parts AS other WHERE other.blob = slice.blob
            AND (other.upload_id <> slice.upload_id OR other.number <> slice.number))
"""  # noqa: S608 - constants
_FINISH_MANIFESTS: Final = (
    f"""
    DELETE FROM uploads WHERE upload_id IN ({_UPLOAD_IDS}) AND state = 'condemned'
    AND NOT EXISTS (SELECT 1 FROM parts WHERE parts.upload_id = uploads.upload_id)
    """,  # noqa: S608 - constants
    f"""
    DELETE FROM garbage WHERE {_IN_BATCH} AND kind = 'manifest'
    AND NOT EXISTS (SELECT 1 FROM uploads WHERE upload_id = garbage.ref)
    """,  # noqa: S608 - constants
)

CONDEMN_EACH: Final = unplanned(
    f"""
    DELETE FROM garbage WHERE {_IN_BATCH} AND ({_YOUNGER} OR CASE kind
        WHEN 'manifest' THEN EXISTS (SELECT 1 FROM versions WHERE versions.upload_id = garbage.ref)
        WHEN 'blob' THEN EXISTS (SELECT 1 FROM versions WHERE versions.blob = garbage.ref)
            OR EXISTS (SELECT 1 FROM parts WHERE parts.blob = garbage.ref) END)
    """,  # noqa: S608 - constants
    f"UPDATE uploads SET state = 'condemned' WHERE upload_id IN ({_UPLOAD_IDS})",  # noqa: S608 - constants
    *_FINISH_MANIFESTS,
    f"""
    INSERT INTO condemned (blob, condemned_ms)
    SELECT blob, :now_ms FROM ({_BLOB_ENTRIES} UNION ALL {_UNSHARED_PARTS}) WHERE TRUE {_CONDEMN}
    """,  # noqa: S608 - constants
    result=f"""{_BLOB_ENTRIES} UNION ALL {_UNSHARED_PARTS} UNION ALL SELECT value, NULL FROM json_each(:ids)
    WHERE NOT EXISTS (SELECT 1 FROM garbage WHERE garbage.id = value AND created_ms <= :latest_ms)
    """,  # noqa: S608 - constants
    frees=True,
)

FORGET_EACH: Final = unplanned(
    f"""
    DELETE FROM parts WHERE blob IN (SELECT value FROM json_each(:blobs)) AND +upload_id IN ({_UPLOAD_IDS})
    AND EXISTS (SELECT 1 FROM condemned WHERE condemned.blob = parts.blob)
    """,  # noqa: S608 - constants
    f"DELETE FROM garbage WHERE {_IN_BATCH} AND kind = 'blob' AND +ref IN (SELECT value FROM json_each(:blobs))",  # noqa: S608
    *_FINISH_MANIFESTS,
)

# The last entry of each [kind, ref] in `contents`. Once it is postponed, it supersedes all entries that are due earlier.
_POSTPONABLE: Final = """
SELECT garbage.id FROM json_each(:contents) AS content CROSS JOIN garbage ON garbage.id =
    (SELECT max(id) FROM garbage AS same WHERE same.ref = content.value ->> 1 AND same.kind = content.value ->> 0)
WHERE +garbage.created_ms < :now_ms
"""
READ_POSTPONABLE: Final = f"{_POSTPONABLE} LIMIT 1"
POSTPONE: Final = unplanned(
    f"UPDATE garbage SET created_ms = :now_ms WHERE id IN ({_POSTPONABLE})",  # noqa: S608
)

UNREFERENCED: Final = """
SELECT orphan.value FROM json_each(:blobs) AS orphan
WHERE NOT EXISTS (SELECT 1 FROM versions WHERE versions.blob = orphan.value)
    AND NOT EXISTS (SELECT 1 FROM parts WHERE parts.blob = orphan.value)
    AND NOT EXISTS (SELECT 1 FROM garbage WHERE garbage.ref = orphan.value AND garbage.kind = 'blob')
"""
CONDEMN_ORPHANS: Final = unplanned(
    f"INSERT INTO condemned (blob, condemned_ms) SELECT value, :now_ms FROM ({UNREFERENCED}) WHERE TRUE {_CONDEMN}",  # noqa: S608
    result=UNREFERENCED,
    frees=True,
)

EXPIRE_CONDEMNED: Final = unplanned(
    result="""
    DELETE FROM condemned WHERE blob IN
        (SELECT blob FROM condemned WHERE condemned_ms < :before_ms ORDER BY condemned_ms LIMIT :limit)
    RETURNING 1
    """,
)
