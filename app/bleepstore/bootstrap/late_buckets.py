"""Creates the configured buckets of a new tiered store that could not read its cold tier at the start."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.bootstrap.store_factory import ensure_default_buckets
from bleepstore.config import Config
from bleepstore.core.feature import Feature, Worker
from bleepstore.core.mode import UNREAD, Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error

POLL_S: Final = 0.2


class LateBuckets(Feature):
    def start(self, worker: Worker) -> None:
        worker.run("late_buckets", Effect.NONE, partial(create_once_read, self.config, worker.store))


def create_once_read(config: Config, store: Store) -> None:
    """Wait until the cold tier has been read. Then create the buckets, unless the store turns out to be fenced."""
    while True:
        with suppress(S3Error):
            if not store.mode.why(UNREAD):
                return ensure_default_buckets(config, store)
        runtime.sleep(POLL_S)
