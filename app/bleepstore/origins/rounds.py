"""One round of work on an attached bucket. It reports its progress, and stops when a later round has begun."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final, Literal

from bleepstore.core.durable_jobs.rounds import Round, Superseded
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config.names import ORIGIN, ORIGIN_FINDINGS, ORIGIN_WRITES
from bleepstore.domain.config.origins import Attachment, Findings, Writes, attachment_of, findings_of, writes_of
from bleepstore.domain.errors import ConditionalRequestConflict
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Bucket
from bleepstore.metadata.base import attempts_at
from bleepstore.origins import status
from bleepstore.origins.status import Status

PROGRESS_EVERY_S: Final = 0.5


class OriginRound(Round[Status]):
    """A round on one bucket. Every method raises Superseded or NoSuchBucket once the round must stop."""

    attachment: Attachment

    def __init__(self, store: Store, bucket: Bucket) -> None:
        self.bucket = bucket
        super().__init__(store, lambda old: old._replace(round=old.round + 1, activity="starting", done=0, total=0))
        self._reported_s = store.monotonic()
        self.confirm()

    @property
    def status(self) -> Status:
        return self.stored

    def confirm(self) -> Bucket:
        """Check that this is still the newest round, and return the current bucket for the guards of its next commits.

        The bucket is read before the round's number is checked. If a later round changes the bucket, those guards
        therefore fail.
        """
        self.store.mode.admit(Effect.CHANGE)
        bucket = self.store.metadata.bucket(self.bucket.name)
        attachment = attachment_of(bucket)
        if attachment is None or bucket.id != self.bucket.id:
            raise Superseded
        self._if_current(status.read(self.store, bucket))
        self.bucket = bucket
        self.attachment = attachment
        return bucket

    def progress(self, activity: str, done: int, total: int = 0) -> None:
        if self.store.monotonic() - self._reported_s >= PROGRESS_EVERY_S:
            self._reported_s = self.store.monotonic()
            self.record(lambda old: old._replace(activity=activity, done=done, total=total))

    @contextmanager
    def recording(self, field: Literal["scan_error", "copy_error"]) -> Iterator[None]:
        """If the `with` block raises, store the reason in this field of the status."""
        try:
            yield
        except Exception as error:
            reason: dict[str, Any] = {field: status.reason_of(error)}
            self.record(lambda old: old._replace(**reason))
            raise

    def amend(self, edit: Callable[[Attachment], Attachment]) -> None:
        """Edit the bucket's `origin` document. This gives the bucket a new generation even if nothing changes."""
        for _ in attempts_at("the bucket's origin"):
            bucket = self.confirm()
            amended = edit(self.attachment)
            with suppress(ConditionalRequestConflict):
                self.store.metadata.put_document(bucket.name, ORIGIN, amended.dump(), new_op_id(), bucket.generation)
                self.attachment = amended
                return

    def note(self, **changes: Any) -> None:
        """Update fields of the bucket's `Findings` document."""
        self._note(ORIGIN_FINDINGS, findings_of, changes)

    def note_writes(self, **changes: Any) -> None:
        self._note(ORIGIN_WRITES, writes_of, changes)

    def _note(self, kind: str, read: Callable[[Bucket], Findings | Writes], changes: dict[str, Any]) -> None:
        for _ in attempts_at("the bucket's origin"):
            bucket = self.confirm()
            old = read(bucket)
            new = old._replace(**changes)
            if new == old:
                return
            with suppress(ConditionalRequestConflict):
                self.store.metadata.put_document(bucket.name, kind, new.dump(), new_op_id(), bucket.generation)
                return

    def _change(self, edit: Callable[[Status], Status]) -> Status:
        return status.change(self.store, self.bucket, edit)

    def _waits_for_cold_tier(self, reason: str) -> None:
        self.record(lambda old: old._replace(activity="waiting for the cold tier", done=0, total=0))
