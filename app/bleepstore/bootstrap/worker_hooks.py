"""Opens the store in a worker after the fork, and starts the worker's background tasks.

`import bleepstore` loads this module. To keep that import fast, its costly imports are inside its functions.
"""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Protocol, runtime_checkable

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from bleepstore.bootstrap.state_file import Provisioner
    from bleepstore.core.access_logs.spool import Spool
    from bleepstore.core.background import StepObserver
    from bleepstore.core.integrity.schedule import Schedule
    from bleepstore.core.store import Store
    from bleepstore.observe.metrics.registry import Metrics
    from bleepstore.observe.traces import Traces
    from bleepstore.s3.fast_path import FastPath


@runtime_checkable
class _HasWriteQueue(Protocol):
    """A metadata engine that can report how many writes are queued."""

    def queue_depth(self) -> int: ...


class Lifecycle:
    """Opens and closes a worker process's resources. Unrelated to S3 lifecycle rules.

    The worker finds this object in the WSGI application's `lifecycle` attribute.
    """

    def __init__(
        self,
        store: Store,
        short_way: FastPath | None = None,
        prepare: Callable[[], object] | None = None,
        counters: Metrics | None = None,
        traces: Traces | None = None,
        start_healing: Callable[[str], object] | None = None,
        tasks: Mapping[str, Callable[[str], object]] | None = None,
    ) -> None:
        """Keep references to the worker's resources, without opening them.

        `prepare` is a callback that `open()` runs after opening the metadata store and the storage backends, and before
        the first request is served. `counters` is None if metrics are disabled. `start_healing` starts the background
        tasks of the `erasure` backend, and gets the name under which this worker holds leases. The `tasks` get that
        name too, and run only after they have been announced (core/tasks.py).
        """
        self.store = store
        self.counters = counters
        self._traces = traces
        self._prepare = prepare
        self._start_healing = start_healing
        self._tasks = tasks or {}
        self.short_way = short_way  # the fast path, which serves data requests without WSGI
        self.provisioner: Provisioner | None = None  # applies `server.state_file`
        self.scrub_schedule: Schedule | None = None
        self.has_console = False
        self.runs_lifecycle = True
        self.minio_volume = ""  # watched, because MinIO may be started on it again
        self._opened_by_pid: int | None = None
        self.first_tasks: tuple[str, ...] = ()  # these run without being announced
        self.is_reload = False  # if so, clients are waiting, and the worker serves while that file is applied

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
        import socket

        from bleepstore import runtime
        from bleepstore.core import tasks
        from bleepstore.core.gc.holds import renew_holds_forever
        from bleepstore.core.gc.orphans import record_backend_names
        from bleepstore.core.gc.sweep import Sweeper
        from bleepstore.core.lifecycle.worker import LifecycleRunner
        from bleepstore.core.ownership.monitor import OwnershipMonitor

        # Open the metadata in a pool thread. SQLite then allocates from a heap of its own instead of filling gaps in
        # memory pages that are shared with the master.
        runtime.offload(self.store.metadata.open)
        holder = f"{socket.gethostname()}:{os.getpid()}"
        if isinstance(self.store.delete_gate, OwnershipMonitor):
            runtime.spawn(self.store.delete_gate.watch_forever, holder)
        # Skip these calls if the metadata is unavailable, because each would wait for it again.
        if _open_storage(self.store):
            _read_clock(self.store)
            _prepare_identities(self.store)
            record_backend_names(self.store)
        if self._prepare is not None:
            self._prepare()
        counters = self.counters
        if counters is not None:
            _start_metrics(self.store, counters, with_history=self.has_console)
        sweep, lifecycle = ("sweep", Sweeper), ("lifecycle", LifecycleRunner)
        for name, worker in (sweep, lifecycle) if self.runs_lifecycle else (sweep,):
            watch = None if counters is None else counters.background(name)
            runtime.spawn(worker(self.store, holder, watch=watch).run_forever)
        runtime.spawn(renew_holds_forever, self.store)
        if self.scrub_schedule is not None:
            runtime.spawn(_scrub, self.store, self.scrub_schedule, holder, counters)
        _watch_minio(self.minio_volume)
        if self.store.converted is not None:
            runtime.spawn(self.store.converted.watch)
        if self.store.tiered is not None:
            self.store.tiered.start_serving()
            runtime.spawn(_create_late_buckets, self.store)
        if self._start_healing is not None:
            self._start_healing(holder)
        runs = {name: partial(task, holder) for name, task in self._tasks.items()}
        tasks.start_when_announced(self.store, runs, self.first_tasks)
        if self.store.access_logs is not None:
            watch = None if counters is None else counters.background("access_logs")
            runtime.spawn(_deliver_access_logs, self.store, self.store.access_logs, watch)
        if self.provisioner is not None:
            _provision(self.store, self.provisioner, waits=not self.is_reload)

    def leave(self) -> None:
        """Hand over the feed's consumers and flush buffered traces before the worker exits.

        This takes a few seconds at most. Calling it is optional.
        """
        if self.store.feed.on_stop is not None:
            self.store.feed.on_stop()
        if self._traces is not None:
            from bleepstore import runtime

            runtime.offload_scan(self._traces.close)

    def close(self) -> None:
        self._opened_by_pid = None
        self.store.storage.close()
        self.store.metadata.close()


def _open_storage(store: Store) -> bool:
    """Open the storage backends. Return False if the metadata server is unavailable or busy.

    A backend opens only after checking, in the metadata store, that its directory or bucket belongs to this store. If
    that check cannot be made, the backend stays closed until a request needs it and tries again.
    """
    from logging import getLogger

    from bleepstore.domain.errors import SlowDown
    from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown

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


def _watch_minio(volume: str) -> None:
    if volume:
        from bleepstore import runtime
        from bleepstore.bootstrap.minio_watch import watch_forever

        runtime.spawn(watch_forever, volume)


def _read_clock(store: Store) -> None:
    """Synchronise this worker with the clock that all servers share, before it serves its first request.

    The shared clock is kept in the metadata store, and protects against a wall clock that is wrong or jumps. If the
    metadata store is unavailable or busy, do nothing: the background tasks will synchronise the worker later.
    """
    from bleepstore.core.clock.store_clock import StoreClock
    from bleepstore.domain.errors import ServiceUnavailable, SlowDown

    with suppress(ServiceUnavailable, SlowDown):
        StoreClock(store).peek()


def _prepare_identities(store: Store) -> None:
    """If the store has users, start loading the key that encrypts their secrets.

    The key is loaded in the background, so that no request has to wait for it later.
    """
    from bleepstore import runtime
    from bleepstore.domain.errors import ServiceUnavailable, SlowDown
    from bleepstore.metadata import properties

    metadata = store.metadata
    with suppress(ServiceUnavailable, SlowDown):  # the metadata server may be unavailable
        if properties.IDENTITY_KEY.text(metadata) is not None:
            runtime.spawn(store.identities().prepare)


def _create_late_buckets(store: Store) -> None:
    from bleepstore.bootstrap.late_buckets import LateBuckets

    store.features[LateBuckets].create(store)


def _provision(store: Store, provisioner: Provisioner, *, waits: bool) -> None:
    """Apply the state file now, or in the background once the store is no longer read-only."""
    from bleepstore import runtime
    from bleepstore.core.background import READ_ONLY_POLL_S

    def start_later() -> None:
        while store.why_read_only():
            runtime.sleep(READ_ONLY_POLL_S)
        if store.tiered is not None:
            _create_late_buckets(store)  # as at an ordinary start, these come first
        provisioner.start(waits=False)

    if store.why_read_only():
        runtime.spawn(start_later)
    else:
        provisioner.start(waits=waits)


def _start_metrics(store: Store, counters: Metrics, *, with_history: bool) -> None:
    from bleepstore import runtime

    counters.open()
    depth = store.metadata.queue_depth if isinstance(store.metadata, _HasWriteQueue) else lambda: 0
    runtime.spawn(counters.vitals(depth, runtime.sleep).run_forever)
    if with_history:
        runtime.spawn(_record_history, counters)


def _record_history(counters: Metrics) -> None:
    """Keep the last hour for the console's charts. A worker loads that code only after its first S3 request."""
    from bleepstore import runtime
    from bleepstore.observe.metrics.requests import STREAMED, WHOLE

    values = counters.mmap_values()
    while not any(key[0] in (WHOLE, STREAMED) and key[1] for key, _ in values.read()):  # probes have no operation
        runtime.sleep(1)

    from bleepstore.observe.metrics import history

    history.record_forever(values)


def _scrub(store: Store, schedule: Schedule, holder: str, counters: Metrics | None) -> None:
    schedule.wait_for_work(store)
    from bleepstore.core.integrity.schedule import TASK
    from bleepstore.core.maintenance.scrubber import Scrubber

    Scrubber(store, holder, schedule, watch=None if counters is None else counters.background(TASK)).run_forever()


def _deliver_access_logs(store: Store, spool: Spool, watch: StepObserver | None) -> None:
    """Wait until access logging is first used, then deliver the logs for as long as the worker runs.

    The delivery code is imported only after the wait, so most servers never load it.
    """
    from bleepstore import runtime

    spool.wait_until_used(runtime.sleep)
    from bleepstore.core.access_logs.delivery import Deliverer

    Deliverer(store, spool, watch=watch).run_forever()
