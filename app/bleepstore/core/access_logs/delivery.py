"""Delivers access log records to their target buckets from the spool, a local directory in which they are queued.

One process delivers the records of the whole server: the process that holds the lock on the spool's `.lock` file. It
first stores a spool file's records as log objects, and then deletes the file. If the process is killed between these
two steps, the records are delivered twice.

If a target bucket does not accept records, delivery is retried for KEEP_S seconds or until the spool is full. After
that the records are dropped, counted and reported in the server's log. A delivery is not an S3 request, so it produces
no access log record of its own.
"""

from __future__ import annotations

import logging
import os
import secrets
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple, Unpack

from bleepstore import runtime
from bleepstore.core.access_logs import spool as spools
from bleepstore.core.access_logs.config import UNIQUE_LENGTH, acl_for, target_for
from bleepstore.core.access_logs.spool import Spool, SpooledRecord, SpoolFile
from bleepstore.core.background import Background, Options, Step
from bleepstore.core.clock.moment import Moment
from bleepstore.core.encryption.selection import choose_encryption
from bleepstore.core.leases import FileLease
from bleepstore.core.objects import write as objects
from bleepstore.core.objects.write import NewObject
from bleepstore.core.store import Store
from bleepstore.domain.config import access_logs
from bleepstore.domain.config.access_logs import Configuration, Source
from bleepstore.domain.errors import InternalError, S3Error
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.types import Attributes
from bleepstore.runtime.back_off import pause_after

NAME: Final = "access_logs"
KEEP_S: Final = 86_400.0
RETRY_MAX_S: Final = 3_600.0
BATCH_MAX_BYTES: Final = 8 << 20  # total size of the spool files that are read in one batch
CHECKS_PER_INTERVAL: Final = 20  # checks for new files per delivery interval
SETTLE_MAX_S: Final = 1.0  # all workers seal their files at the same time; wait for the slowest
ATTRIBUTES: Final = Attributes(headers=(("Content-Type", "text/plain"),))

_log = logging.getLogger("bleepstore.access_logs")


@dataclass(slots=True)
class DeliveryReport:
    """Running totals of delivered records and log objects."""

    records_delivered: int = 0
    objects_delivered: int = 0


class Group(NamedTuple):
    """The records that go into one log object.

    `configuration` is the source bucket's logging configuration, or None if this release cannot parse it.
    """

    source: Source
    configuration: Configuration | None
    records: list[SpooledRecord]


class Deliverer(Background):
    """The background task that delivers access logs. `keep_s` is how long undeliverable records are kept."""

    def __init__(self, store: Store, spool: Spool, *, keep_s: float = KEEP_S, **options: Unpack[Options]) -> None:
        self.report = DeliveryReport()
        every_s = spool.interval_s / CHECKS_PER_INTERVAL
        super().__init__(NAME, store, FileLease(spool.directory, every_s), self.report, **options)
        self._spool = spool
        self._keep_ms = int(keep_s * 1_000)
        self._to_retry: list[SpoolFile] = []  # files that remain in the current round of retries
        self._delivered_before = self._failed_rounds = 0
        if self._watch is not None:
            spool.count_lost = partial(self._watch.did, "records_dropped")
        self._settle_ms = int(min(SETTLE_MAX_S, every_s) * 1_000)
        self._retry = Step("kept", self._deliver_kept, spool.interval_s)
        self.steps = (Step("new", self._deliver_new, every_s), self._retry)

    def _current_moment(self) -> Moment:
        return Moment(int(self._monotonic() * 1_000), self._store.now_ms(), ())

    # Each step runs one batch and returns whether more work may remain.

    def _deliver_new(self, now: Moment) -> bool:
        files = [file for file in self._waiting() if not file.is_kept]
        if not files or 0 <= now.wall_ms - files[0].sealed_ms < self._settle_ms:
            return False
        batch = _first_batch(files)
        self._deliver(batch, now)
        return len(batch) < len(files)

    def _deliver_kept(self, now: Moment) -> bool:
        """Retry one batch of the records whose delivery failed, and return whether more batches remain.

        If a full pass over these records delivers none of them, the interval until the next pass is doubled.
        """
        if not self._to_retry:
            self._to_retry = [file for file in self._waiting() if file.is_kept]
            self._delivered_before = self.report.records_delivered
        batch = _first_batch(self._to_retry)
        if batch:
            self._deliver(batch, now)
            del self._to_retry[: len(batch)]
        if self._to_retry:
            return True
        delivered_nothing = bool(batch) and self.report.records_delivered == self._delivered_before
        self._failed_rounds = self._failed_rounds + 1 if delivered_nothing else 0
        interval_s = self._spool.interval_s
        self._retry.every_s = pause_after(self._failed_rounds, 2.0 * interval_s, RETRY_MAX_S) or interval_s
        return False

    def _waiting(self) -> list[SpoolFile]:
        return runtime.offload(spools.waiting_files, self._spool.directory)

    def _deliver(self, files: Sequence[SpoolFile], now: Moment) -> None:
        kept: list[SpooledRecord] = []
        for group in runtime.offload_scan(grouped, files):
            try:
                self._store_object(group)
            except (S3Error, OSError) as error:
                kept += self._retryable(group, now, error)
        if kept:
            runtime.offload(spools.keep, self._spool.directory, kept, files[0].sealed_ms)
        runtime.offload(_delete, files)

    def _store_object(self, group: Group) -> None:
        """Store a group of records as one log object.

        Raises: InvalidTargetBucketForLogging, InternalError, and any error of `put_object`.
        """
        store, (source, configuration, records) = self._store, group
        if configuration is None:
            raise InternalError("The bucket's logging configuration cannot be read.")
        target = target_for(store, source, configuration)
        unique = secrets.token_hex(UNIQUE_LENGTH // 2).upper()
        spec = choose_encryption(store, target, None)
        new = NewObject(
            target.name,
            access_logs.object_key(source, configuration, records[0].time_ms, store.now_ms(), unique),
            target.owner_id,
            ATTRIBUTES,
            acl=acl_for(target, configuration),
            data_key=None if spec is None else store.keys.make(spec),
        )
        objects.put_object(store, new, BytesPayload(_text(records)), None)
        self.report.objects_delivered += 1
        self.report.records_delivered += len(records)

    def _retryable(self, group: Group, now: Moment, error: Exception) -> list[SpooledRecord]:
        """Log a failed delivery and return the records to retry later. Records that are too old are dropped."""
        retryable = [record for record in group.records if now.wall_ms - record.time_ms < self._keep_ms]
        details = error.fields if isinstance(error, S3Error) else {}
        fields = {"bucket": group.source.bucket, "reason": str(error), **details}
        _log.warning(
            "access_logs.undeliverable", extra={**fields, "records": len(group.records), "kept": len(retryable)}
        )
        if len(retryable) < len(group.records):
            self._spool.lose(len(group.records) - len(retryable), f"{group.source.bucket}: {error}")
        return retryable


def grouped(files: Sequence[SpoolFile]) -> list[Group]:
    """Read the access log records in `files`, and split them into one group for each log object to be written.

    Within a group, records stay in the order in which they were written.
    """
    groups: dict[tuple[Source, int], Group] = {}
    configurations: dict[Source, Configuration | None] = {}
    for file in files:
        for record in spools.read(file.path):
            source = record.source
            if source not in configurations:
                configurations[source] = _configuration(source)
            configuration = configurations[source]
            day = 0 if configuration is None else access_logs.event_day(configuration, record.time_ms)
            groups.setdefault((source, day), Group(source, configuration, [])).records.append(record)
    return list(groups.values())


def _configuration(source: Source) -> Configuration | None:
    try:
        return access_logs.load(source.configuration)
    except ValueError, TypeError:
        return None  # written by a newer release


def _first_batch(files: Sequence[SpoolFile]) -> Sequence[SpoolFile]:
    """Return the leading files that fit into BATCH_MAX_BYTES. The first file is included even if it is larger."""
    size_bytes = 0
    for count, file in enumerate(files):
        size_bytes += file.size_bytes
        if count and size_bytes > BATCH_MAX_BYTES:
            return files[:count]
    return files[:]


def _text(records: Sequence[SpooledRecord]) -> bytes:
    return "".join([f"{record.line}\n" for record in records]).encode("ascii")


def _delete(files: Sequence[SpoolFile]) -> None:
    for file in files:
        with suppress(FileNotFoundError):
            os.unlink(file.path)
