"""Notices that a destination may have lost replicas, and retries its FAILED versions."""

from __future__ import annotations

import logging
from contextlib import suppress
from functools import partial
from typing import Any, Final

from bleepstore.core import replication_progress as progress
from bleepstore.core.replication_progress import Depth, Progress, Scan, Watch, Witness
from bleepstore.core.store import Store
from bleepstore.domain.config.replication import Rule
from bleepstore.domain.replication_state import COMPLETED
from bleepstore.domain.types import VersionQuery
from bleepstore.replication import scan, targets
from bleepstore.replication.sender import Sender
from bleepstore.replication.settings import ReplicationSettings
from bleepstore.runtime.back_off import pause_after
from bleepstore.s3_client.errors import Rejected, Unavailable

CHECK_EVERY_S: Final = 30.0
REFILL_PAUSE_MS: Final = 3_600_000  # in case something at the destination keeps deleting replicas
EXPIRY_MIN_MS: Final = 86_400_000  # no lifecycle rule deletes a younger version
WITNESS_SEARCH_VERSIONS: Final = 50
RETRY_PAUSE_MIN_MS: Final = 30_000
RETRY_PAUSE_MAX_MS: Final = 6 * 3_600_000
RETRY_VERSIONS_PER_S: Final = 100  # on average, retries list no more than this
RETRY_BYTES_PER_S: Final = 1 << 20  # and send no more than this in vain

_log = logging.getLogger("bleepstore.replication")


class Watcher:
    """Watches one destination. It starts a comparison before marking its cause as handled, so a crash loses none."""

    def __init__(self, store: Store, sender: Sender) -> None:
        self._store, self._sender = store, sender
        self._watch = progress.read_watch(store.metadata, sender.bucket, sender.id)
        self._check_s = store.monotonic()

    @property
    def is_retrying(self) -> bool:
        return self._watch.retry is not None and self._watch.retry.ended_ms is None

    def begin(self) -> Scan | None:
        """Start and return a comparison if the store has been restored, or the target has moved. This sends no request."""
        metadata, sender = self._store.metadata, self._sender
        target = targets.of_bucket(sender.bucket).get(sender.id)
        address = sender.id if target is None else f"{target.endpoint}/{target.bucket}"
        restored_ms = progress.restored_ms(metadata, sender.bucket)
        started = None
        if restored_ms != self._watch.restored_ms:
            # A resync that the backup caught in progress must not go on to replace what is newer.
            progress.edit(metadata, sender.bucket, sender.id, partial(_without_scan_before, restored_ms))
            started = self._compare("this store was restored or imported")
        elif self._watch.address not in ("", address):
            started = self._compare("the target has a new address")
        if not self._watch.address and progress.read(metadata, sender.bucket, sender.id).counts.failed:
            self._set(has_failures=True)  # earlier releases only counted their failures
        self._set(address=address, restored_ms=restored_ms)
        return started

    def step(self, running: Scan | None) -> Scan | None:
        """Do the checks and retries that are due. Return the scan that runs now, which may be a new one."""
        sender, is_due = self._sender, self._store.monotonic() >= self._check_s
        if is_due:
            self._watch = progress.read_watch(self._store.metadata, sender.bucket, sender.id)
            sender.destination.confirm()
        if (created := sender.destination.created) and created != self._watch.created:
            if self._watch.created:
                # A new bucket lacks its predecessor's own objects too. A restored store may be outdated, however.
                depth = Depth.COMPARE if sender.stale_before_ms else Depth.RESYNC
                running = self._compare("the destination is another bucket than before", depth)
            self._set(created=created)
        if self._watch.witness is None and sender.last_sent is not None:
            self._set(witness=sender.last_sent)
        if is_due:
            with suppress(Rejected, Unavailable):  # one unreadable replica must not stop the delivery
                running = running or self._check_witnesses()
            if self._watch.has_failures and not self.is_retrying and self._store.now_ms() >= next_retry_ms(self._watch):
                self._set(has_failures=False, retry=Scan("", self._store.now_ms(), Depth.WAITING))
            self._check_s = self._store.monotonic() + CHECK_EVERY_S
        if running is None and self._watch.retry is not None and self.is_retrying:
            self._retry(self._watch.retry)
        return running

    def _check_witnesses(self) -> Scan | None:
        """Check that two replicas still exist: the witness of the last check, and the newest, which replaces it."""
        sender, now_ms, kept = self._sender, self._store.now_ms(), None
        witnesses = [each for each in (self._watch.witness, sender.last_sent) if each] or self._some_witness()
        sender.last_sent = None
        for witness in reversed(witnesses):
            version = sender.find(witness.key, witness.version_id)
            if version is None or (rule := sender.rule_of(version)) is None:
                continue
            copy = sender.copy_of(version)
            if copy is None or copy.status != COMPLETED or sender.destination.omits(version, copy.version_id):
                continue
            if found := sender.destination.describe(version, copy.version_id):
                kept = kept or witness._replace(may_expire=found.may_expire)
            elif now_ms - version.modified_ms < EXPIRY_MIN_MS or (version.is_current and not witness.may_expire):
                self._set(witness=witness)
                return self._refill(rule, now_ms)
        self._set(witness=kept)
        return None

    def _refill(self, rule: Rule, now_ms: int) -> Scan | None:
        if self._sender.destination.passes_on_deletions(rule):  # a refill would undo a deletion that is on its way here
            self._sender.last_failure = "the destination lacks a replica; resync unless it was deleted there on purpose"
            return None
        if not self._store.features[ReplicationSettings].refills_replicas:
            self._sender.last_failure = "the destination has lost a replica; a resync sends it again"
            return None
        if now_ms - self._watch.refilled_ms < REFILL_PAUSE_MS:
            self._sender.last_failure = "the destination has lost a replica again; a comparison follows within an hour"
            return None
        started = self._compare("the destination has lost a replica")
        self._set(refilled_ms=now_ms)
        return started

    def _some_witness(self) -> list[Witness]:
        page = self._store.metadata.list_versions(VersionQuery(self._sender.bucket.name, limit=WITNESS_SEARCH_VERSIONS))
        for version in page.entries:
            copy = self._sender.copy_of(version)
            if version.is_current and not version.is_delete_marker and copy and copy.status == COMPLETED:
                return [Witness(version.key, version.version_id)]
        return []

    def _retry(self, retry: Scan) -> None:
        sender, before = self._sender, self._sender.counts
        retry = scan.advance(self._store, sender, retry)
        sender.flush()
        sender.counts = sender.counts._replace(failed=before.failed, failed_bytes=before.failed_bytes)  # counted before
        failed_retries = self._watch.failed_retries
        if retry.ended_ms is not None:
            failed_retries = failed_retries + 1 if retry.counts.failed else 0
        self._set(retry=retry, failed_retries=failed_retries)

    def _compare(self, reason: str, depth: Depth = Depth.COMPARE) -> Scan:
        bucket, name = self._sender.bucket, self._sender.id
        _log.warning("replication.comparing", extra={"bucket": bucket.name, "destination": name, "reason": reason})
        return progress.start_scan(self._store, bucket, name, depth)

    def _set(self, **fields: Any) -> None:
        self._watch = progress.set_watch(self._store.metadata, self._sender.bucket, self._sender.id, **fields)


def next_retry_ms(watch: Watch) -> int:
    """Return when the next retry may start. The pause doubles while retries fail, and grows with their cost."""
    last = watch.retry
    if last is None or last.ended_ms is None:
        return 0
    cost_s = max(last.checked // RETRY_VERSIONS_PER_S, last.counts.failed_bytes // RETRY_BYTES_PER_S)
    pause_ms = pause_after(watch.failed_retries + 1, RETRY_PAUSE_MIN_MS, RETRY_PAUSE_MAX_MS)
    return last.ended_ms + max(pause_ms, cost_s * 1_000)


def _without_scan_before(moment_ms: int, old: Progress) -> Progress:
    return old._replace(scan=None) if old.scan and old.scan.started_ms < moment_ms else old
