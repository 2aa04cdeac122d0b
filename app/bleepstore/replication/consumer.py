"""The consumer of the change feed for one destination of one bucket."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from hashlib import sha256
from typing import Final

from bleepstore import runtime
from bleepstore.core import replication_progress as progress
from bleepstore.core.feed.consumer import Consumer
from bleepstore.core.lifecycle.rules import versions_of
from bleepstore.core.replication_progress import Counts, Depth, Pause, Progress, Scan
from bleepstore.core.store import Store
from bleepstore.domain.config.names import LIFECYCLE
from bleepstore.domain.config.replication import DOCUMENT, TARGETS_DOCUMENT, Rule
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.events import Event
from bleepstore.domain.replication_state import State
from bleepstore.domain.types import Bucket
from bleepstore.replication import scan
from bleepstore.replication.destination import SUBJECTS
from bleepstore.replication.sender import KEYS_AT_ONCE, Sender
from bleepstore.replication.taken_over import EarlierTakeOver
from bleepstore.replication.watcher import Watcher

SAVE_EVERY_S: Final = 1.0  # also how often a scan advances while events keep coming
FLUSH_EVERY_S: Final = 0.1  # rarer flushes would be long enough to delay the next events
CAUGHT_UP_MAX: Final = 10_000
UNRELATED_LINGER_S: Final = 0.01  # after events of other buckets, which every destination's consumer must read


class ReplicationConsumer(Consumer):
    """Delivers the events of different keys concurrently, and those of one key in order. `argument` is "BUCKET:ID"."""

    batch_max = 500

    def __init__(self, store: Store, argument: str) -> None:
        self._store = store
        self._bucket_name, _, self._id = argument.partition(":")
        self._sender: Sender | None = None
        self._scan: Scan | None = None  # the unfinished scan
        self._caught_up: set[tuple[str, str]] = set()  # a scan's id, and a key that was done ahead of it
        self._watcher: Watcher | None = None
        self._saved_s = self._flushed_s = 0.0
        self._done: set[int] = set()  # positions in a batch that is offered again after a failure

    def deliver(self, events: Sequence[Event]) -> int:
        by_key: dict[str, list[Event]] = {}
        for event in events:
            is_own = event.bucket == self._bucket_name and event.key and not event.is_replica
            if is_own and event.position not in self._done:
                by_key.setdefault(event.key, []).append(event)
        if self._store.monotonic() - self._saved_s >= SAVE_EVERY_S:
            self.idle()
        if by_key and (sender := self._current_sender()):
            if any(sender.rules.rule_for(self._id, key, None) for key in by_key):
                sender.destination.confirm()
            jobs = [partial(self._deliver_key, sender, each) for each in by_key.values()]
            if (now_s := self._store.monotonic()) - self._flushed_s >= FLUSH_EVERY_S:
                jobs.append(partial(sender.flush, busy_keys=by_key))  # commits while the destination works
                self._flushed_s = now_s
            runtime.gather(jobs, KEYS_AT_ONCE)
        self._done.clear()
        self.linger_s = 0.0 if by_key else UNRELATED_LINGER_S
        return len(events)

    def flush(self) -> None:
        if self._sender is not None:
            self._sender.flush()
        self._flushed_s = self._store.monotonic()

    def idle(self) -> bool:
        """Advance the scan, if there is one, store the counters, and let the watcher work."""
        sender, has_work = self._current_sender(), False
        if sender is not None and self._watcher is not None:
            self._save(sender, None if self._scan is None else scan.advance(self._store, sender, self._scan))
            self._scan = self._watcher.step(self._scan)
            has_work = self._scan is not None or self._watcher.is_retrying
        self._saved_s = self._store.monotonic()
        return has_work

    def is_needed(self) -> bool:
        return self._current_sender() is not None

    def skipped(self, first: int, last: int) -> None:
        if sender := self._current_sender():
            self._scan = progress.start_scan(self._store, sender.bucket, self._id, Depth.COMPARE)

    def close(self) -> None:
        if self._sender is not None:
            self._sender.close()

    def _deliver_key(self, sender: Sender, events: Sequence[Event]) -> None:
        key = events[0].key
        if self._scan is not None and key > self._scan.after and not sender.destination.keeps_ids:
            self._catch_up(sender, self._scan, key)
        for event in events:
            if event.kind == "remove" and event.subject == "version":
                rule = sender.rules.rule_for(self._id, key)
                if rule and rule.version_deletes and event.operation != LIFECYCLE and self._is_gone(sender, event):
                    sender.delete(key, event.version_id)
            elif event.kind in ("publish", "remove") or (event.kind == "update_version" and event.subject in SUBJECTS):
                _deliver_version(sender, event)
            self._done.add(event.position)

    def _catch_up(self, sender: Sender, running: Scan, key: str) -> None:
        """Scan a key ahead of its turn. If a destination orders versions by arrival, the existing ones must go first."""
        if (running.id, key) not in self._caught_up:
            scan.catch_up(sender, versions_of(self._store.metadata, self._bucket_name, key), running.depth)
            if len(self._caught_up) >= CAUGHT_UP_MAX:
                self._caught_up.clear()
            self._caught_up.add((running.id, key))

    def _is_gone(self, sender: Sender, event: Event) -> bool:
        """Return whether a deletion still applies. It may predate the bucket, or a resync may have undone it."""
        return event.committed_ms >= sender.bucket.created_ms and sender.find(event.key, event.version_id) is None

    def _current_sender(self) -> Sender | None:
        """Return a sender with the bucket's present rules, or None if no enabled rule names the destination."""
        old = self._sender
        try:
            bucket = self._store.metadata.bucket(self._bucket_name)
        except NoSuchBucket:
            self.close()
            self._sender = self._scan = None
            return None
        if old is None or _settings(old.bucket) != _settings(bucket):
            if old is not None:
                self._save(old, None)
            self._sender = self._new_sender(bucket)
            if old is not None:
                old.close()
        assert self._sender is not None
        if self._id not in self._sender.rules.enabled:
            self._scan = None
            return None
        return self._sender

    def _new_sender(self, bucket: Bucket) -> Sender:
        """Return a sender for the bucket's rules, and start a scan if they have changed.

        New rules may select more versions. Other destinations' rules count too, as this one may inherit their backlog.
        Changes of tags, ACLs and locks are skipped while no rule selects their version. If that has happened, or if no
        rule was enabled at all, the scan compares the replicas. It renews the `Pause` if it skips a version too.
        """
        sender, stored = Sender(self._store, bucket, self._id), progress.read(self._store.metadata, bucket, self._id)
        digest = _digest(list(sender.rules.rules) if self._id in sender.rules.enabled else None)
        wants_existing = any(rule.existing_objects for rule in sender.rules.enabled.get(self._id, ()))
        if wants_existing and self._store.features[EarlierTakeOver].has_journal:
            digest += "+"  # the scans of that release passed over its copies
        if digest == (stored.rules or _digest(None)):
            self._scan = stored.unfinished_scan
        else:
            pause = progress.pause(bucket, self._id)
            has_skipped = pause.read(self._store.metadata).has_skipped
            depth = Depth.COMPARE if has_skipped or stored.rules == _digest(None) else Depth.WAITING
            self._scan = progress.start_scan(self._store, bucket, self._id, depth, digest)
            if has_skipped:  # only now, so that a crash loses no comparison
                pause.update(self._store.metadata, lambda _: Pause())
        self._watcher = Watcher(self._store, sender)
        if self._id in sender.rules.enabled:
            self._scan = self._watcher.begin() or self._scan
        return sender

    def _save(self, sender: Sender, advanced: Scan | None) -> None:
        """Store the counters and the scan's state, and learn of any scan that an administrator has started."""

        def change(old: Progress) -> Progress:
            is_same_scan = advanced is not None and old.scan is not None and old.scan.id == advanced.id
            return old._replace(
                counts=old.counts.plus(sender.counts),
                last_failure=sender.last_failure or old.last_failure,
                scan=advanced if is_same_scan else old.scan,
            )

        sender.flush()
        self._scan = progress.edit(self._store.metadata, sender.bucket, self._id, change).unfinished_scan
        sender.counts = Counts()
        if self._scan and self._scan.depth is Depth.RESYNC and self._scan.started_ms > sender.stale_before_ms:
            sender.stale_before_ms = 0


def _deliver_version(sender: Sender, event: Event) -> None:
    version = sender.find(event.key, event.version_id)
    if version is None:
        return
    if (rule := sender.rule_of(version)) is None:
        if event.kind == "update_version":
            sender.skip(version)
    elif event.kind == "update_version":
        sender.update(version, rule, event.subject, event.committed_ms)
    elif sender.copy_of(version) is not None:
        sender.send(version, rule)
    elif State.of(version).is_migrated:
        if rule.existing_objects:
            sender.send(version, rule)
    elif not State.of(version).is_replica and (not version.is_delete_marker or event.operation not in ("", LIFECYCLE)):
        sender.send(version, rule)  # its writer began before the rule was stored, or runs the previous release


def _digest(rules: list[Rule] | None) -> str:
    return sha256(repr(rules).encode()).hexdigest()[:16]


def _settings(bucket: Bucket) -> tuple[object, ...]:
    return bucket.id, bucket.documents.get(DOCUMENT), bucket.documents.get(TARGETS_DOCUMENT)
