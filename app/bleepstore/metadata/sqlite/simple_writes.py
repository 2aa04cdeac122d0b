"""Simple writes: a faster way to run the most common unconditional writes.

There are three kinds of simple write:

    publish            put an object or a replica (inline bytes or one blob)
    remove             delete an object from a bucket that never had versioning
    set_replication    change the replication state of a current object

A publish or a remove qualifies if its object key has no rows. Except for replicas, it also qualifies in these cases:

 * Versioning is enabled, and the key has a current object whose version id is not "null". That row becomes noncurrent.
 * Versioning is not enabled, and the key has just a current object with the version id "null" and no Object Lock. That
   row is deleted.

All other writes use the general-purpose SQL in metadata/sql/, which defines the correct behaviour. A simple
write has the same effect, but uses fewer and shorter statements and binds their values by position. It runs inside a
write transaction, so the rows that it reads cannot be changed by others before the commit.

Simple writes use no savepoints, so they run every check that can reject a request before they change anything. If a
statement fails after the checks, the transaction is rolled back, and all its requests are run again with the
general-purpose SQL.
"""

from __future__ import annotations

from typing import Any, Final

import apsw

from bleepstore.domain import quotas
from bleepstore.domain.config.names import LIFECYCLE, READ_ONLY
from bleepstore.domain.errors import BucketReadOnly
from bleepstore.domain.names import is_same_version_id, version_id_after
from bleepstore.domain.types import NULL_VERSION, Guard, NewVersion, Published, Removal, Removed, Version, Versioning
from bleepstore.domain.types.objects import ReplicationChange
from bleepstore.metadata.sql import rows
from bleepstore.metadata.sql.constraint_errors import s3_error
from bleepstore.metadata.sql.schema import COUNTED_WRITER, HIDDEN, LISTED
from bleepstore.metadata.sql.usage import COUNT_SIMPLE, COUNT_USER
from bleepstore.metadata.sqlite.simple_write_quotas import Account, limit_bucket, user_account

Bound = tuple[Any, ...]

_BUCKET: Final = f"""
SELECT id, versioning, (SELECT body FROM bucket_documents WHERE bucket_id = id AND kind = 'quota'),
generation, EXISTS (SELECT 1 FROM bucket_documents WHERE bucket_id = id AND kind = '{READ_ONLY}')
FROM buckets WHERE name = ?1
"""  # noqa: S608 - constants
# Returns whether the key's other rows rule out a simple write, whether the blob ?4 is condemned, and the current object's
# columns. If a version with the id ?3 is to supersede that object, only a row with the same id matters.
_ROW: Final = f"""
SELECT CASE WHEN ?3 IS NULL OR row.sequence IS NULL
THEN EXISTS (SELECT 1 FROM versions WHERE bucket_id = ?1 AND key = ?2 AND {HIDDEN})
ELSE EXISTS (SELECT 1 FROM versions WHERE bucket_id = ?1 AND key = ?2 AND version_id = ?3 AND NOT is_current) END,
CASE WHEN ?4 IS NOT NULL THEN EXISTS (SELECT 1 FROM condemned WHERE blob = ?4) END,
row.sequence, row.version_id, row.modified_ms, row.is_inline, row.blob, row.upload_id, row.size_bytes, row.lock,
{COUNTED_WRITER}
FROM (SELECT 1) LEFT JOIN versions AS row
ON row.bucket_id = ?1 AND row.key = ?2 AND row.is_current AND NOT row.is_marker
"""  # noqa: S608 - constants
_CURRENT: Final = f"""
SELECT {rows.VERSION_COLUMNS} FROM versions AS version WHERE bucket_id = ?1 AND key = ?2 AND {LISTED} AND version_id = ?3
"""  # noqa: S608 - constants
_HAS_LIFECYCLE: Final = f"SELECT 1 FROM bucket_documents WHERE bucket_id = ?1 AND kind = '{LIFECYCLE}'"  # noqa: S608
_RECHECK: Final = "INSERT INTO reminders (bucket_id, due_ms, key) VALUES (?1, 0, ?2) ON CONFLICT DO NOTHING"
_SET_ATTRIBUTES: Final = "UPDATE versions SET attributes = ?2 WHERE sequence = ?1"
_SUPERSEDE: Final = "UPDATE versions SET is_current = 0 WHERE sequence = ?1"
_DROP_BYTES: Final = "DELETE FROM inline_data WHERE sequence = ?1"
_DROP_ROW: Final = "DELETE FROM versions WHERE sequence = ?1"
_GARBAGE: Final = "INSERT INTO garbage (id, kind, ref, created_ms) VALUES (?1, ?2, ?3, ?4)"
_INSERT: Final = """
INSERT INTO versions (sequence, bucket_id, modified_ms, key, owner_id, size_bytes, etag, is_inline, blob, attributes, tags,
acl, lock, encryption, writer, checksum_algorithm, checksum_value, checksum_type, version_id, is_current, is_marker)
VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18, ?19, 1, 0)
"""
_INSERT_BYTES: Final = "INSERT INTO inline_data (sequence, bytes) VALUES (?1, ?2)"
_LOG: Final = "INSERT INTO changes (sequence, op_id, kind, bucket, key, version_id, committed_ms) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)"
_SAVE_SEQUENCE: Final = "UPDATE plan SET sequence = ?1"


class _Bucket(Account):
    """A bucket that the transaction writes to, with the unsaved changes to its usage counters."""

    __slots__ = ("generation", "has_lifecycle", "id", "is_read_only", "superseded", "versioning")

    def __init__(self, id_: int, versioning: Versioning, generation: int, is_read_only: int) -> None:
        super().__init__()
        self.id = id_
        self.versioning = versioning
        self.generation = generation
        self.is_read_only = is_read_only
        self.superseded = 0  # versions that have become noncurrent
        self.has_lifecycle: bool | None = None  # read when it is first needed

    def rejection(self, guard: Guard | None, newest: int | None) -> Exception | None:
        """Make the checks of `GUARD` (sql/objects.py) for a key whose highest sequence number is `newest`."""
        if guard is None:
            return BucketReadOnly() if self.is_read_only else None
        return None if guard.matches(self.id, self.generation, newest) else s3_error("precondition_failed")


class SimpleWriter:
    """Executes the simple writes of one transaction.

    Each write advances the store's sequence number and changes the usage counters. This class accumulates those updates
    in memory, until the method `settle` writes them to the database.
    """

    def __init__(self, connection: apsw.Connection, sequence: int, now_ms: int, *, is_logging: bool) -> None:
        self._execute = connection.cursor().execute
        self._sequence = self._settled = sequence
        self._now_ms = now_ms
        self._is_logging = is_logging
        self._buckets: dict[str, _Bucket] = {}
        self._users: dict[str, Account] = {}

    def settle(self) -> None:
        """Write the latest sequence number and the usage counters, which this class updates in memory, to the database.

        Call this before COMMIT, and before running the general-purpose SQL in the same transaction.
        """
        if self._sequence != self._settled:
            self._execute(_SAVE_SEQUENCE, (self._sequence,))
            self._settled = self._sequence
            for bucket in self._buckets.values():
                if bucket.objects or bucket.size_bytes or bucket.superseded:
                    self._execute(COUNT_SIMPLE, (bucket.id, bucket.objects, bucket.size_bytes, bucket.superseded))
            for user_id, user in self._users.items():
                if user.objects or user.size_bytes:
                    self._execute(COUNT_USER, (user_id, user.objects, user.size_bytes))
            self._clear_accounts()

    def resume(self, sequence: int | None, *, is_logging: bool) -> None:
        """Prepare for more simple writes after the general-purpose SQL has run in the same transaction.

        `sequence` is the sequence number that the general-purpose SQL used, or None if it used none.
        """
        if sequence is not None:
            self._sequence = self._settled = sequence
        self._is_logging = is_logging
        # The general-purpose SQL may have changed a bucket or a user's usage, so discard the cached buckets and users.
        self._clear_accounts()

    def publish(self, new: NewVersion, columns: Bound, op_id: str) -> Published | Exception | None:  # noqa: C901 - hot path
        """Try to put an object as a simple write.

        Return the result on success, an S3 error if the write is rejected, or None if the write needs the
        general-purpose SQL. In the last two cases, nothing has changed. If this method raises an exception instead, the
        write may be half done, and the transaction must not be committed.

        The parameter `columns` is the result of `params.columns_of(new)`.
        """
        bucket = self._bucket(new.bucket)
        if bucket is None:
            return s3_error("no_such_bucket")
        bucket_id, versioning = bucket.id, bucket.versioning
        is_versioned = versioning is Versioning.ENABLED
        execute, key, content = self._execute, new.key, new.content
        (
            is_ruled_out, is_condemned, old_sequence, old_id, modified_ms, is_inline, blob, upload_id, old_bytes, lock,
            old_writer,
        ) = execute(_ROW, (bucket_id, key, new.version_id if is_versioned else None, content.blob)).get  # fmt: skip
        supersedes = is_versioned and old_sequence is not None
        fits = _can_supersede(new, old_id) if supersedes else lock is None and old_id in (None, NULL_VERSION)
        if is_ruled_out or not fits or (new.is_replica and not is_versioned):
            return None
        if (rejection := bucket.rejection(new.guard, old_sequence)) is not None:
            return rejection
        if is_condemned:
            return s3_error("blob_condemned")
        old_bytes = 0 if supersedes else old_bytes  # a noncurrent version keeps its bytes
        objects, size_bytes = (1, new.size_bytes) if old_sequence is None else (0, new.size_bytes - old_bytes)
        if bucket.limits is not None and not bucket.admits(size_bytes, objects):
            return quotas.error_for(None)
        writer = quotas.counted(new.writer, new.owner_id)
        if (writer is not None or old_writer is not None) and not self._count_users(
            writer, new.size_bytes, old_writer, old_bytes
        ):
            return quotas.error_for(writer)
        bucket.objects += objects
        bucket.size_bytes += size_bytes
        sequence = self._sequence + 1
        now_ms = new.created_ms
        # A key's modification time never decreases, even if the clock goes back.
        modified_ms = now_ms if old_sequence is None else max(now_ms, modified_ms)
        modified_ms = modified_ms if new.modified_ms is None else new.modified_ms
        if supersedes:
            execute(_SUPERSEDE, (old_sequence,))
            bucket.superseded += 1
        elif old_sequence is not None:
            ref = blob or upload_id
            if ref is not None and ref != content.blob:
                execute(_GARBAGE, (sequence * 2, "manifest" if blob is None else "blob", ref, now_ms))
            self._drop(old_sequence, is_inline)
        version_id = version_id_after(old_id, new.version_id) if is_versioned else NULL_VERSION
        execute(_INSERT, (sequence, bucket_id, modified_ms, *columns, version_id))
        if new.is_replica:
            self._schedule_recheck(bucket, key)
        if content.inline is not None:
            execute(_INSERT_BYTES, (sequence, content.inline))
        if self._is_logging:
            execute(_LOG, (sequence, op_id, "publish", new.bucket, key, version_id, self._now_ms))
        self._sequence = sequence
        return Published(version_id, sequence, modified_ms, versioning)

    def remove(self, removal: Removal, op_id: str) -> Removed | Exception | None:
        """Try to delete an object as a simple write.

        Return the result on success, an S3 error if the delete is rejected, or None if the delete needs the
        general-purpose SQL. If this method raises an exception instead, the transaction must not be committed.
        """
        bucket = self._bucket(removal.bucket)
        if bucket is None:
            return s3_error("no_such_bucket")
        bucket_id = bucket.id
        if bucket.versioning is not Versioning.UNVERSIONED:
            return None
        execute, key = self._execute, removal.key
        has_hidden, _, old_sequence, version_id, _, is_inline, blob, upload_id, old_bytes, lock, old_writer = execute(
            _ROW, (bucket_id, key, None, None)
        ).get
        if has_hidden or lock is not None or (old_sequence is not None and version_id != NULL_VERSION):
            return None
        if (rejection := bucket.rejection(removal.guard, old_sequence)) is not None:
            return rejection
        if removal.newest is not None and removal.newest != old_sequence:
            return s3_error("precondition_failed")
        if old_sequence is None:
            return _NOTHING_REMOVED
        sequence = self._sequence + 1
        ref = blob or upload_id
        if ref is not None:
            execute(_GARBAGE, (sequence * 2, "manifest" if blob is None else "blob", ref, removal.created_ms))
        self._drop(old_sequence, is_inline)
        bucket.objects -= 1
        bucket.size_bytes -= old_bytes
        if old_writer is not None:
            self._user(old_writer).add(-old_bytes, -1)
        if self._is_logging:
            execute(_LOG, (sequence, op_id, "remove", removal.bucket, key, NULL_VERSION, self._now_ms))
        self._sequence = sequence
        return _NULL_REMOVED

    def set_replication(self, bucket_name: str, key: str, version_id: str, change: ReplicationChange) -> Version | None:
        """Try to change the replication state of a current object, and return the changed version.

        Return None if the change needs the general-purpose SQL, which also reports every rejection.
        """
        bucket = self._bucket(bucket_name)
        if bucket is None or (row := self._execute(_CURRENT, (bucket.id, key, version_id)).get) is None:
            return None
        version = rows.version(bucket_name, key, row)
        if version.attributes.replication != change.seen or not change.new:
            return None
        attributes = version.attributes._replace(replication=change.new)
        self._execute(_SET_ATTRIBUTES, (version.sequence, rows.dump_attributes(attributes)))
        self._schedule_recheck(bucket, key)
        self._sequence += 1
        return version._replace(attributes=attributes)

    def _schedule_recheck(self, bucket: _Bucket, key: str) -> None:
        """Have the bucket's lifecycle rules evaluate a key again, as `REMIND_OF_CHANGE` does."""
        if bucket.has_lifecycle is None:
            bucket.has_lifecycle = self._execute(_HAS_LIFECYCLE, (bucket.id,)).get is not None
        if bucket.has_lifecycle:
            self._execute(_RECHECK, (bucket.id, key))

    def _bucket(self, name: str) -> _Bucket | None:
        bucket = self._buckets.get(name)
        if bucket is None:
            found = self._execute(_BUCKET, (name,)).get
            if found is not None:
                id_, versioning, quota, generation, is_read_only = found
                bucket = self._buckets[name] = _Bucket(id_, _VERSIONING[versioning], generation, is_read_only)
                if quota is not None:
                    limit_bucket(self._execute, bucket, id_, quota)
        return bucket

    def _count_users(self, writer: str | None, size_bytes: int, old_writer: str | None, old_bytes: int) -> bool:
        """Update the users' storage usage for a put.

        Return False, and change nothing, if it would exceed a user's quota.

        The new object is added to the usage of the user `writer`. The object that it replaces is subtracted from the
        usage of the user `old_writer`.
        """
        if writer == old_writer:
            size_bytes, objects = size_bytes - old_bytes, 0
        else:
            objects = 1
        if writer is not None:
            user = self._user(writer)
            if not user.admits(size_bytes, objects):
                return False
            user.add(size_bytes, objects)
        if old_writer is not None and old_writer != writer:
            self._user(old_writer).add(-old_bytes, -1)
        return True

    def _user(self, user_id: str) -> Account:
        user = self._users.get(user_id)
        if user is None:
            user = self._users[user_id] = user_account(self._execute, user_id)
        return user

    def _clear_accounts(self) -> None:
        self._buckets.clear()
        self._users.clear()

    def _drop(self, sequence: int, is_inline: int) -> None:
        if is_inline:
            # Inline bytes can be deleted in the same commit as their row, because readers use a snapshot (I4).
            self._execute(_DROP_BYTES, (sequence,))
        self._execute(_DROP_ROW, (sequence,))


_VERSIONING: Final = {each.value: each for each in Versioning}
_NOTHING_REMOVED: Final = Removed(Versioning.UNVERSIONED)
_NULL_REMOVED: Final = Removed(Versioning.UNVERSIONED, NULL_VERSION)


def _can_supersede(new: NewVersion, current_id: str) -> bool:
    """Return whether `new` simply goes on top of the current version, and does not repeat the request that wrote it."""
    if new.is_replica or current_id in (NULL_VERSION, new.version_id):
        return False
    return not is_same_version_id(current_id, new.version_id)
