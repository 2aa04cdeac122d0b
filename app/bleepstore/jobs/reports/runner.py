"""The background task that writes the reports that are due. Only one process runs it at a time.

A run is recorded as finished only after its last object is written. If the process is killed, the report is therefore
still due, and the next holder of the lease starts it again from the beginning.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Final, Unpack

from bleepstore import runtime
from bleepstore.core import tasks
from bleepstore.core.background import Background, Options, Step
from bleepstore.core.clock.moment import Moment
from bleepstore.core.leases import ExpiringLease
from bleepstore.core.store import Store
from bleepstore.domain.config.reports import SCHEDULED, Configuration, Kind
from bleepstore.domain.errors import InternalError, NoSuchBucket, S3Error
from bleepstore.domain.types import Bucket
from bleepstore.jobs.reports import configurations, status
from bleepstore.jobs.reports.analytics import write_analysis
from bleepstore.jobs.reports.inventory import write_inventory
from bleepstore.jobs.reports.run import Run, Withdrawn
from bleepstore.jobs.reports.status import ERROR_MAX, Status, Statuses, Summary
from bleepstore.metadata import properties
from bleepstore.runtime.back_off import pause_after

POLL_EVERY_S: Final = 0.5  # a poll reads one system property
ROUND_EVERY_S: Final = 300.0  # the longest time between rounds, in case a wake-up was lost
BATCH_S: Final = 0.1
# The wait after a failure doubles from the first value to the second. Both are fractions of a day.
RETRY_DAYS: Final = (1 / 1_440, 1 / 4)

_WRITERS: Final = {Kind.INVENTORY: write_inventory, Kind.ANALYTICS: write_analysis}


@dataclass(slots=True)
class RunnerReport:
    reports_written: int = 0
    reports_failed: int = 0


class ReportRunner(Background):
    """Visits the buckets that have reports, in rounds. Use an instance from one thread or greenlet at a time.

    A round writes at most one report of each bucket, so that a bucket with many reports cannot hold up the others.
    """

    def __init__(self, store: Store, holder: str, **options: Unpack[Options]) -> None:
        self.report = RunnerReport()
        lease = ExpiringLease(store, tasks.REPORTS, holder, writes_dates=True)  # in the reports and their keys
        super().__init__(tasks.REPORTS, store, lease, self.report, **options)
        self.steps = (Step("reports", self.run, POLL_EVERY_S),)
        self._day_ms = store.limits.lifecycle_day_s * 1_000
        self._round: Iterator[None] | None = None
        self._date_ms = 0
        self._changed: str | None = None  # the value of REPORTS_CHANGED at the start of the last round
        self._next_round_ms = 0

    def run(self, now: Moment) -> bool:
        """Work on the reports that are due for about BATCH_S. Return whether more work remains."""
        self._date_ms = now.date_ms
        if self._round is None:
            changed = properties.REPORTS_CHANGED.text(self._store.metadata)
            if changed == self._changed and 0 < self._next_round_ms - now.date_ms <= ROUND_EVERY_S * 1_000:
                return False
            self._round, self._changed, self._next_round_ms = self._new_round(), changed, 0
        remaining, self._round = self._round, None  # an exception ends the round
        until_s = self._monotonic() + BATCH_S
        for _ in remaining:
            if self._monotonic() >= until_s:
                self._round = remaining
                return True
        return False

    def _lost(self) -> None:
        self._round, self._next_round_ms = None, 0

    def _new_round(self) -> Iterator[None]:
        summaries = dict.fromkeys(SCHEDULED, Summary())
        next_round_ms = self._date_ms + int(ROUND_EVERY_S * 1_000)
        for bucket in configurations.buckets_with_reports(self._store):
            try:
                yield from self._most_urgent(bucket)
                for run_ms, kind, configuration, state in self._plan(self._store.metadata.bucket(bucket.name)):
                    next_round_ms = min(next_round_ms, run_ms)
                    due_ms = state.due_ms(configuration, self._date_ms, self._day_ms)
                    summaries[kind] = summaries[kind].including(due_ms, has_failed=bool(state.error))
            except NoSuchBucket:
                continue
            except InternalError:
                self._log.exception("reports.unreadable", extra={"bucket": bucket.name})  # the bucket is skipped
            yield
        status.save_summaries(self._store, summaries)
        self._next_round_ms = next_round_ms

    def _plan(self, bucket: Bucket) -> list[tuple[int, Kind, Configuration, Status]]:
        """Return the bucket's enabled and requested reports with the time of their next run, earliest first."""
        statuses, planned = Statuses(self._store, bucket), []
        for kind, configuration in runtime.paced(configurations.scheduled(bucket)):
            state = statuses.of(kind, configuration)
            run_ms = state.next_run_ms(configuration, self._date_ms, self._day_ms)
            if run_ms is not None:
                planned.append((run_ms, kind, configuration, state))
        return sorted(planned, key=lambda each: each[0])

    def _most_urgent(self, bucket: Bucket) -> Iterator[None]:
        for run_ms, kind, configuration, _ in self._plan(bucket)[:1]:
            if run_ms <= self._date_ms:
                yield from self._write(bucket, kind, configuration)

    def _write(self, bucket: Bucket, kind: Kind, configuration: Configuration) -> Iterator[None]:
        """Write one report and record the result. A report that fails must not keep the others from running."""

        def record(edit: Callable[[Status], Status]) -> Status:
            return status.change(self._store, bucket, kind, configuration, edit)

        started_ms, started_s = self._date_ms, self._monotonic()
        before = record(lambda old: replace(old, is_running=True))
        fields = {"bucket": bucket.name, "kind": kind.value, "id": configuration.id}
        try:
            run = Run(self._store, bucket, kind, configuration)
            yield from _WRITERS[kind](run)
        except Withdrawn, NoSuchBucket:
            after = before  # if the configuration was replaced, the report is still due
        except Exception as error:
            is_expected = isinstance(error, S3Error)
            reason = f"{error.code if isinstance(error, S3Error) else type(error).__name__}: {error}"[:ERROR_MAX]
            self._log.warning("reports.not_written", extra={**fields, "reason": reason}, exc_info=not is_expected)
            self.report.reports_failed += 1
            retry_ms = self._date_ms + int(pause_after(before.failures + 1, *RETRY_DAYS) * self._day_ms)
            after = replace(
                before, served=before.requests, error=reason, failures=before.failures + 1, retry_ms=retry_ms
            )
        else:
            self._log.info("reports.written", extra={**fields, "objects": run.objects})
            self.report.reports_written += 1
            after = Status(
                configuration.created_ms,
                served=before.requests,
                succeeded_ms=started_ms,
                duration_ms=int((self._monotonic() - started_s) * 1_000),
                objects=run.objects,
                location=f"s3://{run.destination.bucket}/{run.location}",
            )
        record(lambda old: replace(after, requests=old.requests, is_running=False))
