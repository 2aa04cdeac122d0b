"""Copies one blob from the hot tier to the cold tier."""

from __future__ import annotations

from contextlib import closing, suppress
from logging import getLogger

from bleepstore.backup.blob_copy import Damaged, readable, verified
from bleepstore.core import bodies
from bleepstore.core.objects.read import chunks
from bleepstore.domain.errors import BlobMissing, InternalError, S3Error, ServiceUnavailable
from bleepstore.domain.types import BlobRef, Body
from bleepstore.tiering.cold import READS_MAX, write_all
from bleepstore.tiering.log import Blob
from bleepstore.tiering.tier import Tier

_log = getLogger("bleepstore.tier")


def ship_blob(tier: Tier, timeline: str, blob: Blob) -> bool:
    """Upload a blob. Return True once the cold tier has a verified copy, or False if the blob is recorded as lost.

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
    """Upload a blob, replacing a bad cold copy. Raises: BlobMissing or Damaged without a good hot copy; S3Error."""
    if _store(tier, blob):
        return
    with tier.hot.holding(blob, timeline):  # this process may be paused just before a delete (T9)
        if tier.cold.has_blob(blob, reads=True):  # another node may have replaced and evicted it before the hold
            return
        for attempts_left in reversed(range(READS_MAX)):
            tier.ownership.require(timeline)
            tier.cold.storage.delete(blob.ref)  # some services do not replace an object
            if attempts_left and _store(tier, blob):
                return
        raise ServiceUnavailable(f"The cold tier has damaged {READS_MAX} uploads of the blob {blob.ref}.")


def _store(tier: Tier, blob: Blob) -> bool:
    """Upload a blob once, and return whether the cold copy is right."""
    cold = tier.cold
    is_stored = False
    # The service raises InternalError if it has other bytes than it was sent.
    with closing(chunks(_open_hot(tier, blob.ref))) as contents, suppress(InternalError):
        checked = verified(readable(contents), blob.size_bytes, blob.digest)
        write_all(cold.storage.restore(blob.ref, blob.size_bytes), checked)
        is_stored = True
    return (is_stored and not tier.settings.read_back) or cold.has_blob(blob, reads=True)


def _open_hot(tier: Tier, ref: BlobRef) -> Body:
    """Open a hot copy. Raises: Damaged if it is missing or unreadable; ServiceUnavailable if its disk may be down."""
    with suppress(S3Error):
        return tier.hot.storage.read(ref)
    try:
        bodies.close(tier.store.storage.read(ref))  # the store's guard notices a disk that was unmounted, or is back
        return tier.hot.storage.read(ref)
    except InternalError as error:
        raise Damaged(error.message) from error
