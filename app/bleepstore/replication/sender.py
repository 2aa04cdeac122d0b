"""Sends one bucket's versions to one destination, and records each outcome in the version's replication state."""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable, Collection, Container, Iterator
from contextlib import closing, suppress
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.core import lookup, replication_progress as progress
from bleepstore.core.lifecycle.rules import versions_of
from bleepstore.core.mode import Effect
from bleepstore.core.replication_progress import Counts, Pause, Witness
from bleepstore.core.store import Store
from bleepstore.domain.config.replication import MINIO_ARN, S3_ARN, Rule, rules_of
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    InvalidRequest,
    NoSuchBucket,
    NoSuchKey,
    NoSuchVersion,
    S3Error,
)
from bleepstore.domain.names import new_op_id
from bleepstore.domain.replication_state import COMPLETED, FAILED, PENDING, Copy, State
from bleepstore.domain.types import NULL_VERSION, REPLICA, Bucket, Content, Version, VersionChange
from bleepstore.domain.types.objects import ReplicationChange
from bleepstore.metadata.base import OutcomeUnknown, attempts_at
from bleepstore.replication import comparison, targets
from bleepstore.replication.destination import Destination, Found, Unfit
from bleepstore.replication.local import LocalBucket
from bleepstore.replication.ordinary import OrdinaryBucket
from bleepstore.replication.remote import BleepStoreBucket
from bleepstore.replication.taken_over import EarlierTakeOver
from bleepstore.runtime.back_off import pause_after
from bleepstore.s3_client.errors import Rejected, Unavailable

KEYS_AT_ONCE: Final = 32  # for each destination
INTERNAL_ERRORS_MAX: Final = 5  # attempts for a version that gets the status 500, here or at the destination
CROSSINGS_MAX: Final = 5
CROSSING_PAUSES_S: Final = (0.5, 2.0)  # the first and the longest
TROUBLED_MAX: Final = 1_000  # versions whose attempts are counted


_log = logging.getLogger("bleepstore.replication")


class Sender:
    """Works with the rules and targets of `bucket` as they were read.

    The methods raise an S3Error if they should be called again later. A version that the destination refuses becomes
    FAILED instead. Every call is safe to repeat. Calls for different keys may run concurrently.
    `destination.confirm` must precede a batch of calls, and `flush` must follow it.

    `is_forced` means that someone has asked for a repair. Otherwise nothing that may be newer at the destination is
    replaced or hidden.
    """

    def __init__(self, store: Store, bucket: Bucket, destination_id: str) -> None:
        self.bucket = bucket
        self.rules = rules_of(bucket)
        self.id = destination_id
        self.counts = Counts()  # not stored yet
        self.last_failure = ""
        self.last_sent: Witness | None = None
        self.lacks_received = False  # reported in the present scan
        restored_ms = progress.restored_ms(store.metadata, bucket)
        is_stale = restored_ms and restored_ms > progress.read_watch(store.metadata, bucket, destination_id).resynced_ms
        self.stale_before_ms = restored_ms if is_stale else 0  # the destination may know more about earlier versions
        self._store = store
        self._has_skipped = False
        self._destination: Destination | None = None
        self._unrecorded: dict[tuple[str, str], Version] = {}
        self._errors: Counter[tuple[str, str]] = Counter()

    @property
    def destination(self) -> Destination:
        if self._destination is None:
            opened = self._open()  # may wait, so another greenlet can be first
            self._destination = self._destination or opened
        return self._destination

    def _open(self) -> Destination:
        target = targets.of_bucket(self.bucket).get(self.id)
        if target is not None:
            client = targets.client_for(self._store, target, targets.secret_of(self._store, target))
            return (BleepStoreBucket if target.keeps_ids else OrdinaryBucket)(self._store, self.bucket, client)
        arn = self.rules.enabled[self.id][0].destination.arn
        if arn.startswith(MINIO_ARN):
            raise Unavailable("the remote target does not exist")
        return LocalBucket(self._store, arn.removeprefix(S3_ARN), self.id)

    def close(self) -> None:
        if self._destination is not None:
            self._destination.close()

    def find(self, key: str, version_id: str | None) -> Version | None:
        with suppress(NoSuchBucket):
            found = self._store.metadata.look_up(self.bucket.name, key, version_id, inline=True)
            if found.bucket.id == self.bucket.id:  # a new bucket with this name must not use the old one's targets
                return found.version
        return None

    def recognised(self, version: Version) -> Version:
        """Return a version, marked as migrated if it would be due but for an earlier release's take-over."""
        rule = self.rule_of(version) if not State.of(version).is_original else None
        if rule is None or not rule.existing_objects or not self._store.features[EarlierTakeOver].has_copied(version):
            return version

        def marked(now: Version) -> State:
            is_same = now.modified_ms == version.modified_ms  # the id "null" may have passed to another version
            return State.of(now)._replace(is_migrated=True) if is_same else State.of(now)

        self._change_state(version, marked)
        return self.find(version.key, version.version_id) or version

    def rule_of(self, version: Version) -> Rule | None:
        if lookup.is_hidden(self._store, self.bucket, version):
            return None
        return self.rules.rule_of(self.id, version, State.of(version))

    def copy_of(self, version: Version) -> Copy | None:
        if (version.key, version.version_id) in self._unrecorded:
            return Copy(COMPLETED)
        return self.rules.copy_at(self.id, version, State.of(version))

    def flush(self, busy_keys: Container[str] = ()) -> None:
        """Mark the versions that were sent as COMPLETED, all at once so that they share commits.

        Concurrent calls may change the status of `busy_keys`, so those are left for a later flush.
        """
        sent = {name: version for name, version in self._unrecorded.items() if version.key not in busy_keys}
        jobs = [partial(self._record, version, Copy(COMPLETED)) for version in sent.values()]
        runtime.gather(jobs, self._store.metadata.writes_at_once)
        for name in sent:
            self._unrecorded.pop(name, None)

    def mark_pending(self, version: Version) -> None:
        self._unrecorded.pop((version.key, version.version_id), None)
        self._record(version, Copy(PENDING))

    def skip(self, version: Version) -> None:
        """Pass over a version that no rule selects. If it has a replica, the next change of the rules compares it."""
        if not self._has_skipped and self.id in State.of(version).copies:
            progress.pause(self.bucket, self.id).update(self._store.metadata, lambda _: Pause(has_skipped=True))
            self._has_skipped = True

    def send(self, version: Version, rule: Rule) -> None:
        """Store a version at the destination, unless its state says that it is there."""
        copy = self.copy_of(version)
        if copy is None or copy.status != COMPLETED:
            (self.repair if self.is_doubtful(version) else self.put)(version, rule)

    def is_doubtful(self, version: Version) -> bool:
        """Return whether a version that is not COMPLETED must be compared before it is sent."""
        if version.version_id == NULL_VERSION and self.destination.keeps_ids:
            return True  # the destination ignores it if it has the same bytes under this id, whatever else differs
        if State.of(version).is_migrated:
            return True  # it has a past elsewhere, so the destination may have it, or may just have deleted it
        copy = self.copy_of(version)
        return copy is not None and (copy.status == FAILED or version.modified_ms < self.stale_before_ms)

    def put(self, version: Version, rule: Rule) -> None:
        self._attempt(version, partial(self._put, version, rule))

    def repair(self, version: Version, rule: Rule, *, is_forced: bool = False, changed: str = "") -> None:
        """Compare a version with its replica, and send what is missing."""
        if self.compare(version, rule, is_forced=is_forced, changed=changed):
            self.put(self.find(version.key, version.version_id) or version, rule)  # its state may have changed

    def compare(self, version: Version, rule: Rule, *, is_forced: bool, changed: str = "") -> bool:
        """Bring a replica up to date, or return True if it has to be `put`. `changed` is a subject to send anyway."""
        return bool(self._attempt(version, partial(self._compare, version, rule, is_forced, changed)))

    def compare_current(self, key: str, *, is_forced: bool) -> None:
        """Check that the newest replicated version of a key is the current one at the destination."""
        for version in self._versions(key):
            if (copy := self.copy_of(version)) and (rule := self.rule_of(version)):
                if copy.status == COMPLETED and (whole := self.find(key, version.version_id)):  # with its inline data
                    self._attempt(whole, partial(self._compare_current, whole, rule, is_forced))
                return
            if State.of(version).is_replica and self.destination.keeps_ids:
                return  # it may have come from the destination

    def look_for_received(self, version: Version) -> None:
        """Report, once, that the destination lacks a version that is itself a replica here. A resync sends those."""
        rule = self.rule_of(version) if State.of(version).is_replica and not self.copy_of(version) else None
        if rule and rule.existing_objects and self.destination.keeps_ids and not self.lacks_received:
            with suppress(Rejected):
                if self._replica(version, "") is None and not self.lacks_received:  # another key may have been first
                    self.lacks_received = True
                    self._report(version, "the destination lacks versions that are replicas here; a resync sends them")

    def update(self, version: Version, rule: Rule, subject: str, changed_ms: int) -> None:
        """Send a change of one of a version's SUBJECTS."""
        state, copy = State.of(version), self.copy_of(version)
        if changed_ms < self.stale_before_ms and (copy or state.is_replica):
            if copy:  # the destination may have got this change before the restore, and later ones too
                self.repair(version, rule)
        elif (copy is not None and copy.status != COMPLETED) or (
            copy is None and state.is_migrated and rule.existing_objects
        ):
            self.repair(version, rule, changed=subject)
        elif state.is_replica and self.destination.keeps_ids:
            if copy or rule.existing_objects or rule.replica_modifications:
                self._attempt(version, partial(self._update_from_replica, version, rule, subject))
        elif copy is not None:
            self._attempt(version, partial(self._update, version, copy.version_id, rule, (subject,)))
        elif rule.existing_objects and not state.is_replica:  # new tags have brought the version under the rule
            self.send(version, rule)

    def delete(self, key: str, version_id: str) -> None:
        gone = Version(
            bucket=self.bucket.name, key=key, version_id=version_id, sequence=0, is_current=False,
            is_delete_marker=False, owner_id="", modified_ms=0,
        )  # fmt: skip
        self._attempt(gone, partial(self.destination.delete, key, version_id))

    def _put(self, version: Version, rule: Rule) -> None:
        copy_id = self.destination.put(version, rule)
        self.counts = self.counts.plus(Counts(1, version.size_bytes))
        if not version.is_delete_marker:
            self.last_sent = Witness(version.key, version.version_id)
        if self.destination.keeps_ids:
            # The status can wait for `flush`, because sending the version again would do no harm.
            self._unrecorded[version.key, version.version_id] = version._replace(content=Content())
            return
        current = self.find(version.key, None)
        if current is not None and current.version_id != version.version_id:
            # The old version has become the current one there, so a newer one that was sent before must be sent again.
            copy, current_rule = self.copy_of(current), self.rule_of(current)
            if copy is not None and copy.status == COMPLETED and current_rule is not None:
                self._attempt(current, partial(self._put_again, current, current_rule))
        self._record(version, Copy(COMPLETED, copy_id))

    def _put_again(self, version: Version, rule: Rule) -> None:
        self._record(version, Copy(COMPLETED, self.destination.put(version, rule)))

    def _compare(self, version: Version, rule: Rule, is_forced: bool, changed: str) -> bool:
        destination, (status, copy_id) = self.destination, self.copy_of(version) or Copy(PENDING)
        try:
            if self._needs_no_replica(version, copy_id, rule, changed):
                return False
            found = self._replica(version, copy_id)
        except Rejected as error:
            if error.answer != 403 or status != PENDING:
                raise
            found = None  # a key that may only write can still deliver
        if found is None:
            if (status != PENDING or State.of(version).is_replica) and self._uncontested(version) is None:
                return False
            if not (is_forced or destination.keeps_ids) and (status == COMPLETED or self.is_doubtful(version)):
                self._refuse_to_hide(version)
            if status == COMPLETED:
                self.mark_pending(version)
            return True
        if found.is_opaque and version.version_id == NULL_VERSION and status != COMPLETED:
            destination.put(version, rule)  # it may be an unrelated object, and the destination then refuses this
        if not version.is_delete_marker and self._may_change(version, rule, found):
            if defect := comparison.defect(version, found):
                raise Rejected(f"the replica differs in its {defect}; delete it at the destination")
            subjects = self._outdated(version, copy_id, found, is_forced, changed)
            if subjects and (now := version if subjects == {changed} else self._uncontested(version)):
                self._update(now, copy_id, rule, subjects)
        self._record(version, Copy(COMPLETED, copy_id))
        return False

    def _update(self, version: Version, copy_id: str, rule: Rule, subjects: Collection[str]) -> None:
        """Send some of a version's SUBJECTS, and again if they have changed meanwhile.

        Changes from two sites may cross, which leaves each with the other's. At least one of them sees that here. The
        replica's site pauses before it repeats, so that the changes do not cross again. If a value still changes after
        CROSSINGS_MAX rounds, a client is changing it, and each of those changes is sent in its turn.
        """
        for attempt in range(1, CROSSINGS_MAX + 1):
            self.destination.update(version, copy_id, rule, subjects)
            now = self.find(version.key, version.version_id) if self.destination.keeps_ids else None
            if now is None or _values(now, subjects) == _values(version, subjects):
                return
            if State.of(now).is_replica:
                runtime.sleep(pause_after(attempt, *CROSSING_PAUSES_S))
                now = self.find(version.key, version.version_id) or now
            version = now

    def _uncontested(self, version: Version) -> Version | None:
        """Return a version that differs from its replica as it is now, or None if it is gone.

        Raises Rejected if the difference may be a change that is on its way here. The order matters: a change that
        has left the destination's backlog has arrived before the version is read again.
        """
        if self.destination.may_send_change(version):
            raise Rejected("the destination may have changed or deleted it; it is compared again later")
        return self.find(version.key, version.version_id)

    def _replica(self, version: Version, copy_id: str) -> Found | None:
        found = self.destination.describe(version, copy_id)
        keeps_etag = self.destination.keeps_ids
        return found if found and comparison.is_replica_of(version, found, keeps_etag=keeps_etag) else None

    def _needs_no_replica(self, version: Version, copy_id: str, rule: Rule, changed: str) -> bool:
        """Record a version as COMPLETED if the destination keeps no such versions, or has its original."""
        if not self.destination.omits(version, copy_id):
            if copy_id not in ("", version.version_id) or not self._is_at_source(version):
                return False
            copy_id = version.version_id
            if changed:
                self._update(version, copy_id, rule, (changed,))
        self._record(version, Copy(COMPLETED, copy_id))
        return True

    def _is_at_source(self, version: Version | None) -> bool:
        """Return whether a migrated version is at the destination already, because it has come from there."""
        return version is not None and State.of(version).is_migrated and self.destination.has_original(version)

    def _may_change(self, version: Version, rule: Rule, found: Found) -> bool:
        """Return whether `found` may be updated. If it is the version's original, that needs ReplicaModifications."""
        is_original = State.of(version).is_replica and self.destination.keeps_ids and found.status != REPLICA
        return not is_original or bool(rule.replica_modifications)

    def _outdated(self, version: Version, copy_id: str, found: Found, is_forced: bool, changed: str) -> set[str]:
        """Return the subjects to send to a replica, and report the differences that have to stay."""
        subjects = {changed} if changed else set()
        is_stale = not is_forced and version.modified_ms < self.stale_before_ms
        if changed != "tags" and set(self.destination.tags(version, copy_id)) != set(version.tags):
            if is_stale:
                self._report(version, "the replica has other tags than this restored store; a resync replaces them")
            else:
                subjects.add("tags")
        if version.acl is not None and not is_stale:
            subjects.add("acl")
        if comparison.lacks_retention(version, found, self._store.now_ms()):
            subjects.add("retention")
        legal_hold = None if version.lock is None else version.lock.legal_hold
        if legal_hold and not found.lock.legal_hold:
            subjects.add("legal_hold")
        elif legal_hold is False and found.lock.legal_hold and changed != "legal_hold":
            self._report(version, "only the replica has a legal hold; to release it, set the hold to OFF here again")
        return subjects

    def _update_from_replica(self, replica: Version, rule: Rule, subject: str) -> None:
        """Send a change that was made to a replica. The destination may have its original, a copy, or neither."""
        found = self._replica(replica, "")
        if found is None and self.copy_of(replica):
            raise Rejected("the replica no longer exists")
        if found is not None and self._may_change(replica, rule, found):
            self._update(replica, "", rule, (subject,))

    def _refuse_to_hide(self, version: Version) -> None:
        """Raise Rejected if a version would arrive above a newer object that this store does not have."""
        found = self._current(version.key)
        is_old = not (version.is_current or (found and found.is_opaque))
        if is_old and self._is_at_source(self.find(version.key, None)):
            raise Rejected("it was migrated from the destination, which has deleted it; a resync sends it anyway")
        if found and found.modified_s >= version.modified_ms // 1_000 and not self._has(version.key, found):
            raise Rejected("it would hide a newer object at the destination; a resync sends it anyway")

    def _compare_current(self, version: Version, rule: Rule, is_forced: bool) -> None:
        found, keeps_ids = self._current(version.key), self.destination.keeps_ids
        if found is None:
            is_right = version.is_delete_marker
        elif keeps_ids:  # with replication in both directions, a newer version may be on its way here
            is_right = found.is_opaque or found.status == PENDING or bool(self.find(version.key, found.version_id))
        else:
            is_right = found.is_opaque or self.copy_of(version) == Copy(COMPLETED, found.version_id)
        if is_right:
            return
        if not keeps_ids and (is_forced if found is None else self._has(version.key, found)):
            self._put(version, rule)
        else:
            self._report(version, f"a later {'object' if found else 'delete marker'} hides it at the destination")

    def _current(self, key: str) -> Found | None:
        """Return a key's current object at the destination. If access is denied, the result has `is_opaque` set."""
        try:
            found = self.destination.current(key)
        except Rejected as error:
            if error.answer != 403:
                raise
            self.last_failure = (
                self.last_failure or "the target's key lacks s3:GetObject, so the current versions were not compared"
            )
            return Found("", is_opaque=True)
        return None if found is None or found.is_marker else found

    def _has(self, key: str, found: Found) -> bool:
        """Return whether an object at the destination is a copy of any version of its key."""
        return any(
            each.etag == found.etag or (self.copy_of(each) or Copy(PENDING)).version_id == found.version_id
            for each in self._versions(key)
        )

    def _versions(self, key: str) -> Iterator[Version]:
        return runtime.paced(versions_of(self._store.metadata, self.bucket.name, key))

    def _attempt[R](self, version: Version, action: Callable[[], R]) -> R | None:
        """Return the result of an action, or None if the version has become FAILED."""
        try:
            return action()
        except S3Error as error:
            if self._is_passing(version, error):
                raise
            self._unrecorded.pop((version.key, version.version_id), None)
            now = self.find(version.key, version.version_id)
            if now is not None:
                copy_id = error.copy_id if isinstance(error, Unfit) else (self.copy_of(now) or Copy(FAILED)).version_id
                progress.set_watch(self._store.metadata, self.bucket, self.id, has_failures=True)
                self._record(now, Copy(FAILED, copy_id))
            self._report(version, error.message)
            return None

    def _report(self, version: Version, reason: str) -> None:
        fields = {"bucket": version.bucket, "key": version.key, "version_id": version.version_id}
        _log.warning("replication.failed", extra={**fields, "destination": self.id, "reason": reason})
        self.counts = self.counts.plus(Counts(failed=1, failed_bytes=version.size_bytes))
        self.last_failure = f"{version.key} ({version.version_id}): {reason}"

    def _is_passing(self, version: Version, error: S3Error) -> bool:
        """Return whether a later attempt may succeed. Raises: Unavailable if the fault is not the version's."""
        status = error.answer if isinstance(error, Rejected) else error.status
        if status == 503 or isinstance(error, OutcomeUnknown):
            return True
        if (copy := self.copy_of(version)) and copy.status == FAILED:
            return False  # it waits for the next retry, and holds up nothing
        if status:
            self.destination.check()  # wrong credentials or a deleted bucket must not fail every version
        if status != 500:
            return False
        if len(self._errors) > TROUBLED_MAX:
            self._errors.clear()
        self._errors[version.key, version.version_id] += 1
        return self._errors[version.key, version.version_id] < INTERNAL_ERRORS_MAX

    def _record(self, version: Version, copy: Copy) -> None:
        """Store a version's status at this destination, unless the version is gone."""
        self._change_state(version, lambda now: self.rules.with_copy(now, self.id, copy))

    def _change_state(self, version: Version, changed: Callable[[Version], State]) -> None:
        now: Version | None = version
        for _ in attempts_at("the replication status"):
            if now is None:
                break
            change = ReplicationChange(now.attributes.replication, changed(now).dump())
            if change.new == change.seen:
                break
            with suppress(ConditionalRequestConflict, NoSuchBucket, NoSuchKey, NoSuchVersion):
                self._store.metadata.update_version(
                    now.bucket, now.key, now.version_id, VersionChange(replication=change), new_op_id()
                )
                return
            now = self.find(version.key, version.version_id)


def _values(version: Version, subjects: Collection[str]) -> list[object]:
    return [{"tags": version.tags, "acl": version.acl}.get(each, version.lock) for each in subjects]


def is_eligible(bucket: Bucket, version: Version) -> bool:
    """Return whether an enabled rule of the bucket selects a version."""
    rules = rules_of(bucket)
    return any(rules.rule_of(each, version, State.of(version)) for each in rules.enabled)


def replicate_version(store: Store, bucket: Bucket, version: Version) -> None:
    """Make sure now that each destination whose rules select a version has it. Versions may come in any order.

    Raises: InvalidRequest (no rule selects it, it is refused, or the store is on hold), NoSuchVersion, or an error
    with the status 5xx if another attempt may succeed.
    """
    if not is_eligible(bucket, version):
        raise InvalidRequest("No enabled replication rule selects this version.")
    store.mode.admit(Effect.SEND)
    failure = ""
    for destination_id in rules_of(bucket).enabled:
        with closing(Sender(store, bucket, destination_id)) as sender:
            _repair_now(sender, version)
            failure = failure or sender.last_failure
    if failure:
        raise InvalidRequest(f"Replication failed for {failure}")


def _repair_now(sender: Sender, version: Version) -> None:
    """Repair a version, and repeat if it changed meanwhile: the consumer ignores changes until a copy is recorded."""
    sent = None
    for _ in attempts_at("the version"):
        now = sender.find(version.key, version.version_id)
        if now is None:
            raise NoSuchVersion(Key=version.key, VersionId=version.version_id)
        rule = sender.rule_of(now)
        if rule is None or sent == (now.tags, now.acl, now.lock):
            return
        sent = (now.tags, now.acl, now.lock)
        sender.destination.confirm()
        sender.repair(now, rule, is_forced=True)
        sender.flush()
