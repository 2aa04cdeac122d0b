"""A `local` or `erasure` backend whose missing blobs are read from the cold tier."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from itertools import islice
from logging import getLogger
from typing import Final

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.config.paths.description import describe_locations
from bleepstore.core.mode import AWAITS_REBUILD, FENCED, UNREAD, Mode
from bleepstore.core.objects.read import chunks
from bleepstore.domain.errors import BlobMissing, InternalError, S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef, Body, FileSpan, Health
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import MAIN, BlobInfo, BlobWriter, PlaceGone, Wrapper, name_in
from bleepstore.storage.local import files
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.tiering.acknowledgement import await_cold
from bleepstore.tiering.cold import ColdTier, reason_of
from bleepstore.tiering.hot import HotTier
from bleepstore.tiering.log import PAGE_ROWS, Blob, CommitLog
from bleepstore.tiering.refills import Refills

EVICTION_WAIT_MAX_S: Final = 5.0
EVICTION_POLL_S: Final = 0.01
SAVE_READS_EVERY_S: Final = 2.0

_log = getLogger("bleepstore.tier")


class TwoTiers(Wrapper):
    """A backend that writes to the hot tier, and reads from the cold tier when a blob is not hot.

    The ownership marker, the health check and `scan` use only the hot tier, so they never wait for the storage service.

    `log` is None while a backup is being restored, because the metadata comes last.
    """

    def __init__(self, config: Config, cold: RemoteStorage, hot: HotTier) -> None:
        super().__init__(hot.storage)
        self.has_checksums = False  # even a pool may pass on damaged bytes of the cold tier
        self.settings = config.storage.tiered
        database = config.metadata.path or f"the cluster of {config.cluster.node_id}"
        self.seen_as = f"{database} on {socket.gethostname()}"  # in the errors that other servers show
        self.hot = hot
        self.cold = ColdTier(cold, describe_locations(config)["cold_tier"])
        self.log: CommitLog | None = None
        self.refills = False  # only workers refill, so that a backup or fsck does not displace what clients read
        self._refills = Refills(hot, self.cold)
        self._is_open = False
        self._has_timeline = False  # remembered, because every request asks
        self._is_known = False  # whether the store has stopped waiting to read its cold tier; remembered too

    def open(self) -> None:
        self._below.open()
        self._is_open = True

    def close(self) -> None:
        self._is_open = False
        self._below.close()

    def is_current(self) -> bool:
        return self._below.is_current()

    def check(self) -> Health:
        return Health(ok=False, detail=UNREAD.message) if self.is_unread() else self._below.check()

    def start_serving(self) -> None:
        def save_reads() -> None:
            while True:
                time.sleep(SAVE_READS_EVERY_S)
                self.hot.save_reads()

        self.refills = True
        runtime.start_thread(save_reads)

    def acknowledge(self) -> None:
        if log := self._confirming_log():
            await_cold(log, self.settings.ack_timeout_s)

    def begin_write(self, bucket: str | None, key: str | None) -> Callable[[], None]:
        log = self._confirming_log()
        if log is None:
            return self.acknowledge
        before = log.last_commit()

        def acknowledge() -> None:
            self.acknowledge()
            if log.has_lost_since(before, bucket, key):  # the high-water mark passes lost blobs too
                raise ServiceUnavailable(
                    "The cold tier cannot confirm this write, because stored data was lost. Please upload it again."
                )

        return acknowledge

    def report_states(self, mode: Mode, metadata: MetadataStore) -> None:
        """Tell the store's mode how to find out whether the cold tier is unread, or belongs to another store."""

        def awaits_rebuild() -> bool:
            # Buckets and users prove nothing: before 0.29, a state file made them while the cold tier was away.
            return self._is_fenced_from_start() and not runtime.offload_scan(metadata.usage, 0).versions

        mode.watch(UNREAD, self.is_unread)
        mode.watch(AWAITS_REBUILD, awaits_rebuild)
        mode.watch(FENCED, self._is_fenced)

    def is_unread(self) -> bool:
        """Return whether this is a new store that has yet to read its cold tier. Raises: S3Error."""
        if not self._is_known and self.log is not None:
            self._is_known = not self.log.awaits_first_read()
            return not self._is_known
        return False

    def _is_fenced(self) -> bool | str:
        """A store also counts as fenced until it has read its cold tier, because that read may set the fence."""
        try:
            if self.is_unread():
                return UNREAD.message
            log = self._active_log()
            return log is not None and log.is_fenced()
        except S3Error as error:  # in doubt, change nothing
            return error.message

    def _is_fenced_from_start(self) -> bool:
        if self._has_timeline:
            return False
        log = self._active_log()
        if log is None:
            return False
        self._has_timeline = bool(log.recent_state().timeline)
        return not self._has_timeline and log.is_fenced()

    def create(self, size_hint: int | None = None) -> BlobWriter:
        log = self._active_log()
        if log is None:
            return self._below.create(size_hint)
        log.require_capacity()
        until_s = time.monotonic() + EVICTION_WAIT_MAX_S
        while self.hot.used_bytes >= self.hot.max_bytes:
            if time.monotonic() > until_s:
                raise SlowDown(
                    "The hot tier is full of data that the cold tier lacks. Please reduce your request rate."
                )
            runtime.sleep(EVICTION_POLL_S)
        return self.hot.create(size_hint)

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        """Write directly to the cold tier, because a backup may be much larger than the hot one."""
        return self.cold.storage.restore(ref, size_hint)

    def threads_for(self, ref: BlobRef) -> runtime.Threads:
        if not self.hot.seems_to_have(ref):
            return self.cold.threads
        self._note_read(ref)
        return self.threads

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        body = self._below.read_at_once(ref, start, length)
        if body is None:
            return None
        self._note_read(ref)
        return body if isinstance(body, bytes | FileSpan) else self._outlasting_eviction(body, ref, start, length)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        try:
            return self._read_hot(ref, start, length)
        except (InternalError, ServiceUnavailable) as error:
            if not self._is_open or isinstance(error, PlaceGone):
                raise  # the ownership check must see the state of the disks, not of the cold tier
            with suppress(BlobMissing):
                return self._read_cold(ref, start, length, refills=self.refills and isinstance(error, BlobMissing))
            raise

    def delete(self, ref: BlobRef) -> None:
        self.delete_many([ref])

    def delete_many(self, refs: Sequence[BlobRef]) -> None:
        """Remove the hot copies, unless the shipper still needs them. The compactor deletes the cold copies."""
        found = self._blobs(refs)
        if unlisted := sorted(set(refs) - {blob.ref for blob in found}):
            self._below.delete_many(unlisted)
        with files.as_s3_errors():
            self.hot.remove([blob for blob in found if blob.is_shipped])

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        return self._without_dropped(self._below.scan(before_ms))

    def scan_roughly(self, before_ms: int) -> Iterator[BlobInfo]:
        return self._without_dropped(self._below.scan_roughly(before_ms))

    def fetch(self, blob: Blob, *, repairs: bool = False) -> None:
        self._refills.fetch(blob, repairs=repairs)

    def is_hot(self, ref: BlobRef) -> bool:
        return name_in(ref) == MAIN and self._active_log() is not None and self.hot.has(ref)

    def evicted(self, refs: Sequence[BlobRef]) -> set[BlobRef]:
        return self.hot.evicted(refs) if refs and self._active_log() else set()

    def read_hot(self, ref: BlobRef) -> Body | None:
        if not self._is_open:
            raise ServiceUnavailable("The hot tier is not available.")
        try:
            return self._below.read(ref)
        except BlobMissing:
            found = self._blobs([ref])
            if not (found and self._is_cold(found[0])):
                raise
        return None

    def repair(self, ref: BlobRef) -> bool:
        try:
            return self.cold.threads.offload(lambda: self.is_hot(ref) and self.refetch(ref))
        except (S3Error, OSError) as error:  # the caller reports the damage
            _log.warning("tier.repair_failed", extra={"blob": ref, "reason": reason_of(error)})
            return False

    def refetch(self, ref: BlobRef) -> bool:
        found = [blob for blob in self._blobs([ref]) if not blob.is_dropped]
        try:
            for blob in found:
                self._refills.repair(blob)
        except InternalError as error:
            self._require_own_tier()
            _log.warning("tier.repair_failed", extra={"blob": ref, "reason": reason_of(error)})
            return False
        return bool(found)

    def _is_cold(self, blob: Blob) -> bool:
        return not blob.is_lost and (blob.is_shipped or self.cold.has_blob(blob, reads=False))

    def _read_hot(self, ref: BlobRef, start: int, length: int | None) -> Body:
        source = self.hot if self._is_open and self._active_log() else self._below
        body = source.read(ref, start, length)
        self._note_read(ref)
        return body if isinstance(body, bytes | FileSpan) else self._outlasting_eviction(body, ref, start, length)

    def _outlasting_eviction(
        self, body: Iterator[bytes], ref: BlobRef, start: int, length: int | None
    ) -> Iterator[bytes]:
        """Yield a hot blob's chunks, and continue from the cold tier if the blob is evicted during the read.

        That can happen in a cluster, because a pool's reader holds no file open.
        """
        done_bytes = 0
        try:
            for chunk in body:
                done_bytes += len(chunk)
                yield chunk
        except InternalError, ServiceUnavailable:
            rest = start + done_bytes, None if length is None else length - done_bytes
            with suppress(BlobMissing), closing(chunks(self._read_cold(ref, *rest, refills=False))) as cold:
                yield from cold
                return
            raise

    def _read_cold(self, ref: BlobRef, start: int, length: int | None, *, refills: bool) -> Body:
        log = self._active_log()
        if log is None:
            return self.cold.storage.read(ref, start, length)
        found = log.blobs([ref])
        if not found:
            raise BlobMissing
        if refills and self._refills.refill(found[0]):
            with suppress(S3Error):
                return self._read_hot(ref, start, length)
        try:
            return self._refills.read(found[0], start, length)
        except BlobMissing:
            self._require_own_tier()
            raise

    def _require_own_tier(self) -> None:
        """Raise ServiceUnavailable if the cold tier may be the wrong one. A blob that it lacks may then not be lost."""
        log = self._active_log()
        if log and (log.state().fence or log.why_unused()):
            raise ServiceUnavailable("This cold tier lacks the object. See `bleepstore tier status`.") from None

    def _without_dropped(self, found: Iterator[BlobInfo]) -> Iterator[BlobInfo]:
        """Leave out deleted blobs that have yet to be shipped, so that the sweep does not treat them as orphans."""
        while page := list(islice(found, PAGE_ROWS)):
            dropped = {blob.ref for blob in self._blobs([each.ref for each in page]) if blob.is_dropped}
            yield from (each for each in page if each.ref not in dropped)

    def _note_read(self, ref: BlobRef) -> None:
        if self.refills:
            self.hot.note_read(ref)

    def _blobs(self, refs: Sequence[BlobRef]) -> list[Blob]:
        log = self._active_log()
        return log.blobs(refs) if log else []

    def _active_log(self) -> CommitLog | None:
        return self.log if self.log is not None and self.log.is_active else None

    def _confirming_log(self) -> CommitLog | None:
        """Return the log if writes wait for the cold tier. Raises: ServiceUnavailable if tiering is not active."""
        if self.settings.ack == "hot" or self.log is None:
            return None
        if not self.log.is_active:
            raise ServiceUnavailable("No cold tier can confirm this write yet. See `bleepstore tier status`.")
        return self.log
