"""The background worker that applies lifecycle rules. Only one server process runs it at a time.

The worker saves its progress in the metadata. If its process is killed, the process that takes over harmlessly repeats
the last few seconds of work.

To decide whether an action is due, the worker uses the date that all servers share through the metadata
(core/clock/store_clock.py). It does not rely on the local wall clock, which may be wrong.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Final, Unpack

from bleepstore.core import iterate
from bleepstore.core.background import Background, Options, Step
from bleepstore.core.clock.moment import JUMP_MIN_MS, Moment
from bleepstore.core.leases import ExpiringLease
from bleepstore.core.lifecycle.cursors import ScanCursors, scans_of
from bleepstore.core.lifecycle.rules import LifecycleReport, configuration
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config.lifecycle import DOCUMENT, Configuration
from bleepstore.domain.config.names import READ_ONLY, TRASH_OF
from bleepstore.domain.errors import InternalError, NoSuchBucket
from bleepstore.domain.types import Bucket
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.lifecycle import bucket_work
    from bleepstore.core.trash import expiry
else:
    bucket_work = LazyModule("bleepstore.core.lifecycle.bucket_work")
    expiry = LazyModule("bleepstore.core.trash.expiry")

LEASE: Final = "lifecycle"
EVERY_S: Final = 60.0
SAVE_EVERY_S: Final = 5.0
BUCKETS_PAGE: Final = 1_000


class LifecycleRunner(Background):
    """Applies the lifecycle rules in the background. Each round visits every bucket that has rules."""

    def __init__(self, store: Store, holder: str, **options: Unpack[Options]) -> None:
        self.report = LifecycleReport()
        lease = ExpiringLease(store, LEASE, holder, writes_dates=True)  # on delete markers and garbage rows
        super().__init__(LEASE, store, lease, self.report, **options)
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
        if self._store.mode.refusal(Effect.PURGE):  # a deleted rule may be back, or a bucket's versioning lost (I17)
            self._batches = None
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

    def _lost(self) -> None:
        self._batches = None

    def _round(self) -> Iterator[None]:
        """Apply the rules to every bucket once. The generator yields after each batch, so that the caller can pause.

        An error in one bucket is raised only at the end, so that it does not hold up the other buckets.
        """
        cursors, saved_s = ScanCursors(self._store.metadata), self._monotonic()
        failures: list[Exception] = []
        for _ in self._buckets(cursors, failures):
            if self._monotonic() - saved_s > SAVE_EVERY_S:
                saved_s = self._monotonic()
                if not cursors.save():
                    return  # another process is applying the rules
            yield
        if failures:
            cursors.save()
            raise failures[0]
        cursors.drop_others()
        cursors.save()

    def _buckets(self, cursors: ScanCursors, failures: list[Exception]) -> Iterator[None]:
        """Yield after each batch of each bucket. Skip a bucket that fails, and put the first error into `failures`."""
        for name in self._names():
            try:
                yield from self._bucket(name, cursors)
            except MetadataUnavailable:
                raise
            except Exception as error:
                self._log.warning("lifecycle.postponed", extra={"bucket": name, "reason": type(error).__name__})
                if not failures:
                    failures.append(error)
                yield

    def _names(self) -> Iterator[str]:
        """Yield the names of the buckets to visit in this round, in ascending order.

        A bucket is included if it has lifecycle rules or is a trash, or if any of its keys is scheduled to be evaluated again.
        """
        metadata = self._store.metadata
        reminded = iterate.names(metadata.reminded, BUCKETS_PAGE)
        yield from heapq.merge(
            iterate.names(partial(metadata.configured, DOCUMENT), BUCKETS_PAGE),
            iterate.names(partial(metadata.configured, TRASH_OF), BUCKETS_PAGE),
            (name for name in reminded if DOCUMENT not in self._documents_of(name)),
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
            if TRASH_OF in bucket.documents:
                yield from self._expire(bucket, cursors.of(bucket.id, ""))
            elif READ_ONLY not in bucket.documents:  # a fork's inherited restores wait until it is writable
                yield from self._rules_of(bucket, rules, cursors)
        except NoSuchBucket, bucket_work.RulesChanged:
            return  # the next round uses the bucket's new state

    def _expire(self, trash: Bucket, positions: dict[str, int | str]) -> Iterator[None]:
        for cursor in expiry.expire(self._store, trash, self._date_ms, int(positions.get(TRASH_OF, 0)), self.report):
            positions[TRASH_OF] = cursor
            yield

    def _rules_of(self, bucket: Bucket, rules: Configuration, cursors: ScanCursors) -> Iterator[None]:
        work = bucket_work.BucketWork(self._store, bucket, rules, self._date_ms, self.report, self.renewing)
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
        except bucket_work.MovesPostponed as wait:
            self._log.warning("lifecycle.postponed", extra={"bucket": bucket, "reason": str(wait)})
