"""Opens the store in a worker after the fork, and starts the worker's background tasks."""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from functools import partial
from logging import getLogger
from typing import TYPE_CHECKING

from bleepstore import runtime
from bleepstore.bootstrap import features
from bleepstore.bootstrap.store_factory import ensure_default_buckets
from bleepstore.config import Config
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.feature import Recorder, Worker
from bleepstore.core.gc.orphans import record_backend_names
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown

if TYPE_CHECKING:
    from bleepstore.observe.metrics.registry import Metrics
    from bleepstore.s3.fast_path import FastPath


class Lifecycle:
    """Opens and closes a worker process's resources. Unrelated to S3 lifecycle rules.

    The worker finds this object in the WSGI application's `lifecycle` attribute.
    """

    def __init__(
        self, config: Config, store: Store, record: Recorder, counters: Metrics | None, short_way: FastPath | None
    ) -> None:
        """Create this before the fork. It opens nothing. `counters` is None if metrics are disabled."""
        self.store = store
        self.counters = counters
        self.short_way = short_way  # the fast path, which serves data requests without WSGI
        self.is_reload = False  # set if this application replaces one that has clients
        self._config = config
        self._record = record
        self._opened_by_pid: int | None = None
        for feature in features.enabled(config):
            feature.before_fork(store, record)
            features.register_gauges(feature, store, counters)

    def open(self) -> None:
        """Open the metadata store and the storage backends, and start background tasks such as garbage collection.

        Call this after forking. A second call does nothing.

        If a remote metadata server is unavailable, this method still succeeds, because an exception here would make
        Gunicorn stop the whole server.
        """
        if self._opened_by_pid != os.getpid():
            self._open()
            self._opened_by_pid = os.getpid()

    def _open(self) -> None:
        store, counters = self.store, self.counters
        # Open the metadata in a pool thread. SQLite then allocates from a heap of its own instead of filling gaps in
        # memory pages that are shared with the master.
        runtime.offload(store.metadata.open)
        holder = f"{socket.gethostname()}:{os.getpid()}"
        store.tasks.run("ownership", Effect.NONE, partial(store.ownership.watch_forever, holder))
        # Skip these calls if the metadata is unavailable, because each would wait for it again.
        if _open_storage(store):
            _read_clock(store)
            _prepare_identities(store)
            record_backend_names(store)
        if not store.metadata.shared:  # otherwise recovery has done this
            ensure_default_buckets(self._config, store)
        if counters is not None:
            counters.open()
            depth = getattr(store.metadata, "queue_depth", lambda: 0)  # not every engine queues its writes
            store.tasks.run("vitals", Effect.NONE, counters.vitals(depth, runtime.sleep).run_forever)
        features.start(self._config, Worker(store, holder, counters, self._record, self.is_reload))

    def leave(self) -> None:
        """Hand the tasks' work over to other workers before this one exits. This is optional, and takes seconds."""
        self.store.tasks.leave()

    def close(self) -> None:
        self._opened_by_pid = None
        self.store.storage.close()
        self.store.metadata.close()


def _open_storage(store: Store) -> bool:
    """Open the storage backends. Return False if the metadata server is unavailable or busy.

    A backend opens only after checking, in the metadata store, that its directory or bucket belongs to this store. If
    that check cannot be made, the backend stays closed until a request needs it and tries again.
    """
    try:
        store.storage.open()
    except (MetadataUnavailable, OutcomeUnknown, SlowDown) as error:
        if not (store.metadata.is_remote and store.storage.keeps_mark):
            raise
        reason = error.advice if isinstance(error, MetadataUnavailable) else error.message
        fields = {"pid": os.getpid(), "reason": reason}
        getLogger("bleepstore.server").warning("worker.started_without_metadata", extra=fields)
        return False
    return True


def _read_clock(store: Store) -> None:
    """Synchronise this worker with the clock that all servers share, before it serves its first request.

    The shared clock is kept in the metadata store, and protects against a wall clock that is wrong or jumps. If the
    metadata store is unavailable or busy, do nothing: the background tasks will synchronise the worker later.
    """
    with suppress(ServiceUnavailable, SlowDown):
        StoreClock(store).peek()


def _prepare_identities(store: Store) -> None:
    """If the store has users, start loading the key that encrypts their secrets.

    The key is loaded in the background, so that no request has to wait for it later.
    """
    metadata = store.metadata
    with suppress(ServiceUnavailable, SlowDown):  # the metadata server may be unavailable
        if properties.IDENTITY_KEY.text(metadata) is not None:
            store.tasks.run("identity_key", Effect.NONE, store.identities().prepare)
