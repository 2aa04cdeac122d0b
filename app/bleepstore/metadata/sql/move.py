"""SQL writes that make a version or a part refer to a copy of its blob in another storage location.

The old blob is queued for garbage collection, as if the object had been overwritten.
"""

from __future__ import annotations

import time
from typing import Final

from bleepstore.domain.types import BlobRef, Checksum, Version
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.generations import counter_of_key
from bleepstore.metadata.sql.mutation import BUCKET, Mutation, Step, plan, unplanned
from bleepstore.metadata.sql.objects import MANIFEST_CONDEMNED
from bleepstore.metadata.sql.params import Named
from bleepstore.metadata.sql.rows import checksum_params

PARTS_SLICE: Final = 100  # part rows that one commit copies (I5)

# If the row no longer refers to the expected blob, there is nothing to do. The move is rejected only if the sweep has
# condemned the copy or may already have deleted it.
#
# Before the sweep deletes a blob, it inserts a row into `condemned`. Those rows expire, so the absence of a row can be
# trusted only before the deadline `sure_until_s`. `:is_sure` is true if that deadline has not passed.
_DECIDE: Final = """CASE
    WHEN found.blob = :new THEN 'repeated'
    WHEN found.blob IS DISTINCT FROM :old THEN 'nothing_to_do'
    WHEN EXISTS (SELECT 1 FROM condemned WHERE blob = :new) THEN 'blob_condemned'
    WHEN NOT :is_sure AND NOT EXISTS (SELECT 1 FROM versions WHERE blob = :new)
        AND NOT EXISTS (SELECT 1 FROM parts WHERE blob = :new) THEN 'blob_condemned'
END"""

# The sweep will check whether other rows still refer to the old blob (garbage.py).
_OLD_IS_GARBAGE: Final = Step(
    "INSERT INTO garbage (id, kind, ref, created_ms) SELECT sequence * 2, 'blob', :old, :now_ms FROM plan"
)
_MANIFEST_IS_GARBAGE: Final = Step(
    "INSERT INTO garbage (id, kind, ref, created_ms) SELECT sequence * 2, 'manifest', :garbage, :garbage_ms FROM plan"
)
# Match the key too. If the row was renamed, the move would invalidate the cache entries of the wrong key.
_VERSION: Final = (
    "(SELECT 1) AS one LEFT JOIN versions AS version ON version.sequence = :sequence AND version.key = :key"
)

MOVE_BLOB: Final = Mutation(
    "",
    plan(f"SELECT version.blob AS blob FROM {_VERSION}", rejection=_DECIDE),  # noqa: S608 - constants
    (_OLD_IS_GARBAGE, Step("UPDATE versions SET blob = :new WHERE sequence = :sequence")),
)
_SET_CHECKSUM: Final = Step(
    """
    UPDATE versions SET checksum_algorithm = :checksum_algorithm, checksum_value = :checksum_value,
        checksum_type = :checksum_type
    WHERE sequence = :sequence
    """
)
FILL_BLOB: Final = Mutation("", MOVE_BLOB.plan, (*MOVE_BLOB.steps, _SET_CHECKSUM))

# The upload's revision is unchanged, because a move affects nothing that CompleteMultipartUpload validates.
MOVE_PART: Final = Mutation(
    "",
    plan(
        """
        SELECT part.blob AS blob FROM (SELECT 1) AS one LEFT JOIN parts AS part
        ON part.upload_id = :upload_id AND part.number = :number AND EXISTS
            (SELECT 1 FROM uploads WHERE upload_id = :upload_id AND (state = 'completed' OR state = 'open'
                AND EXISTS (SELECT 1 FROM buckets WHERE id = uploads.bucket_id)))
        """,
        rejection=_DECIDE,
    ),
    (_OLD_IS_GARBAGE, Step("UPDATE parts SET blob = :new WHERE upload_id = :upload_id AND number = :number")),
)

SHARES_PARTS: Final = """
SELECT 1 FROM versions WHERE upload_id = :upload_id AND bucket_id <> (SELECT id FROM buckets WHERE name = :bucket) LIMIT 1
"""
CREATE_COPY: Final = Mutation(
    "",
    plan(
        f"SELECT bucket.id AS bucket_id FROM {BUCKET}",  # noqa: S608 - constants
        rejection="CASE WHEN found.bucket_id IS NULL THEN 'no_such_bucket'"
        " WHEN EXISTS (SELECT 1 FROM uploads WHERE upload_id = :upload_id) THEN 'repeated' END",
        bucket_id="found.bucket_id",
    ),
    (
        Step(
            "INSERT INTO uploads (upload_id, bucket_id, key, owner_id, initiator_id, created_ms, state, revision, parts_count)"
            " SELECT :upload_id, bucket_id, :key, :owner_id, :owner_id, :created_ms, 'completed', 0, :count FROM plan"
        ),
        _MANIFEST_IS_GARBAGE,
    ),
    grows=True,
)
_PART: Final = "number, size_bytes, etag, modified_ms, blob, checksum_algorithm, checksum_value, checksum_type, seal"
COPY_PARTS: Final = unplanned(
    f"INSERT OR IGNORE INTO parts (upload_id, {_PART}) SELECT :upload_id, {_PART} FROM parts"  # noqa: S608 - constants
    " WHERE upload_id = :old AND number IN (SELECT value FROM json_each(:numbers))"
    " AND (SELECT count(*) FROM uploads WHERE upload_id IN (:old, :upload_id) AND state = 'completed') = 2",
    grows=True,
)
MOVE_MANIFEST: Final = Mutation(
    "",
    plan(
        f"SELECT version.upload_id AS upload_id FROM {_VERSION}",  # noqa: S608 - constants
        rejection=f"""CASE WHEN found.upload_id = :upload_id THEN 'repeated'
            WHEN found.upload_id IS DISTINCT FROM :garbage THEN 'nothing_to_do' {MANIFEST_CONDEMNED} END""",
    ),
    (
        _MANIFEST_IS_GARBAGE,
        Step("DELETE FROM garbage WHERE ref = :upload_id AND kind = 'manifest'"),
        Step("UPDATE versions SET upload_id = :upload_id WHERE sequence = :sequence"),
    ),
)

REMEMBER_BACKEND: Final = unplanned("INSERT OR IGNORE INTO backends (name) VALUES (:name)")
READ_BACKENDS: Final = "SELECT name FROM backends ORDER BY name"


class Move(Request):
    """A database write that makes a version or a part refer to a copy of its blob.

    Until this write commits, nothing refers to the copy, so the garbage collector may delete it. The write is rejected
    if that may have happened. See `MetadataStore.move_blob` for the rules and for the deadline `sure_until_s`.
    """

    __slots__ = ("_base_params", "_sure_until_s")

    def __init__(self, mutation: Mutation, named: Named, new: BlobRef, now_ms: int, sure_until_s: float) -> None:
        super().__init__(mutation, None)
        self._base_params: Named = {**named, "new": new, "now_ms": now_ms}
        self._sure_until_s = sure_until_s

    def _named(self) -> Named:
        # The deadline is checked under the write lock, so no other process can collect garbage before the commit.
        return {**self._base_params, "is_sure": int(time.monotonic() < self._sure_until_s)}


class MoveVersion(Move):
    """A database write that makes a version refer to a copy of its blob instead of the original.

    The write also invalidates cached lookups of the object, because they contain the old blob reference.
    """

    __slots__ = ("_version",)

    def __init__(
        self, version: Version, new: BlobRef, checksum: Checksum | None, now_ms: int, sure_until_s: float
    ) -> None:
        named: Named = {"sequence": version.sequence, "key": version.key, "old": version.content.blob}
        mutation = MOVE_BLOB if checksum is None else FILL_BLOB
        super().__init__(mutation, {**named, **checksum_params(checksum)}, new, now_ms, sure_until_s)
        self._version = version

    def counter(self) -> int:
        return counter_of_key(self._version.bucket, self._version.key)


class MoveManifest(Request):
    """A database write that makes a version refer to a copy of its upload, and invalidates cached lookups of it."""

    __slots__ = ()

    def counter(self) -> int:
        return counter_of_key(str(self.params["bucket"]), str(self.params["key"]))
