"""What rewinds and forks share: deciding about a batch of keys, and publishing copies of their old rows."""

from __future__ import annotations

import hashlib
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterable, Sequence
from functools import partial
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.core.buckets import object_lock
from bleepstore.core.feed.describe import op_id, replication_state
from bleepstore.domain.acl import Acl
from bleepstore.domain.annotations import COUNT_MAX
from bleepstore.domain.errors import AccessDenied, ConditionalRequestConflict, PreconditionFailed, S3Error
from bleepstore.domain.names import IDENTIFIER_LENGTH, VERSION_TIME_DIGITS, new_version_id
from bleepstore.domain.object_lock import lock_for_new_object
from bleepstore.domain.types import Bucket, Guard, NewVersion, Version, VersionQuery
from bleepstore.history import timeline
from bleepstore.history.jobs import Example, Job, Outcome, Progress, Refused
from bleepstore.history.rights import Rights
from bleepstore.history.timeline import Cut, KeyHistory
from bleepstore.metadata.base import BlobCondemned
from bleepstore.s3.request import S3Request

PAGE_ROWS: Final = 1_000
INLINE_MAX_BYTES: Final = 2 << 20  # held in memory at once


class Outdated(Exception):
    """A key or a bucket has changed since the batch read it. The message names the key."""


class Step(NamedTuple):
    history: KeyHistory
    outcome: Outcome
    copy: Version | None = None  # `history.then`, with the owner and ACL that its copy gets
    reason: str = ""


class Batch(ABC):
    """The keys that follow a job's cursor. A batch can be repeated, because it recognises the rows that it wrote."""

    def __init__(self, job: Job, request: S3Request, source: Bucket, target: Bucket) -> None:
        self.job, self.store, self.source, self.target = job, request.store, source, target
        self.principal = request.principal
        self.rights = Rights(request, source, target)

    @property
    @abstractmethod
    def cut(self) -> Cut: ...

    @abstractmethod
    def decide(self, history: KeyHistory) -> Step:
        """Raises: AccessDenied."""

    @abstractmethod
    def write(self, steps: Sequence[Step]) -> None:
        """Raises: Outdated, S3Error."""

    def require_listing(self) -> None:
        order = self.job.order
        self.rights.require_listing("s3:ListBucket" if order.at_ms is None else "s3:ListBucketVersions", order.prefix)

    def plan(self) -> tuple[list[Step], bool]:
        """Return a step for each key, and whether more keys may follow."""
        self.require_listing()
        query = VersionQuery(self.source.name, self.job.order.prefix, after=self.job.progress.after, limit=PAGE_ROWS)
        page = timeline.page_at(self.store.metadata.list_versions, query, self.cut)
        if self.store.metadata.bucket(self.source.name).id != self.source.id:
            raise Outdated(f"The bucket {self.source.name} has been replaced.")
        return [self._step(each) for each in runtime.paced(page.entries)], page.is_truncated

    def progress_after(self, steps: Sequence[Step]) -> Progress:
        counts, seen = Counter[str](keys=len(steps)), []
        for history, outcome, copy, reason in steps:
            counts[outcome] += 1
            counts["late_replicas"] += history.has_late_replica
            if copy is not None and history.then is not None:
                counts["size_bytes"] += copy.size_bytes
                counts["inline_bytes"] += copy.size_bytes * copy.content.is_inline
                counts["narrowed_acls"] += outcome is not Outcome.COPIED and copy.acl != history.then.acl
            if outcome is not Outcome.UNCHANGED:
                seen.append(Example(outcome, history.key, reason))
        return self.job.progress.advanced(steps[-1].history.key, counts, seen) if steps else self.job.progress

    def copying(self, history: KeyHistory, outcome: Outcome, owner_id: str, acl: Acl | None) -> Step:
        assert history.then is not None
        copy = history.then._replace(owner_id=owner_id, acl=acl, lock=None)
        self.rights.require_copy(history.then, copy)
        return Step(history, outcome, copy)

    def publish(self, copies: Iterable[tuple[Version, Version | None]], operation: str) -> None:
        """Publish each copy, provided that the row that comes with it is still its key's newest in the target."""
        group, size_bytes = [], 0
        for each in copies:
            group.append(each)
            size_bytes += each[0].size_bytes * each[0].content.is_inline
            if size_bytes >= INLINE_MAX_BYTES:
                self._publish_group(group, operation)
                group, size_bytes = [], 0
        self._publish_group(group, operation)

    def is_same(self, first: Version, second: Version) -> bool:
        """Return whether a reader gets the same from both versions, apart from their dates."""
        return _essence(first) == _essence(second) and self.annotations_of(first) == self.annotations_of(second)

    def annotations_of(self, version: Version) -> dict[str, str]:
        return {each.name: each.etag for each in self.store.metadata.annotations(version, "", "", COUNT_MAX)}

    def guard(self, newest: Version | None) -> Guard:
        return Guard(self.target.id, self.target.generation, None if newest is None else newest.sequence)

    def now_ms(self) -> int:
        """Return the time for a new row. It is after the job's start, so that a rewind to that time undoes the job."""
        return max(self.store.now_ms(), self.job.began_ms + 1)

    def version_id(self, key: str) -> str:
        """Return a new id. Its part after the time is the same whenever this job writes this key."""
        digest = hashlib.blake2b(f"{self.job.id}{key}".encode()).hexdigest()
        return (new_version_id()[:VERSION_TIME_DIGITS] + digest)[:IDENTIFIER_LENGTH]

    def _step(self, history: KeyHistory) -> Step:
        try:
            return self.decide(history)
        except AccessDenied as error:
            return Step(history, Outcome.DENIED, reason=error.message)

    def _publish_group(self, group: Sequence[tuple[Version, Version | None]], operation: str) -> None:
        metadata, calls = self.store.metadata, [partial(self._prepare, *each, operation) for each in group]
        prepared = (
            runtime.gather(calls, metadata.writes_at_once)
            if metadata.is_remote
            else [call() for call in runtime.paced(calls)]
        )
        if rows := list(filter(None, prepared)):
            for (new, _), outcome in zip(rows, metadata.publish_each(rows), strict=True):
                require_committed(new.key, outcome)

    def _prepare(self, copy: Version, newest: Version | None, operation: str) -> tuple[NewVersion, str] | None:
        """Return the arguments for `publish_each`. That cannot copy annotations, so publish a row with any at once."""
        metadata, target, content = self.store.metadata, self.target, copy.content
        has_annotations = bool(metadata.annotations(copy, "", "", 1))
        if content.is_inline:
            found = metadata.look_up(copy.bucket, copy.key, copy.version_id, inline=True).version
            if found is None or _essence(found) != _essence(copy):
                raise Outdated(f"The key {copy.key!r} keeps changing.")
            content = found.content
        state = replication_state(target, copy.key, copy.tags, copy.encryption)
        now_ms, writer = self.now_ms(), self.principal.writer_id
        new = NewVersion(
            target.name, copy.key, self.version_id(copy.key), copy.owner_id, now_ms, copy.size_bytes, copy.etag,
            content, copy.attributes._replace(restored=None, replication=state), copy.tags, copy.acl, copy.checksum,
            lock=lock_for_new_object(None, object_lock.configuration(target), now_ms), encryption=copy.encryption,
            writer=None if writer == copy.owner_id else writer, guard=self.guard(newest),
        )  # fmt: skip
        described = op_id(
            self.store, target, new.key, size_bytes=new.size_bytes, etag=new.etag, operation=operation,
            attributes=new.attributes,
        )  # fmt: skip
        if not has_annotations:
            return new, described
        try:
            metadata.publish_annotated(new, None, described, copy)
        except S3Error as error:
            require_committed(new.key, error)
        return None


def require_committed(key: str, outcome: object) -> None:
    """Raise if the outcome of a commit is an error: Outdated, Refused, or the error itself if it may pass."""
    if isinstance(outcome, BlobCondemned):
        raise Outdated(f"The bytes of {key!r} have been deleted.")
    if isinstance(outcome, PreconditionFailed | ConditionalRequestConflict):
        raise Outdated(f"The key {key!r} keeps changing.")
    if isinstance(outcome, S3Error):
        raise outcome if outcome.status >= 500 else Refused(f"The key {key!r} cannot be written: {outcome.message}")


def _essence(row: Version) -> tuple[object, ...]:
    stored = row.attributes
    described = sorted(stored.headers), sorted(stored.user_metadata), stored.website_redirect, sorted(row.tags)
    return row.is_delete_marker, row.size_bytes, row.etag, row.checksum, row.encryption, *described
