"""Finds the lifecycle actions that are due in one bucket, and applies them.

An object can change after the rules were evaluated and before it is deleted. Each deletion therefore includes the
conditions that made it due (`Premise`). The commit rejects the deletion if those conditions are no longer true.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from functools import partial
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.core import iterate, object_log, replication_progress as progress
from bleepstore.core.access_logs import config as access_logs
from bleepstore.core.commits import commits_to
from bleepstore.core.feed.describe import op_id, removal_op_id
from bleepstore.core.lifecycle import transitions
from bleepstore.core.lifecycle.cursors import DISORDER_MAX_MS, Scan
from bleepstore.core.lifecycle.rules import (
    Evaluation,
    LifecycleReport,
    evaluate,
    evaluate_bucket,
    versions_of,
    written_here_ms,
)
from bleepstore.core.lifecycle.spared import Spared, possible_locations
from bleepstore.core.maintenance import move_copy
from bleepstore.core.store import Store
from bleepstore.domain.config import replication
from bleepstore.domain.config.lifecycle import (
    DOCUMENT,
    Action,
    Configuration,
    Verdict,
    due_after,
    due_verdict,
    upload_abort,
)
from bleepstore.domain.config.names import LIFECYCLE, REPLICATION
from bleepstore.domain.errors import (
    NoSuchUpload,
    ObjectLocked,
    PreconditionFailed,
    ServiceUnavailable,
    SlowDown,
)
from bleepstore.domain.names import new_version_id
from bleepstore.domain.object_records import ABORT, DELETE, TRANSITION, ObjectRecord
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, Premise, Removal, Removed, Version, Versioning
from bleepstore.metadata import properties
from bleepstore.metadata.features.lifecycle import Reminder

VERSIONS_PAGE: Final = 1_000
REMOVALS_MAX: Final = 30  # per batch
MOVES_MAX: Final = 8  # objects moved concurrently
SEEN_KEYS_MAX: Final = 10_000


_log = logging.getLogger("bleepstore.lifecycle")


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
    rule_id: str = ""


class RulesChanged(Exception):
    """The bucket's lifecycle rules changed while they were being applied, or a rewind or fork has paused them."""


class MovesPostponed(Exception):
    """A transition or restore must wait, because its source or target backend is unavailable or busy."""


class BucketWork:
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
        self._spared = Spared(store, bucket.name, rules)
        self._watched: set[str] = set()  # the locations of tables that have got their next recheck

    # -- finding the versions to evaluate --------------------------------------------------------------------------

    def rechecks(self) -> Iterator[None]:
        """Apply the rules to the object keys that are due to be evaluated again (`Reminder`)."""
        while reminders := self._metadata.reminders(self._bucket, self._date_ms, REMOVALS_MAX):
            self._seen.clear()
            for each in reminders:
                yield from self._enqueue(self._due_of_key(each.key))
                if each.key in possible_locations(each.key):
                    yield from self._recheck_location(each.key)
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
                elif rules_of(self._bucket).has_origins_date(version):
                    if version.key.startswith(self._prefixes):
                        future.append(Reminder(due_ms, version.key))  # older rows may follow it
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
            self._record(ABORT, "AbortMultipartUpload", ObjectRecord(upload.key), verdict.rule_id, "S3.DELETE.UPLOAD")
            yield

    def _watch(self, location: str) -> None:
        """The scans never return to a table's spared files. One recheck a day notices when the table has been dropped."""
        if location not in self._watched:
            self._schedule_rechecks([Reminder(self._midnight(self._date_ms + 1), location)])
            self._watched.add(location)

    def _recheck_location(self, location: str) -> Iterator[None]:
        if not self._rules.rules:
            return
        if self._spared.is_in_use(location):
            self._watch(location)
        else:
            found = evaluate_bucket(self._metadata, self._bucket.name, self._rules, self._day_ms, location)
            yield from self._enqueue(self._chosen(runtime.paced(found)))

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
        follows_late_replica = False
        for version, verdicts, newest in evaluations:
            if follows_late_replica:  # the scans go by modification times, so they pass this key too early
                later = [each.due_ms for each in verdicts if each.due_ms > self._date_ms]
                self._schedule_rechecks([Reminder(due_ms, version.key) for due_ms in later])
            follows_late_replica = self._midnight(written_here_ms(version)) > self._midnight(version.modified_ms)
            self._seen[version.key] = newest
            allowed, location = self._spared.without_expiry(version.key, verdicts, self._date_ms)
            if location:
                self._watch(location)
            verdict = due_verdict(allowed, version.storage_class, self._date_ms)
            if verdict is None:
                if version.attributes.restored is not None:
                    yield DueMove(version, None)
            elif verdict.action is Action.TRANSITION:
                yield DueMove(version, verdict.storage_class, verdict.rule_id)
            elif REPLICATION in self._bucket.documents and self._awaits_replication(version):
                # A change of the status schedules a recheck, but the removal of the replication rule does not.
                self._schedule_rechecks([Reminder(self._date_ms + self._day_ms // 4, version.key)])
            else:
                yield DueDeletion(verdict, version, newest)

    def _midnight(self, moment_ms: int) -> int:
        return due_after(moment_ms, 0, self._day_ms)

    def _awaits_replication(self, version: Version) -> bool:
        bucket = self._bucket
        return replication.is_waiting(bucket, version) or progress.is_in_doubt(self._metadata, bucket, version)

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
        if bucket.name in properties.HISTORY_JOBS.as_json().read(self._metadata).values():
            raise RulesChanged
        # The generation must come from the same read as the rules compared above, or a rule change could be missed.
        removals = [self._removal(deletion, bucket.generation) for deletion in deletions]
        outcomes = commits_to(self._store, bucket, LIFECYCLE).remove_all(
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
                record = ObjectRecord.of_delete(removal.key, removal.version_id, outcome)
                self._record(DELETE, "DeleteObject", record, deletion.verdict.rule_id, operation)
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

    def _record(self, event: str, operation: str, record: ObjectRecord, rule_id: str, logged_as: str = "") -> None:
        """`logged_as` is the operation's name in access logs."""
        if logged_as:
            access_logs.log_action(self._store, self._bucket, logged_as, record.key, record.version_id)
        object_log.audit(self._store, event, operation, self._bucket.name, [record._replace(rule=rule_id)], "lifecycle")

    def _removal(self, deletion: DueDeletion, generation: int) -> Removal:
        """Build a `Removal` that deletes a version only if the deletion is still due at commit time.

        `generation` identifies the state of the bucket's configuration (`Bucket.generation`). The commit fails if the
        generation has changed, which prevents a deletion under outdated rules.
        """
        verdict, version, newest = deletion
        newer_min = 1 + verdict.newer_noncurrent if verdict.action is Action.DELETE_VERSION else 0
        return Removal(
            bucket=version.bucket,
            key=version.key,
            version_id=None if verdict.action is Action.EXPIRE else version.version_id,
            marker_id=new_version_id(),
            owner_id=self._bucket.owner_id,
            created_ms=self._store.now_ms(),
            newest=newest,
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
                record = ObjectRecord(version.key, version.version_id if self._bucket.versioning else None)
                self._record(TRANSITION, "TransitionObject", record, move.rule_id)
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
