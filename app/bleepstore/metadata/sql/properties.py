"""SQL statements for system properties, and for fetching a sample of the blob references of one backend.

System properties are named strings, stored in the `notes` table.
"""

from __future__ import annotations

from typing import Final

from bleepstore.metadata.sql.mutation import unplanned

READ_NOTE: Final = "SELECT body FROM notes WHERE name = :name"
PUT_NOTE: Final = unplanned(
    result="""
    INSERT INTO notes (name, body) SELECT :name, :body
    WHERE (SELECT body FROM notes WHERE name = :name) IS :expected
    ON CONFLICT (name) DO UPDATE SET body = excluded.body RETURNING 1
    """,
    frees=True,  # ownership markers are written after this commit, so it must be durable
)
LIST_NOTES: Final = "SELECT name, body FROM notes WHERE name >= :prefix AND name < :end ORDER BY name LIMIT :limit"
DELETE_NOTE: Final = unplanned(result="DELETE FROM notes WHERE name = :name AND body = :expected RETURNING 1")
SYNC: Final = unplanned(frees=True)
KEEP_NOTE: Final = "INSERT INTO notes (name, body) VALUES (:name, :body) ON CONFLICT (name) DO NOTHING"
READ_PROGRESS: Final = "SELECT sequence FROM plan"

# Blob references of the main backend contain no colon. Those of a named backend begin with its name and a colon.
# The walk jumps over all references with another name, of which an origin can have millions.
_BLOBS: Final = """
WITH RECURSIVE walk (blob) AS (
    SELECT (SELECT min(blob) FROM {0} WHERE blob >= :first)
    UNION ALL
    SELECT (SELECT min(blob) FROM {0} WHERE blob > iif(instr(walk.blob, ':') IN (0, :colon), walk.blob,
        substr(walk.blob, 1, instr(walk.blob, ':')) || char(0x10ffff)))
    FROM walk WHERE walk.blob < :end
)
SELECT blob FROM walk WHERE blob < :end AND instr(blob, ':') = :colon LIMIT :limit
"""
SOME_BLOBS: Final = f"""
SELECT blob FROM ({_BLOBS.format("versions")}) UNION SELECT blob FROM ({_BLOBS.format("parts")}) LIMIT :limit
"""  # noqa: S608 - constants


def named_blobs(backend: str | None, limit: int) -> dict[str, str | int]:
    """Return the parameters for the SOME_BLOBS query, which samples the blob references of one backend.

    `backend` is the backend's name, or None for the main backend.
    """
    if backend is None:
        return {"first": "", "end": "\U0010ffff", "colon": 0, "limit": limit}
    return {"first": f"{backend}:", "end": f"{backend};", "colon": len(backend) + 1, "limit": limit}
