"""The SQL statements of listings.

Without a delimiter, a page is a range of an index: the flat_ statements. With a delimiter, a recursive query walks from
entry to entry and jumps over all keys of a common prefix at once: the walk_ statements. Their cost depends on the size
of the page and not on that of the bucket.

Each statement returns one row, with a JSON array per column:

    current objects        the common prefixes (NULL if flat), the entries' keys, the requested columns
    versions and uploads   whether an item is a common prefix (NULL if flat), its key or prefix, the requested columns

So SQLite takes one step for a page and needs the GIL once. With a step per entry, a scan would have to wait for a busy
hub at each of them.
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

# The columns of a brief page, after the key. They repeat the expressions of the index (schema.py), so that SQLite reads
# no rows; listing.py decodes them. The index only tells whether the owner is root. If owners are requested, the rows of
# all other owners' objects are read. WITH_OWNER says `CASE x WHEN 1`, because SQLite would compute `CASE WHEN x` from
# the row.
CURRENT_SHOWN: Final = (
    "modified_ms",
    "size_bytes",
    f"CASE typeof({LISTED_ETAG}) WHEN 'blob' THEN lower(hex({LISTED_ETAG})) ELSE {LISTED_ETAG} END",
    LISTED_CHECKSUM,
    LISTED_CLASS,
)
WITH_OWNER: Final = (*CURRENT_SHOWN, f"CASE {LISTED_IS_ROOTS} WHEN 1 THEN '{ROOT_ID}' ELSE owner_id END")

# The same for versions, in the order of `listing.VersionRow`.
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
    """Return the statement for a page of current objects with a delimiter.

    Most folders contain mainly objects or mainly folders, and many contain only objects. So a page that begins with an
    entry is first read as a range of the index, `run`, which takes less than half the time of a walk from key to key.
    The walk begins at the first common prefix, `stop`.

    Entries and common prefixes are returned separately. An outer join would keep them in one order, but read each
    entry's row.
    """
    shown = ("version.key", *columns)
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


# The listings of versions merge two indexes, and sort both by `rank`, descending, within a key. In versions_hidden it
# is the sequence. In versions_listed it is the ETag, the next column of that index after the key. SQLite sorts numbers
# after anything else in descending order, so the current object comes first, and each index delivers its rows already
# sorted.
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
    """Return the SELECT of an inner query, with the columns c0, c1 and so on.

    Because that query has the order and the limit of the page, SQLite does not merge it into the outer one.
    """
    return "SELECT " + ", ".join(f"{column} AS c{number}" for number, column in enumerate(columns))


def _names(columns: Sequence[str]) -> str:
    return ", ".join(f"c{number}" for number in range(len(columns)))


def _arrays(columns: Sequence[str]) -> str:
    return ", ".join(f"json_group_array(c{number})" for number in range(len(columns)))


def _cut(key: str) -> str:
    """Return an expression for the delimiter's position in the key's bytes after the prefix. 0: the key is an entry."""
    return f"instr(substr(CAST({key} AS BLOB), :prefix_bytes + 1), CAST(:delimiter AS BLOB))"


def _next_start(cut: str) -> str:
    """Return an expression for where the next key is searched: after an entry, or after all keys of a common prefix."""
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
    """Return an expression for the first current object's key from `start` on, or NULL. It reads only the index."""
    return f"""
    (SELECT key FROM versions WHERE bucket_id = :bucket_id AND key >= {start} AND key < :end AND {LISTED}
     ORDER BY key LIMIT 1)
    """  # noqa: S608 - called with constants


# The first row of the next two walks is the place where the last page ended, if that was within a key: a version or an
# upload. Otherwise its `cut` is NULL, and the walk begins at `:start`.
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
