"""The steps of `bleepstore tier detach`, which copies all data to the hot tier and ends the commit log."""

from __future__ import annotations

from contextlib import AbstractContextManager

from bleepstore.config import Config
from bleepstore.core.store import Store
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite import commit_log
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.tiering.audit import fetch_all
from bleepstore.tiering.tier import Tier


def detach(config: Config, opening: AbstractContextManager[Store], *, skips_damaged: bool) -> tuple[str, int]:
    """Return the hot tier's address and the number of lost blobs. The caller has the sole use of the store.

    Raises: S3Error.
    """
    with opening as store:
        tier = Tier.of(store)
        if (missing := fetch_all(tier, repairs=True)) and not skips_damaged:
            advice = tier.log.state().fence or "`bleepstore fsck` names their objects; --skip-damaged gives them up."
            raise ServiceUnavailable(f"{missing} blobs are missing or damaged, so the store is still tiered. {advice}")
        if config.is_cluster:
            from bleepstore.tiering.raft import startup

            startup.detach(tier)
    if not config.is_cluster:
        migrate(config.metadata.sqlite.path, prepare=commit_log.drop)
    return tier.hot.address, missing
