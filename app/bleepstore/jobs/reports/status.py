"""The state of each report's schedule, and the result of its last run.

The state changes with every run, so it is kept in system properties and not in the bucket's documents:

    reports/bucket/NAME    {"inventory/ID": Status, …}
    reports/summary        {"inventory": Summary, …}, for the metrics
    reports/changed        a random word that changes whenever the runner has to look at the buckets again
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from bleepstore.core.store import Store
from bleepstore.domain.config import reports
from bleepstore.domain.config.reports import Configuration, Kind
from bleepstore.domain.errors import OperationAborted
from bleepstore.domain.serialize import from_plain, to_plain
from bleepstore.domain.types import Bucket
from bleepstore.metadata import properties

ERROR_MAX: Final = 300  # characters

_STATUSES: Final = properties.REPORTS.as_json()
_SUMMARY: Final = properties.REPORTS_SUMMARY.as_json()
_DAY_MS: Final = 86_400_000


@dataclass(frozen=True, slots=True)
class Status:
    """The state of one configuration's reports. All times are the store's date.

    `created_ms` identifies the configuration, so a new one with the same id and bucket name gets a fresh state.
    """

    created_ms: int
    requests: int = 0  # how often an operator has asked for a run
    served: int = 0  # the value of `requests` at the start of the last finished run
    is_running: bool = False  # stays set if the run is killed, until it has been repeated
    succeeded_ms: int | None = None  # the start of the last successful run, which the next three fields describe
    duration_ms: int = 0
    objects: int = 0
    location: str = ""
    error: str = ""  # why the last run failed
    failures: int = 0  # in a row
    retry_ms: int = 0

    def due_ms(self, configuration: Configuration, date_ms: int, day_ms: int) -> int | None:
        """Return when the next scheduled report is due, or None if the configuration is disabled."""
        if not configuration.is_enabled:
            return None
        if (self.succeeded_ms or self.created_ms) > date_ms + _DAY_MS:  # the store's clock has been set back
            return date_ms
        return configuration.due_ms(self.succeeded_ms, day_ms)

    def next_run_ms(self, configuration: Configuration, date_ms: int, day_ms: int) -> int | None:
        """Return when the runner should start the report, taking requests and the wait after a failure into account."""
        if self.requests > self.served:
            return 0
        due_ms = self.due_ms(configuration, date_ms, day_ms)
        return due_ms if due_ms is None or self.retry_ms > date_ms + _DAY_MS else max(due_ms, self.retry_ms)


@dataclass(frozen=True, slots=True)
class Summary:
    """The enabled reports of one kind: how many failed in their last run, and when the earliest is or was due."""

    failed: int = 0
    due_ms: int | None = None

    def including(self, due_ms: int | None, *, has_failed: bool) -> Summary:
        """Return the summary with one more report. A disabled report, whose `due_ms` is None, changes nothing."""
        if due_ms is None:
            return self
        return Summary(self.failed + has_failed, due_ms if self.due_ms is None else min(due_ms, self.due_ms))


class Statuses:
    """The states of one bucket's reports, as they were when the instance was created."""

    def __init__(self, store: Store, bucket: Bucket) -> None:
        self._records = _STATUSES.of(bucket.name).read(store.metadata)

    def of(self, kind: Kind, configuration: Configuration) -> Status:
        return _status(self._records, kind, configuration)


def change(
    store: Store, bucket: Bucket, kind: Kind, configuration: Configuration, edit: Callable[[Status], Status]
) -> Status:
    """Change the state of one report, and drop those of deleted configurations. Raises: OperationAborted."""
    new = Status(configuration.created_ms)

    def edited(old: dict[str, Any]) -> dict[str, Any]:
        nonlocal new
        documents = store.metadata.bucket(bucket.name).documents  # read second, so that it covers every record
        names = {f"{of}/{each.id}" for of in reports.SCHEDULED for each in reports.load(documents.get(of, "[]"))}
        new = edit(_status(old, kind, configuration))
        records = old | {f"{kind}/{configuration.id}": to_plain(new)}
        return {name: records[name] for name in records if name in names}

    _STATUSES.of(bucket.name).update(store.metadata, edited, OperationAborted())
    return new


def wake_runner(store: Store) -> None:
    properties.REPORTS_CHANGED.offer(store.metadata, secrets.token_hex(8))


def summaries(store: Store) -> dict[Kind, Summary]:
    records = _SUMMARY.read(store.metadata)
    return {kind: from_plain(Summary, records.get(kind, {})) for kind in reports.SCHEDULED}


def save_summaries(store: Store, new: Mapping[Kind, Summary]) -> None:
    _SUMMARY.update(store.metadata, lambda _: to_plain(new))


def _status(records: Mapping[str, Any], kind: Kind, configuration: Configuration) -> Status:
    record = records.get(f"{kind}/{configuration.id}")
    if record is None or record["created_ms"] != configuration.created_ms:
        return Status(configuration.created_ms)
    found: Status = from_plain(Status, record)
    return found
