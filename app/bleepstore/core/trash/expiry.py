"""Removes a trash's old entries, and in the end the trash itself. The lifecycle worker calls it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from bleepstore.core.feed.describe import op_id
from bleepstore.core.lifecycle.cursors import DISORDER_MAX_MS
from bleepstore.core.lifecycle.rules import LifecycleReport
from bleepstore.core.store import Store
from bleepstore.core.trash import entries
from bleepstore.core.trash.settings import Pair, bucket_or_none
from bleepstore.domain.config.names import TRASH
from bleepstore.domain.errors import BucketNotEmpty
from bleepstore.domain.trash import trash_in
from bleepstore.domain.types import Bucket, Version, VersionQuery
from bleepstore.metadata import properties


def expire(store: Store, trash: Bucket, date_ms: int, cursor: int, report: LifecycleReport) -> Iterator[int]:
    """Remove the entries that are due at `date_ms`, in the order of their commits. Yield a cursor after each batch.

    The cursor is a sequence number up to which the trash has no entry, and will get none.
    """
    metadata, record = store.metadata, trash_in(trash)
    assert record is not None
    due_ms = date_ms - record.keep_s * 1_000
    if not metadata.list_versions(VersionQuery(trash.name, limit=1), brief=True).entries:
        if Pair(record.bucket, bucket_or_none(metadata, record.bucket), trash).setting is None:
            with suppress(BucketNotEmpty):
                metadata.delete_bucket(trash.name, op_id(store, trash, operation=TRASH), store.now_ms())
        return
    at, has_skipped = cursor, False
    while (page := metadata.written_after(trash, at, entries.REMOVALS_MAX)).up_to != at:
        if _is_paused(store, trash, record.bucket):
            return
        due: list[Version] = []
        has_ended = False
        for row in page.versions:
            if row.modified_ms <= due_ms:
                due.append(row)
                cursor = cursor if has_skipped else row.sequence
                continue
            # Commits can be out of order, but no earlier number is still to come once a row has this age.
            if not has_skipped and row.modified_ms < date_ms - DISORDER_MAX_MS:
                cursor = row.sequence - 1
            has_skipped = True
            # A row that was written while the clock was ahead must not hold up those that follow it.
            if has_ended := due_ms + DISORDER_MAX_MS < row.modified_ms <= store.now_ms() + DISORDER_MAX_MS:
                break
        entries.remove_rows(store, trash, due)
        entries.audit(store, trash, due, "lifecycle")
        report.trash_expired += len(due)
        yield cursor
        if has_ended:
            return
        at = page.up_to


def _is_paused(store: Store, trash: Bucket, name: str) -> bool:
    """Return whether the trash's time has changed, or a job reads it."""
    now = store.metadata.bucket(trash.name)
    running = properties.HISTORY_JOBS.as_json().read(store.metadata).values()
    return (now.id, now.generation) != (trash.id, trash.generation) or name in running
