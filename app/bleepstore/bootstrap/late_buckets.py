"""Creates the configured buckets that could not be created at the start.

A new tiered store must first read its cold tier, and a bucket with a trash needs all nodes of a cluster to know it.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.bootstrap.store_factory import ensure_default_buckets
from bleepstore.config import Config
from bleepstore.core.buckets import defaults
from bleepstore.core.feature import Feature, Worker
from bleepstore.core.mode import UNREAD, Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error

POLL_S: Final = 0.2


class LateBuckets(Feature):
    def start(self, worker: Worker) -> None:
        worker.run("late_buckets", Effect.NONE, partial(self._create, worker.store))

    def _create(self, store: Store) -> None:
        if defaults.waits_for_nodes(store):
            create_once_read(self.config, store)  # the buckets of origins have no trash, so they need not wait
        while defaults.waits_for_nodes(store):
            runtime.sleep(POLL_S)
        create_once_read(self.config, store)


def create_once_read(config: Config, store: Store) -> None:
    """Wait until the cold tier has been read. Then create the buckets, unless the store turns out to be fenced."""
    while True:
        with suppress(S3Error):
            if not store.mode.why(UNREAD):
                return ensure_default_buckets(config, store)
        runtime.sleep(POLL_S)
