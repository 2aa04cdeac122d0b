"""Copies one blob from the hot tier to the cold tier."""

from __future__ import annotations

from contextlib import closing, suppress
from logging import getLogger

from bleepstore.backup.blob_copy import Damaged, readable, verified
from bleepstore.core.objects.read import chunks
from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable
from bleepstore.domain.types import FileSpan
from bleepstore.tiering.cold import READS_MAX, write_all
from bleepstore.tiering.log import Blob
from bleepstore.tiering.tier import Tier

_log = getLogger("bleepstore.tier")


def ship_blob(tier: Tier, timeline: str, blob: Blob) -> bool:
    """Return True when the cold tier has a verified copy of a blob, or False when it has been recorded as lost.

    A lost blob does not stop the log, because that would leave every later write unprotected.
    """
    try:
        _upload(tier, timeline, blob)
        is_lost = False
    except (BlobMissing, Damaged) as error:
        is_lost = not tier.cold.has_blob(blob, reads=True)
        if is_lost and not blob.is_dropped:
            _log.error("tier.blob_lost", extra={"blob": blob.ref, "reason": str(error)})
    if is_lost != blob.is_lost:
        tier.log.mark([blob], is_lost=is_lost)
    return not is_lost


def _upload(tier: Tier, timeline: str, blob: Blob) -> None:
    """Raises: BlobMissing or Damaged if the hot tier has no good copy; S3Error."""
    cold = tier.cold
    for _ in range(READS_MAX):
        # The store's guard raises ServiceUnavailable if the disk is not mounted, so its blobs do not count as lost.
        body = tier.store.storage.read(blob.ref)
        with closing(chunks(body)) as contents:
            if blob.size_bytes and not isinstance(body, FileSpan):
                raise BlobMissing("the hot tier does not have it")
            is_stored = False
            with suppress(InternalError):  # the service reports other bytes than it was sent
                checked = verified(readable(contents), blob.size_bytes, blob.digest)
                write_all(cold.storage.restore(blob.ref, blob.size_bytes), checked)
                is_stored = True
        if (is_stored and not tier.settings.read_back) or cold.has_blob(blob, reads=True):
            return
        tier.ownership.require(timeline)
        cold.storage.delete(blob.ref)  # some services do not replace an object
    raise ServiceUnavailable(f"The cold tier has damaged {READS_MAX} uploads of the blob {blob.ref}.")
