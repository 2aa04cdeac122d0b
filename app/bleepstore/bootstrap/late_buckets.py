"""Creates the configured buckets of a new tiered store that could not read its cold tier at the start."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final, Self

from bleepstore import runtime
from bleepstore.bootstrap.store_factory import ensure_default_buckets
from bleepstore.domain.errors import S3Error

if TYPE_CHECKING:
    from bleepstore.config import Config
    from bleepstore.core.store import Store

POLL_S: Final = 0.2


class LateBuckets:
    def __init__(self, config: Config) -> None:
        self._config = config

    @classmethod
    def from_config(cls, config: Config) -> Self:
        return cls(config)

    def create(self, store: Store) -> None:
        """Wait until the cold tier has been read. Then create the buckets, unless the store turns out to be fenced."""
        assert store.tiered is not None
        while self._config.server.default_buckets or store.startup_origins:
            with suppress(S3Error):
                if not store.tiered.why_unread():
                    ensure_default_buckets(self._config, store)
                    return
            runtime.sleep(POLL_S)
