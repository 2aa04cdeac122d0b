"""The `tiered` backend: the `local` backend, whose missing blobs are read from the cold tier."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from itertools import islice
from logging import getLogger
from typing import TYPE_CHECKING, Final, Self

from bleepstore import registry, runtime
from bleepstore.backup.blob_copy import Damaged, readable, verified
from bleepstore.config.locations import describe_locations
from bleepstore.core.integrity.expected import ExpectedContent
from bleepstore.core.integrity.readers import verifying
from bleepstore.core.objects.read import chunks
from bleepstore.domain.errors import BlobMissing, InternalError, S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef, Body, Checksum
from bleepstore.metadata.sqlite.commit_log import Fenced
from bleepstore.storage.base import MAIN, BlobInfo, BlobWriter, name_in
from bleepstore.storage.local import files
from bleepstore.storage.local.backend import LocalStorage, new_reference, options_of
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.storage.remote.retry import Watch
from bleepstore.tiering.acknowledgement import await_cold
from bleepstore.tiering.cold import ColdTier, reason_of, rereading, write_all
from bleepstore.tiering.hot import HotTier
from bleepstore.tiering.log import PAGE_ROWS, Blob, CommitLog

if TYPE_CHECKING:
    from bleepstore.config import Config

REFILL_WAIT_MAX_BYTES: Final = 64 << 20  # a reader does not wait until a larger blob is in the hot tier
REFILL_SHARE: Final = 4  # a blob that exceeds this fraction of the hot tier would displace too many others
BACKGROUND_REFILLS_MAX: Final = 2
EVICTION_WAIT_MAX_S: Final = 5.0
EVICTION_POLL_S: Final = 0.01
SAVE_READS_EVERY_S: Final = 2.0

_log = getLogger("bleepstore.tier")


class TieredStorage(LocalStorage):
    """The ownership marker, the health check and `scan` concern the hot tier, so none of them waits for the service.

    `log` is None while a backup is being restored, because the metadata comes last.
    """

    name = "tiered"

    def __init__(self, config: Config, cold: RemoteStorage) -> None:
        storage = config.storage
        super().__init__(storage.local.root_dir, **options_of(config))
        self.settings = storage.tiered
        self.is_read_only = config.server.read_only
        self.hot = HotTier(storage.local.root_dir, config.data_dir or ".", storage.tiered.hot.max_bytes)
        self.cold = ColdTier(cold, describe_locations(config)["cold_tier"])
        self.log: CommitLog | None = None
        self.refills = False  # only workers refill, so that a backup or fsck does not displace what clients read
        self._background_refills = threading.Semaphore(BACKGROUND_REFILLS_MAX)

    @classmethod
    def from_config(cls, config: Config, watch: Watch | None = None) -> Self:
        cold = registry.object_storage(config.storage.tiered.cold, config)
        assert isinstance(cold, RemoteStorage)
        cold.watch = watch or cold.watch
        return cls(config, cold)

    def start_serving(self) -> None:
        def save_reads() -> None:
            while True:
                time.sleep(SAVE_READS_EVERY_S)
                self.hot.save_reads()

        self.refills = True
        runtime.start_thread(save_reads)

    def acknowledge(self) -> None:
        if self.settings.ack == "cold" and self.log is not None:
            await_cold(self.log, self.settings.ack_timeout_s)

    def begin_write(self, bucket: str | None, key: str | None) -> Callable[[], None]:
        log = self.log
        if self.settings.ack == "hot" or log is None:
            return self.acknowledge
        before = log.last_commit()

        def acknowledge() -> None:
            self.acknowledge()
            if log.has_lost_since(before, bucket, key):  # the high-water mark passes lost blobs too
                raise ServiceUnavailable(
                    "The cold tier cannot confirm this write, because stored data was lost. Please upload it again."
                )

        return acknowledge

    def why_fenced(self) -> str:
        """Return a message for clients, or "" if the store is not fenced."""
        try:
            is_fenced = self.log is not None and self.log.metadata.is_tiered and self.log.is_fenced()
        except S3Error as error:  # in doubt, change nothing
            return error.message
        return Fenced.default if is_fenced else ""

    def create(self, size_hint: int | None = None) -> BlobWriter:
        if self.log is not None:
            self.log.require_room()
        until_s = time.monotonic() + EVICTION_WAIT_MAX_S
        while self.hot.used_bytes >= self.hot.max_bytes:
            if time.monotonic() > until_s:
                raise SlowDown(
                    "The hot tier is full of data that the cold tier lacks. Please reduce your request rate."
                )
            runtime.sleep(EVICTION_POLL_S)
        try:
            return super().restore(new_reference(), size_hint)
        except SlowDown:
            self.hot.wanted_bytes = size_hint or 0  # the evictor makes room for the client's next attempt
            raise

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        """Write directly to the cold tier, because a backup may be much larger than the hot one."""
        return self.cold.storage.restore(ref, size_hint)

    def move_in(self, temporary: str, ref: BlobRef) -> None:
        self.hot.count(os.stat(temporary).st_size)
        super().move_in(temporary, ref)

    def threads_for(self, ref: BlobRef) -> runtime.Threads:
        return self.threads if self.threads.offload(self.hot.has, ref) else self.cold.threads

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        if self.refills:
            self.hot.note_read(ref)
        return super().read_at_once(ref, start, length)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        if self.refills:
            self.hot.note_read(ref)
        try:
            return super().read(ref, start, length)
        except BlobMissing:
            if not self._location.is_open:
                raise  # the check of ownership wants to know what this disk has
            if self.log is None:
                return self.cold.storage.read(ref, start, length)
            if not (found := self.log.blobs([ref])):
                raise
        try:
            return self._read_cold(found[0], start, length)
        except BlobMissing:
            if self.log.state().fence:
                raise ServiceUnavailable("This cold tier lacks the object. See `bleepstore tier status`.") from None
            raise

    def delete(self, ref: BlobRef) -> None:
        """Remove the hot copy, unless the shipper still needs it. The compactor deletes the cold copy."""
        found = [] if self.log is None else self.log.blobs([ref])
        if not found:
            super().delete(ref)
        elif found[0].is_shipped:
            with files.as_s3_errors():
                self.hot.remove(found)

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        """Scan the hot tier. A deleted blob that waits to be shipped is left out, because it is no orphan."""
        found = super().scan(before_ms)
        while page := list(islice(found, PAGE_ROWS)):
            known = self.log.blobs([each.ref for each in page]) if self.log and self.log.metadata.is_tiered else []
            dropped = {blob.ref for blob in known if blob.is_dropped}
            yield from (each for each in page if each.ref not in dropped)

    def fetch(self, blob: Blob, *, repairs: bool = False) -> None:
        """Copy a blob to the hot tier, unless it is there. `repairs` also replaces a damaged copy. Raises: S3Error."""
        if not self.hot.has(blob.ref) or (repairs and not self._is_intact(blob)):
            cold, create = self.cold, super().restore
            try:
                rereading(lambda: write_all(create(blob.ref, blob.size_bytes), cold.read_blob(blob)))
            except Damaged as error:
                raise InternalError(f"The blob {blob.ref} is damaged in the cold tier: {error}.") from error

    def is_hot(self, ref: BlobRef) -> bool:
        return name_in(ref) == MAIN and self.hot.has(ref)

    def read_hot(self, ref: BlobRef) -> Body | None:
        if not self._location.is_open:
            raise ServiceUnavailable("The hot tier is not available.")
        try:
            return super().read(ref)
        except BlobMissing:
            found = [] if self.log is None else self.log.blobs([ref])
            if not found or found[0].is_lost or not (found[0].is_shipped or self.cold.has_blob(found[0], reads=False)):
                raise
        return None

    def repair(self, ref: BlobRef) -> bool:
        try:
            return self.cold.threads.offload(self._repair, ref)
        except (S3Error, OSError) as error:  # the caller reports the damage
            _log.warning("tier.repair_failed", extra={"blob": ref, "reason": reason_of(error)})
            return False

    def _repair(self, ref: BlobRef) -> bool:
        found = self.log.blobs([ref]) if self.log is not None and self.is_hot(ref) else []
        if not found:
            return False
        with self.hot.lock("repair", waits=True):  # concurrent readers of the blob then download it only once
            try:
                self.fetch(found[0], repairs=True)
            except SlowDown:  # the disk has no room for a second copy, so reads go to the cold tier
                if not (found[0].is_shipped and self.cold.has_blob(found[0], reads=True)):
                    raise
                self.hot.remove(found)
        _log.warning("tier.blob_repaired", extra={"blob": ref})
        return True

    def _is_intact(self, blob: Blob) -> bool:
        with suppress(Damaged), closing(chunks(super().read(blob.ref))) as body:
            sum(map(len, verified(readable(body), blob.size_bytes, blob.digest)))
            return True
        return False

    def _read_cold(self, blob: Blob, start: int, length: int | None) -> Body:
        hot = self.hot
        fits = hot.used_bytes < hot.max_bytes and blob.size_bytes <= hot.max_bytes // REFILL_SHARE
        if self.refills and fits and not blob.is_dropped:
            if blob.size_bytes <= REFILL_WAIT_MAX_BYTES:
                with suppress(BlobMissing, SlowDown, OSError):  # a full disk must not prevent a read
                    self._refill(blob)
                    return super().read(blob.ref, start, length)
            elif self._background_refills.acquire(blocking=False):
                runtime.start_thread(lambda: self._refill_in_background(blob))
        body = self.cold.storage.read(blob.ref, start, length)
        if length != blob.size_bytes:
            return body
        algorithm, _, value = blob.digest.rpartition(":")
        checksum = Checksum(algorithm, value) if algorithm else None
        return verifying(body, ExpectedContent(blob.size_bytes, value, checksum))

    def _refill(self, blob: Blob) -> None:
        """Fetch a blob, or wait for the reader in any process that is fetching it."""
        with self.hot.lock(blob.ref) as is_first:
            try:
                if is_first:
                    self.fetch(blob)
                else:
                    with self.hot.lock(blob.ref, waits=True):
                        pass
            finally:
                files.unlink(self.hot.state_path(f"{blob.ref}.lock"))

    def _refill_in_background(self, blob: Blob) -> None:
        try:
            with suppress(S3Error, OSError):  # the reader's own download meets the same fault, and reports it
                self._refill(blob)
        finally:
            self._background_refills.release()
