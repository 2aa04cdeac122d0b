"""Aborts stale multipart uploads, and removes the expired tombstones of garbage-collected ("condemned") blobs."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import islice

from bleepstore.core import iterate, object_log
from bleepstore.core.clock.moment import Moment
from bleepstore.core.clock.store_clock import LAG_MAX_MS
from bleepstore.core.feed.describe import op_id
from bleepstore.core.gc.delete_guard import DeleteGuard
from bleepstore.core.gc.garbage import BATCH_ROWS_MAX, has_parts_on, rows_older_than
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.lifecycle.rules import upload_expiration
from bleepstore.core.store import Store
from bleepstore.domain.errors import InternalError, NoSuchBucket, NoSuchUpload
from bleepstore.domain.object_records import ABORT, ObjectRecord
from bleepstore.domain.types import Upload

UPLOADS_MAX = 100  # in one batch
BATCH_MAX_S = 0.020


class Expiry:
    """Aborts stale multipart uploads, and removes the expired tombstones of garbage-collected blobs.

    It works in batches, and counts the aborted uploads and removed tombstones in `report`. Use an instance from one
    thread or greenlet at a time.
    """

    def __init__(
        self, store: Store, guard: DeleteGuard, report: SweepReport, *, monotonic: Callable[[], float]
    ) -> None:
        self._store = store
        self._guard = guard
        self._report = report
        self._monotonic = monotonic
        self._unvisited: Iterator[Upload | None] | None = None  # the rest of the current pass over all uploads

    def expire_uploads(self, now: Moment) -> bool:
        """Abort one batch of stale multipart uploads, and return whether more may remain.

        The parts of the aborted uploads are left for garbage collection.
        """
        deadline_s, expiry_s = self._monotonic() + BATCH_MAX_S, self._store.limits.upload_expiry_s
        unvisited, self._unvisited = self._unvisited, None  # an error ends the pass
        if unvisited is None:
            if not rows_older_than(self._store.metadata.stale_uploads, now, expiry_s, 1):
                return False
            unvisited = self._uploads()  # not oldest first, because any number of the oldest may have to stay
        before_ms, blocked, has_more = now.before(expiry_s), self._guard.blocked(), False
        for upload in islice(unvisited, UPLOADS_MAX):
            has_more = True
            if upload is not None and (upload.created_ms < before_ms or now.is_past(upload.created_ms, expiry_s)):
                with suppress(NoSuchUpload, NoSuchBucket):  # completed, aborted or deleted since it was listed
                    self._expire(upload, now, blocked)
            if self._monotonic() > deadline_s:
                break
        self._unvisited = unvisited if has_more else None
        return has_more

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

    def _uploads(self) -> Iterator[Upload | None]:
        """Yield every unfinished upload, and None after each bucket, so that a batch also ends among empty buckets."""
        for name in iterate.bucket_names(self._store.metadata):
            with suppress(NoSuchBucket):
                yield from iterate.uploads_of(self._store.metadata, name)
            yield None

    def _expire(self, upload: Upload, now: Moment, blocked: set[str]) -> None:
        """Abort a stale upload, unless a rule keeps it or it has parts on a backend where deletes are `blocked`."""
        if self._is_kept_by_rule(upload, now) or (blocked and has_parts_on(self._store, upload.upload_id, blocked)):
            return
        # Cap the timestamp. If this machine's clock is ahead of the others, an uncapped timestamp would delay the
        # deletion of the upload's parts.
        now_ms = min(self._store.now_ms(), now.wall_ms + LAG_MAX_MS)
        operation = op_id(self._store, upload.bucket, upload_id=upload.upload_id)
        self._store.metadata.abort_upload(upload.bucket, upload.key, upload.upload_id, operation, now_ms)
        self._report.uploads_expired += 1
        object_log.audit(self._store, ABORT, "AbortMultipartUpload", upload.bucket, [ObjectRecord(upload.key)], "sweep")

    def _is_kept_by_rule(self, upload: Upload, now: Moment) -> bool:
        bucket = self._store.metadata.bucket(upload.bucket)
        try:
            verdict = upload_expiration(self._store, bucket, upload)
        except InternalError:  # rules that cannot be read may promise more time
            return True
        return verdict is not None and verdict.due_ms > now.date_ms
