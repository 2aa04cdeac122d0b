"""The background worker that applies lifecycle rules. Only one server process runs it at a time.

The worker saves its progress in the metadata. If its process is killed, the process that takes over harmlessly repeats
the last few seconds of work.

To decide whether an action is due, the worker uses the date that all servers share through the metadata
(core/clock/store_clock.py). It does not rely on the local wall clock, which may be wrong.

An object can change after the rules were evaluated and before it is deleted. Each deletion therefore includes the
conditions that made it due (`Premise`). The commit rejects the deletion if those conditions are no longer true.
"""

from __future__ import annotations

import heapq
import logging
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore import runtime
from bleepstore.core import iterate
from bleepstore.core.background import Background
from bleepstore.core.clock.moment import JUMP_MIN_MS, Moment
from bleepstore.core.feed.describe import op_id, removal_op_id
from bleepstore.core.gc.sweep_steps import Step, StepObserver
from bleepstore.core.lifecycle.cursors import DISORDER_MAX_MS, Scan, ScanCursors, scans_of
from bleepstore.core.lifecycle.rules import Evaluation, configuration, evaluate, versions_of
from bleepstore.core.store import Store
from bleepstore.domain.config.lifecycle import DOCUMENT, Action, Configuration, Verdict, due_verdict, upload_abort
from bleepstore.domain.config.names import LIFECYCLE, REPLICATION
from bleepstore.domain.errors import (
    InternalError,
    NoSuchBucket,
    NoSuchUpload,
    ObjectLocked,
    PreconditionFailed,
    ServiceUnavailable,
    SlowDown,
)
from bleepstore.domain.names import new_version_id
from bleepstore.domain.types import Bucket, Premise, Removal, Removed, Version, Versioning
from bleepstore.metadata.features.lifecycle import Reminder
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.lifecycle import transitions
    from bleepstore.core.maintenance import move_copy
else:
    transitions = LazyModule("bleepstore.core.lifecycle.transitions")
    move_copy = LazyModule("bleepstore.core.maintenance.move_copy")

if TYPE_CHECKING:
    from bleepstore.core.access_logs import config as access_logs
    from bleepstore.domain.config import replication
else:
    access_logs = LazyModule("bleepstore.core.access_logs.config")
    replication = LazyModule("bleepstore.domain.config.replication")

LEASE: Final = "lifecycle"
EVERY_S: Final = 60.0
SAVE_EVERY_S: Final = 5.0
BUCKETS_PAGE: Final = 1_000
VERSIONS_PAGE: Final = 1_000
REMOVALS_MAX: Final = 30  # per batch
MOVES_MAX: Final = 8  # objects moved concurrently
SEEN_KEYS_MAX: Final = 10_000


_log = logging.getLogger("bleepstore.lifecycle")


@dataclass(slots=True)
class LifecycleReport:
    """Counters for the lifecycle actions performed so far."""

    objects_expired: int = 0
    versions_deleted: int = 0
    markers_deleted: int = 0
    uploads_aborted: int = 0
    objects_moved: int = 0
    objects_restored: int = 0


_COUNTED: Final = {
    Action.EXPIRE: "objects_expired",
    Action.DELETE_VERSION: "versions_deleted",
    Action.DELETE_MARKER: "markers_deleted",
}


class DueDeletion(NamedTuple):
    """An object version that is due to be deleted or expired under the lifecycle rules.

    The field `newest` is the sequence number of the object's latest version at the time the rules were evaluated.
    """

    verdict: Verdict
    version: Version
    newest: int


class DueMove(NamedTuple):
    """A version whose blobs may have to move to another backend, because of a transition or a RestoreObject request.

    The field `storage_class` is the target class of a transition, or None for a restore. A restore moves the blobs
    twice: to the bucket's backend at the start, and back again when the restored copy expires.
    """

    version: Version
    storage_class: str | None


class RulesChanged(Exception):
    """The bucket's lifecycle rules changed while they were being applied."""


class MovesPostponed(Exception):
    """A transition or restore must wait, because its source or target backend is unavailable or busy."""


class LifecycleRunner(Background):
    """Applies the lifecycle rules in the background. Each round visits every bucket that has rules.

    A lease ensures that only one process does this at a time. The parameter `holder` is the name under which this
    process takes the lease. An instance is not thread-safe or greenlet-safe.
    """

    def __init__(
        self,
        store: Store,
        holder: str,
        *,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], object] = runtime.sleep,
        watch: StepObserver | None = None,
    ) -> None:
        self.report = LifecycleReport()
        super().__init__(LEASE, store, holder, self.report, monotonic=monotonic, sleep=sleep, watch=watch)
        self._day_ms = store.limits.lifecycle_day_s * 1_000
        self.steps = (Step("rules", self.run, min(EVERY_S, store.limits.lifecycle_day_s / 4)),)
        self._batches: Iterator[None] | None = None  # the remaining batches of the current round
        self._date_ms = 0  # the current round performs the actions that are due by this date
        self._done: dict[tuple[int, str, str], int] = {}  # the day on which each scan last finished

    def run(self, now: Moment) -> bool:
        """Apply the lifecycle rules to the next batch of objects. Return whether more work remains.

        Successive calls work through all the buckets that have rules.
        """
        if now.is_ahead:
            return False
        if self._batches is None or now.date_ms < self._date_ms - JUMP_MIN_MS:  # restart if the date went back
            self._batches, self._date_ms = self._round(), now.date_ms
        try:
            next(self._batches)
        except StopIteration:
            self._batches = None
            return False
        except BaseException:
            self._batches = None
            raise
        return True

    def _take_lease(self, now: Moment) -> bool:
        """Try to acquire the lease that allows this process to apply the lifecycle rules. Return True on success.

        Return False without trying if this machine's clock is far ahead of another machine's. With such a clock, the
        process would write future timestamps on delete markers and on the rows that queue blobs for deletion.
        """
        if now.is_ahead:
            self._lost()
            return False
        return super()._take_lease(now)

    def _lost(self) -> None:
        self._batches = None

    def _round(self) -> Iterator[None]:
        """Apply the rules to every bucket once. The generator yields after each batch, so that the caller can pause."""
        cursors, saved_s = ScanCursors(self._store.metadata), self._monotonic()
        for name in self._names():
            for _ in self._bucket(name, cursors):
                if self._monotonic() - saved_s > SAVE_EVERY_S:
                    saved_s = self._monotonic()
                    if not cursors.save():
                        return  # another process is applying the rules
                yield
        cursors.drop_others()
        cursors.save()

    def _names(self) -> Iterator[str]:
        """Yield the names of the buckets to visit in this round, in ascending order.

        A bucket is included if it has lifecycle rules, or if any of its keys is scheduled to be evaluated again.
        """
        metadata = self._store.metadata
        yield from heapq.merge(
            _paged(partial(metadata.configured, DOCUMENT)),
            (name for name in _paged(metadata.reminded) if DOCUMENT not in self._documents_of(name)),
        )

    def _documents_of(self, name: str) -> Mapping[str, str]:
        try:
            return self._store.metadata.bucket(name).documents
        except NoSuchBucket:
            return {DOCUMENT: ""}  # makes `_names` skip the deleted bucket

    def _bucket(self, name: str, cursors: ScanCursors) -> Iterator[None]:
        try:
            bucket = self._store.metadata.bucket(name)
            rules = configuration(bucket) if DOCUMENT in bucket.documents else Configuration(())
        except NoSuchBucket:
            return
        except InternalError:
            self._log.exception("lifecycle.unreadable", extra={"bucket": name})  # the bucket is skipped
            return
        try:
            yield from self._rules_of(bucket, rules, cursors)
        except (NoSuchBucket, RulesChanged):
            return  # the next round uses the bucket's new state

    def _rules_of(self, bucket: Bucket, rules: Configuration, cursors: ScanCursors) -> Iterator[None]:
        work = _BucketWork(self._store, bucket, rules, self._date_ms, self.report, self.renewing)
        with self._postponing(bucket.name):
            yield from work.rechecks()
        if not rules.rules:
            return
        positions = cursors.of(bucket.id, bucket.documents[DOCUMENT])
        for scan in scans_of(rules):
            if scan.from_ms > self._date_ms:
                continue
            today, done = self._date_ms // self._day_ms, (bucket.id, str(positions["rules"]), scan.name)
            if scan.days and self._done.get(done) == today:
                continue  # no further version becomes due before midnight
            with self._postponing(bucket.name):
                for cursor in work.scan(scan, int(positions.get(scan.name, 0))):
                    positions[scan.name] = cursor
                    yield
                self._done[done] = today
        if any(rule.abort_days is not None for rule in rules.enabled):
            yield from work.uploads()

    @contextmanager
    def _postponing(self, bucket: str) -> Iterator[None]:
        """Return a context manager that logs and suppresses `MovesPostponed`.

        The interrupted transitions and restores are retried on the next pass over the buckets.
        """
        try:
            yield
        except MovesPostponed as wait:
            self._log.warning("lifecycle.postponed", extra={"bucket": bucket, "reason": str(wait)})


def _paged(read: Callable[[str, int], Sequence[str]]) -> Iterator[str]:
    after = ""
    while names := read(after, BUCKETS_PAGE):
        yield from names
        after = names[-1]


class _BucketWork:
    """Applies the actions that are due at `date_ms` to one bucket. Stops early if the bucket's rules change."""

    def __init__(
        self,
        store: Store,
        bucket: Bucket,
        rules: Configuration,
        date_ms: int,
        report: LifecycleReport,
        renewing: Callable[[], AbstractContextManager[None]],
    ) -> None:
        self._store = store
        self._metadata = store.metadata
        self._bucket = bucket
        self._rules = rules
        self._date_ms = date_ms
        self._day_ms = store.limits.lifecycle_day_s * 1_000
        self._report = report
        self._prefixes = tuple({rule.filter.prefix or "" for rule in rules.enabled})
        # The keys evaluated in this round, each with its newest version's sequence number.
        self._seen: dict[str, int] = {}
        self._pending: list[DueDeletion] = []
        self._moves: list[DueMove] = []
        self._renewing = renewing

    # -- finding the versions to evaluate --------------------------------------------------------------------------

    def rechecks(self) -> Iterator[None]:
        """Apply the rules to the object keys that are due to be evaluated again (`Reminder`)."""
        while reminders := self._metadata.reminders(self._bucket, self._date_ms, REMOVALS_MAX):
            self._seen.clear()
            for each in reminders:
                yield from self._enqueue(self._due_of_key(each.key))
            self._flush()
            self._metadata.forget_reminders(self._bucket, reminders)
            yield
        self._seen.clear()

    def scan(self, scan: Scan, cursor: int) -> Iterator[int]:
        """Apply the rules to the bucket's versions that are at least `scan.days` days old.

        Versions are processed in the order in which they were written, starting after the sequence number `cursor`.
        After each batch, yield a cursor from which a later call can resume.
        """
        at, first_waiting = cursor, None
        while True:
            page = self._metadata.written_after(self._bucket, at, VERSIONS_PAGE)
            if page.up_to == at:
                return
            future: list[Reminder] = []
            for version in page.versions:
                due_ms = scan.due_ms(version.modified_ms, self._day_ms)
                if due_ms <= self._date_ms:
                    if version.key.startswith(self._prefixes):
                        for _ in self._enqueue(self._due(version)):
                            yield cursor
                elif version.modified_ms > self._store.now_ms() + DISORDER_MAX_MS:
                    future.append(Reminder(due_ms, version.key))  # written while the clock was ahead
                else:
                    first_waiting = first_waiting or version.sequence
                    if scan.due_ms(version.modified_ms - DISORDER_MAX_MS, self._day_ms) > self._date_ms:
                        self._schedule_rechecks(future)
                        self._flush()
                        yield first_waiting - 1
                        return
            self._schedule_rechecks(future)
            self._flush()
            at = page.up_to
            cursor = at if first_waiting is None else first_waiting - 1
            yield cursor

    def uploads(self) -> Iterator[None]:
        """Abort unfinished uploads that are too old."""
        for upload in iterate.uploads_of(self._metadata, self._bucket.name):
            verdict, now_ms = upload_abort(self._rules, upload, self._day_ms), self._store.now_ms()
            if verdict is None or verdict.due_ms > self._date_ms:
                continue
            try:
                operation = op_id(self._store, self._bucket, upload_id=upload.upload_id, operation=LIFECYCLE)
                self._metadata.abort_upload(upload.bucket, upload.key, upload.upload_id, operation, now_ms)
            except NoSuchUpload:
                continue  # completed or aborted since it was listed
            self._report.uploads_aborted += 1
            access_logs.log_action(self._store, self._bucket, "S3.DELETE.UPLOAD", upload.key)
            yield

    def _schedule_rechecks(self, reminders: list[Reminder]) -> None:
        if reminders:
            self._metadata.remind(self._bucket, reminders)

    # -- applying actions ------------------------------------------------------------------------------------------

    def _due(self, version: Version) -> Iterator[DueDeletion | DueMove]:
        """Return the lifecycle actions that are due for `version` and for the other versions of the same object.

        Return nothing if an earlier call has already covered `version`. This happens when a scan comes across several
        versions of one object.
        """
        if self._bucket.versioning is Versioning.UNVERSIONED:
            return self._chosen(evaluate(self._rules, [version], self._day_ms))
        # If the version was written after the object was evaluated, the object must be evaluated again.
        is_evaluated = version.sequence <= self._seen.get(version.key, 0)
        return iter(()) if is_evaluated else self._due_of_key(version.key)

    def _due_of_key(self, key: str) -> Iterator[DueDeletion | DueMove]:
        versions = versions_of(self._metadata, self._bucket.name, key)
        return self._chosen(evaluate(self._rules, versions, self._day_ms))

    def _chosen(self, evaluations: Iterable[Evaluation]) -> Iterator[DueDeletion | DueMove]:
        for version, verdicts, newest in evaluations:
            self._seen[version.key] = newest
            verdict = due_verdict(verdicts, version.storage_class, self._date_ms)
            if verdict is None:
                if version.attributes.restored is not None:
                    yield DueMove(version, None)
            elif verdict.action is Action.TRANSITION:
                yield DueMove(version, verdict.storage_class)
            elif REPLICATION in self._bucket.documents and replication.is_waiting(self._bucket, version):
                # A change of the status schedules a recheck, but the removal of the replication rule does not.
                self._schedule_rechecks([Reminder(self._date_ms + self._day_ms // 4, version.key)])
            else:
                yield DueDeletion(verdict, version, newest)

    def _enqueue(self, due: Iterable[DueDeletion | DueMove]) -> Iterator[None]:
        """Queue the due actions, and apply them whenever the queue holds a full batch."""
        for action in due:
            if isinstance(action, DueMove):
                self._moves.append(action)
            else:
                self._pending.append(action)
            if len(self._pending) >= REMOVALS_MAX or len(self._moves) >= MOVES_MAX:
                self._flush()
                yield

    def _flush(self) -> None:
        """Apply the queued actions. Raises: RulesChanged, and any error that is not specific to one key."""
        deletions, self._pending = self._pending, []
        moves, self._moves = self._moves, []
        if len(self._seen) > SEEN_KEYS_MAX:
            self._seen.clear()
        if not deletions and not moves:
            return
        bucket = self._metadata.bucket(self._bucket.name)
        if (bucket.id, bucket.documents.get(DOCUMENT)) != (self._bucket.id, self._bucket.documents.get(DOCUMENT)):
            raise RulesChanged
        # The generation must come from the same read as the rules compared above, or a rule change could be missed.
        removals = [self._removal(deletion, bucket.generation) for deletion in deletions]
        outcomes = self._metadata.remove_all(
            [
                (each, None, removal_op_id(self._store, bucket, each.key, each.version_id, LIFECYCLE))
                for each in removals
            ]
        )
        for deletion, removal, outcome in zip(deletions, removals, outcomes, strict=True):
            action, lock = deletion.verdict.action, deletion.version.lock
            if isinstance(outcome, Removed):
                name = _COUNTED[action]
                setattr(self._report, name, getattr(self._report, name) + 1)
                adds_marker = action is Action.EXPIRE and outcome.is_delete_marker
                operation = "S3.CREATE.DELETEMARKER" if adds_marker else "S3.EXPIRE.OBJECT"
                access_logs.log_action(self._store, self._bucket, operation, removal.key, removal.version_id)
            elif isinstance(outcome, ObjectLocked):
                # Object lock prevented the deletion, so the key must be evaluated again when the lock ends. For a
                # retention period, schedule that recheck now. For a legal hold, removing the hold schedules it.
                if lock is not None and lock.until_ms is not None and lock.retains(self._date_ms):
                    self._schedule_rechecks([Reminder(lock.until_ms + 1, removal.key)])
            elif isinstance(outcome, PreconditionFailed):
                self._recheck_later(removal.key)
            else:
                raise outcome
        if moves:
            with self._renewing():  # moving a large object can take minutes
                runtime.gather([partial(self._move, each) for each in moves], MOVES_MAX)

    def _removal(self, deletion: DueDeletion, generation: int) -> Removal:
        """Build a `Removal` that deletes a version only if the deletion is still due at commit time.

        `generation` identifies the state of the bucket's configuration (`Bucket.generation`). The commit fails if the
        generation has changed, which prevents a deletion under outdated rules.
        """
        verdict, version, newest = deletion
        newer_min = 1 + verdict.newer_noncurrent if verdict.action is Action.DELETE_VERSION else 0
        return Removal(
            version.bucket,
            version.key,
            None if verdict.action is Action.EXPIRE else version.version_id,
            new_version_id(),
            self._bucket.owner_id,
            self._store.now_ms(),
            newest,
            date_ms=self._date_ms,
            premise=Premise(
                generation, version.sequence, version.tags, newer_min, is_alone=verdict.action is Action.DELETE_MARKER
            ),
        )

    def _recheck_later(self, key: str) -> None:
        """Schedule an object key to be evaluated again on the next pass over the buckets.

        Call this if the object changed before its lifecycle action could be applied.
        """
        self._schedule_rechecks([Reminder(self._date_ms, key)])

    def _move(self, move: DueMove) -> None:
        """Perform one transition or restore. Raises: MovesPostponed."""
        version, restored = move.version, move.version.attributes.restored
        try:
            if move.storage_class is not None:
                transitions.move(self._store, version, move.storage_class)
                self._report.objects_moved += 1
            else:
                transitions.follow_restore(self._store, version, self._date_ms)
                self._report.objects_restored += restored is not None and not restored.is_done
        except transitions.VersionChanged:
            self._recheck_later(version.key)
        except (ServiceUnavailable, SlowDown) as error:
            raise MovesPostponed(str(error)) from error
        except move_copy.WrongBytes as wrong:
            fields = {
                "bucket": version.bucket,
                "key": version.key,
                "problems": [each.detail for each in wrong.problems],
            }
            _log.error("lifecycle.damaged", extra=fields)
            self._schedule_rechecks([Reminder(self._date_ms + self._day_ms, version.key)])  # it may get repaired


__all__ = ["LifecycleReport", "LifecycleRunner"]
