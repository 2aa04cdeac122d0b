"""Compares each tier with the blobs that it should have, and copies those that it lacks."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from heapq import merge
from itertools import chain, groupby, islice
from typing import Final

from bleepstore.config.sections.tiered import NO_LIMIT
from bleepstore.core.ownership.check import FAR_FUTURE_MS
from bleepstore.domain.errors import InternalError, ServiceUnavailable
from bleepstore.storage.base import MAIN, BlobInfo
from bleepstore.tiering.cold import ColdTier
from bleepstore.tiering.log import PAGE_ROWS, Blob, CommitLog, State
from bleepstore.tiering.tier import Tier
from bleepstore.tiering.two_tiers import TwoTiers
from bleepstore.tiering.uploads import ship_blob

MISSING_MAX: Final = 100  # `count_missing` stops here


def audit_blobs(tier: Tier, state: State) -> None:
    """Upload missing and lost blobs again, and schedule the cold tier's unknown blobs for expiry.

    Unknown blobs come from commits that a lost machine did not finish shipping, or that a rebuild has left out.
    """
    differences = _differences(tier.log, tier.cold, state.hwm)
    while page := list(islice(differences, PAGE_ROWS)):
        tier.ownership.require(state.timeline)
        tier.log.add_strays({each.ref: each.size_bytes for each in page if isinstance(each, BlobInfo)})
        tier.concurrently(partial(ship_blob, tier, state.timeline), [each for each in page if isinstance(each, Blob)])
    # A former lease holder may have been killed after it had replaced a good copy by a damaged one of the same size.
    for blob in tier.log.blobs(tier.hot.held()):
        if not tier.cold.has_blob(blob, reads=True):
            tier.ownership.require(state.timeline)
            ship_blob(tier, state.timeline, blob)


def count_missing(log: CommitLog, cold: ColdTier) -> int:
    """Count the shipped blobs that the cold tier lacks. Each is looked up, in case the listing has left it out."""
    unlisted = (each for each in _differences(log, cold, log.state().hwm) if isinstance(each, Blob))
    missing = (blob for blob in unlisted if blob.is_lost or not cold.has_blob(blob, reads=False))
    return len(list(islice(missing, MISSING_MAX)))


def complete_hot_tier(tier: Tier) -> int:
    """Run `fetch_all` if an unlimited hot tier lacks blobs, as it does after a rebuild. Otherwise return 0."""
    blobs = chain.from_iterable(tier.log.all_blobs())
    if tier.hot.max_bytes != NO_LIMIT or all(blob.is_dropped or tier.hot.has(blob.ref) for blob in blobs):
        return 0
    return fetch_all(tier)


def fetch_all(tier: Tier, *, repairs: bool = False) -> int:
    """Give the hot tier a copy of every blob, and return the number of those that neither tier can supply.

    `repairs` also verifies the copies that the hot tier has.
    """
    backend, monitor = tier.store.features[TwoTiers], tier.store.ownership
    monitor.recognise(MAIN)
    if not (health := tier.store.storage.members()[MAIN].check()).ok:
        raise ServiceUnavailable(health.detail)

    def is_missing(blob: Blob) -> bool:
        try:
            backend.fetch(blob, repairs=repairs)
        except InternalError:
            return True
        return False

    return sum(
        sum(tier.concurrently(is_missing, (blob for blob in page if not blob.is_dropped)))
        for page in tier.log.all_blobs()
    )


def _differences(log: CommitLog, cold: ColdTier, hwm: int) -> Iterator[Blob | BlobInfo]:
    """Yield a Blob for each blob that the cold tier lacks, and a BlobInfo for each that the log does not know.

    If a service lists out of order, some differences are false. They only cost time.
    """
    expected = chain.from_iterable(log.all_blobs())
    sources: list[Iterator[Blob | BlobInfo]] = [expected, cold.storage.scan(FAR_FUTURE_MS)]
    for _, (first, *listed) in groupby(merge(*sources, key=lambda each: each.ref), key=lambda each: each.ref):
        if isinstance(first, BlobInfo):
            yield first
            continue
        is_there = any(each.size_bytes == first.size_bytes for each in listed)
        is_expected = first.position <= hwm and not first.is_dropped
        if is_expected and (first.is_lost or not is_there):
            yield first
