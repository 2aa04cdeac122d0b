"""Aborts stale multipart uploads, and removes the expired tombstones of garbage-collected ("condemned") blobs."""

from __future__ import annotations

import time
from collections.abc import Callable

from bleepstore.core.clock.moment import Moment
from bleepstore.core.clock.store_clock import LAG_MAX_MS
from bleepstore.core.feed.describe import op_id
from bleepstore.core.gc.delete_guard import DeleteGuard
from bleepstore.core.gc.garbage import BATCH_ROWS_MAX, has_parts_on, rows_older_than
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.store import Store
from bleepstore.domain.errors import NoSuchBucket, NoSuchUpload

UPLOADS_MAX = 100  # in one batch
BATCH_MAX_S = 0.020


class Expiry:
    """Aborts stale multipart uploads, and removes the expired tombstones of garbage-collected blobs.

    It works in batches, and counts the aborted uploads and removed tombstones in `report`. Use an instance from one
    thread or greenlet at a time.
    """

    def __init__(
        self,
        store: Store,
        guard: DeleteGuard,
        report: SweepReport,
        *,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._store = store
        self._guard = guard
        self._report = report
        self._monotonic = monotonic
        self._kept: set[str] = set()  # stale uploads with parts on a backend where deletes are blocked

    def expire_uploads(self, now: Moment) -> bool:
        """Abort one batch of stale multipart uploads, and return whether more may remain.

        The parts of the aborted uploads are left for garbage collection.
        """
        deadline_s = self._monotonic() + BATCH_MAX_S
        limit = UPLOADS_MAX + len(self._kept)
        stale = rows_older_than(self._store.metadata.stale_uploads, now, self._store.limits.upload_expiry_s, limit)
        blocked = self._guard.blocked() if stale else set()
        expired, kept = 0, len(self._kept)
        for upload in stale:
            if upload.upload_id in self._kept:
                continue
            if blocked and has_parts_on(self._store, upload.upload_id, blocked):
                self._kept.add(upload.upload_id)
                continue
            # Cap the timestamp. If this machine's clock is ahead of the others, an uncapped timestamp would delay the
            # deletion of the upload's parts.
            now_ms = min(self._store.now_ms(), now.wall_ms + LAG_MAX_MS)
            try:
                operation = op_id(self._store, upload.bucket, upload_id=upload.upload_id)
                self._store.metadata.abort_upload(upload.bucket, upload.key, upload.upload_id, operation, now_ms)
            except (NoSuchUpload, NoSuchBucket):
                continue  # completed, aborted or deleted since it was listed
            expired += 1
            self._report.uploads_expired += 1
            if self._monotonic() > deadline_s:
                break
        if expired or len(self._kept) > kept:
            return True
        self._kept.clear()
        return False

    def expire_condemned(self, now: Moment) -> bool:
        """Remove one batch of expired blob tombstones, and return whether more may remain.

        Before the garbage collector deletes a blob, it writes a tombstone: a record that marks the blob as condemned.
        This stops requests in progress from committing an object that refers to the blob. The tombstone expires when
        all those requests must have ended.
        """
        before_ms = now.steady_ms - self._store.limits.condemned_keep_s * 1_000
        expired = self._store.metadata.expire_condemned(before_ms, BATCH_ROWS_MAX)
        self._report.condemned_expired += expired
        return expired == BATCH_ROWS_MAX
