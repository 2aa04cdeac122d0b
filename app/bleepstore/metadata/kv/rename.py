"""Renames objects in the key-value metadata engines. Each rename is one atomic commit on the bucket's rows."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from bleepstore.domain.conditions import check_condition
from bleepstore.domain.errors import ConditionalRequestConflict, IdempotencyParameterMismatch, NoSuchKey, ObjectLocked
from bleepstore.domain.renames import TOKEN_WINDOW_MS, Rename, inherited_lock
from bleepstore.domain.types import NULL_VERSION, NewVersion, Published, Removal, Version, Versioning
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.annotations import KeyedAnnotations
from bleepstore.metadata.kv.key_rows import History, check_guard
from bleepstore.metadata.kv.keyspace import Transaction
from bleepstore.metadata.kv.lifecycle import remind_of
from bleepstore.metadata.kv.objects import Objects
from bleepstore.metadata.kv.rows import dump, load

EXPIRED_TOKENS_MAX = 20  # expired idempotency tokens that one rename deletes


class Renames(Objects, KeyedAnnotations):
    renames_max = 1  # a commit is limited to BATCH_MAX keys

    def rename(self, renames: Sequence[Rename], op_id: str) -> Sequence[Published]:
        (rename,) = renames
        return [self._retried(lambda: self._rename(rename, op_id))]

    def _rename(self, rename: Rename, op_id: str) -> Published:
        tx, row = self._change_in(rename.bucket)
        source, target = History(tx, row, rename.source), History(tx, row, rename.key)
        check_guard(rename.guard, target)
        known = _known(tx, rename)
        if known is not None:
            return known
        is_enabled = row.bucket.versioning is Versioning.ENABLED
        replaced = target.same(rename.version_id) if is_enabled else target.named(NULL_VERSION)
        if replaced is not None and is_enabled:
            return Published(replaced.version_id, replaced.sequence, replaced.modified_ms, row.bucket.versioning)
        old = self._checked(rename, source, target)
        if replaced is not None and replaced.lock is not None and replaced.lock.protects(rename.created_ms):
            raise ObjectLocked
        version = self._successor(rename, target, old)
        self._carry_annotations(tx, old, version, rename.created_ms)
        counts = Counter[bytes]()
        self._drop(target, replaced, counts)
        target.add(version, tx.get(layout.INLINE + layout.number(old.sequence)) if old.content.is_inline else None)
        if row.bucket.versioning is Versioning.UNVERSIONED:
            source.drop(old)  # its reference to the content passes to the new row
            version_id = NULL_VERSION
        else:
            self._refer(version.content, row.bucket.id, counts)
            version_id = self._delete_source(rename, source, counts)
        remind_of(tx, row, rename.key)
        self._count(tx, row.bucket, counts, rename.created_ms)
        self._charge(tx, row, source.tally, target.tally)
        self._log(tx, row, op_id, "publish", rename.key, version.version_id)
        self._log(tx, row, op_id, "remove", rename.source, version_id)
        published = Published(version.version_id, version.sequence, version.modified_ms, row.bucket.versioning)
        _store_token(tx, rename, published)
        tx.commit()
        return published

    def _checked(self, rename: Rename, source: History, target: History) -> Version:
        """Check the rename's conditions, and return the version to rename.

        Raises: ConditionalRequestConflict, NoSuchKey, PreconditionFailed.
        """
        version = source.object
        if rename.seen is not None and rename.seen != (version.sequence if version else 0):
            raise ConditionalRequestConflict
        if version is None:
            raise NoSuchKey(Key=rename.source)
        check_condition(rename.source_condition, version)
        check_condition(rename.condition, target.head)
        return version

    def _successor(self, rename: Rename, target: History, old: Version) -> Version:
        """Return the version for the new key, with the content and metadata of the source version `old`."""
        is_versioned = target.row.bucket.versioning is not Versioning.UNVERSIONED
        attributes = old.attributes._replace(replication=rename.replication) if is_versioned else old.attributes
        new = NewVersion(
            bucket=rename.bucket, key=rename.key, version_id=rename.version_id, owner_id=old.owner_id,
            created_ms=rename.created_ms, size_bytes=old.size_bytes, etag=old.etag, content=old.content,
            attributes=attributes, tags=old.tags, acl=old.acl, checksum=old.checksum, completes=None,
            lock=inherited_lock(old.lock, rename.retention), encryption=old.encryption, writer=old.writer,
        )  # fmt: skip
        is_enabled = target.row.bucket.versioning is Versioning.ENABLED
        version = self._version(new, target, target.next_id(rename.version_id) if is_enabled else NULL_VERSION)
        if version.sequence < old.sequence:  # a running scan, such as an export's, could miss both rows
            return version._replace(sequence=self._sequence(target.row.bucket, old.sequence))
        return version

    def _delete_source(self, rename: Rename, source: History, counts: Counter[bytes]) -> str:
        """Add a delete marker under the rename's old key, as DeleteObject would. Return the marker's version id."""
        removal = Removal(
            bucket=rename.bucket, key=rename.source, version_id=None, marker_id=rename.marker_id,
            owner_id=rename.owner_id, created_ms=rename.created_ms,
        )  # fmt: skip
        marker = self._marker(removal._replace(replication=rename.marker_replication), source)
        if marker.version_id == NULL_VERSION:
            replaced = source.named(NULL_VERSION)
            if replaced is not None and replaced.lock is not None and replaced.lock.protects(rename.created_ms):
                raise ObjectLocked
            self._drop(source, replaced, counts)
        source.add(marker, None)
        return marker.version_id


def _token_keys(rename: Rename) -> list[bytes]:
    """Return the row keys under which the rename's idempotency token may be stored.

    Tokens are grouped by hour, so there is one key for the current hour and one for the previous hour.
    """
    if rename.token is None:
        return []
    hour = rename.created_ms // TOKEN_WINDOW_MS
    return [layout.TOKEN + layout.number(each) + rename.token.text.encode() for each in (hour, hour - 1)]


def _known(tx: Transaction, rename: Rename) -> Published | None:
    """Return the result of an earlier rename with the same idempotency token, or None.

    Raises: IdempotencyParameterMismatch.
    """
    for row_key in _token_keys(rename):
        value = tx.get(row_key)
        if value is not None and rename.token is not None:
            request, version_id, modified_ms, versioning = load(value)
            if request != rename.token.request:
                raise IdempotencyParameterMismatch
            return Published(version_id, 0, modified_ms, Versioning(versioning))
    return None


def _store_token(tx: Transaction, rename: Rename, published: Published) -> None:
    if rename.token is None:
        return
    row_key, before = _token_keys(rename)
    result = [rename.token.request, published.version_id, published.modified_ms, published.versioning.value]
    tx.put(row_key, dump(result))
    for old, _ in tx.scan(layout.TOKEN, before[: len(layout.TOKEN) + 8], EXPIRED_TOKENS_MAX):
        tx.delete(old)
