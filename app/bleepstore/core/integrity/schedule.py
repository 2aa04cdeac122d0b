"""When the background scrub is due. A worker imports the scrub, and competes for its lease, only once it has work."""

from __future__ import annotations

from contextlib import suppress
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.core.integrity import damage
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error

TASK: Final = "verify"  # the erasure backend's task has the name "scrub"
CHECK_EVERY_S: Final = 60.0
DAY_MS: Final = 86_400_000


class Schedule(NamedTuple):
    every_days: int  # 0 disables the scrub
    bytes_per_s: int

    def is_due(self, store: Store, record: damage.Record) -> bool:
        """Return whether a scrub is due. The first interval starts when the oldest version's bucket was created."""
        if not self.every_days:
            return False
        if record.cursor is not None:
            return True
        since_ms = record.finished_ms
        if since_ms is None:
            oldest = store.metadata.scan_versions(0, 1)
            if not oldest:
                return False
            since_ms = store.metadata.bucket(oldest[0].bucket).created_ms
        return abs(store.date_ms() - since_ms) >= self.every_days * DAY_MS  # a wrong date must not postpone it for long

    def wait_for_work(self, store: Store) -> None:
        has_work = False
        while not has_work:
            runtime.sleep(CHECK_EVERY_S)
            with suppress(S3Error):  # the metadata may be unavailable
                record = damage.read(store.metadata)
                has_work = bool(record.findings) or self.is_due(store, record)
