"""Commits changes to a bucket whose trash is on. It protects first and destroys last (I17):

1. Read the versions that the change would destroy.
2. Publish an entry for each in the trash. It shares the version's bytes.
3. Commit the change with a `Guard`, which fails if step 1 is outdated. Then begin again.
4. If the change was rejected, withdraw its entries.

A crash before the end leaves a *spare* entry, whose version still exists. Readers ignore it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.config.model import Config
from bleepstore.core.feed.describe import REQUEST, op_id
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.lifecycle.rules import written_here_ms
from bleepstore.core.lookup import refuse_read_only
from bleepstore.core.store import Store
from bleepstore.core.trash import settings
from bleepstore.core.trash.entries import remove_rows
from bleepstore.core.trash.exposure import exposure_of
from bleepstore.domain.appends import Append
from bleepstore.domain.config.names import READ_ONLY, TRASH, TRASH_HEADER
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    NoSuchBucket,
    PreconditionFailed,
    S3Error,
    ServiceUnavailable,
    SlowDown,
)
from bleepstore.domain.names import new_version_id
from bleepstore.domain.quotas import ROOT_ID, counted
from bleepstore.domain.renames import Rename
from bleepstore.domain.trash import Entry, account_of, setting_of
from bleepstore.domain.types import (
    ANY_SEQUENCE,
    NULL_VERSION,
    Bucket,
    Condition,
    Content,
    Guard,
    NewVersion,
    Published,
    Removal,
    Removed,
    Version,
    Versioning,
)
from bleepstore.metadata.base import RACES_MAX, BlobCondemned, OutcomeUnknown
from bleepstore.metadata.features.objects import outcome_of, read_each
from bleepstore.runtime.turns import Turns

CHANGES_AT_ONCE: Final = 250  # each may hold one inline object in memory
TURNS: Final = 256  # the keys of all buckets share this many queues

_EMPTY: Final = Content(is_inline=True, inline=b"")  # the content of a delete marker's entry
_EMPTY_ETAG: Final = "d41d8cd98f00b204e9800998ecf8427e"
# After these errors, what was read for an entry is outdated: its blob, its annotations, or the trash itself.
_OUTDATED: Final = (BlobCondemned, ConditionalRequestConflict, NoSuchBucket, PreconditionFailed)


class Change(NamedTuple):
    """What a commit does to one key."""

    key: str
    at_ms: int
    condition: Condition | None = None
    named: str | None = None  # the version that it destroys; None means the null version, unless versioning is enabled
    guard: Guard | None = None  # a job's own
    is_repeatable: bool = True  # false if its caller must decide again after a conflict
    spares_current: bool = False  # an append keeps the current object's bytes
    is_replica: bool = False
    moves: bool = False  # the source of a rename, whose bytes go on counting for their writer under the new key


class Plan(NamedTuple):
    """What a change would do in the state that its guard describes."""

    guard: Guard | None
    doomed: Version | None = None
    fails: bool = False  # its condition does not hold, so it destroys nothing


type Commit[T] = Callable[[Sequence[tuple[int, Guard | None]]], Sequence[T | S3Error]]  # takes positions and guards


class KeyTurns(tuple[Turns, ...]):
    """Lets a worker's changes to one key take turns, because only one of those with the same guard can succeed."""

    __slots__ = ()

    @classmethod
    def from_config(cls, _: Config) -> KeyTurns:
        return cls(Turns() for _ in range(TURNS))


class Trashing:
    """Has the methods of `MetadataStore` that can destroy a version, for one bucket. Get it from `commits_to`."""

    def __init__(self, store: Store, bucket: Bucket, cause: str) -> None:
        self._store = store
        self._metadata = store.metadata
        self._bucket = bucket
        request = REQUEST.get()
        if request is None:
            self._caller = (cause or "command", "", "", "", "")
        else:
            who = request.principal
            cause = cause or request.operation_name
            self._caller = (cause, who.name, who.access_key, request.remote_address, request.request_id)

    def publish(self, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        return self._publish(new, condition, lambda row: self._metadata.publish(row, condition, op_id))

    def publish_annotated(self, new: NewVersion, condition: Condition | None, op_id: str, source: Version) -> Published:
        return self._publish(
            new, condition, lambda row: self._metadata.publish_annotated(row, condition, op_id, source)
        )

    def publish_each(self, versions: Sequence[tuple[NewVersion, str]]) -> Sequence[Published | S3Error]:
        changes = [Change(new.key, new.created_ms, guard=new.guard) for new, _ in versions]
        return self._each(
            changes,
            lambda ready: self._metadata.publish_each(
                [(versions[at][0]._replace(guard=guard), versions[at][1]) for at, guard in ready]
            ),
        )

    def append(self, append: Append, op_id: str) -> Published:
        settings.require_room(self._store, self._bucket, counted(append.writer, self._bucket.owner_id))
        change = Change(append.key, append.created_ms, append.condition, spares_current=True)
        return self._together([change], lambda guards: self._metadata.append(append._replace(guard=guards[0]), op_id))

    def rename(self, renames: Sequence[Rename], op_id: str) -> Sequence[Published]:
        """`Rename.seen` guards each source, and the target's guard the bucket's versioning."""
        targets = [Change(each.key, each.created_ms, each.condition) for each in renames]
        sources = [Change(each.source, each.created_ms, each.source_condition, moves=True) for each in renames]
        return self._together(
            targets + sources,
            lambda guards: self._metadata.rename(
                [each._replace(guard=guard) for each, guard in zip(renames, guards, strict=False)], op_id
            ),
        )

    def remove(self, removal: Removal, condition: Condition | None, op_id: str) -> Removed:
        return self._together(
            [_of_removal(removal, condition)],
            lambda guards: self._metadata.remove(removal._replace(guard=guards[0]), condition, op_id),
        )

    def remove_all(self, removals: Sequence[tuple[Removal, Condition | None, str]]) -> Sequence[Removed | S3Error]:
        return self._each(
            [_of_removal(removal, condition) for removal, condition, _ in removals],
            lambda ready: self._metadata.remove_all(
                [(removals[at][0]._replace(guard=guard), *removals[at][1:]) for at, guard in ready]
            ),
        )

    def _publish(
        self, new: NewVersion, condition: Condition | None, commit: Callable[[NewVersion], Published]
    ) -> Published:
        if new.guard is None and not new.is_delete_marker:
            settings.require_room(self._store, self._bucket, counted(new.writer, new.owner_id))
        if new.replaces is not None:
            change = Change(new.key, new.replaces.now_ms, condition, NULL_VERSION, is_replica=True)
        elif new.is_replica:
            return commit(new)  # it never replaces a version
        else:
            change = Change(new.key, new.created_ms, condition, guard=new.guard)
        return self._together([change], lambda guards: commit(new._replace(guard=guards[0])))

    def _together[T](self, changes: Sequence[Change], commit: Callable[[Sequence[Guard | None]], T]) -> T:
        """Make changes that succeed or fail as one commit."""
        turns = self._store.features[KeyTurns][hash((self._bucket.name, changes[0].key)) % TURNS]
        with closing(turns.attempts(RACES_MAX)) as attempts:
            for _ in attempts:
                plans = self._plans(changes)
                entries = self._keep(changes, plans)
                try:
                    if not (failures := [each for each in entries if isinstance(each, S3Error)]):
                        return commit([each.guard for each in plans])
                    error = failures[0]
                except OutcomeUnknown:
                    raise
                except S3Error as rejection:
                    error = rejection
                self._withdraw(entries)
                if not _is_outdated(error, changes, plans, is_stale=self._reread(), is_of_entry=bool(failures)):
                    raise error
        raise _contended()

    def _each[T](self, changes: Sequence[Change], commit: Commit[T]) -> Sequence[T | S3Error]:
        """Make changes that are separate commits."""
        outcomes: dict[int, T | S3Error] = {}
        for first in range(0, len(changes), CHANGES_AT_ONCE):
            left = list(range(first, min(first + CHANGES_AT_ONCE, len(changes))))
            try:
                for _ in range(RACES_MAX):
                    if left:
                        outcomes |= self._attempt({at: changes[at] for at in left}, commit)
                        left = [at for at in left if at not in outcomes]
                outcomes |= {at: _contended() for at in left}
            except S3Error as error:
                outcomes |= dict.fromkeys(left, error)
        return [outcomes[at] for at in range(len(changes))]

    def _attempt[T](self, changes: dict[int, Change], commit: Commit[T]) -> dict[int, T | S3Error]:
        """Try each change once. Return the outcomes of those that need no other attempt."""
        planned = self._plans(list(changes.values()))
        plans = dict(zip(changes, planned, strict=True))
        entries = dict(zip(changes, self._keep(list(changes.values()), planned), strict=True))
        failures = {at: each for at, each in entries.items() if isinstance(each, S3Error)}
        ready = [(at, plan.guard) for at, plan in plans.items() if at not in failures]
        outcomes: dict[int, T | S3Error] = dict(
            zip((at for at, _ in ready), commit(ready) if ready else (), strict=True)
        )
        outcomes |= failures
        errors = {at: each for at, each in outcomes.items() if isinstance(each, S3Error)}
        if rejected := {at for at, error in errors.items() if not isinstance(error, OutcomeUnknown)}:
            needed = {id(each) for at, each in entries.items() if at not in rejected}
            self._withdraw([entries[at] for at in rejected if id(entries[at]) not in needed])
        is_stale = False
        if errors:
            with suppress(S3Error):  # the other outcomes must not be lost
                is_stale = self._reread()
        for at, error in errors.items():
            if _is_outdated(error, [changes[at]], [plans[at]], is_stale=is_stale, is_of_entry=at in failures):
                del outcomes[at]
        return outcomes

    def _reread(self) -> bool:
        """Read the bucket again, and return whether it has changed."""
        seen, self._bucket = self._bucket, self._metadata.bucket(self._bucket.name)
        return (seen.id, seen.generation) != (self._bucket.id, self._bucket.generation)

    def _plans(self, changes: Sequence[Change]) -> list[Plan]:
        bucket = self._bucket
        if READ_ONLY in bucket.documents and any(each.guard is None for each in changes):
            refuse_read_only(bucket)  # the engine lets every commit with a guard pass
        if TRASH not in bucket.documents or READ_ONLY in bucket.documents:  # an unfinished fork loses only copies
            return [Plan(each.guard) for each in changes]
        return read_each(self._metadata, self._plan, changes)

    def _plan(self, change: Change) -> Plan:
        bucket, look_up = self._bucket, partial(self._metadata.look_up, self._bucket.name, change.key, inline=True)
        any_state = change.guard or Guard(bucket.id, bucket.generation, ANY_SEQUENCE)
        if change.guard is not None and change.guard[:2] != (bucket.id, bucket.generation):
            return Plan(any_state._replace(generation=-1), fails=True)
        if any_state.newest is None or (change.named is None and bucket.versioning is Versioning.ENABLED):
            return Plan(any_state)
        # An id other than "null" always means the same version, so writes to its key need not fail the commit.
        if change.named not in (None, NULL_VERSION) and (doomed := look_up(change.named).version) is not None:
            return Plan(any_state, doomed)
        head = doomed = look_up().version
        guard = Guard(bucket.id, bucket.generation, None if head is None else head.sequence)
        if change.guard not in (None, guard):
            return Plan(guard._replace(generation=-1), fails=True)
        if head is not None and head.version_id != (change.named or NULL_VERSION):
            doomed = look_up(change.named or NULL_VERSION).version
        if _fails(change, head, doomed):
            return Plan(guard, fails=True)
        return Plan(guard, None if change.spares_current and doomed is head else doomed)

    def _keep(self, changes: Sequence[Change], plans: Sequence[Plan]) -> list[Version | S3Error | None]:
        """Publish an entry for each doomed version. Return its row or its error, or None if a change needs none."""
        # A request may name a version twice. One whose bytes are only in a former origin has nothing to keep (I19).
        doomed = {
            row.sequence: (row, change)
            for change, (_, row, _) in zip(changes, plans, strict=True)
            if row is not None and not row.content.origin_ref
        }
        kept = self._publish_entries(list(doomed.values())) if doomed else {}
        return [None if row is None else kept.get(row.sequence) for _, row, _ in plans]

    def _publish_entries(self, doomed: Sequence[tuple[Version, Change]]) -> dict[int, Version | S3Error]:
        """Return the outcomes by the sequence numbers of the doomed versions."""
        metadata, setting = self._metadata, setting_of(self._bucket)
        assert setting is not None
        try:
            trash = settings.trash_for(self._store, self._bucket, setting)
        except SlowDown as error:
            raise _unkept(error) from error
        rows = {old.sequence: self._entry(trash, old, change) for old, change in runtime.paced(doomed)}
        outcomes: dict[int, Published | S3Error] = {}
        for old in metadata.possibly_annotated([old for old, _ in doomed]):
            if metadata.annotations(old, "", "", 1):
                new, operation = rows.pop(old.sequence)
                outcomes[old.sequence] = outcome_of(partial(metadata.publish_annotated, new, None, operation, old))
        if len(rows) == 1:  # it can share a commit with other requests
            outcomes |= {at: outcome_of(partial(metadata.publish, new, None, id_)) for at, (new, id_) in rows.items()}
        elif rows:
            outcomes |= zip(rows, metadata.publish_each(list(rows.values())), strict=True)
        return {old.sequence: _row_of(trash, old, outcomes[old.sequence]) for old, _ in doomed}

    def _entry(self, trash: Bucket, old: Version, change: Change) -> tuple[NewVersion, str]:
        """Return the arguments with which to publish a version's entry."""
        exposure = "" if old.is_delete_marker else exposure_of(self._bucket, old)
        if exposure and not self._store.features[NodeUpgrades].know_trash_rules():
            exposure = ""
        user_id = None if change.moves else counted(old.writer, old.owner_id)
        entry = Entry(
            *self._caller, self._bucket.created_ms, old.version_id, old.sequence, old.modified_ms, written_here_ms(old),
            old.owner_id, old.is_current, old.is_delete_marker, exposure,
        )  # fmt: skip
        headers = (*(each for each in old.attributes.headers if each[0] != TRASH_HEADER), entry.header())
        # The time equals that of the version which replaces this one, so that the key's history has no overlap.
        removed_ms = max(change.at_ms, min(old.modified_ms, self._store.now_ms()))
        new = NewVersion(
            bucket=trash.name, key=old.key, version_id=new_version_id(), owner_id=ROOT_ID, created_ms=removed_ms,
            size_bytes=old.size_bytes, etag=old.etag or _EMPTY_ETAG,
            content=_EMPTY if old.is_delete_marker else old.content,
            attributes=old.attributes._replace(headers=headers, replication=""), tags=old.tags, checksum=old.checksum,
            encryption=old.encryption, guard=Guard(trash.id, trash.generation, ANY_SEQUENCE), modified_ms=removed_ms,
            writer=user_id and account_of(user_id),
        )  # fmt: skip
        return new, op_id(self._store, trash, old.key, operation=TRASH)

    def _withdraw(self, entries: Sequence[Version | S3Error | None]) -> None:
        if rows := [each for each in entries if isinstance(each, Version)]:
            with suppress(S3Error):  # they stay as spare entries
                remove_rows(self._store, self._metadata.bucket(rows[0].bucket), rows)


def _of_removal(removal: Removal, condition: Condition | None) -> Change:
    is_repeatable = removal.premise is None and removal.newest is None
    return Change(removal.key, removal.created_ms, condition, removal.version_id, removal.guard, is_repeatable)


def _fails(change: Change, head: Version | None, doomed: Version | None) -> bool:
    """Return whether the engine will find that an object does not meet the change's condition."""
    condition, compared = change.condition, head if change.named is None else doomed
    if condition is None or compared is None:
        return False
    if compared.is_delete_marker and not change.is_replica:
        return change.named is not None and condition.needs_object
    return not condition.holds_for(compared)


def _is_outdated(
    error: S3Error, changes: Sequence[Change], plans: Sequence[Plan], *, is_stale: bool, is_of_entry: bool
) -> bool:
    """Return whether another attempt may succeed. `is_stale` means that the bucket has changed since the plans."""
    if is_of_entry:
        return isinstance(error, _OUTDATED)
    if not isinstance(error, PreconditionFailed) or any(each.guard or not each.is_repeatable for each in changes):
        return False
    if is_stale:
        return True
    has_read_key = any(each.guard is not None and each.guard.newest != ANY_SEQUENCE for each in plans)
    return has_read_key and not any(each.fails for each in plans)


def _row_of(trash: Bucket, old: Version, outcome: Published | S3Error) -> Version | S3Error:
    """Return enough of an entry's row to withdraw it."""
    if isinstance(outcome, S3Error):
        return _unkept(outcome)
    return old._replace(bucket=trash.name, version_id=outcome.version_id)


def _unkept(error: S3Error) -> S3Error:
    """Return the error for a change whose entry was not written. The change itself has certainly not happened."""
    if isinstance(error, OutcomeUnknown):
        return ServiceUnavailable("Nothing was changed, because the trash could not be written. Please try again.")
    if not isinstance(error, SlowDown):
        return error
    return SlowDown(
        f"Nothing was changed, because the bucket's trash could not keep the old version: {error.message} An "
        "administrator can free space with `bleepstore admin trash empty`."
    )


def _contended() -> SlowDown:
    return SlowDown("Other requests keep changing this key. Please try again.")
