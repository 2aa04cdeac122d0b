"""The tables, as numbered migrations. `PRAGMA user_version` is the number of migrations that a file has had.

    plan              one row: the last sequence number assigned, and what the current mutation has found and decided
    buckets
    bucket_documents  the configuration documents of buckets
    versions          one row per object version or delete marker
    inline_data       the bytes of inline versions
    uploads
    parts             the parts of uploads; those of a completed upload are the content of its objects
    garbage           what has lost a reference
    condemned         blobs that no publish accepts any more
    changes           the change log; empty while no consumer is registered
    consumers         who reads the change log, and how far each has read
    leases
    backends          names of back ends that references may begin with
    bucket_usage      how many objects, versions and bytes each bucket has
    notes             texts by name: what the store knows about itself
    annotations       the annotations of versions
    annotation_payloads   their texts, which copies share
    reminders         keys that lifecycle rules have to look at again
    identities        users, groups, roles, policies and access keys, as `domain/identities.py` writes them
    user_usage        what each user has written and is still there, and his quota

Text is compared by its UTF-8 bytes everywhere (I6). SQLite's default collation, BINARY, does that, and so does
PostgreSQL's COLLATE "C". A key may contain NUL, where SQLite's functions substr, instr and length stop reading a TEXT.
They therefore get CAST(key AS BLOB).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

# Each refusal has its own CHECK on plan.refusal, so that the error message names the refusal (constraint_errors.py).
_FIRST_REFUSALS: Final = (
    "no_such_bucket",
    "bucket_exists",
    "bucket_owned",
    "bucket_not_empty",
    "no_such_key",
    "no_such_version",
    "no_such_upload",
    "is_delete_marker",
    "precondition_failed",
    "stale_revision",
    "blob_condemned",
    "repeated",
    "nothing_to_do",
)

_MORE_REFUSALS: Final = (*_FIRST_REFUSALS, "object_locked")
REFUSALS: Final = (*_MORE_REFUSALS, "bucket_quota", "user_quota")


def _plan(refusals: Sequence[str], more_columns: str = "") -> str:
    return f"""
CREATE TABLE plan (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    sequence INTEGER NOT NULL,
    refusal TEXT,
    bucket_id INTEGER,
    versioning TEXT,
    version_id TEXT,
    modified_ms INTEGER,
    target INTEGER,
    doomed INTEGER,
    superseded INTEGER,
    promoted INTEGER,
    is_marker INTEGER,
    adds_marker INTEGER,
    {more_columns}
    {", ".join(f"CONSTRAINT {name} CHECK (refusal IS NULL OR refusal <> '{name}')" for name in refusals)}
)
"""


def _renewed_plan(refusals: Sequence[str], more_columns: str = "") -> tuple[str, ...]:
    return (
        "ALTER TABLE plan RENAME TO former_plan",
        _plan(refusals, more_columns),
        "INSERT INTO plan (one, sequence) SELECT one, sequence FROM former_plan",
        "DROP TABLE former_plan",
    )


_BUCKETS = (
    """
    CREATE TABLE buckets (
        id INTEGER PRIMARY KEY,
        name TEXT NOT NULL UNIQUE,
        owner_id TEXT NOT NULL,
        region TEXT NOT NULL,
        created_ms INTEGER NOT NULL,
        versioning TEXT NOT NULL,
        generation INTEGER NOT NULL
    )
    """,
    "CREATE INDEX buckets_by_owner ON buckets (owner_id, name)",
    """
    CREATE TABLE bucket_documents (
        bucket_id INTEGER NOT NULL,
        kind TEXT NOT NULL,
        body TEXT NOT NULL,
        PRIMARY KEY (bucket_id, kind)
    ) WITHOUT ROWID
    """,
)

# The conditions of the two partial indexes on `versions`. SQLite uses such an index only if a statement repeats its
# condition.
LISTED: Final = "is_current AND NOT is_marker"
HIDDEN: Final = "(NOT is_current OR is_marker)"

# A key's current row is the one with its highest sequence.
_VERSIONS = (
    """
    CREATE TABLE versions (
        sequence INTEGER PRIMARY KEY,
        bucket_id INTEGER NOT NULL,
        key TEXT NOT NULL,
        version_id TEXT NOT NULL,
        is_current INTEGER NOT NULL,
        is_marker INTEGER NOT NULL,
        owner_id TEXT NOT NULL,
        modified_ms INTEGER NOT NULL,
        size_bytes INTEGER NOT NULL,
        etag TEXT NOT NULL,
        is_inline INTEGER NOT NULL,
        blob TEXT,
        upload_id TEXT,
        runs TEXT,
        attributes TEXT,
        tags TEXT,
        acl TEXT,
        checksum_algorithm TEXT,
        checksum_value TEXT,
        checksum_type TEXT
    )
    """,
    "CREATE UNIQUE INDEX versions_by_key ON versions (bucket_id, key, sequence DESC)",
    f"CREATE UNIQUE INDEX versions_listed ON versions (bucket_id, key) WHERE {LISTED}",
    "CREATE UNIQUE INDEX versions_noncurrent ON versions (bucket_id, key, version_id) WHERE NOT is_current",
    "CREATE INDEX versions_by_blob ON versions (blob) WHERE blob IS NOT NULL",
    "CREATE INDEX versions_by_upload ON versions (upload_id) WHERE upload_id IS NOT NULL",
    "CREATE TABLE inline_data (sequence INTEGER PRIMARY KEY, bytes BLOB NOT NULL)",
)

# The states of an upload are open, completed, aborted, and condemned (its parts are being deleted). Callers cannot see
# the last two. Uploads that were open when their bucket was deleted stay open: without the bucket, no request finds
# them.
_UPLOADS = (
    """
    CREATE TABLE uploads (
        upload_id TEXT NOT NULL PRIMARY KEY,
        bucket_id INTEGER NOT NULL,
        key TEXT NOT NULL,
        owner_id TEXT NOT NULL,
        initiator_id TEXT NOT NULL,
        created_ms INTEGER NOT NULL,
        state TEXT NOT NULL,
        revision INTEGER NOT NULL,
        parts_count INTEGER NOT NULL,
        attributes TEXT,
        tags TEXT,
        acl TEXT,
        checksum_algorithm TEXT,
        checksum_type TEXT,
        completed TEXT,
        runs TEXT
    )
    """,
    "CREATE INDEX uploads_listed ON uploads (bucket_id, key, created_ms, upload_id) WHERE state = 'open'",
    "CREATE INDEX uploads_stale ON uploads (created_ms, upload_id) WHERE state = 'open'",
    """
    CREATE TABLE parts (
        upload_id TEXT NOT NULL,
        number INTEGER NOT NULL,
        size_bytes INTEGER NOT NULL,
        etag TEXT NOT NULL,
        modified_ms INTEGER NOT NULL,
        blob TEXT NOT NULL,
        checksum_algorithm TEXT,
        checksum_value TEXT,
        checksum_type TEXT,
        PRIMARY KEY (upload_id, number)
    ) WITHOUT ROWID
    """,
    "CREATE INDEX parts_by_blob ON parts (blob)",
)

_REST = (
    """
    CREATE TABLE garbage (
        id INTEGER PRIMARY KEY,
        kind TEXT NOT NULL,
        ref TEXT NOT NULL,
        created_ms INTEGER NOT NULL
    )
    """,
    "CREATE INDEX garbage_by_age ON garbage (created_ms, id)",
    "CREATE INDEX garbage_by_ref ON garbage (ref, kind)",
    "CREATE TABLE condemned (blob TEXT NOT NULL PRIMARY KEY, condemned_ms INTEGER NOT NULL) WITHOUT ROWID",
    "CREATE INDEX condemned_by_age ON condemned (condemned_ms)",
    """
    CREATE TABLE changes (
        sequence INTEGER PRIMARY KEY,
        op_id TEXT NOT NULL,
        kind TEXT NOT NULL,
        bucket TEXT NOT NULL,
        key TEXT NOT NULL,
        version_id TEXT NOT NULL,
        committed_ms INTEGER NOT NULL
    )
    """,
    "CREATE TABLE consumers (name TEXT NOT NULL PRIMARY KEY, sequence INTEGER NOT NULL) WITHOUT ROWID",
    """
    CREATE TABLE leases (
        name TEXT NOT NULL PRIMARY KEY,
        holder TEXT NOT NULL,
        expires_ms INTEGER NOT NULL
    ) WITHOUT ROWID
    """,
    "INSERT INTO plan (one, sequence) VALUES (1, 0)",
)

# From this migration on, each row is in exactly one of two indexes: versions_listed has the current objects, and
# versions_hidden has all other rows, newest first. A key's newest row is its entry in versions_listed or, if it has
# none, its first entry in versions_hidden. So a row of a bucket that was never versioned is in only one index by key. A
# second one would cost a page of the write-ahead log for each key written.
_ONE_INDEX_BY_KEY = (
    f"CREATE UNIQUE INDEX versions_hidden ON versions (bucket_id, key, sequence DESC) WHERE {HIDDEN}",
    "DROP INDEX versions_by_key",
)

# What a listing shows besides key, time and size, in a form that takes few bytes in an index:
#
#     ETag             its hexadecimal digits as bytes
#     checksum         0 or 1 for the usual kinds, which SQLite stores without any bytes; the names for others
#     storage class    NULL for the usual one
#     owner            whether it is root
#
# Like a released migration, these expressions are never changed. The index is not unique, because it has more columns
# than the key. The plan of each mutation ensures that a key has only one current row, and verify.py checks it.
LISTED_ETAG: Final = "CASE WHEN etag = lower(etag) THEN ifnull(unhex(etag), etag) ELSE etag END"
LISTED_CHECKSUM: Final = """
CASE checksum_algorithm || ' ' || checksum_type WHEN 'CRC64NVME FULL_OBJECT' THEN 0 WHEN 'CRC32 FULL_OBJECT' THEN 1
ELSE checksum_algorithm || ' ' || checksum_type END
"""
LISTED_CLASS: Final = "nullif(attributes ->> 2, 'STANDARD')"
# Root's canonical id, which is the same on every server. Without other users, root owns everything. With other users, a
# listing that shows owners has to read the rows of their objects.
ROOT_ID: Final = "4a02dc76939eaf76a21730475fb3bba112ab523e861bbdba9b900811368290d7"
LISTED_IS_ROOTS: Final = f"owner_id = '{ROOT_ID}'"

# Rows are stored in the order in which they were written, so the rows of 1,000 neighbouring keys can lie on 1,000 pages
# of the file. The index therefore contains everything that a listing shows.
_LISTED_SHOWN = (
    "DROP INDEX versions_listed",
    f"""
    CREATE INDEX versions_listed ON versions (bucket_id, key, {LISTED_ETAG} DESC, modified_ms, size_bytes,
        {LISTED_CHECKSUM}, {LISTED_CLASS}, {LISTED_IS_ROOTS}) WHERE {LISTED}
    """,
)

# Names of back ends that references may begin with, including those of past configurations.
_BACKENDS = ("CREATE TABLE backends (name TEXT NOT NULL PRIMARY KEY) WITHOUT ROWID",)

# What each bucket holds (usage.py). It is not part of `buckets`, whose rows seldom change: every commit writes a row
# here, and these small rows fill only a few pages.
_USAGE = (
    """
    CREATE TABLE bucket_usage (
        bucket_id INTEGER PRIMARY KEY,
        objects INTEGER NOT NULL,
        versions INTEGER NOT NULL,
        size_bytes INTEGER NOT NULL
    )
    """,
    f"""
    INSERT INTO bucket_usage (bucket_id, objects, versions, size_bytes)
    SELECT id, COALESCE(sum(objects), 0), COALESCE(sum(versions), 0), COALESCE(sum(size_bytes), 0)
    FROM buckets LEFT JOIN (
        SELECT bucket_id, count(*) AS objects, count(*) AS versions, sum(size_bytes) AS size_bytes FROM versions
        WHERE {LISTED} GROUP BY bucket_id
        UNION ALL
        SELECT bucket_id, 0, sum(NOT is_marker), sum(size_bytes) FROM versions WHERE {HIDDEN} GROUP BY bucket_id
    ) ON bucket_id = id GROUP BY id
    """,  # noqa: S608 - constants
)

_NOTES = (
    # What the store knows about itself: its id, the places that hold its blobs, clocks.
    "CREATE TABLE notes (name TEXT NOT NULL PRIMARY KEY, body TEXT NOT NULL) WITHOUT ROWID",
    """
    CREATE TABLE reminders (
        bucket_id INTEGER NOT NULL,
        due_ms INTEGER NOT NULL,
        key TEXT NOT NULL,
        PRIMARY KEY (bucket_id, due_ms, key)
    ) WITHOUT ROWID
    """,
    # What protects a version from deletion, as `object_lock.dump` writes it.
    "ALTER TABLE versions ADD COLUMN lock TEXT",
    "ALTER TABLE uploads ADD COLUMN lock TEXT",
    # How the bytes are encrypted, as `encryption.dump` and `dump_seal` write it.
    "ALTER TABLE versions ADD COLUMN encryption TEXT",
    "ALTER TABLE uploads ADD COLUMN encryption TEXT",
    "ALTER TABLE parts ADD COLUMN seal TEXT",
    *_renewed_plan(_MORE_REFUSALS),
)

# A version's annotations belong to its sequence, which no other version ever gets. A payload is written once, under the
# sequence of the mutation that writes it, and goes with the last annotation that refers to it. Deleting a version leaves
# its annotations to the sweep: there can be a gigabyte of them (I5). A trigger on `versions` would slow down every delete.
_ANNOTATIONS = (
    """
    CREATE TABLE annotations (
        sequence INTEGER NOT NULL,
        name TEXT NOT NULL,
        modified_ms INTEGER NOT NULL,
        size_bytes INTEGER NOT NULL,
        etag TEXT NOT NULL,
        checksum_algorithm TEXT NOT NULL,
        checksum_value TEXT NOT NULL,
        seal TEXT,
        payload INTEGER NOT NULL,
        PRIMARY KEY (sequence, name)
    ) WITHOUT ROWID
    """,
    "CREATE INDEX annotations_by_payload ON annotations (payload)",
    "CREATE TABLE annotation_payloads (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL)",
    *(
        f"""
        CREATE TRIGGER annotation_{name} AFTER {event} ON annotations
        WHEN NOT EXISTS (SELECT 1 FROM annotations WHERE payload = OLD.payload)
        BEGIN DELETE FROM annotation_payloads WHERE id = OLD.payload; END
        """  # noqa: S608 - constants
        for name, event in (("deleted", "DELETE"), ("replaced", "UPDATE OF payload"))
    ),
)

_IDENTITIES = (
    "CREATE TABLE identities (kind TEXT NOT NULL, name TEXT NOT NULL, body TEXT NOT NULL, PRIMARY KEY (kind, name))",
)

# Users whom the store keeps share root's canonical id as owner, so a row also tells who has written it: a unique user id,
# or a canonical id. NULL: the owner has. What root has written is not counted, because root has no quota.
COUNTED_WRITER: Final = f"nullif(coalesce(writer, owner_id), '{ROOT_ID}')"
_QUOTAS = (
    "ALTER TABLE versions ADD COLUMN writer TEXT",
    "ALTER TABLE uploads ADD COLUMN writer TEXT",
    """
    CREATE TABLE user_usage (
        user_id TEXT NOT NULL PRIMARY KEY,
        objects INTEGER NOT NULL DEFAULT 0,
        size_bytes INTEGER NOT NULL DEFAULT 0,
        max_bytes INTEGER,
        max_objects INTEGER
    ) WITHOUT ROWID
    """,
    f"""
    INSERT INTO user_usage (user_id, objects, size_bytes)
    SELECT owner_id, sum({LISTED}), sum(size_bytes) FROM versions
    WHERE owner_id <> '{ROOT_ID}' AND NOT is_marker GROUP BY owner_id
    """,  # noqa: S608 - constants
    *_renewed_plan(REFUSALS, "is_counted INTEGER,"),
)

# Append only: a released migration is never changed.
MIGRATIONS: Final[Sequence[Sequence[str]]] = (
    (_plan(_FIRST_REFUSALS), *_BUCKETS, *_VERSIONS, *_UPLOADS, *_REST),
    _ONE_INDEX_BY_KEY,
    _LISTED_SHOWN,
    _BACKENDS,
    _USAGE,
    _NOTES,
    _ANNOTATIONS,
    (*_IDENTITIES, *_QUOTAS),
)
SCHEMA_VERSION: Final = len(MIGRATIONS)
