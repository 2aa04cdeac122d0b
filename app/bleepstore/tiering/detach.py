"""The steps of `bleepstore tier detach`, which copies all data to the hot tier and ends the commit log."""

from __future__ import annotations

from contextlib import AbstractContextManager

from bleepstore.config import Config
from bleepstore.core.store import Store
from bleepstore.domain.errors import InternalError, ServiceUnavailable
from bleepstore.metadata.sqlite import commit_log
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.storage.base import MAIN
from bleepstore.tiering.log import Blob
from bleepstore.tiering.tier import Tier
from bleepstore.tiering.two_tiers import TwoTiers


def detach(config: Config, opening: AbstractContextManager[Store], *, skips_damaged: bool) -> tuple[str, int]:
    """Return the hot tier's address and the number of lost blobs. The caller has the sole use of the store.

    Raises: S3Error.
    """
    with opening as store:
        tier = Tier.of(store)
        if (missing := _fetch_all(tier)) and not skips_damaged:
            advice = tier.log.state().fence or "`bleepstore fsck` names their objects; --skip-damaged gives them up."
            raise ServiceUnavailable(f"{missing} blobs are missing or damaged, so the store is still tiered. {advice}")
        if config.is_cluster:
            from bleepstore.tiering.raft import startup

            startup.detach(tier)
    if not config.is_cluster:
        migrate(config.metadata.sqlite.path, prepare=commit_log.drop)
    return tier.hot.address, missing


def _fetch_all(tier: Tier) -> int:
    """Give the hot tier a verified copy of every blob, and return the number of those that neither tier can supply."""
    backend, monitor = tier.store.features[TwoTiers], tier.store.ownership
    monitor.recognise(MAIN)
    if not (health := tier.store.storage.members()[MAIN].check()).ok:
        raise ServiceUnavailable(health.detail)

    def is_missing(blob: Blob) -> bool:
        try:
            backend.fetch(blob, repairs=True)
        except InternalError:
            return True
        return False

    return sum(
        sum(tier.concurrently(is_missing, (blob for blob in page if not blob.is_dropped)))
        for page in tier.log.all_blobs()
    )
