"""Sends one bucket's versions to one destination, and records each outcome in the version's replication state."""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable, Collection, Container
from contextlib import closing, suppress
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.core.replication import targets
from bleepstore.core.replication.destination import SUBJECTS, Destination, Match, Rejected, Unavailable
from bleepstore.core.replication.local import LocalBucket
from bleepstore.core.replication.progress import Counts
from bleepstore.core.replication.remote import BleepStoreBucket, OrdinaryBucket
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
from bleepstore.domain.types import NULL_VERSION, Bucket, Content, Version, VersionChange
from bleepstore.domain.types.objects import ReplicationChange
from bleepstore.metadata.base import OutcomeUnknown, attempts_at

KEYS_AT_ONCE: Final = 32  # for each destination
INTERNAL_ERRORS_MAX: Final = 5  # attempts for a version that gets the status 500, here or at the destination
TROUBLED_MAX: Final = 1_000  # versions whose attempts are counted

_log = logging.getLogger("bleepstore.replication")


class Sender:
    """Works with the rules and targets of `bucket` as they were read.

    The methods raise an S3Error if they should be called again later. A version that the destination refuses becomes
    FAILED instead. Every call is safe to repeat. Calls for different keys may run concurrently, and `flush` must
    follow them.
    """

    def __init__(self, store: Store, bucket: Bucket, destination_id: str) -> None:
        self.bucket = bucket
        self.rules = rules_of(bucket)
        self.id = destination_id
        self.counts = Counts()  # not stored yet
        self.last_failure = ""
        self._store = store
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
            client = targets.client_for(target, targets.secret_of(self._store, target))
            return (BleepStoreBucket if target.keeps_ids else OrdinaryBucket)(self._store, client)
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

    def rule_of(self, version: Version) -> Rule | None:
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
        self._record(version, Copy(PENDING))

    def send(self, version: Version, rule: Rule) -> None:
        """Store a version at the destination, unless its state says that it is there."""
        copy = self.copy_of(version)
        if copy is None or copy.status == PENDING:
            self._attempt(version, partial(self._put, version, rule))
        elif copy.status == FAILED:
            self.repair(version, rule)

    def repair(self, version: Version, rule: Rule) -> None:
        """Compare a version with its replica, and send what is missing."""
        self._attempt(version, partial(self._repair, version, rule))

    def update(self, version: Version, rule: Rule, subject: str) -> None:
        """Send a change of a version's tags, ACL or lock."""
        state, copy = State.of(version), self.copy_of(version)
        if copy is not None and copy.status != COMPLETED:
            self.repair(version, rule)
        elif copy is None and not state.is_replica:
            if rule.existing_objects:  # new tags have brought the version under the rule
                self.send(version, rule)
        elif not state.is_replica or (rule.replica_modifications and (copy or self.destination.keeps_ids)):
            send = self._update if copy else self._update_original
            self._attempt(version, partial(send, version, rule, (subject,)))

    def delete(self, key: str, version_id: str) -> None:
        """Delete a version at the destination."""
        gone = Version(self.bucket.name, key, version_id, 0, False, False, "", 0)
        self._attempt(gone, partial(self.destination.delete, key, version_id))

    def _put(self, version: Version, rule: Rule) -> None:
        copy_id = self.destination.put(version, rule)
        self.counts = self.counts.plus(Counts(1, version.size_bytes))
        if self.destination.keeps_ids:
            # The status can wait for `flush`, because sending the version again would do no harm.
            self._unrecorded[version.key, version.version_id] = version._replace(content=Content())
            return
        current = self.find(version.key, None)
        if current is not None and current.version_id != version.version_id:
            # The old version has become the current one there, so a newer one that was sent before must be sent again.
            copy, current_rule = self.copy_of(current), self.rule_of(current)
            if copy is not None and copy.status == COMPLETED and current_rule is not None:
                self._record(current, Copy(COMPLETED, self.destination.put(current, current_rule)))
        self._record(version, Copy(COMPLETED, copy_id))

    def _repair(self, version: Version, rule: Rule) -> None:
        status, copy_id = self.copy_of(version) or Copy(PENDING)
        match = self.destination.compare(version, copy_id)
        if match is Match.MISSING:
            self._put(version, rule)
            return
        if match is Match.STALE:
            if version.version_id == NULL_VERSION and status != COMPLETED and self.destination.keeps_ids:
                # An SSE-C object cannot be compared, and may be an unrelated one. The destination then refuses this.
                self.destination.put(version, rule)
            self._update(version, rule, SUBJECTS)
        self._record(version, Copy(COMPLETED, copy_id))

    def _update(self, version: Version, rule: Rule, subjects: Collection[str]) -> None:
        self.destination.update(version, (self.copy_of(version) or Copy(PENDING)).version_id, rule, subjects)

    def _update_original(self, replica: Version, rule: Rule, subjects: Collection[str]) -> None:
        """Send a replica's change back. The replica may have come from elsewhere, or its original may be gone."""
        if self.destination.compare(replica, "") is not Match.MISSING:
            self._update(replica, rule, subjects)

    def _attempt(self, version: Version, action: Callable[[], None]) -> None:
        try:
            action()
        except S3Error as error:
            if self._is_passing(version, error):
                raise
            fields = {"bucket": version.bucket, "key": version.key, "version_id": version.version_id}
            _log.warning("replication.failed", extra={**fields, "destination": self.id, "reason": error.message})
            self._unrecorded.pop((version.key, version.version_id), None)
            now = self.find(version.key, version.version_id)
            if now is not None:
                self._record(now, (self.copy_of(now) or Copy(FAILED))._replace(status=FAILED))
            self.counts = self.counts.plus(Counts(failed=1, failed_bytes=version.size_bytes))
            self.last_failure = f"{version.key} ({version.version_id}): {error.message}"

    def _is_passing(self, version: Version, error: S3Error) -> bool:
        """Return whether a later attempt may succeed. Raises: Unavailable if the fault is not the version's."""
        status = error.answer if isinstance(error, Rejected) else error.status
        if status == 503 or isinstance(error, OutcomeUnknown):
            return True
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
        now: Version | None = version
        for _ in attempts_at("the replication status"):
            if now is None:
                break
            change = ReplicationChange(now.attributes.replication, self.rules.with_copy(now, self.id, copy).dump())
            if change.new == change.seen:
                break
            with suppress(ConditionalRequestConflict, NoSuchBucket, NoSuchKey, NoSuchVersion):
                self._store.metadata.update_version(
                    now.bucket, now.key, now.version_id, VersionChange(replication=change), new_op_id()
                )
                return
            now = self.find(version.key, version.version_id)


def is_eligible(bucket: Bucket, version: Version) -> bool:
    """Return whether an enabled rule of the bucket selects a version."""
    rules = rules_of(bucket)
    return any(rules.rule_of(each, version, State.of(version)) for each in rules.enabled)


def replicate_version(store: Store, bucket: Bucket, version: Version) -> None:
    """Make sure now that each destination whose rules select a version has it. Versions may come in any order.

    Raises: InvalidRequest (no rule selects it, or it is refused), NoSuchVersion, or an error with the status 5xx if
    another attempt may succeed.
    """
    if not is_eligible(bucket, version):
        raise InvalidRequest("No enabled replication rule selects this version.")
    failure = ""
    for destination_id in rules_of(bucket).enabled:
        with closing(Sender(store, bucket, destination_id)) as sender:
            _repair_now(sender, version)
            failure = failure or sender.last_failure
    if failure:
        raise InvalidRequest(f"Replication failed for {failure}")


def _repair_now(sender: Sender, version: Version) -> None:
    """Repeat the repair if the version changed meanwhile. The consumer ignores a change until a replica is recorded."""
    sent = None
    for _ in attempts_at("the version"):
        now = sender.find(version.key, version.version_id)
        if now is None:
            raise NoSuchVersion(Key=version.key, VersionId=version.version_id)
        rule = sender.rule_of(now)
        if rule is None or sent == (now.tags, now.acl, now.lock):
            return
        sent = (now.tags, now.acl, now.lock)
        sender.repair(now, rule)
        sender.flush()
