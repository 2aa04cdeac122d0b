"""Integrity checks of the metadata database. They find damaged pages in the file, and inconsistent rows."""

from __future__ import annotations

from typing import Final

import apsw

from bleepstore.domain.encryption import FRAME_BYTES, TAG_BYTES
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sql.mutation import Read
from bleepstore.metadata.sql.schema import COUNTED_WRITER, HIDDEN, LISTED
from bleepstore.metadata.sql.upload_usage import HAS_SIZE, SUM_OF_PARTS
from bleepstore.util import sqlite_files

DAMAGED: Final = f"The metadata {sqlite_files.DAMAGED}"
REMEDY: Final = "Restore a backup. Or stop the server and run `bleepstore salvage`, which keeps every readable row."
MISMATCH: Final = (
    f"{DAMAGED}: a page does not match its checksum. {REMEDY} To accept the page as it is instead, copy the database "
    "and run `bleepstore fsck --renew-checksums`."
)

_TABLES: Final = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%' ORDER BY name"


PROBLEMS_MAX: Final = 100  # problems reported per kind; a longer list would not help the operator
_BATCH_ROWS: Final = 2_000  # rows per read, so that no single read takes long


def _has_newer(where: str) -> str:
    """Return an SQL condition that is true if the row `version` has a newer version with the same bucket and key.

    The enclosing statement must define the alias `version`.

    `where` selects which newer versions count. Pass LISTED for current versions that are not delete markers, or HIDDEN
    for all other versions.
    """
    return f"""
    EXISTS (SELECT 1 FROM versions WHERE bucket_id = version.bucket_id AND key = version.key AND {where}
        AND sequence > version.sequence)
    """  # noqa: S608 - called with constants


IS_NEWEST: Final = f"NOT ({_has_newer(LISTED)} OR {_has_newer(HIDDEN)})"  # of the row `version`

# Encrypted bytes have an authentication tag after each frame (domain/encryption.py).
_TAGS_OF_FRAMES: Final = f"{TAG_BYTES} * ((version.size_bytes + {FRAME_BYTES - 1}) / {FRAME_BYTES})"

# These checks read `versions` in batches by sequence, and return rows of (sequence, message).
_BY_SEQUENCE: Final = (
    f"""
    SELECT version.sequence, 'is_current of version ' || version.sequence || ' is wrong' FROM slice AS version
    WHERE version.is_current <> {IS_NEWEST}
    """,  # noqa: S608 - constants
    """
    SELECT version.sequence, 'version ' || version.sequence || ' is in no bucket' FROM slice AS version
    WHERE NOT EXISTS (SELECT 1 FROM buckets WHERE id = version.bucket_id)
    """,
    f"""
    SELECT version.sequence, 'the inline bytes of version ' || version.sequence || ' are missing or of another size'
    FROM slice AS version LEFT JOIN inline_data AS data ON data.sequence = version.sequence
    WHERE version.is_inline AND length(data.bytes) IS DISTINCT FROM version.size_bytes
        + CASE WHEN version.encryption IS NULL THEN 0 ELSE {_TAGS_OF_FRAMES} END
    """,  # noqa: S608 - constants
    """
    SELECT version.sequence, 'version ' || version.sequence || ' has no content, or more than one kind of content'
    FROM slice AS version
    WHERE (version.blob IS NOT NULL) + (version.upload_id IS NOT NULL) + version.is_inline <> 1 - version.is_marker
    """,
    """
    SELECT version.sequence, 'the parts of version ' || version.sequence || ' are being deleted' FROM slice AS version
    WHERE version.upload_id IS NOT NULL AND NOT EXISTS
        (SELECT 1 FROM uploads WHERE uploads.upload_id = version.upload_id AND uploads.state = 'completed')
    """,
    """
    SELECT version.sequence, 'the blob of version ' || version.sequence || ' is condemned' FROM slice AS version
    WHERE version.blob IN (SELECT blob FROM condemned)
    """,
)
_BATCH: Final = "WITH slice AS (SELECT * FROM versions WHERE sequence > :after AND sequence <= :last) "
_LAST_OF_BATCH: Final = """
SELECT max(sequence) FROM (SELECT sequence FROM versions WHERE sequence > :after ORDER BY sequence LIMIT :limit)
"""

_UNBATCHED: Final = (
    """
    SELECT 'inline bytes ' || data.sequence || ' belong to no version' FROM inline_data AS data
    LEFT JOIN versions ON versions.sequence = data.sequence AND versions.is_inline
    WHERE versions.sequence IS NULL LIMIT :limit
    """,
    """
    SELECT 'part ' || part.number || ' belongs to no upload: ' || part.upload_id FROM parts AS part
    WHERE NOT EXISTS (SELECT 1 FROM uploads WHERE uploads.upload_id = part.upload_id) LIMIT :limit
    """,
    """
    SELECT 'upload ' || upload.upload_id || ' counts ' || upload.parts_count || ' parts' FROM uploads AS upload
    WHERE upload.state = 'open'
        AND upload.parts_count <> (SELECT count(*) FROM parts WHERE parts.upload_id = upload.upload_id) LIMIT :limit
    """,
    f"""
    SELECT 'upload ' || upload.upload_id || ' counts ' || (upload.runs ->> 1) || ' bytes' FROM uploads AS upload
    WHERE upload.state = 'open' AND {HAS_SIZE} AND upload.runs ->> 1 <> {SUM_OF_PARTS} LIMIT :limit
    """,  # noqa: S608 - constants
    """
    SELECT 'annotation ' || name || ' of version ' || sequence || ' has lost its text' FROM annotations
    WHERE NOT EXISTS (SELECT 1 FROM annotation_payloads WHERE id = payload) LIMIT :limit
    """,
    """
    SELECT 'the text ' || id || ' belongs to no annotation' FROM annotation_payloads
    WHERE NOT EXISTS (SELECT 1 FROM annotations WHERE payload = id) LIMIT :limit
    """,
    """
    SELECT 'the sequence counter is behind version ' || max(sequence) FROM versions
    HAVING max(sequence) > (SELECT sequence FROM plan) LIMIT :limit
    """,
)


# Each bucket is recounted in one statement, so that its counts come from one snapshot. This assumes that buckets are
# either few or small. A bucket that has been deleted since it was listed is not judged.
_BUCKETS: Final = "SELECT id, name FROM buckets WHERE id > :after ORDER BY id LIMIT :limit"
_MISCOUNTED: Final = f"""
SELECT 1 FROM (SELECT 1 FROM buckets WHERE id = :id) LEFT JOIN bucket_usage ON bucket_id = :id
WHERE objects IS NOT (SELECT count(*) FROM versions WHERE bucket_id = :id AND {LISTED})
    OR versions - objects IS NOT (SELECT ifnull(sum(NOT is_marker), 0) FROM versions WHERE bucket_id = :id AND {HIDDEN})
    OR size_bytes IS NOT (SELECT ifnull(sum(size_bytes), 0) FROM versions WHERE bucket_id = :id AND {LISTED})
        + (SELECT ifnull(sum(size_bytes), 0) FROM versions WHERE bucket_id = :id AND {HIDDEN})
"""  # noqa: S608 - constants
_USAGE_WITHOUT_BUCKET: Final = """
SELECT 'there are usage counters for bucket ' || bucket_id || ', which does not exist' FROM bucket_usage
WHERE bucket_id NOT IN (SELECT id FROM buckets) LIMIT :limit
"""
# Reads all users' usage counters and recounts their usage in one statement, so that no write can come in between. The
# statement reads every version, however few users there are. A row of zeros is equivalent to a missing row.
_MISCOUNTED_USERS: Final = f"""
SELECT 'the usage counters of user ' || user_id || ' are wrong' FROM (
    SELECT user_id, objects, size_bytes FROM user_usage
    UNION ALL
    SELECT {COUNTED_WRITER}, -({LISTED}), -size_bytes FROM versions WHERE NOT is_marker AND {COUNTED_WRITER} IS NOT NULL
) GROUP BY user_id HAVING sum(objects) <> 0 OR sum(size_bytes) <> 0 LIMIT :limit
"""  # noqa: S608 - constants
LONG_TEXT_BYTES: Final = 900  # a shorter body fits into the page of its row
_ZEROED: Final = " UNION ".join(
    f"SELECT '{table}' FROM {table} WHERE substr(CAST(body AS BLOB), -1) = x'00' "  # noqa: S608 - constants
    f"AND length(CAST(body AS BLOB)) >= {LONG_TEXT_BYTES}"
    for table in ("bucket_documents", "identities", "notes")
)


def problems(read: Read) -> list[str]:
    """Check the database file's pages and then its rows, and return one message per problem.

    At most PROBLEMS_MAX problems of each kind are reported. The page check cannot be split into batches, so it runs as
    a single long read.
    """
    found = _pages(read)
    if found:
        return found  # row checks are unreliable in a damaged file
    return problems_of_rows(read)


def all_problems(read: Read) -> list[str]:
    """Add to `problems` the long values whose last page is zeroed. SQLite misses them, and they stop no restore."""
    return problems(read) or _faults([f"a row of {table} ends in zeros" for (table,) in read(_ZEROED, {})])


def problems_of_rows(read: Read) -> list[str]:
    """Return the inconsistencies between rows. Remote engines, which cannot check file pages, run only this check."""
    found = _rows(read)
    for check in (*_UNBATCHED, _USAGE_WITHOUT_BUCKET, _MISCOUNTED_USERS):
        found += [row[0] for row in read(check, {"limit": PROBLEMS_MAX})]
    return found + _miscounted(read)


def recheck(read: Read) -> list[str]:
    """Check for database damage that could make a blob in use look unreferenced. Return one message per problem.

    This checks the pages of each table, and then the consistency of the version rows.

    Raises: ServiceUnavailable if the check was interrupted. The writer thread interrupts any long read that prevents it
    from truncating the write-ahead log.
    """
    found: list[str] = []
    try:
        for (table,) in read(_TABLES, {}):
            found += [row[0] for row in read(f"PRAGMA quick_check({table})", {}) if row[0] != "ok"]
    except apsw.InterruptError:
        raise ServiceUnavailable("The check of the metadata database was interrupted by many writes.") from None
    except apsw.Error as error:
        return [_unreadable(error)]
    return _faults(found) or _rows(read)


def is_mismatch(error: BaseException) -> bool:
    """Return whether an error means that a page does not match its checksum."""
    return getattr(error, "extendedresult", None) == apsw.SQLITE_IOERR_DATA


def is_damage(error: BaseException) -> bool:
    """Return whether an error of SQLite means that the database file is damaged."""
    return is_mismatch(error) or isinstance(error, apsw.CorruptError | apsw.NotADBError | UnicodeDecodeError)


def describe_damage(error: BaseException) -> str:
    return MISMATCH if is_mismatch(error) else f"{DAMAGED}: {error}. {REMEDY}"


def _rows(read: Read) -> list[str]:
    found: list[str] = []
    after = 0
    while len(found) < PROBLEMS_MAX:
        last = read(_LAST_OF_BATCH, {"after": after, "limit": _BATCH_ROWS})[0][0]
        if last is None:
            break
        for check in _BY_SEQUENCE:
            found += [row[1] for row in read(_BATCH + check, {"after": after, "last": last})]
        after = last
    return found


def _miscounted(read: Read) -> list[str]:
    found: list[str] = []
    after = 0
    while len(found) < PROBLEMS_MAX and (buckets := read(_BUCKETS, {"after": after, "limit": _BATCH_ROWS})):
        after = buckets[-1][0]
        try:
            wrong = [name for id_, name in buckets if read(_MISCOUNTED, {"id": id_})]
        except apsw.InterruptError:
            return [*found, "Counting objects was interrupted, because it kept the write-ahead log from being emptied."]
        found += [f"the usage counters of bucket {name} are wrong" for name in wrong]
    return found


def _unreadable(error: apsw.Error) -> str:
    return describe_damage(error) if is_damage(error) else f"The file cannot be read: {error}"


def _pages(read: Read) -> list[str]:
    try:
        rows = read("PRAGMA integrity_check", {})
    except apsw.InterruptError:
        return ["The check of the file was interrupted, because it kept the write-ahead log from being emptied."]
    except apsw.Error as error:
        return [_unreadable(error)]
    return _faults([row[0] for row in rows if row[0] != "ok"])


def _faults(found: list[str]) -> list[str]:
    """Return the messages for what SQLite's check of the pages has found."""
    return [*(f"{DAMAGED}: {each}" for each in found), REMEDY] if found else []
