"""Removes a trash's old entries, and in the end the trash itself. The lifecycle worker calls it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from bleepstore.core.feed.describe import op_id
from bleepstore.core.lifecycle.cursors import DISORDER_MAX_MS
from bleepstore.core.lifecycle.rules import LifecycleReport
from bleepstore.core.lookup import find_bucket
from bleepstore.core.store import Store
from bleepstore.core.trash import entries, successors
from bleepstore.core.trash.settings import Pair
from bleepstore.domain.config.names import TRASH
from bleepstore.domain.errors import BucketNotEmpty
from bleepstore.domain.trash import trash_in
from bleepstore.domain.types import Bucket, Version, VersionQuery
from bleepstore.metadata import properties

FIRST_PAGE_ROWS: Final = 8  # most rounds find that nothing is due
SMALL_TRASH_ROWS: Final = 1_000


def expire(store: Store, trash: Bucket, date_ms: int, cursor: int, report: LifecycleReport) -> Iterator[int]:
    """Remove the entries that are due at `date_ms`, in the order of their commits. Yield a cursor after each batch.

    The cursor is a sequence number up to which the trash has no entry, and will get none.
    """
    metadata, record = store.metadata, trash_in(trash)
    assert record is not None
    first = metadata.list_versions(VersionQuery(trash.name, limit=FIRST_PAGE_ROWS if cursor else SMALL_TRASH_ROWS))
    if not first.entries:
        _delete_unless_on(store, trash, record.bucket)
        return
    # A scan from the cursor may have to pass all other buckets' rows. A small trash shows where its own begin.
    at = cursor if first.is_truncated else min(each.sequence for each in first.entries) - 1
    due_ms, limit, has_skipped = date_ms - record.keep_s * 1_000, FIRST_PAGE_ROWS, False
    while (page := metadata.written_after(trash, at, limit)).up_to != at:
        due: list[Version] = []
        has_ended = False
        for row in page.versions:
            # Commits can be out of order, but no earlier number is still to come once a row has this age.
            if not has_skipped and row.modified_ms < date_ms - DISORDER_MAX_MS:
                cursor = row.sequence - 1
            if row.modified_ms <= due_ms:
                due.append(row)
                continue
            has_skipped = True
            # A row that was written while the clock was ahead must not hold up those that follow it.
            if has_ended := due_ms + DISORDER_MAX_MS < row.modified_ms <= store.now_ms() + DISORDER_MAX_MS:
                break
        if due and _is_paused(store, trash, record.bucket):
            return
        entries.remove_rows(store, trash, due)
        entries.audit(store, trash, due, "lifecycle")
        report.trash_expired += len(due)
        yield cursor
        if has_ended:
            return
        at, limit = page.up_to, entries.REMOVALS_MAX


def _delete_unless_on(store: Store, trash: Bucket, name: str) -> None:
    bucket = find_bucket(store.metadata, name)
    trash = store.metadata.bucket(trash.name)  # read second, because DeleteBucket records a successor first
    if Pair(name, bucket, trash).setting is None and not successors.are_awaited(trash, bucket):
        with suppress(BucketNotEmpty):
            store.metadata.delete_bucket(trash.name, op_id(store, trash, operation=TRASH), store.now_ms())


def _is_paused(store: Store, trash: Bucket, name: str) -> bool:
    """Return whether the trash's time has changed, or a job reads it."""
    now = store.metadata.bucket(trash.name)
    running = properties.HISTORY_JOBS.as_json().read(store.metadata).values()
    return (now.id, now.generation) != (trash.id, trash.generation) or name in running
