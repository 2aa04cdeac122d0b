"""Reads blobs from the cold tier, and copies them back to the hot one."""

from __future__ import annotations

import threading
from contextlib import closing, suppress
from logging import getLogger
from typing import Final

from bleepstore import runtime
from bleepstore.backup.blob_copy import Damaged, readable, verified
from bleepstore.core.integrity.expected import ExpectedContent
from bleepstore.core.integrity.readers import verifying
from bleepstore.core.objects.read import chunks
from bleepstore.domain.errors import BlobMissing, InternalError, S3Error, SlowDown
from bleepstore.domain.types import Body
from bleepstore.storage.local import files
from bleepstore.tiering.cold import ColdTier, rereading
from bleepstore.tiering.hot import HotTier
from bleepstore.tiering.log import Blob

REFILL_WAIT_MAX_BYTES: Final = 64 << 20  # larger blobs are refilled in the background, and the reader does not wait
REFILL_SHARE: Final = 4  # a blob larger than 1/4 of the hot tier is not refilled: it would displace too many others
BACKGROUND_REFILLS_MAX: Final = 2

_log = getLogger("bleepstore.tier")


class Refills:
    """Reads and refills evicted blobs. Thread-safe. The methods block, and raise S3 errors."""

    def __init__(self, hot: HotTier, cold: ColdTier) -> None:
        self._hot = hot
        self._cold = cold
        self._background = threading.Semaphore(BACKGROUND_REFILLS_MAX)

    def read(self, blob: Blob, start: int, length: int | None) -> Body:
        """Read a cold copy. It is verified if it is read whole."""
        body = self._cold.storage.read(blob.ref, start, length)
        if length != blob.size_bytes:
            return body
        return verifying(body, ExpectedContent.from_digest(blob.size_bytes, blob.digest))

    def refill(self, blob: Blob) -> bool:
        """Copy a requested blob back to the hot tier, if it fits. Return whether it can be read there now."""
        hot = self._hot
        if blob.is_dropped or blob.size_bytes > hot.max_bytes // REFILL_SHARE or hot.used_bytes >= hot.max_bytes:
            return False
        if blob.size_bytes <= REFILL_WAIT_MAX_BYTES:
            with suppress(BlobMissing, SlowDown, OSError):  # a full disk must not prevent a read
                self._fetch_once(blob)
                return True
        elif self._background.acquire(blocking=False):
            runtime.start_thread(lambda: self._fetch_in_background(blob))
        return False

    def fetch(self, blob: Blob, *, repairs: bool = False) -> None:
        """Copy a blob to the hot tier, unless it is there. `repairs` also replaces a damaged copy."""
        if not self._hot.has(blob.ref) or (repairs and not self._is_intact(blob)):
            try:
                rereading(lambda: self._hot.refill(blob, self._cold.read_blob(blob)))
            except Damaged as error:
                raise InternalError(f"The blob {blob.ref} is damaged in the cold tier: {error}.") from error

    def repair(self, blob: Blob) -> None:
        with self._hot.lock("repair", waits=True):  # concurrent readers of the blob then download it only once
            try:
                self.fetch(blob, repairs=True)
            except SlowDown:  # the disk has no space for a second copy, so reads go to the cold tier
                if not (blob.is_shipped and self._cold.has_blob(blob, reads=True)):
                    raise
                self._hot.remove([blob])
        _log.warning("tier.blob_repaired", extra={"blob": blob.ref})

    def _is_intact(self, blob: Blob) -> bool:
        with suppress(Damaged, S3Error), closing(chunks(self._hot.storage.read(blob.ref))) as body:
            sum(map(len, verified(readable(body), blob.size_bytes, blob.digest)))
            return True
        return False

    def _fetch_once(self, blob: Blob) -> None:
        """Fetch a blob. If another thread or process on this machine is already fetching it, wait for that instead."""
        with self._hot.lock(blob.ref) as is_first:
            try:
                if is_first:
                    self.fetch(blob)
                else:
                    with self._hot.lock(blob.ref, waits=True):
                        pass
            finally:
                files.unlink(self._hot.state_path(f"{blob.ref}.lock"))

    def _fetch_in_background(self, blob: Blob) -> None:
        try:
            with suppress(S3Error, OSError):  # the reader's own download meets the same fault, and reports it
                self._fetch_once(blob)
        finally:
            self._background.release()
