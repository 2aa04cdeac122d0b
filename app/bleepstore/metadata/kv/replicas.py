"""Adds replicas, which keep the ids and times that another server gave them, to a key-value store.

A key's versions are ordered by sequence number. If the key has versions that are newer than a replica, they are first
renumbered to make room below them. They do not fit into one commit, so they move one at a time, newest first:

    1 2 3        1 2 _ _ 9        1 _ _ 8 9        1 _ 7 8 9
    A C D        A C     D        A     C D        A   B C D

Every commit leaves the versions in their order, so the work can stop at any point. Each commit also rewrites the
row of the key's newest version, and so conflicts with every concurrent change to the key. A null version that the
replica replaces moves with them, and only the last commit deletes it.

See specs/decisions/0059-replicas-are-ordered-by-time.md.
"""

from __future__ import annotations

from collections import Counter
from itertools import islice, takewhile

from bleepstore.domain.annotations import COUNT_MAX
from bleepstore.domain.conditions import check_condition
from bleepstore.domain.errors import NoSuchVersion, ObjectLocked, PreconditionFailed
from bleepstore.domain.replicas import NEWER_MAX, rank
from bleepstore.domain.types import NULL_VERSION, Condition, NewVersion, Published, Version, Versioning
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.annotations import KeyedAnnotations
from bleepstore.metadata.kv.key_rows import History, check_guard
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.lifecycle import remind_of
from bleepstore.metadata.kv.objects import Objects
from bleepstore.metadata.kv.rows import BucketRow, dump, load, load_version

SPARE_NUMBERS = 16  # reserved for versions that are added between counting the newer versions and moving the first
COUNTED_PAGE = 50


class Replicas(Objects, KeyedAnnotations):
    def _publish_replica(
        self,
        tx: Transaction,
        row: BucketRow,
        new: NewVersion,
        condition: Condition | None,
        op_id: str,
        *,
        is_registered: bool,
    ) -> Published:
        history = History(tx, row, new.key)
        if (old := _stored_before(history, new, condition)) is not None:
            return Published(old.version_id, old.sequence, old.modified_ms, row.bucket.versioning)
        highest = history.head.sequence if history.head else 0
        counts = self._drop_replaced(history, new)
        if history.head is None or not _must_move(history.head, new):
            sequence = self._sequence(row.bucket, highest)
            return self._add(history, new, sequence, counts, op_id, is_registered=is_registered)
        tx.require_own_commit()
        return self._add_below(row, highest, new, condition, op_id)  # `tx` is abandoned

    def _drop_replaced(self, history: History, new: NewVersion) -> Counter[bytes]:
        """Delete the version that a replica replaces, if any, and return the changes to reference counts."""
        counts = Counter[bytes]()
        if new.replaces is not None:
            self._drop(history, history.named(NULL_VERSION), counts)
        return counts

    def _add_below(
        self, bucket: BucketRow, highest: int, new: NewVersion, condition: Condition | None, op_id: str
    ) -> Published:
        """Renumber the versions that are newer than a replica, and add it below them. Raises: Conflict."""
        numbers = self._reserve_range(bucket.bucket, highest, self._count_newer(bucket, new) + 1 + SPARE_NUMBERS)
        above: int | None = None
        for moved, sequence in enumerate(reversed(numbers)):
            history = History(*self._change_in(new.bucket), new.key)
            if history.row.bucket.id != bucket.bucket.id or _stored_before(history, new, condition) is not None:
                break
            below = history.head if above is None else history.claim_below(above)
            if below is not None and below.sequence > sequence:
                break  # another writer has used numbers that it reserved later
            if below is None or not _must_move(below, new) or moved == NEWER_MAX:
                if above is None:
                    break  # the newer versions have been deleted
                return self._add(history, new, sequence, self._drop_replaced(history, new), op_id)
            self._move_annotations(history.tx, below, sequence)
            history.renumber(below, sequence)
            remind_of(history.tx, history.row, new.key)
            history.tx.commit()
            above = sequence
        raise Conflict

    def _count_newer(self, row: BucketRow, new: NewVersion) -> int:
        rows = self._under(layout.bucket_scope(row.bucket.id), layout.VERSION + layout.ended(new.key), COUNTED_PAGE)
        versions = (load_version(entry.value, new.bucket, is_current=False) for _, entry in islice(rows, NEWER_MAX))
        return sum(1 for _ in takewhile(lambda version: _must_move(version, new), versions))

    def _move_annotations(self, tx: Transaction, version: Version, sequence: int) -> None:
        """Stage a copy of a version's annotations under its new number. They are the version's once `tx` commits.

        Every change to an annotation rewrites the count, so `tx` fails if the copy is outdated. The sweep deletes
        whichever set of annotations is left without a version.
        """
        value = tx.get(layout.ANNOTATED + layout.number(version.sequence))
        if value is None:
            return
        for each in self.annotations(version, "", "", COUNT_MAX):
            if (found := self.annotation(version, each.name)) is not None:
                self._put_annotation(version._replace(sequence=sequence), *found, "", staged_ms=self._clock_ms())
        tx.put(layout.ANNOTATED + layout.number(sequence), dump([load(value)[0], 0]))

    def _add(
        self,
        history: History,
        new: NewVersion,
        sequence: int,
        counts: Counter[bytes],
        op_id: str,
        *,
        is_registered: bool = False,
    ) -> Published:
        is_current = history.head is None or history.head.sequence < sequence
        upload = self._fenced_upload(history.tx, new, new.completes) if new.completes else None
        version = Version(
            bucket=new.bucket, key=new.key, version_id=new.version_id, sequence=sequence, is_current=is_current,
            is_delete_marker=new.is_delete_marker, owner_id=new.owner_id, modified_ms=new.created_ms,
            size_bytes=new.size_bytes, etag=new.etag, content=new.content._replace(inline=None),
            attributes=new.attributes, tags=new.tags, acl=new.acl, checksum=new.checksum, lock=new.lock,
            encryption=new.encryption, writer=new.writer,
        )  # fmt: skip
        remind_of(history.tx, history.row, new.key)  # the lifecycle scan expects old versions to have low numbers
        return self._commit_version(history, new, version, upload, counts, op_id, is_registered=is_registered)


def _must_move(version: Version, new: NewVersion) -> bool:
    is_replaced = version.version_id == new.version_id
    return is_replaced or rank(version.modified_ms, version.version_id) > rank(new.created_ms, new.version_id)


def _stored_before(history: History, new: NewVersion, condition: Condition | None) -> Version | None:
    """Check a replica, and return the version that makes it redundant, if any. Raises: as `publish` does."""
    check_guard(new.guard, history)
    versioning = history.row.bucket.versioning
    if versioning is Versioning.UNVERSIONED and (new.version_id != NULL_VERSION or new.is_delete_marker):
        raise PreconditionFailed
    old = history.named(new.version_id)
    if old is None:
        if new.replaces is not None:
            raise NoSuchVersion
        check_condition(condition, history.head)
        return None
    if new.replaces is not None and condition is not None and condition.holds_for(old):
        if old.lock is not None and old.lock.protects(new.replaces.locks_at_ms):
            raise ObjectLocked
        return None
    is_equal = (old.etag, old.size_bytes, old.is_delete_marker) == (new.etag, new.size_bytes, new.is_delete_marker)
    if is_equal and old.modified_ms == new.created_ms:
        return old
    if new.replaces is None:
        check_condition(condition, history.head)
        if is_equal:
            return old
    raise PreconditionFailed
