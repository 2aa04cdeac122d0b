"""When the next scheduled backup or safety copy is due, and how the last one went. A system property records this.

Intervals are measured in steady time (core/clock/store_clock.py), which no wall clock affects.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from bleepstore.config import Config
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.metadata import properties
from bleepstore.metadata.system_property import Property
from bleepstore.runtime.back_off import pause_after

RETRY_FIRST_S: Final = 60
RETRY_MAX_S: Final = 3_600


class Record(NamedTuple):
    repository: str = ""
    since_ms: int = 0  # the steady time of the last success or, before that, of the first attempt
    succeeded_ms: int = 0  # the wall-clock time of the last success, for display; 0 if there was none
    attempts: int = 0  # since the last success; they are counted as they begin, because they may be killed
    attempted_ms: int = 0  # the steady time at which the last attempt began or failed
    error: str = ""  # the reason for the last failure, until the next success

    def age_s(self, steady_ms: int) -> float:
        return _seconds_between(self.since_ms, steady_ms) if self.since_ms else 0.0


class Schedule(NamedTuple):
    """Every method can raise the metadata's errors. A change of `repository` starts the schedule afresh."""

    name: str
    stored: Property[Record]
    every_s: int
    repository: str = ""

    def is_on_hold(self, store: Store) -> bool:
        """Return whether runs wait for `confirm-restore`. Safety copies stay on this machine, and never do."""
        return bool(self.repository and store.mode.refusal(Effect.SEND))

    def read(self, store: Store) -> Record:
        return self._own(self.stored.read(store.metadata))

    def is_due(self, record: Record, steady_ms: int) -> bool:
        if record.attempts:
            return _seconds_between(record.attempted_ms, steady_ms) >= self.retry_s(record)
        return not record.succeeded_ms or record.age_s(steady_ms) >= self.every_s

    def is_overdue(self, record: Record, steady_ms: int) -> bool:
        """Return whether a whole run has been missed, by the same rule as the alert's."""
        return record.age_s(steady_ms) > 2 * self.every_s + RETRY_MAX_S

    def retry_s(self, record: Record) -> int:
        return min(pause_after(record.attempts, RETRY_FIRST_S, RETRY_MAX_S), self.every_s)

    def begin(self, store: Store) -> Record:
        return self._update(
            store,
            lambda old, now_ms: old._replace(
                since_ms=old.since_ms or now_ms, attempts=old.attempts + 1, attempted_ms=now_ms
            ),
        )

    def fail(self, store: Store, error: str) -> Record:
        return self._update(store, lambda old, now_ms: old._replace(attempted_ms=now_ms, error=error))

    def succeed(self, store: Store) -> Record:
        return self._update(store, lambda _, now_ms: Record(self.repository, now_ms, store.now_ms()))

    def _update(self, store: Store, edit: Callable[[Record, int], Record]) -> Record:
        steady_ms = StoreClock(store).read().steady_ms
        return self.stored.update(store.metadata, lambda old: edit(self._own(old), steady_ms))

    def _own(self, record: Record) -> Record:
        return record if record.repository == self.repository else Record(self.repository)


def of_backups(config: Config) -> Schedule:
    stored = properties.BACKUP_SCHEDULE.as_record(Record())
    return Schedule("backup", stored, config.backup.every_s, config.backup.repository.rstrip("/"))


def of_safety_copies(config: Config) -> Schedule:
    stored = properties.SAFETY_COPY_SCHEDULE.as_record(Record())
    return Schedule("safety_copy", stored, config.backup.safety_copy_every_s)


def _seconds_between(then_ms: int, now_ms: int) -> float:
    return abs(now_ms - then_ms) / 1_000  # a time in the future must not postpone the work for long
