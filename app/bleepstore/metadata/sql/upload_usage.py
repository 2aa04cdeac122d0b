"""SQL expressions for the bytes of unfinished uploads. Source: specs/decisions/0108-parts-are-summed-by-upload.md.

While an upload is open, its column `runs` holds `[revision, bytes]`: the size of its parts at that revision. Earlier
releases raise the revision without updating the size. Their uploads are therefore summed from their parts.
"""

# ruff: noqa: S608 - the statements are built from constants
from __future__ import annotations

from typing import Final

from bleepstore.domain.multipart import REPLICA_ID_HEADER
from bleepstore.metadata.sql.schema import COUNTED_WRITER, LISTED

# These three describe the open upload that has the alias `upload`.
HAS_SIZE: Final = "upload.runs ->> 0 = upload.revision"
SUM_OF_PARTS: Final = "(SELECT ifnull(sum(size_bytes), 0) FROM parts WHERE parts.upload_id = upload.upload_id)"
UPLOAD_BYTES: Final = f"CASE WHEN {HAS_SIZE} THEN upload.runs ->> 1 ELSE {SUM_OF_PARTS} END"


def open_uploads(bucket_id: str = "", user_id: str = "") -> str:
    """Return the FROM clause for the open uploads of a bucket or of a user. Pass an SQL expression for one of them."""
    whose = f"upload.bucket_id = {bucket_id}" if bucket_id else f"coalesce(upload.writer, upload.owner_id) = {user_id}"
    # The join leaves out the uploads of deleted buckets.
    return f"""
    FROM uploads AS upload CROSS JOIN buckets AS home ON home.id = upload.bucket_id WHERE upload.state = 'open' AND {whose}
    """


def reserved(bucket_id: str = "", user_id: str = "", *, growth: tuple[str, str] | None = None, but: str = "") -> str:
    """Return an SQL expression for the bytes that open uploads take from the quota of a bucket or of a user.

    This is the SQL form of `reserved_bytes` in domain/quotas.py. All arguments are SQL expressions:

    * `growth` is a bucket's id and a number of bytes, which are added to that bucket's uploads to `:key`.
    * `but` is the id of an upload to leave out.
    """
    more = f"+ iif(upload.bucket_id = {growth[0]} AND upload.key = :key, {growth[1]}, 0)" if growth else ""
    null_version = f"""
    SELECT size_bytes FROM versions WHERE bucket_id = upload.bucket_id AND key = upload.key AND version_id = 'null'
        AND lock IS NULL {f"AND {COUNTED_WRITER} = {user_id}" if user_id else ""}
    """
    return f"""(
    SELECT ifnull(sum(key_bytes), 0) FROM (
        SELECT max(0, sum({UPLOAD_BYTES}) {more} - CASE
            WHEN home.versioning = 'Enabled' THEN 0
            WHEN home.versioning = 'Suspended' AND max(instr(upload.attributes, '["{REPLICA_ID_HEADER}",')) THEN 0
            ELSE coalesce(({null_version} AND {LISTED}), ({null_version} AND NOT is_current), 0)
        END) AS key_bytes
        {open_uploads(bucket_id, user_id)} {f"AND upload.upload_id IS NOT {but}" if but else ""}
        GROUP BY upload.bucket_id, upload.key))
    """
