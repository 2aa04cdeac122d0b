"""Reads and changes the versions of one object key within a transaction of a key-value engine.

The versions and their indexes are stored in several types of row. The first letter of a row's key gives its type. This
module uses the types c, m, v, i, q and d, which layout.py describes.
"""

from __future__ import annotations

from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.errors import BucketReadOnly, NoSuchVersion, PreconditionFailed
from bleepstore.domain.names import is_same_version_id, version_id_after
from bleepstore.domain.types import NULL_VERSION, Condition, Content, Guard, Removal, Version, Versioning
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.rows import BucketRow, dump, dump_version, load, load_version
from bleepstore.metadata.kv.usage_delta import Tally

NEWER_CHECKED_MAX = 50  # the most rows that `has_newer` makes the commit check, so that it stays within BATCH_MAX


def heads(key: str) -> tuple[bytes, bytes, bytes]:
    """Return the database keys of the three rows that most operations on an object key begin by reading.

    In order, the rows hold:

    * the current version, unless it is a delete marker;
    * the current version, if it is a delete marker;
    * the index entry for the version id "null".
    """
    end = layout.ended(key)
    return layout.CURRENT + end, layout.MARKER + end, layout.BY_ID + end + NULL_VERSION.encode()


class History:
    """The versions of one object key, as a transaction sees them.

    The attribute `head` is the newest version, which may be a delete marker. Every transaction reads the row that
    stores `head`, and a change to the newest version writes that row. Two concurrent changes to the newest version
    therefore always conflict.

    The attribute `tally` adds up how the transaction changes storage usage, so that quotas can be checked.
    """

    def __init__(self, tx: Transaction, row: BucketRow, key: str) -> None:
        self.tx = tx
        self.row = row
        self.key = key
        self.tally = Tally(key)
        self._end = layout.ended(key)
        current, marker, _ = heads(key)
        value = tx.get(current) or tx.get(marker)
        self.head = load_version(value, row.bucket.name, is_current=True) if value else None

    @property
    def object(self) -> Version | None:
        return self.head if self.head and not self.head.is_delete_marker else None

    def named(self, version_id: str) -> Version | None:
        value = self.tx.get(self._by_id(version_id))
        if value is None:
            return None
        sequence: int = load(value)
        if self.head and self.head.sequence == sequence:
            return self.head
        value = self.tx.get(self._by_sequence(sequence))
        if value is None:
            self.tx.confirm()  # the version may have been renumbered since its index entry was read
            return None
        return load_version(value, self.row.bucket.name, is_current=False)

    def same(self, version_id: str) -> Version | None:
        """Return the version that was added with the proposed id `version_id`, or None.

        A retried write uses this to find the version that its earlier attempt added. The stored id may have a later
        timestamp than the proposed one (see `next_id()`).
        """
        if self.head and is_same_version_id(self.head.version_id, version_id):
            return self.head
        return self.named(version_id)

    def next_id(self, version_id: str) -> str:
        """Return the id under which to store a new version, given the proposed id `version_id`.

        The ids of an object's versions, except "null", must sort in the order of creation. If `version_id` would sort
        too early, the timestamp at its start is advanced.
        """
        newest = self.head
        if newest and newest.version_id == NULL_VERSION:
            newest = self._next(newest.sequence)
        return version_id_after(newest.version_id if newest else None, version_id)

    def has(self, sequence: int) -> bool:
        return self.tx.get(self._by_sequence(sequence)) is not None

    def has_newer(self, sequence: int, count: int) -> bool:
        """Return whether the object key has at least `count` versions newer than the one numbered `sequence`."""
        rows = self.tx.scan(layout.VERSION + self._end, self._by_sequence(sequence), count)
        # Reading a row with `get` makes the commit fail if another transaction deletes that row. Only the first
        # NEWER_CHECKED_MAX rows get this check. Missing the delete of a later row is safe: the outcome is the same as
        # if the delete had happened just after the commit.
        return len(rows) == count and all(self.tx.get(row_key) is not None for row_key, _ in rows[:NEWER_CHECKED_MAX])

    def has_older(self, sequence: int) -> bool:
        return self._next(sequence) is not None

    def add(self, version: Version, inline: bytes | None) -> None:
        """Add a version. If it is current, it becomes the newest."""
        sequence = layout.number(version.sequence)
        value = dump_version(version)
        self.tx.put(self._by_sequence(version.sequence), value)
        self.tx.put(self._by_id(version.version_id), dump(version.sequence))
        self.tx.put(layout.BY_SEQUENCE + sequence, self.key.encode())
        if inline is not None:
            self.tx.put(layout.INLINE + sequence, inline)
        self.tally.count_version(version, 1)
        if version.is_current:
            self._set_head(version, value)

    def claim_below(self, sequence: int) -> Version | None:
        """Return the next older version after the one numbered `sequence`, and claim the unused numbers between them.

        Raises: Conflict if there is no version with that number.
        """
        if not self.has(sequence):
            raise Conflict
        self._set_head(self.head)  # every transaction reads this row, so none can miss what is added to the gap
        below = self._next(sequence)
        return below and below._replace(is_current=False)

    def renumber(self, version: Version, sequence: int) -> None:
        """Give a version a higher sequence number, which must leave it in its place among the key's versions."""
        old = layout.number(version.sequence)
        inline = self.tx.get(layout.INLINE + old) if version.content.is_inline else None
        for row_key in (self._by_sequence(version.sequence), layout.BY_SEQUENCE + old, layout.INLINE + old):
            self.tx.delete(row_key)
        self.tally.count_version(version, -1)
        self.add(version._replace(sequence=sequence), inline)

    def put(self, version: Version) -> None:
        """Update an existing version in place."""
        self.tx.put(self._by_sequence(version.sequence), dump_version(version))
        if version.is_current:
            self._set_head(version)

    def drop(self, version: Version) -> None:
        """Delete a version. If it was the newest, the next older version becomes current."""
        sequence = layout.number(version.sequence)
        self.tx.delete(self._by_sequence(version.sequence))
        self.tx.delete(self._by_id(version.version_id))
        self.tx.delete(layout.BY_SEQUENCE + sequence)
        if version.content.is_inline:
            self.tx.delete(layout.INLINE + sequence)
        self.tally.count_version(version, -1)
        if self.head and version.sequence == self.head.sequence:
            # Without versioning, a key has only one version, so the scan for an older one is not needed.
            is_versioned = self.row.bucket.versioning is not Versioning.UNVERSIONED
            self._set_head(self._next(version.sequence) if is_versioned else None)

    def _next(self, sequence: int) -> Version | None:
        """Return the newest version that is older than the one numbered `sequence`, or None.

        If another transaction changes that version or adds a version to the key, this transaction fails to commit.
        """
        # An added version needs no check here: it changes the row of `head`, which every transaction reads.
        start = self._by_sequence(sequence) + b"\x00"
        rows = self.tx.scan(start, layout.prefix_end(layout.VERSION + self._end), 1)
        if not rows:
            return None
        value = self.tx.get(rows[0][0])
        if value is None:
            raise Conflict
        return load_version(value, self.row.bucket.name, is_current=True)

    def _set_head(self, version: Version | None, value: bytes | None = None) -> None:
        """Make `version` the newest. `value` is its encoded form, if the caller has it."""
        head_tag = None if version is None else layout.MARKER if version.is_delete_marker else layout.CURRENT
        for tag in (layout.CURRENT, layout.MARKER):
            if version is not None and tag == head_tag:
                self.tx.put(tag + self._end, value or dump_version(version))
            elif self.tx.get(tag + self._end) is not None:
                self.tx.delete(tag + self._end)
        if self.head is not None:
            self.tally.count_current(self.head, -1)
        if version is not None:
            self.tally.count_current(version, 1)
        self.head = version

    def _by_sequence(self, sequence: int) -> bytes:
        return layout.VERSION + self._end + layout.newest_first(sequence)

    def _by_id(self, version_id: str) -> bytes:
        return layout.BY_ID + self._end + version_id.encode()


def content_of(content: Content) -> bytes | None:
    """Return the id of a version's data, for use in reference counting.

    The id identifies either a single blob or, for a multipart object, the upload. Return None for a delete marker, or
    for an object whose data is stored in the database itself (inline).
    """
    if content.blob is not None:
        return layout.blob_content(content.blob)
    return layout.upload_content(content.manifest.upload_id) if content.manifest else None


def check_writable(row: BucketRow) -> None:
    if READ_ONLY in row.bucket.documents:
        raise BucketReadOnly


def check_guard(guard: Guard | None, history: History) -> None:
    """Raise PreconditionFailed if a write's guard does not match, or BucketReadOnly if it needs one and has none."""
    bucket, head = history.row.bucket, history.head
    if guard is None:
        check_writable(history.row)
    elif not guard.matches(bucket.id, bucket.generation, head.sequence if head else None):
        raise PreconditionFailed


def check_condition_on_named(condition: Condition | None, version: Version | None) -> None:
    """Check a request's precondition against the version that the request specifies by id.

    Raises:

     * NoSuchVersion if the precondition requires an object and the version does not exist.
     * PreconditionFailed if the precondition requires an object and the version is a delete marker.
     * PreconditionFailed if the version is an object that does not meet the precondition.
    """
    if condition is None:
        return
    if version is None:
        if condition.needs_object:
            raise NoSuchVersion
    elif condition.needs_object if version.is_delete_marker else not condition.holds_for(version):
        raise PreconditionFailed


def check_premise(removal: Removal, history: History, row: Version | None) -> None:
    """Raise PreconditionFailed if a lifecycle rule's reasons for deleting a version no longer hold.

    For example, the version's tags may have changed since the rule was evaluated. `removal.premise` lists the facts to
    check. `row` is the version as it is stored now, or None if it is gone.
    """
    premise = removal.premise
    if premise is None:
        return
    if row is None or row.sequence != premise.sequence or not set(premise.tags) <= set(row.tags):
        raise PreconditionFailed
    if premise.generation != history.row.bucket.generation or (premise.is_alone and history.has_older(row.sequence)):
        raise PreconditionFailed
    if premise.newer_min:
        is_valid = history.has(removal.newest or 0) and history.has_newer(row.sequence, premise.newer_min)
    else:
        is_valid = row.is_current
    if not is_valid:
        raise PreconditionFailed
