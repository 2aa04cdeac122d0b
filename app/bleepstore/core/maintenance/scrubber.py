"""The background task `verify`, which runs the scrub at a limited rate and keeps the record of damage current."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import suppress
from typing import Final, Unpack

from bleepstore import runtime
from bleepstore.core.background import BATCH_PAUSE_S, Background, Options, Step
from bleepstore.core.clock.moment import Moment
from bleepstore.core.integrity import damage
from bleepstore.core.integrity.damage import Record
from bleepstore.core.integrity.readers import STEP_BYTES
from bleepstore.core.integrity.schedule import CHECK_EVERY_S, TASK, Schedule
from bleepstore.core.leases import ExpiringLease
from bleepstore.core.maintenance.scrub import Scrub, ScrubReport, drop_resolved
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error

SAVE_EVERY_S: Final = 10.0
PAUSE_MAX_S: Final = 5.0  # a longer pause is split, so that the lease is renewed in time
ROW_COST_BYTES: Final = 16 << 10  # the rate also limits the number of rows, however small their data is


class Scrubber(Background):
    def __init__(self, store: Store, holder: str, schedule: Schedule, **options: Unpack[Options]) -> None:
        self.report = ScrubReport()
        options.setdefault("monotonic", store.monotonic)
        super().__init__(TASK, store, ExpiringLease(store, TASK, holder), self.report, **options)
        self.steps = [Step("scrub", self._step, CHECK_EVERY_S)]
        self._schedule = schedule
        self._thread = runtime.Threads(1)
        self._running: tuple[Scrub, Generator[None]] | None = None
        self._resume_s = self._save_s = self._recheck_s = 0.0

    def _step(self, _: Moment) -> bool:
        wait_s = self._resume_s - self._monotonic()
        if wait_s > 0:
            self._sleep(min(max(wait_s - BATCH_PAUSE_S, 0), PAUSE_MAX_S))
            return True
        has_more = False
        try:
            has_more = self._thread.offload(self._batch)
        finally:
            if not has_more:
                self._lost()
        return has_more

    def _batch(self) -> bool:
        began_s = self._monotonic()
        if began_s >= self._recheck_s:
            drop_resolved(self._store.metadata)
            self._recheck_s = began_s + CHECK_EVERY_S
        self._running = self._running or self._begin_if_due()
        if self._running is None:
            return False
        (scrub, steps), before_bytes = self._running, self.report.bytes_verified
        try:
            for count, _ in enumerate(steps, 1):
                cost_bytes = max(self.report.bytes_verified - before_bytes, count * ROW_COST_BYTES)
                if cost_bytes >= min(STEP_BYTES, self._schedule.bytes_per_s):
                    self._resume_s = began_s + cost_bytes / self._schedule.bytes_per_s
                    return began_s < self._save_s or self._save(scrub)
        except S3Error:
            with suppress(S3Error):  # an unavailable backend must not hide what was found on the others
                self._save(scrub)
            raise
        return False

    def _begin_if_due(self) -> tuple[Scrub, Generator[None]] | None:
        record = damage.read(self._store.metadata)
        if not self._schedule.is_due(self._store, record):
            return None
        scrub = Scrub(self._store, self.report, lambda _: None, record.cursor)
        scrub.save(lambda old: old._replace(cursor=scrub.cursor))
        return scrub, scrub.steps()

    def _save(self, scrub: Scrub) -> bool:
        """Save the cursor. Return False if another scrub, such as the command's, has made this one unnecessary."""

        def advanced(old: Record) -> Record:
            is_own = old.cursor is not None and old.cursor.scrub == scrub.cursor.scrub
            return old._replace(cursor=scrub.cursor) if is_own else old

        self._save_s = self._monotonic() + SAVE_EVERY_S
        return scrub.save(advanced).cursor == scrub.cursor

    def _lost(self) -> None:
        running, self._running = self._running, None
        if running is not None:
            running[1].close()
