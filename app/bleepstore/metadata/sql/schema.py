"""The database schema, as numbered migrations. `PRAGMA user_version` is the number of migrations applied.

    plan                  one row: the last sequence number assigned, and a write's working state (mutation.py)
    buckets               one row per bucket
    bucket_documents      bucket configuration documents
    versions              one row per object version or delete marker
    inline_data           the data of small objects, which is stored here instead of in a blob
    uploads               multipart uploads
    parts                 the parts of uploads, which become the object's content when an upload completes
    garbage               blobs and uploads that may no longer be referenced, queued for the garbage collector
    condemned             blobs that are marked for deletion, and must not gain new references
    changes               the change log, which is empty while no consumer is registered
    consumers             readers of the change log, and their positions
    leases                named leases, with their holders and expiry times
    backends              the names of storage backends, which appear as prefixes in blob references
    bucket_usage          each bucket's number of objects, versions and bytes
    notes                 system properties, as named strings
    annotations           the annotations of versions
    annotation_payloads   annotation contents, which copies share
    reminders             scheduled rechecks: keys that lifecycle rules must evaluate again
    identities            users, groups, roles, policies and access keys, serialised by `domain/identities.py`
    user_usage            each user's usage and quota

Strings are always compared by their UTF-8 bytes (invariant I6 in app/DESIGN.md). SQLite's default collation, BINARY,
does that, and so does PostgreSQL's COLLATE "C".

An object key may contain NUL, but SQLite's substr, instr and length stop reading a TEXT value at the first NUL.
Statements therefore pass CAST(key AS BLOB) to these functions.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

# Each reason for rejecting a mutation has its own CHECK constraint on plan.refusal, so that the database's error
# message names the reason (constraint_errors.py).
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


def _plan(rejections: Sequence[str], more_columns: str = "") -> str:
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
    {", ".join(f"CONSTRAINT {name} CHECK (refusal IS NULL OR refusal <> '{name}')" for name in rejections)}
)
"""


def _renewed_plan(rejections: Sequence[str], more_columns: str = "") -> tuple[str, ...]:
    return (
        "ALTER TABLE plan RENAME TO former_plan",
        _plan(rejections, more_columns),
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

# An upload is open, completed, aborted or condemned (its parts are being deleted). Only a repeated abort sees an
# aborted upload, and nothing sees a condemned one. Uploads that were open when their bucket was deleted stay open, but
# no request can reach them.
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
# none, its first entry in versions_hidden. In a bucket that was never versioned, a write therefore updates only one
# index by key. A second index would add a page to the write-ahead log for each key written.
_ONE_INDEX_BY_KEY = (
    f"CREATE UNIQUE INDEX versions_hidden ON versions (bucket_id, key, sequence DESC) WHERE {HIDDEN}",
    "DROP INDEX versions_by_key",
)

# The fields that a listing shows besides key, time and size, in the compact form that the index stores:
#
#     ETag             its hexadecimal digits as bytes
#     checksum         0 or 1 for the common kinds (SQLite stores these in zero bytes), otherwise algorithm and type
#     storage class    NULL for STANDARD
#     owner            whether the owner is root
#
# These expressions are part of a released migration and must never change. The index cannot enforce one current row per
# key, because it has more columns than the key. Each mutation's plan ensures that, and verify.py checks it.
LISTED_ETAG: Final = "CASE WHEN etag = lower(etag) THEN ifnull(unhex(etag), etag) ELSE etag END"
LISTED_CHECKSUM: Final = """
CASE checksum_algorithm || ' ' || checksum_type WHEN 'CRC64NVME FULL_OBJECT' THEN 0 WHEN 'CRC32 FULL_OBJECT' THEN 1
ELSE checksum_algorithm || ' ' || checksum_type END
"""
LISTED_CLASS: Final = "nullif(attributes ->> 2, 'STANDARD')"
# Root's canonical id, which is the same on every server. If there are no other users, root owns every object. The
# listing index records only whether root is the owner, so a listing that shows owners reads the rows of other users'
# objects.
ROOT_ID: Final = "4a02dc76939eaf76a21730475fb3bba112ab523e861bbdba9b900811368290d7"
LISTED_IS_ROOTS: Final = f"owner_id = '{ROOT_ID}'"

# Rows are stored in the order in which they were written, so the rows of 1,000 neighbouring keys can be spread over
# 1,000 pages of the file. The index therefore covers every field that a listing shows.
_LISTED_SHOWN = (
    "DROP INDEX versions_listed",
    f"""
    CREATE INDEX versions_listed ON versions (bucket_id, key, {LISTED_ETAG} DESC, modified_ms, size_bytes,
        {LISTED_CHECKSUM}, {LISTED_CLASS}, {LISTED_IS_ROOTS}) WHERE {LISTED}
    """,
)

# Backend names that blob references may begin with, including names from earlier configurations.
_BACKENDS = ("CREATE TABLE backends (name TEXT NOT NULL PRIMARY KEY) WITHOUT ROWID",)

# Each bucket's usage counters (usage.py). They are kept apart from `buckets`, whose rows seldom change, because every
# commit writes a row here and these small rows fill only a few pages.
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
    # System properties, such as the store's id, the ownership records of its storage locations, and its clocks.
    "CREATE TABLE notes (name TEXT NOT NULL PRIMARY KEY, body TEXT NOT NULL) WITHOUT ROWID",
    """
    CREATE TABLE reminders (
        bucket_id INTEGER NOT NULL,
        due_ms INTEGER NOT NULL,
        key TEXT NOT NULL,
        PRIMARY KEY (bucket_id, due_ms, key)
    ) WITHOUT ROWID
    """,
    # The Object Lock retention and legal hold, serialised by `object_lock.dump`.
    "ALTER TABLE versions ADD COLUMN lock TEXT",
    "ALTER TABLE uploads ADD COLUMN lock TEXT",
    # The encryption parameters, serialised by `encryption.dump` and `dump_seal`.
    "ALTER TABLE versions ADD COLUMN encryption TEXT",
    "ALTER TABLE uploads ADD COLUMN encryption TEXT",
    "ALTER TABLE parts ADD COLUMN seal TEXT",
    *_renewed_plan(_MORE_REFUSALS),
)

# Annotations are keyed by their version's sequence, which is never reused. A payload is written once, under the
# sequence of the mutation that writes it, and is deleted with the last annotation that refers to it.
#
# Deleting a version leaves its annotations to the sweep, because there can be a gigabyte of them (I5). A trigger on
# `versions` would also slow down every delete.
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

# The user whose quota a row counts towards, or NULL for root, who has no quota. Objects written by the store's own
# users all have root's canonical id as their owner, so the `writer` column records who wrote the row. It holds a unique
# user id or a canonical id, or NULL if the owner wrote the row.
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
