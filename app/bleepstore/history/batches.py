"""The base of rewinds, forks and restores: decides about each key of a batch, and publishes copies of old rows."""

from __future__ import annotations

import hashlib
from abc import ABC, abstractmethod
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from contextvars import copy_context
from functools import partial
from operator import attrgetter
from typing import ClassVar, Final, NamedTuple

from bleepstore import runtime
from bleepstore.core import iterate, object_log
from bleepstore.core.buckets import object_lock
from bleepstore.core.commits import commits_to
from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.core.feed.describe import op_id, replication_state, update_op_id
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.lifecycle.rules import written_here_ms
from bleepstore.core.lifecycle.transitions import schedule_restore_rechecks
from bleepstore.core.store import Store
from bleepstore.core.trash.exposure import would_publish
from bleepstore.core.trash.settings import find_trash
from bleepstore.domain.acl import Acl
from bleepstore.domain.annotations import COUNT_MAX
from bleepstore.domain.config.names import TRASH, TRASH_OF
from bleepstore.domain.errors import (
    AccessDenied,
    ConditionalRequestConflict,
    NoSuchBucket,
    PreconditionFailed,
    S3Error,
    ServiceUnavailable,
)
from bleepstore.domain.names import IDENTIFIER_LENGTH, VERSION_TIME_DIGITS, new_version_id
from bleepstore.domain.object_lock import lock_for_new_object
from bleepstore.domain.object_records import DELETE, WRITE, ObjectRecord
from bleepstore.domain.types import (
    NULL_VERSION,
    Bucket,
    Guard,
    NewVersion,
    Page,
    Published,
    Removal,
    Version,
    VersionQuery,
)
from bleepstore.history import appends, timeline
from bleepstore.history.jobs import EXAMPLES_MAX, Example, Job, Outcome, Progress
from bleepstore.history.likeness import Likeness, is_same_object
from bleepstore.history.rights import Rights
from bleepstore.history.timeline import Cut, KeyHistory
from bleepstore.metadata.base import BlobCondemned
from bleepstore.metadata.features.objects import read_each
from bleepstore.s3.request import S3Request

PAGE_ROWS: Final = 2_000
WRITES_AT_ONCE: Final = 512  # limited, because clients' writes queue behind them
INLINE_MAX_BYTES: Final = 2 << 20  # the inline data that a batch holds in memory at once
ANNOTATED_AT_ONCE: Final = 16  # each may hold one annotation in memory
_NEW_OUTCOMES: Final = (Outcome.PRIVATE, Outcome.APPENDED, Outcome.TABLE)  # earlier releases cannot read them


class Outdated(Exception):
    """A key or a bucket has changed since the batch read it. The message names the key."""


class Step(NamedTuple):
    """The decision about one key."""

    history: KeyHistory
    outcome: Outcome
    copy: Version | None = None  # `history.then`, with the owner and ACL that its copy gets
    reason: str = ""


class Batch(ABC):
    """Processes the next keys after a job's cursor. It is safe to repeat, because it recognises the rows it wrote."""

    via: ClassVar[str]  # the kind of job, for the audit log

    def __init__(self, job: Job, request: S3Request, source: Bucket, target: Bucket) -> None:
        self.job = job
        self.store = request.store
        self.source = source
        self.target = target
        self.principal = request.principal
        self.rights = Rights(request, source, target)
        self.likeness = Likeness(self.store.metadata)
        self._writer_id = self.principal.writer_id
        self._lock_configuration = object_lock.configuration(target)
        self.revised: dict[str, Step] = {}  # by key: what `write` has done instead of the planned step

    @property
    @abstractmethod
    def cut(self) -> Cut: ...

    @abstractmethod
    def decide(self, history: KeyHistory) -> Step:
        """Return what to do with one key. Raises: AccessDenied."""

    @abstractmethod
    def write(self, steps: Sequence[Step]) -> None:
        """Commit the changes that `decide` has planned. Raises: Outdated, S3Error."""

    def substitute(self, copy: Version, found: Version | None) -> Version | None:
        """Return the version to publish, or None, if a client has replaced the inline source of `copy` with `found`.

        Raises: Outdated if the whole batch must be repeated instead.
        """
        raise Outdated(f"The key {copy.key!r} keeps changing.")

    def require_listing(self) -> None:
        order = self.job.order
        self.rights.require_listing("s3:ListBucket" if order.at_ms is None else "s3:ListBucketVersions", order.prefix)

    def query_after(self, bucket: Bucket, key: str) -> VersionQuery:
        return VersionQuery(bucket.name, self.job.order.prefix, after=key, limit=PAGE_ROWS)

    def list_versions(self, query: VersionQuery) -> Page[Version]:
        metadata = self.store.metadata
        return iterate.page_of_key(metadata, query) if self.job.order.is_key else metadata.list_versions(query)

    def page_after(self, key: str) -> Page[KeyHistory]:
        metadata, cut = self.store.metadata, self.cut
        page = timeline.page_at(self.list_versions, self.query_after(self.source, key), cut)
        if self.job.order.at_ms is None or TRASH not in self.source.documents:
            return page
        trash = find_trash(metadata, self.source.name)
        if trash is None:
            return page
        return timeline.with_trash(page, self.list_versions, self.query_after(trash, key), cut, self.source.created_ms)

    def steps_for(self, page: Page[KeyHistory]) -> list[Step]:
        self.require_listing()
        self.likeness.load(row for each in page.entries for row in (each.newest, each.previous, each.then))
        self._require_source(self.store.metadata.bucket(self.source.name))
        return [self._step(each) for each in runtime.paced(page.entries)]

    def progress_after(self, steps: Sequence[Step]) -> Progress:
        if self.revised:
            steps = [self.revised.get(each.history.key, each) for each in steps]
        counts = Counter[str](keys=len(steps))
        seen = []
        by_outcome = defaultdict(list)
        for step in steps:
            by_outcome[step.outcome].append(step)
        for outcome, alike in by_outcome.items():
            counts.update(self._count(outcome, alike))
            if outcome is not Outcome.UNCHANGED:
                seen += [Example(outcome, each.history.key, each.reason) for each in alike[:EXAMPLES_MAX]]
        seen.sort(key=attrgetter("key"))
        if not steps:
            return self.job.progress
        return self.job.progress.advanced(steps[-1].history.key, counts, seen)

    def copying(self, history: KeyHistory, outcome: Outcome, owner_id: str, acl: Acl | None) -> Step:
        then = history.then
        assert then is not None
        is_exact = then.owner_id == owner_id and then.acl == acl and then.lock is None
        copy = then if is_exact else then._replace(owner_id=owner_id, acl=acl, lock=None)
        self.rights.require_copy(*self.as_checked(history, then, copy), self.likeness.is_annotated(copy))
        if not self.job.order.publishes and self.would_publish(history, copy):
            return Step(history, Outcome.PRIVATE)
        return Step(history, outcome, copy)

    def would_publish(self, history: KeyHistory, copy: Version) -> bool:
        return history.kept is not None and would_publish(history.kept.entry.exposure, self.target, copy)

    def if_appended(self, history: KeyHistory) -> Step | None:
        """Return the step for a key whose state at the cut an append has replaced, or None for any other key."""
        if history.later_null is None:
            return None
        size_bytes = appends.size_before_appends(self.store.metadata, self.source, history, self.cut)
        if size_bytes is None:
            return None
        reason = f"It had only its first {size_bytes:,} bytes then." if size_bytes else "It was empty or absent then."
        return Step(history, Outcome.APPENDED, reason=reason)

    def as_checked(self, history: KeyHistory, then: Version, copy: Version) -> tuple[Version, Version]:
        """Return the versions that the caller must be allowed to read and to write. An entry counts as its original."""
        if history.kept is None:
            return then, copy
        entry = history.kept.entry
        is_current = entry.was_current and entry.version_id == NULL_VERSION
        return then._replace(version_id=entry.version_id, is_current=is_current), copy

    def is_concurrent(self, newest: Version) -> bool:
        return written_here_ms(newest) > self.job.began_ms

    def complete_annotations(self, own: Version, source: Version) -> None:
        """Copy any annotations that `own` lacks. A key-value engine copies them after the commit, and may crash."""
        metadata = self.store.metadata
        if is_same_object(own, source) and not self.likeness.is_same(own, source):
            present = {each.name for each in metadata.annotations(own, "", "", COUNT_MAX)}
            for each in metadata.annotations(source, "", "", COUNT_MAX):
                if each.name in present:
                    continue
                if found := metadata.annotation(source, each.name):
                    metadata.put_annotation(own, *found, update_op_id(self.store, own))

    def publish(self, copies: Iterable[tuple[Version, Version | None]], operation: str) -> None:
        """Publish the copy of each (copy, newest) pair, provided that `newest` is still the key's newest target row."""
        group = []
        size_bytes = 0
        for copy, newest in copies:
            group.append((copy, newest))
            if copy.content.is_inline:
                size_bytes += copy.size_bytes
            if size_bytes >= INLINE_MAX_BYTES or len(group) == WRITES_AT_ONCE:
                self._publish_group(group, operation)
                group = []
                size_bytes = 0
        self._publish_group(group, operation)

    def guard(self, newest: Version | None) -> Guard:
        return Guard(self.target.id, self.target.generation, None if newest is None else newest.sequence)

    def now_ms(self) -> int:
        """Return the time for a new row. It is after the job's start, so that a rewind to that time undoes the job."""
        return max(self.store.now_ms(), self.job.began_ms + 1)

    def version_id(self, key: str) -> str:
        """Return a new version id. The part after its timestamp depends only on the job and the key."""
        digest = hashlib.blake2b(f"{self.job.id}{key}".encode()).hexdigest()
        return new_version_id(digest[: IDENTIFIER_LENGTH - VERSION_TIME_DIGITS])

    def _count(self, outcome: Outcome, steps: Sequence[Step]) -> dict[str, int]:
        """Return the counts for steps that have the same outcome."""
        copies = [(history, copy) for history, _, copy, _ in steps if copy is not None]
        counts = {
            outcome: len(steps),
            "late_replicas": sum(each.history.has_late_replica for each in steps),
            "later_nulls": sum(each.history.later_null is not None for each in steps),
            "size_bytes": sum(copy.size_bytes for _, copy in copies),
            "inline_bytes": sum(copy.size_bytes for _, copy in copies if copy.content.is_inline),
        }
        if outcome is not Outcome.COPIED:
            counts["reverted_encryption"] = sum(_reverts_encryption(old.newest_object, copy) for old, copy in copies)
            counts["narrowed_acls"] = sum(copy.acl != old.at_cut.acl for old, copy in copies if old.at_cut)
        if outcome is Outcome.RESTORED:
            caller = self._writer_id
            replaced = (old.newest for old, _ in copies if old.newest)
            counts["from_others"] = sum((each.writer or each.owner_id) != caller for each in replaced)
        return counts

    def _step(self, history: KeyHistory) -> Step:
        try:
            step = self.decide(history)
        except AccessDenied as error:
            return Step(history, Outcome.DENIED, reason=error.message)
        if step.outcome in _NEW_OUTCOMES:
            require_upgraded_nodes(self.store)
        return step

    def _require_source(self, found: Bucket) -> None:
        if found.id != self.source.id:
            raise Outdated(f"The bucket {self.source.name} has been replaced.")

    def _publish_group(self, group: Sequence[tuple[Version, Version | None]], operation: str) -> None:
        metadata = self.store.metadata
        plain = []
        annotated = []
        restored = []
        inline = iter(read_each(metadata, self._read_inline, [copy for copy, _ in group if copy.content.is_inline]))
        for planned, newest in runtime.paced(group):
            copy = self._with_bytes(planned, next(inline)) if planned.content.is_inline else planned
            if copy is None:
                continue
            # Lifecycle must move its bytes back when the RestoreObject expires.
            if copy.attributes.restored is not None:
                restored.append((copy, copy.key))
            row = self._prepare(copy, newest, operation)
            if self.likeness.is_annotated(copy):
                annotated.append(partial(self._publish_annotated, *row, copy))
            else:
                plain.append(row)
        schedule_restore_rechecks(self.store, self.target, restored)
        commits = commits_to(self.store, self.target, self.via)
        outcomes = list(zip((new for new, _ in plain), commits.publish_each(plain) if plain else (), strict=True))
        self._audit(outcomes)
        for new, outcome in outcomes:
            _require_committed(new.key, outcome)
        runtime.gather([partial(copy_context().run, each) for each in annotated], ANNOTATED_AT_ONCE)

    def _audit(self, outcomes: Iterable[tuple[NewVersion, Published | S3Error]]) -> None:
        records = (ObjectRecord.of_write(new.key, new.size_bytes, outcome) for new, outcome in outcomes)
        object_log.audit(self.store, WRITE, "CopyObject", self.target.name, records, self.via)

    def _read_inline(self, copy: Version) -> Version | None:
        found = self.store.metadata.look_up(copy.bucket, copy.key, copy.version_id, inline=True)
        if TRASH_OF in found.bucket.documents:  # an entry never changes
            return found.version and copy._replace(content=found.version.content)
        self._require_source(found.bucket)
        return found.version

    def _with_bytes(self, copy: Version, found: Version | None) -> Version | None:
        if found is None or not is_same_object(found, copy):
            return self.substitute(copy, found)
        return copy._replace(content=found.content)

    def _prepare(self, copy: Version, newest: Version | None, operation: str) -> tuple[NewVersion, str]:
        """Return the arguments for `publish_each`. Call it in the job's greenlet, where events can name the caller."""
        target = self.target
        attributes = copy.attributes
        state = replication_state(target, copy.key, copy.tags, copy.encryption)
        if attributes.replication != state:
            attributes = attributes._replace(replication=state)
        now_ms = self.now_ms()
        writer = self._writer_id
        new = NewVersion(
            bucket=target.name, key=copy.key, version_id=self.version_id(copy.key), owner_id=copy.owner_id,
            created_ms=now_ms, size_bytes=copy.size_bytes, etag=copy.etag, content=copy.content, attributes=attributes,
            tags=copy.tags, acl=copy.acl, checksum=copy.checksum,
            lock=lock_for_new_object(None, self._lock_configuration, now_ms), encryption=copy.encryption,
            writer=None if writer == copy.owner_id else writer, guard=self.guard(newest),
        )  # fmt: skip
        described = op_id(
            self.store, target, new.key, size_bytes=new.size_bytes, etag=new.etag, operation=operation,
            attributes=new.attributes,
        )  # fmt: skip
        return new, described

    def _publish_annotated(self, new: NewVersion, described: str, source: Version) -> None:
        try:
            commits = commits_to(self.store, self.target, self.via)
            self._audit([(new, commits.publish_annotated(new, None, described, source))])
        except S3Error as error:
            _require_committed(new.key, error)


def _reverts_encryption(newest: Version | None, copy: Version) -> bool:
    """Return whether `newest` is encrypted, and the copy that supersedes it has another kind or master key, or none."""
    if newest is None or newest.encryption is None:
        return False
    if copy.encryption is None:
        return True
    return (copy.encryption.kind, copy.encryption.key_id) != (newest.encryption.kind, newest.encryption.key_id)


def require_upgraded_nodes(store: Store) -> None:
    """Any node may run a job, and all read its record. Raises: ServiceUnavailable."""
    if not store.features[NodeUpgrades].know_trash_rules():
        raise ServiceUnavailable("This job can run once all nodes of the cluster have been upgraded.")


def commit_removals(store: Store, bucket: Bucket, removals: Sequence[tuple[Removal, None, str]], via: str) -> None:
    """Commit removals in groups of WRITES_AT_ONCE. Raises: Outdated, Refused, S3Error."""
    for start in range(0, len(removals), WRITES_AT_ONCE):
        group = removals[start : start + WRITES_AT_ONCE]
        outcomes = list(zip((each[0] for each in group), commits_to(store, bucket, via).remove_all(group), strict=True))
        records = (ObjectRecord.of_delete(removal.key, None, outcome) for removal, outcome in outcomes)
        object_log.audit(store, DELETE, "DeleteObject", bucket.name, records, via)
        for removal, outcome in outcomes:
            _require_committed(removal.key, outcome)


def _require_committed(key: str, outcome: object) -> None:
    """Raise if the outcome of a commit is an error: Outdated, Refused, or the error itself if it may be temporary."""
    if isinstance(outcome, BlobCondemned):
        raise Outdated(f"The bytes of {key!r} have been deleted.")
    if isinstance(outcome, PreconditionFailed | ConditionalRequestConflict | NoSuchBucket):
        raise Outdated(f"The key {key!r} keeps changing.")
    if isinstance(outcome, S3Error):
        if outcome.status >= 500:
            raise outcome
        raise Refused(f"The key {key!r} cannot be written: {outcome.message}")
