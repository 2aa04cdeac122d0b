"""The SQL statements for listing objects, versions and uploads.

Without a delimiter, a page is a range of an index (the `flat_*` statements). With a delimiter, a recursive query walks
from entry to entry and skips all keys of a common prefix at once (the `walk_*` statements). Either way, the cost
depends on the size of the page and not on the size of the bucket.

Each statement returns the whole page as a single row of JSON arrays. The first two arrays depend on the statement,
and are followed by one array for each requested column:

    Statement                     First array                             Second array
    flat_*                        none (NULL)                             keys
    walk_current                  common prefixes                         object keys
    walk_versions, walk_uploads   whether each entry is a common prefix   keys and common prefixes

A single row is faster because of the GIL. The query runs in a background thread, which must reacquire the GIL for each
row that SQLite returns. With one row per entry, that thread would wait at every entry for the busy event loop (the
gevent hub) to release the GIL.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from bleepstore.metadata.sql.schema import (
    HIDDEN,
    LISTED,
    LISTED_CHECKSUM,
    LISTED_CLASS,
    LISTED_ETAG,
    LISTED_IS_ROOTS,
    ROOT_ID,
)

# The columns of a brief listing, after the key. They repeat the expressions of the covering index (schema.py), so that
# SQLite reads no table rows. listing.py decodes them.
#
# The index records only whether the owner is root. A listing that shows owners must therefore read the table row of
# every object that root does not own. WITH_OWNER uses `CASE x WHEN 1`, because SQLite would evaluate `CASE WHEN x` from
# the table row instead of the index.
CURRENT_SHOWN: Final = (
    "modified_ms",
    "size_bytes",
    f"CASE typeof({LISTED_ETAG}) WHEN 'blob' THEN lower(hex({LISTED_ETAG})) ELSE {LISTED_ETAG} END",
    LISTED_CHECKSUM,
    LISTED_CLASS,
)
WITH_OWNER: Final = (*CURRENT_SHOWN, f"CASE {LISTED_IS_ROOTS} WHEN 1 THEN '{ROOT_ID}' ELSE owner_id END")

# The columns of a brief listing of versions, after the key, in the order of `listing.VersionRow`.
VERSION_SHOWN: Final = (
    "version.modified_ms",
    "version.size_bytes",
    "version.etag",
    "version.checksum_algorithm",
    "version.checksum_type",
    "COALESCE(version.attributes ->> 2, 'STANDARD')",
    "version.owner_id",
    "version.version_id",
    "version.is_current",
    "version.is_marker",
)


def flat_current(columns: Sequence[str]) -> str:
    shown = ("version.key", *columns)
    return f"""
    SELECT NULL, {_arrays(shown)}
    FROM ({_named(shown)} FROM versions AS version WHERE {_RANGE} AND {LISTED} ORDER BY key LIMIT :limit)
    """  # noqa: S608 - called with constants


def walk_current(columns: Sequence[str]) -> str:
    """Return the SQL statement that lists one page of current objects when the request has a delimiter.

    The statement returns objects and common prefixes in separate arrays.

    It begins with a range scan of the index, which is more than twice as fast as seeking each entry. At the first
    common prefix it switches to seeking, so that it can skip all keys under a prefix. Many folders have no subfolders,
    so the scan is often all that is needed.
    """
    shown = ("version.key", *columns)
    # `run` is the range scan, and `stop` is its first key under a common prefix. `walk` holds the rest of the page.
    # Most folders hold mainly one kind of entry, so the scan is skipped if the page begins with a common prefix.
    #
    # An outer join of `walk` and `versions` could return objects and common prefixes as one sorted list, but SQLite
    # would then read each object's table row.
    return f"""
    WITH RECURSIVE run (cut, {_names(shown)}) AS MATERIALIZED (
        SELECT {_cut("version.key")}, {", ".join(shown)} FROM versions AS version WHERE {_RANGE} AND {LISTED} ORDER BY key
        LIMIT (SELECT CASE {_cut(_first_listed(":start"))} WHEN 0 THEN :limit ELSE 0 END)
    ),
    stop (key) AS MATERIALIZED (SELECT c0 FROM run WHERE cut > 0 LIMIT 1),
    keys (key) AS (
        SELECT CASE WHEN EXISTS (SELECT 1 FROM run) THEN (SELECT key FROM stop) ELSE {_first_listed(":start")} END
        UNION ALL
        SELECT {_first_listed(_next_start(_cut("walk.key")))} FROM keys AS walk WHERE walk.key IS NOT NULL
        LIMIT :limit - (SELECT count(*) FROM run JOIN stop ON run.c0 < stop.key)
    ),
    walk (cut, key) AS MATERIALIZED (SELECT {_cut("key")}, key FROM keys WHERE key IS NOT NULL)
    SELECT prefixes.found, entries.*
    FROM (SELECT json_group_array({_SHOWN}) AS found FROM walk WHERE cut > 0) AS prefixes, (
        SELECT {_arrays(shown)} FROM (
            SELECT {_names(shown)} FROM run WHERE c0 < COALESCE((SELECT key FROM stop), :end)
            UNION ALL
            SELECT {", ".join(shown)} FROM walk CROSS JOIN versions AS version
                ON version.bucket_id = :bucket_id AND version.key = walk.key AND {LISTED}
            WHERE walk.cut = 0
        )
    ) AS entries
    """  # noqa: S608 - called with constants


# Version listings merge two indexes: versions_listed (current objects) and versions_hidden (all other rows). The merge
# is ordered by key and then by `rank`, descending. So that neither index needs sorting, `rank` is each index's next
# column after the key: the ETag in versions_listed, and the sequence in versions_hidden. In descending order, SQLite
# puts strings and blobs before numbers, so a key's current object comes before its other rows.
def flat_versions(columns: Sequence[str]) -> str:
    return _page(
        None,
        "version.key",
        columns,
        f"""
        FROM (
            SELECT key, {LISTED_ETAG} AS rank, sequence FROM versions WHERE {_RANGE} AND {LISTED}
            UNION ALL
            SELECT key, sequence AS rank, sequence FROM versions WHERE {_RANGE} AND {HIDDEN}
            ORDER BY key, rank DESC LIMIT :limit
        ) AS place CROSS JOIN versions AS version ON version.sequence = place.sequence
        """,  # noqa: S608 - constants
    )


def walk_versions(columns: Sequence[str]) -> str:
    return _page(
        "walk.cut > 0",
        _SHOWN,
        columns,
        """
        FROM walk LEFT JOIN versions AS version ON version.sequence = walk.sequence AND walk.cut = 0 WHERE walk.n = 1
        """,
        before=_VERSIONS,
    )


def walk_uploads(columns: Sequence[str]) -> str:
    return _page(
        "walk.cut > 0",
        _SHOWN,
        columns,
        "FROM walk LEFT JOIN uploads AS upload ON upload.upload_id = walk.upload_id AND walk.cut = 0 WHERE walk.n = 1",
        before=_UPLOADS,
    )


def _page(is_common: str | None, shown: str, columns: Sequence[str], source: str, before: str = "") -> str:
    selected = (shown, *columns) if is_common is None else (is_common, shown, *columns)
    first = "NULL, " if is_common is None else ""
    return f"{before} SELECT {first}{_arrays(selected)} FROM ({_named(selected)} {source})"  # noqa: S608 - as above


def _named(columns: Sequence[str]) -> str:
    """Return a SELECT clause with numbered aliases, such as "SELECT key AS c0, etag AS c1".

    Use it in the subquery that selects a page's rows, so that the outer query can aggregate each column into a JSON
    array. The arrays keep the order of the rows, because ORDER BY and LIMIT stop SQLite from flattening the subquery.
    """
    return "SELECT " + ", ".join(f"{column} AS c{number}" for number, column in enumerate(columns))


def _names(columns: Sequence[str]) -> str:
    return ", ".join(f"c{number}" for number in range(len(columns)))


def _arrays(columns: Sequence[str]) -> str:
    return ", ".join(f"json_group_array(c{number})" for number in range(len(columns)))


def _cut(key: str) -> str:
    """Return an SQL expression for the position of the first delimiter in the part of `key` after the listing prefix.

    The position is in bytes and starts at 1. It is 0 if that part of the key has no delimiter.
    """
    return f"instr(substr(CAST({key} AS BLOB), :prefix_bytes + 1), CAST(:delimiter AS BLOB))"


def _next_start(cut: str) -> str:
    """Return an SQL expression for the key from which the recursive listing query searches for its next item.

    If the item just listed is an object, the expression is the smallest possible key after that object's key. If the
    item is a common prefix, it is the smallest key that sorts after all keys with that prefix.
    """
    return f"""
    CASE {cut} WHEN 0 THEN walk.key || :nul
    ELSE CAST(substr(CAST(walk.key AS BLOB), 1, :prefix_bytes + {cut} - 1) AS TEXT) || :past END
    """


_RANGE: Final = "bucket_id = :bucket_id AND key >= :start AND key < :end"

_SHOWN: Final = """
CASE walk.cut WHEN 0 THEN walk.key
ELSE CAST(substr(CAST(walk.key AS BLOB), 1, :prefix_bytes + walk.cut - 1 + :delimiter_bytes) AS TEXT) END
"""


def _first_listed(start: str) -> str:
    """Return an SQL expression for the first key at or after `start` that has a current object, or NULL if none does.

    The expression reads only the index.
    """
    return f"""
    (SELECT key FROM versions WHERE bucket_id = :bucket_id AND key >= {start} AND key < :end AND {LISTED}
     ORDER BY key LIMIT 1)
    """  # noqa: S608 - called with constants


# The next two recursive queries begin with a seed row. If the previous page ended among the versions or uploads of one
# key, the seed is the last version or upload of that page. Otherwise the seed's `cut` is NULL, and the walk begins at
# `:start`.
_BEGIN_OR_NEXT: Final = f"CASE WHEN walk.cut IS NULL THEN :start ELSE {_next_start('walk.cut')} END"

_VERSIONS: Final = f"""
WITH RECURSIVE walk (cut, key, sequence, n) AS (
    SELECT :seed_cut, :seed_key, :seed_sequence, 0
    UNION ALL
    SELECT COALESCE({_cut("step.key")}, 0), step.key, step.sequence, 1
    FROM walk JOIN versions AS step ON step.sequence = COALESCE(
        CASE WHEN walk.cut = 0 THEN
            (SELECT sequence FROM versions WHERE bucket_id = :bucket_id AND key = walk.key
             AND NOT is_current AND sequence < walk.sequence ORDER BY sequence DESC LIMIT 1) END,
        (SELECT sequence FROM (
            SELECT key, {LISTED_ETAG} AS rank, sequence FROM versions
            WHERE bucket_id = :bucket_id AND key >= {_BEGIN_OR_NEXT} AND key < :end AND {LISTED}
            UNION ALL
            SELECT key, sequence AS rank, sequence FROM versions
            WHERE bucket_id = :bucket_id AND key >= {_BEGIN_OR_NEXT} AND key < :end AND {HIDDEN}
            ORDER BY key, rank DESC LIMIT 1)))
    LIMIT :limit + 1
)
"""  # noqa: S608 - constants

_UPLOADS: Final = f"""
WITH RECURSIVE walk (cut, key, created_ms, upload_id, n) AS (
    SELECT :seed_cut, :seed_key, :seed_ms, :seed_id, 0
    UNION ALL
    SELECT COALESCE({_cut("step.key")}, 0), step.key, step.created_ms, step.upload_id, 1
    FROM walk JOIN uploads AS step ON step.upload_id = COALESCE(
        CASE WHEN walk.cut = 0 THEN
            (SELECT upload_id FROM uploads WHERE bucket_id = :bucket_id AND key = walk.key AND state = 'open'
             AND (created_ms, upload_id) > (walk.created_ms, walk.upload_id) ORDER BY created_ms, upload_id LIMIT 1) END,
        (SELECT upload_id FROM uploads WHERE bucket_id = :bucket_id AND key >= {_BEGIN_OR_NEXT} AND key < :end
         AND state = 'open' ORDER BY key, created_ms, upload_id LIMIT 1))
    LIMIT :limit + 1
)
"""  # noqa: S608 - constants

_NEXT_SLASH: Final = "instr(substr(CAST({key} AS BLOB), walk.length + 1), x'2f')"
# The first key after the folder, but not after the page. "0" follows "/".
_FOLDER_END: Final = """
CASE walk.slashes WHEN 0 THEN walk.bound
ELSE min(walk.bound, CAST(substr(CAST(walk.head AS BLOB), 1, walk.length - 1) AS TEXT) || '0') END
"""
_SLASH_IN_HEAD: Final = _NEXT_SLASH.format(key="walk.head")

# GROUP BY would compute and sort a folder's name for each object, which takes five times as long. This statement divides
# the page into runs, which are ranges of keys from `head` to `stop` in one folder, and adds up each on the index.
# Each step of the walk either begins a run, extends the `length` of its folder's name to the next slash, or finds its
# `stop`. A run above the full depth also stops at the next subfolder.
SUM_OBJECTS: Final = f"""
WITH RECURSIVE walk (bound, head, length, slashes, stop) AS (
    SELECT COALESCE((SELECT key FROM versions WHERE {_RANGE} AND {LISTED} ORDER BY key LIMIT 1 OFFSET :rows), :end),
        NULL, 0, 0, :start
    UNION ALL
    SELECT bound, {_first_listed("walk.stop")}, :prefix_bytes, 0, NULL FROM walk WHERE stop < bound
    UNION ALL
    SELECT bound, head, length + {_SLASH_IN_HEAD}, slashes + 1, NULL FROM walk
    WHERE stop IS NULL AND head < bound AND slashes < :depth AND {_SLASH_IN_HEAD} > 0
    UNION ALL
    SELECT bound, head, length, slashes, COALESCE(
        CASE WHEN slashes < :depth THEN (
            SELECT key FROM versions WHERE bucket_id = :bucket_id AND key > walk.head AND key < {_FOLDER_END}
            AND {LISTED} AND {_NEXT_SLASH.format(key="key")} > 0 ORDER BY key LIMIT 1) END,
        {_FOLDER_END})
    FROM walk WHERE stop IS NULL AND head < bound AND (slashes = :depth OR {_SLASH_IN_HEAD} = 0)
    LIMIT :steps
),
runs (folders, sums, stop) AS (
    SELECT json_group_array(CAST(substr(CAST(head AS BLOB), 1, length) AS TEXT)),
        json_group_array(json((
            SELECT json_array(count(*), sum(size_bytes)) FROM versions
            WHERE bucket_id = :bucket_id AND key >= walk.head AND key < walk.stop AND {LISTED}))),
        max(stop)
    FROM walk WHERE head IS NOT NULL AND stop IS NOT NULL
)
SELECT folders, sums, json_array({_first_listed("runs.stop")} IS NOT NULL, COALESCE((
    SELECT key FROM versions WHERE bucket_id = :bucket_id AND key < runs.stop AND {LISTED} ORDER BY key DESC LIMIT 1), ''))
FROM runs
"""  # noqa: S608 - constants

OLD_VERSIONS: Final = _page(
    None,
    "version.key",
    ("version.size_bytes", "version.is_marker", "version.version_id"),
    f"""
    FROM (
        SELECT key, sequence FROM versions
        WHERE bucket_id = :bucket_id AND key = :seed_key AND sequence < :seed_sequence AND {HIDDEN}
        UNION ALL
        SELECT key, sequence FROM versions WHERE {_RANGE} AND {HIDDEN}
        ORDER BY key, sequence DESC LIMIT :limit
    ) AS place CROSS JOIN versions AS version ON version.sequence = place.sequence
    """,  # noqa: S608 - constants
)

SEQUENCE_OF: Final = f"""
SELECT sequence FROM versions WHERE bucket_id = :bucket_id AND key = :key AND version_id = :id AND NOT is_current
UNION ALL
SELECT sequence FROM versions WHERE bucket_id = :bucket_id AND key = :key AND version_id = :id AND {LISTED}
UNION ALL
SELECT sequence FROM (SELECT sequence, version_id FROM versions WHERE bucket_id = :bucket_id AND key = :key AND {HIDDEN}
    ORDER BY sequence DESC LIMIT 1) WHERE version_id = :id
"""  # noqa: S608 - constants
# This also finds aborted and completed uploads, as long as their rows exist.
CREATION_OF: Final = "SELECT created_ms FROM uploads WHERE upload_id = :id AND bucket_id = :bucket_id AND key = :key"
